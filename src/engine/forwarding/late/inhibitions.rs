//! Works out which alerts inhibit which at an Alertmanager, from its rules and the alerts in tocsin's store.
//!
//! A firing that ended during an outage is sent afterwards, or *late*, so that it still pages. That
//! needs the inhibitions twice. A firing that was inhibited throughout would not have paged, so it
//! is not sent late. And an inhibitor that is sent late mutes its targets although it has ended, so
//! those must be sent for longer. A *source* is the inhibiting alert, as in Alertmanager's
//! configuration. Alerts that bypass tocsin are unknown here.

use std::collections::HashMap;

use crate::engine::forwarding::ledger::state::DestinationState;
use crate::engine::forwarding::routing::{GroupKey, InhibitKey, Routing, Side};
use crate::engine::store::alerts::{AlertSlot, Alerts, StoredAlert};
use crate::engine::store::ends::Audience;
use crate::model::{Alert, LabelSet, Timestamp};

/// What a source would mute. The later variants include the earlier ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Targets {
    None,
    /// Alerts that fire, or are still to be delivered.
    Some,
    /// A firing alert that may not have been flushed. The last of those began at this time.
    LiveAndUnflushed(Timestamp),
}

#[derive(Default)]
struct Index {
    /// When each source began and ended.
    sources: HashMap<InhibitKey, Vec<(Timestamp, Timestamp)>>,
    targets: HashMap<InhibitKey, Targets>,
}

pub(super) struct Inhibitions<'a> {
    routing: &'a Routing,
    state: &'a DestinationState,
    alerts: &'a Alerts,
    now: Timestamp,
    /// These two are built on first use, because each takes a scan of the store.
    index: Option<Index>,
    group_sizes: Option<HashMap<GroupKey, usize>>,
}

impl<'a> Inhibitions<'a> {
    pub(super) fn new(
        routing: &'a Routing,
        state: &'a DestinationState,
        alerts: &'a Alerts,
        now: Timestamp,
    ) -> Self {
        Self { routing, state, alerts, now, index: None, group_sizes: None }
    }

    pub(super) fn targets_of(&mut self, labels: &LabelSet) -> Targets {
        let keys = self.routing.inhibit_keys(labels, Side::Source);
        let targets = keys.iter().filter_map(|key| self.index().targets.get(key).copied());
        targets.max().unwrap_or(Targets::None)
    }

    /// Returns true if one source has inhibited the alert throughout this period.
    pub(super) fn covers(&mut self, labels: &LabelSet, from: Timestamp, to: Timestamp) -> bool {
        let covers = |(start, end): &(Timestamp, Timestamp)| *start < from && to < *end;
        let keys = self.routing.inhibit_keys(labels, Side::Target);
        keys.iter()
            .any(|key| self.index().sources.get(key).is_some_and(|all| all.iter().any(covers)))
    }

    /// Returns true if the alert begins a new group in a process that dispatches. An existing group
    /// would wait for `group_interval`. No other name may share it, because other senders' are unknown.
    pub(super) fn flushes_at_once(&mut self, slot: AlertSlot, labels: &LabelSet) -> bool {
        let Self { routing, state, alerts, now, .. } = *self;
        if !state.progress(slot).is_lost()
            || now < state.process.dispatches_at
            || !routing.groups_by_name(labels)
        {
            return false;
        }

        let sizes = self.group_sizes.get_or_insert_with(|| {
            let mut sizes = HashMap::new();
            for key in alerts.iter().flat_map(|it| routing.groups(&it.alert.labels)) {
                *sizes.entry(key).or_default() += 1;
            }
            sizes
        });
        routing.groups(labels).all(|key| sizes.get(&key) == Some(&1))
    }

    /// Like [`Self::flushes_at_once`], for a source that still fires, and whose start may not be old.
    pub(super) fn is_flushed_on_receipt(&mut self, slot: AlertSlot, stored: &StoredAlert) -> bool {
        let Alert { labels, starts_at, .. } = &*stored.alert;
        self.state.progress(slot).is_lost()
            && !stored.is_open_ended()
            && self.routing.is_inhibitor(labels)
            && self.routing.timers(labels).is_some_and(|it| *starts_at + it.wait < self.now)
            && self.flushes_at_once(slot, labels)
    }

    fn index(&mut self) -> &Index {
        let index = self.index.take().unwrap_or_else(|| self.build());
        self.index.insert(index)
    }

    fn build(&self) -> Index {
        let mut index = Index::default();
        for (slot, stored) in self.alerts.slots() {
            let period = (stored.origin.start_of(&stored.alert), stored.end(Audience::Sender));
            let fires = stored.fires(Audience::Alertmanagers, self.now);
            let targets = match (fires, self.state.unflushed.get(&slot)) {
                (true, Some(unflushed)) => Targets::LiveAndUnflushed(unflushed.fired_at),
                (false, None) => Targets::None,
                _ => Targets::Some,
            };

            for (key, side) in self.routing.inhibit_sides(&stored.alert.labels) {
                match side {
                    Side::Source => index.sources.entry(key).or_default().push(period),
                    Side::Target => {
                        let known = index.targets.entry(key).or_insert(targets);
                        *known = targets.max(*known);
                    }
                }
            }
        }
        index
    }
}

/// Until when late inhibitors mute their targets.
#[derive(Debug, Clone, Default)]
pub(super) struct Muting(HashMap<InhibitKey, Timestamp>);

impl Muting {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn add(&mut self, routing: &Routing, source: &LabelSet, until: Timestamp) {
        for key in routing.inhibit_keys(source, Side::Source) {
            self.0.entry(key).and_modify(|it| *it = until.max(*it)).or_insert(until);
        }
    }

    /// Adds what is still running of an `earlier` review's.
    pub(super) fn extend(&mut self, earlier: &Self, now: Timestamp) {
        for (key, until) in earlier.0.iter().filter(|(_, until)| now < **until) {
            self.0.entry(*key).or_insert(*until);
        }
    }

    pub(super) fn until(&self, routing: &Routing, target: &LabelSet) -> Option<Timestamp> {
        if self.is_empty() {
            return None;
        }
        let keys = routing.inhibit_keys(target, Side::Target);
        keys.iter().filter_map(|key| self.0.get(key).copied()).max()
    }
}
