//! Which Alertmanagers are down, and which alerts are stranded.
//!
//! An Alertmanager is *down* when it has accepted no request for `--delivery.fallback-after`. A
//! firing alert is *covered* while an Alertmanager that is not down has accepted its latest push,
//! or while its oldest unaccepted push is younger than that limit and addressed to an Alertmanager
//! that is not down. Otherwise it is *stranded*, and so is an overdue alert. Time counts only while
//! tocsin runs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::overdue::Overdue;
use super::policy::{FallbackPolicy, probe_interval};
use super::timeouts::Timeouts;
use crate::engine::store::alerts::StoredAlert;
use crate::model::{AlertId, Destination, Timestamp};

/// After a startup, notifications wait at most this long for each Alertmanager to be tried.
const MAX_HOLD: Duration = Duration::from_secs(10);
/// How much running time a crash may take from the timers.
const PRECISION: Duration = Duration::from_secs(1);
/// For an alert that is stranded only because it is overdue: its Alertmanager does not time it out.
const NEVER: Timestamp = Timestamp::MAX;

/// The state of the fallback.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Coverage {
    /// In the order of the ledger's destinations.
    alertmanagers: Vec<Health>,
    /// For each alert with an unaccepted push: when the oldest such push becomes too old.
    unaccepted: BTreeMap<AlertId, Timestamp>,
    /// The deadlines of `unaccepted` that have not passed.
    deadlines: BTreeSet<(Timestamp, AlertId)>,
    /// For each stranded alert: when a cut-off Alertmanager has timed it out.
    stranded: BTreeMap<AlertId, Timestamp>,
    /// When the last alert that matches `--delivery.fallback-on` times out.
    pub(crate) forced_until: Option<Timestamp>,
    /// Until when notifications wait for the first request to each Alertmanager.
    held_until: Option<Timestamp>,
    /// Stored in a snapshot section of its own.
    #[serde(skip)]
    pub(crate) timeouts: Timeouts,
    /// Likewise.
    #[serde(skip)]
    pub(crate) overdue: Overdue,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Health {
    destination: Destination,
    /// When it is down unless it accepts a request; `None` while it is down.
    down_at: Option<Timestamp>,
    /// Whether a request to it has ended since the startup.
    is_tried: bool,
}

impl Health {
    fn is_up(&self) -> bool {
        self.down_at.is_some()
    }
}

impl Coverage {
    /// The state of a fallback that has just been turned on.
    pub(crate) fn new(now: Timestamp) -> Self {
        Self { held_until: Some(now + MAX_HOLD), ..Self::default() }
    }

    pub(crate) fn is_stranded(&self, id: AlertId) -> bool {
        self.stranded.contains_key(&id)
    }

    /// The stranded alerts. One that has timed out stays among them until the next sweep.
    pub(crate) fn stranded(&self) -> impl ExactSizeIterator<Item = AlertId> {
        self.stranded.keys().copied()
    }

    /// Returns true if the alert is covered only because its unaccepted push is still young.
    pub(crate) fn is_undecided(&self, id: AlertId) -> bool {
        self.unaccepted.get(&id).is_some_and(|deadline| self.deadlines.contains(&(*deadline, id)))
    }

    /// When a stranded alert is due for its one reminder: by then a cut-off Alertmanager has
    /// reported it as resolved.
    pub(crate) fn reminder_at(&self, id: AlertId, group_interval: Duration) -> Option<Timestamp> {
        self.stranded.get(&id).filter(|at| **at != NEVER).map(|at| *at + group_interval)
    }

    /// Returns true if tocsin notifies in place of the Alertmanagers, or would if an alert fired.
    pub(crate) fn is_active(&self) -> bool {
        self.held_until.is_none()
            && !(self.stranded.is_empty() && self.alertmanagers.iter().any(Health::is_up))
    }

    pub(crate) fn held_until(&self) -> Option<Timestamp> {
        self.held_until
    }

    /// Follows the ledger's destinations. A new Alertmanager continues the clock of its predecessor
    /// or of its entry, so that pods that are replaced again and again do not keep an entry up.
    pub(crate) fn set_destinations<'a>(
        &mut self,
        destinations: impl Iterator<Item = &'a Destination>,
        down_at: Timestamp,
    ) {
        let old = std::mem::take(&mut self.alertmanagers);
        for destination in destinations {
            let is_same = |old: &&Health| {
                !destination.url.is_empty() && old.destination.url == destination.url
            };
            let entry = old.iter().filter(|old| old.destination.set == destination.set);
            let (down_at, is_tried) =
                match entry.clone().find(is_same).or_else(|| old.iter().find(is_same)) {
                    Some(same) => (same.down_at, same.is_tried),
                    None => (entry.map(|old| old.down_at).max().unwrap_or(Some(down_at)), false),
                };
            self.alertmanagers.push(Health { destination: destination.clone(), down_at, is_tried });
        }
    }

    /// Returns true if the end of a request would change anything that is worth a journal record.
    pub(super) fn would_change(&self, index: usize, down_at: Option<Timestamp>) -> bool {
        self.alertmanagers
            .get(index)
            .is_some_and(|health| !health.is_tried || down_at > health.down_at)
    }

    /// The Alertmanager at `index` accepted a request. Returns true if it was down.
    pub(super) fn set_up(&mut self, index: usize, down_at: Timestamp) -> bool {
        self.alertmanagers
            .get_mut(index)
            .is_some_and(|health| health.down_at.replace(down_at).is_none())
    }

    pub(super) fn set_tried(&mut self, index: usize) {
        if let Some(health) = self.alertmanagers.get_mut(index) {
            health.is_tried = true;
        }
    }

    /// Ends the hold after a startup, if every Alertmanager was tried or the hold has expired.
    /// Returns its deadline if so.
    pub(crate) fn release(&mut self, now: Timestamp) -> Option<Timestamp> {
        let mut alertmanagers = self.alertmanagers.iter();
        let are_tried = alertmanagers.len() > 0 && alertmanagers.all(|health| health.is_tried);
        self.held_until.take_if(|until| are_tried || *until <= now)
    }

    /// Records an unaccepted push, unless the alert has an older one.
    fn add_unaccepted(&mut self, id: AlertId, deadline: Timestamp) {
        self.unaccepted.entry(id).or_insert_with(|| {
            self.deadlines.insert((deadline, id));
            deadline
        });
    }

    pub(super) fn remove_unaccepted(&mut self, id: AlertId) {
        if let Some(deadline) = self.unaccepted.remove(&id) {
            self.deadlines.remove(&(deadline, id));
        }
    }

    /// Decides whether a firing alert is stranded. `accepted` says for each Alertmanager whether it
    /// has accepted the latest push. Returns true if the alert was not stranded before.
    pub(super) fn decide(
        &mut self,
        policy: &FallbackPolicy,
        stored: &StoredAlert,
        accepted: impl Iterator<Item = bool> + Clone,
        now: Timestamp,
    ) -> bool {
        let id = stored.id;
        let alert = &stored.alert;
        if policy.is_dropped_everywhere(&alert.labels) {
            self.forget(id);
            return false;
        }
        // After a push, and when the only Alertmanager that had the alert has left discovery.
        if !accepted.clone().any(|accepted| accepted) {
            self.add_unaccepted(id, now + policy.after);
        }
        let is_addressed =
            |health: &Health| !policy.is_dropped_by(health.destination.set, &alert.labels);
        let covers = |(health, accepted): (&Health, bool)| {
            health.is_up() && (accepted || (self.is_undecided(id) && is_addressed(health)))
        };
        if self.forced_until.is_none() && self.alertmanagers.iter().zip(accepted).any(covers) {
            if self.overdue.contains(id) {
                return self.stranded.insert(id, NEVER).is_none();
            }
            self.stranded.remove(&id);
            return false;
        }
        let known = self.stranded.get(&id).copied();
        if known.is_none_or(|at| at == NEVER) {
            self.stranded.insert(id, now + alert.ends_at.since(alert.updated_at));
        }
        known.is_none()
    }

    /// The alert has stopped firing.
    pub(crate) fn set_resolved(&mut self, id: AlertId) {
        self.stranded.remove(&id);
        self.overdue.forget(id);
    }

    pub(crate) fn forget(&mut self, id: AlertId) {
        self.remove_unaccepted(id);
        self.set_resolved(id);
    }

    pub(crate) fn next_timeout(&self) -> Option<Timestamp> {
        let down = self.alertmanagers.iter().filter_map(|health| health.down_at);
        let push = self.deadlines.first().map(|(deadline, _)| *deadline);
        down.chain(push).chain(self.forced_until).chain(self.held_until).min()
    }

    /// Marks the Alertmanagers that are down at `now`. Returns true if there is a new one.
    pub(super) fn expire_alertmanagers(&mut self, now: Timestamp) -> bool {
        let expire = |health: &mut Health| health.down_at.take_if(|at| *at <= now).is_some();
        self.alertmanagers.iter_mut().map(expire).fold(false, |any, expired| any | expired)
    }

    /// Returns the alerts whose oldest unaccepted push has become too old at `now`.
    pub(super) fn expire_pushes(&mut self, now: Timestamp) -> Vec<AlertId> {
        let expired = self.deadlines.extract_if(..=(now, AlertId(u64::MAX)), |_| true);
        expired.map(|(_, id)| id).collect()
    }

    /// Returns true if a timer has run for longer than a healthy Alertmanager takes. The journal
    /// must then show that tocsin is running, or a crash loop would stop the timer.
    pub(super) fn is_counting(&self, now: Timestamp, policy: &FallbackPolicy) -> bool {
        let push = self.deadlines.first().map(|(deadline, _)| *deadline);
        let probes = self.alertmanagers.iter().filter_map(|health| health.down_at);
        let mut deadlines = probes.map(|at| at + probe_interval(policy.after)).chain(push);
        deadlines.any(|deadline| deadline + PRECISION <= now + policy.after)
    }

    /// Resumes the timers after a startup or a clock gap. A wait that was cut short continues, so
    /// that a process that only ever runs for seconds still notifies.
    pub(crate) fn resume(&mut self, stopped_at: Timestamp, now: Timestamp) {
        let downtime = now.since(stopped_at);
        self.move_timers(|at| at + downtime);
        self.held_until.get_or_insert(now + MAX_HOLD);
        self.alertmanagers.iter_mut().for_each(|health| health.is_tried = false);
    }

    pub(crate) fn set_clock_back(&mut self, by: Duration) {
        self.move_timers(|at| at - by);
        self.timeouts.restart();
        self.stranded.values_mut().filter(|at| **at != NEVER).for_each(|at| *at = *at - by);
    }

    fn move_timers(&mut self, moved: impl Fn(Timestamp) -> Timestamp) {
        self.deadlines = self.deadlines.iter().map(|(at, id)| (moved(*at), *id)).collect();
        let down = self.alertmanagers.iter_mut().filter_map(|health| health.down_at.as_mut());
        let timers = down.chain(self.unaccepted.values_mut());
        timers
            .chain(&mut self.forced_until)
            .chain(&mut self.held_until)
            .for_each(|at| *at = moved(*at));
    }
}
