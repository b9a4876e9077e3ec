//! Remembers the Alertmanagers that are no longer discovered, and the scripts' alerts (*events*) that they have.
//!
//! A replica that has left discovery may keep running, or return. A rule engine's alerts time out
//! there, but a job's alert is valid for a year. Without its resolve, the replica pages for a job that
//! has recovered, and takes the job's next failure for a repeat.
//!
//! So it gets the resolves of its events. It notifies one only at the group's next flush, and would close
//! the incident of a job that has failed again by then. Until that flush, it therefore also gets the
//! group's new events. If it is listed again, it gets all that it has missed.
//!
//! Snapshots store [`Removed`], so its fields are part of the journal format.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::Ledger;
use super::process::Discovery;
use super::state::DestinationState;
use crate::engine::forwarding::routing::GroupKey;
use crate::engine::store::alerts::{Alerts, StoredAlert};
use crate::engine::store::ends::Audience;
use crate::model::{
    Accepted, AlertId, Change, Destination, RemovedOutcome, Resolve, Timestamp, Timing,
};

/// Beyond this, the one that was removed first is forgotten.
const MAX_REMOVED: usize = 200;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Removed {
    destination: Destination,
    /// The events that it may have as firing, each with the end that it knows.
    events: BTreeMap<AlertId, Timestamp>,
    /// Whether the same process has responded ever since.
    is_running: bool,
    /// The groups in which it has accepted a resolve, each with the time by which it has flushed that.
    #[serde(skip)]
    flushing: BTreeMap<GroupKey, Timestamp>,
}

impl Removed {
    pub(super) fn is_listed_as(&self, new: &Destination, active: &[Destination]) -> bool {
        self.destination == *new || new.succeeds(&self.destination, active.iter().map(|it| it.set))
    }
}

impl Ledger {
    pub(super) fn note_removed(&mut self, state: &DestinationState, alerts: &Alerts) {
        if state.destination.url.is_empty() {
            return;
        }

        let mut events = BTreeMap::new();
        for (slot, stored) in alerts.slots().filter(|(_, stored)| stored.is_event()) {
            // The request of a pending firing may have been applied.
            let progress = state.progress(slot);
            let has_firing = progress.has_accepted_firing() || progress.is_pending(Change::Firing);
            let earlier = self.ended.get(stored.id).map(|it| it.valid_until);
            let end = match stored.phase {
                Change::Firing => earlier.max(Some(stored.end(Audience::Sender))),
                Change::Resolved => earlier.filter(|_| !progress.has_accepted_change()),
            };
            events.extend(end.filter(|_| has_firing).map(|end| (stored.id, end)));
        }

        let destination = state.destination.clone();
        let flushing = BTreeMap::new();
        self.removed.push(Removed { destination, events, is_running: true, flushing });
        self.removed.drain(..self.removed.len().saturating_sub(MAX_REMOVED));
    }

    /// If a new destination was listed before, makes the changes pending that it has missed. Its
    /// process may be the known one, so the forwarder would not refill it.
    pub(super) fn relist(
        &mut self,
        now: Timestamp,
        new: &Destination,
        active: &[Destination],
        alerts: &Alerts,
    ) {
        let is_same = |it: &&Removed| it.is_listed_as(new, active);
        let removed = Vec::from_iter(self.removed.iter().filter(is_same));
        let Some(index) = self.index_of(new).filter(|_| !removed.is_empty()) else { return };

        let state = &mut self.destinations[index];
        state.process.discovery = Discovery::Relisted;
        for (slot, stored) in alerts.slots().filter(|(_, stored)| stored.is_event()) {
            let had_firing = removed.iter().any(|it| it.events.contains_key(&stored.id));
            if had_firing {
                state.progress_mut(slot).open();
                state.progress_mut(slot).lose();
            }

            let is_missed = match stored.phase {
                Change::Firing => {
                    stored.fires(Audience::Alertmanagers, now) && !stored.alert.timeout
                }
                Change::Resolved => had_firing,
            };
            if is_missed && !state.progress(slot).is_pending(stored.phase) {
                state.progress_mut(slot).withdraw_acceptance();
                state.add_pending(slot, stored.phase);
            }
            if is_missed && stored.phase == Change::Resolved {
                state.progress_mut(slot).on_delivered(Change::Firing);
            }
        }
    }

    /// Returns true once for an Alertmanager that is listed again.
    pub(in crate::engine) fn take_relisted(&mut self, destination: &Destination) -> bool {
        let Some(index) = self.index_of(destination) else { return false };
        std::mem::take(&mut self.destinations[index].process.discovery) == Discovery::Relisted
    }

    /// The removed Alertmanagers that run and have events, each with the states that are due.
    pub(in crate::engine) fn last_states(
        &self,
        now: Timestamp,
        alerts: &Alerts,
    ) -> Vec<(Destination, Vec<Accepted>)> {
        let has_events = |it: &&Removed| !(it.events.is_empty() && it.flushing.is_empty());
        let states = |removed: &Removed| {
            let mut states = self.last_firings(now, removed, alerts);
            states.extend(self.last_resolves(now, removed, alerts));
            (removed.destination.clone(), states)
        };
        self.removed.iter().filter(|it| it.is_running).filter(has_events).map(states).collect()
    }

    /// The events that it lacks in the groups that it is about to resolve.
    fn last_firings(&self, now: Timestamp, removed: &Removed, alerts: &Alerts) -> Vec<Accepted> {
        if removed.flushing.is_empty() {
            return Vec::new();
        }

        let routing = self.routing(removed.destination.set);
        let is_lacking = |it: &&StoredAlert| {
            it.fixed_end().is_some_and(|end| now < end)
                && !removed.events.contains_key(&it.id)
                && routing.groups(&it.alert.labels).any(|key| removed.flushing.contains_key(&key))
        };
        let firing = |stored: &StoredAlert| Accepted {
            id: stored.id,
            sequence: stored.newest,
            alert: stored.state(Audience::Alertmanagers),
            change: Some(Change::Firing),
            path: stored.path.clone(),
            timing: Timing::AsPushed,
        };
        alerts.iter().filter(is_lacking).map(firing).collect()
    }

    fn last_resolves(&self, now: Timestamp, removed: &Removed, alerts: &Alerts) -> Vec<Accepted> {
        let stored = removed.events.keys().filter_map(|id| alerts.get_by_id(*id));
        let mut resolved = Vec::from_iter(
            stored.filter(|it| !it.alert.timeout && !it.fires(Audience::Alertmanagers, now)),
        );
        if !resolved.is_empty() {
            // It may lack an alert that fires in the group, so a resolve would close that one's incident.
            let routing = self.routing(removed.destination.set);
            let firing = alerts.iter().filter(|it| it.fires(Audience::Alertmanagers, now));
            let open: BTreeSet<_> =
                firing.flat_map(|it| routing.groups(&it.alert.labels)).collect();
            resolved.retain(|it| !routing.groups(&it.alert.labels).any(|it| open.contains(&it)));
        }
        resolved.into_iter().map(|it| self.resolve_state(it, Resolve::Pushed, false)).collect()
    }

    /// Returns false if that Alertmanager has been listed again.
    pub(in crate::engine) fn record_removed(
        &mut self,
        now: Timestamp,
        destination: &Destination,
        outcome: &RemovedOutcome,
        alerts: &Alerts,
    ) -> bool {
        let Some(index) = self.removed.iter().position(|it| it.destination == *destination) else {
            return false;
        };

        match outcome {
            RemovedOutcome::Resolved(ids) => {
                let routing = self.routing(destination.set);
                let flushed_by = now + routing.longest_hold();
                let stored = ids.iter().filter_map(|id| alerts.get_by_id(*id));
                let groups = Vec::from_iter(stored.flat_map(|it| routing.groups(&it.alert.labels)));

                let removed = &mut self.removed[index];
                removed.flushing.extend(groups.into_iter().map(|key| (key, flushed_by)));
                ids.iter().for_each(|id| _ = removed.events.remove(id));
            }
            RemovedOutcome::Fired(events) => {
                self.removed[index].events.extend(events.iter().copied());
            }
            RemovedOutcome::Gone => self.removed[index].is_running = false,
        }
        true
    }

    /// Returns true if a removed Alertmanager may still need the alert's resolve.
    pub(in crate::engine) fn is_at_removed(&self, stored: &StoredAlert) -> bool {
        stored.is_event() && self.removed.iter().any(|it| it.events.contains_key(&stored.id))
    }

    /// Forgets the events that have timed out there, and the groups that it has flushed.
    pub(super) fn expire_removed(&mut self, alerts: &Alerts, now: Timestamp) {
        for removed in &mut self.removed {
            removed.events.retain(|id, end| now < *end && alerts.get_by_id(*id).is_some());
            removed.flushing.retain(|_, flushed_by| now < *flushed_by);
        }
    }
}
