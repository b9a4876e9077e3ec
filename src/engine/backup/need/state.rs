//! Tracks which Alertmanagers are down, which pushes none has accepted, and which alerts need the
//! backup.
//!
//! One failed request proves little: Alertmanager may be restarting, and would page seconds later.
//! But an Alertmanager that responds may still reject one alert forever. So there are two timers,
//! and both last `--delivery.fallback-after` (2m):
//!
//! - An Alertmanager is *down* once it has accepted no request for that long. If the only one stops
//!   at 03:00, no alert is left to it from 03:02, not even one that fired at 03:01:50.
//! - A push is *too old* once no Alertmanager has accepted it for that long. An alert that is
//!   rejected from 03:00 on is not left to Alertmanager from 03:02, although other requests
//!   succeed.
//!
//! `decision` decides whether such an alert needs the backup. Both timers pause while tocsin itself
//! is down, because no Alertmanager could accept anything from it then.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::overdue::{EntryHash, Overdue};
use super::policy::{BackupPolicy, probe_interval};
use super::stored_evidence::{LastSeen, StoredEvidence};
use super::timeouts::Timeouts;
use super::withheld::{Withheld, WithheldAlerts};
use crate::engine::store::alerts::StoredAlert;
use crate::engine::store::direct_path::DirectPath;
use crate::model::{AlertId, Destination, Timestamp};

/// After a startup, the backup's pages wait at most this long for a first request to each
/// Alertmanager. An outage may have ended while tocsin was down.
const MAX_HOLD: Duration = Duration::from_secs(10);
/// How much running time a crash may take from the timers.
const PRECISION: Duration = Duration::from_secs(1);
/// In place of a reminder's time, for an alert that is only overdue. Its Alertmanager still
/// receives it, and so sends no false resolve.
const NEVER: Timestamp = Timestamp::MAX;

/// The timers, and the state of each alert that is not left to Alertmanager. Snapshots store this
/// type, so the order of its fields is part of the journal format.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct BackupNeeds {
    /// Whether each Alertmanager is up, in the order of the ledger's destinations.
    alertmanagers: Vec<AlertmanagerHealth>,
    /// For each alert with an unaccepted push: when the oldest such push becomes too old.
    unaccepted: BTreeMap<AlertId, Timestamp>,
    /// The times in `unaccepted` that have not passed, earliest first.
    deadlines: BTreeSet<(Timestamp, AlertId)>,
    /// The alerts that need the backup. The page of each is repeated once, a `group_interval` after
    /// this time: see `reminder`.
    needing_backup: BTreeMap<AlertId, Timestamp>,
    /// When the last alert that matches `--delivery.fallback-on` times out. Until then, no alert is
    /// left to Alertmanager.
    pub(crate) forced_until: Option<Timestamp>,
    /// After a startup: until when the backup's pages wait. See [`MAX_HOLD`].
    held_until: Option<Timestamp>,
    /// Which alerts that timed out have really ended. This field and the next three have snapshot
    /// sections of their own.
    #[serde(skip)]
    pub(crate) timeouts: Timeouts,
    /// The alerts that an Alertmanager has accepted, and has not delivered by their deadline.
    #[serde(skip)]
    pub(crate) overdue: Overdue,
    /// What else tocsin has read from the Alertmanagers.
    #[serde(skip)]
    pub(crate) evidence: StoredEvidence,
    /// The alerts that are kept from the backup for a reason.
    #[serde(skip)]
    pub(crate) withheld: WithheldAlerts,
    /// The firing `PagesMissed` alerts, derived from the store. They need the backup, but are not
    /// counted among the alerts that do, because they do not show that anything still fails.
    #[serde(skip)]
    pub(super) backup_only: BTreeSet<AlertId>,
}

/// How a firing alert stands at the Alertmanagers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AtAlertmanager {
    /// An Alertmanager that is up has the alert or still has time to accept it. The alert is left
    /// to Alertmanager.
    OnTime,
    /// An Alertmanager has the alert, and has not delivered it in time.
    Overdue,
    /// No Alertmanager that is up has the alert, or `--delivery.fallback-on` applies.
    Missing,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct AlertmanagerHealth {
    destination: Destination,
    /// When the Alertmanager will count as down, unless it accepts a request. `None` while it is
    /// down.
    down_at: Option<Timestamp>,
    /// Whether a request to the Alertmanager has ended since the startup.
    is_tried: bool,
}

impl AlertmanagerHealth {
    fn is_up(&self) -> bool {
        self.down_at.is_some()
    }
}

impl BackupNeeds {
    /// The state of a backup that has just been turned on.
    pub(crate) fn new(now: Timestamp) -> Self {
        Self { held_until: Some(now + MAX_HOLD), ..Self::default() }
    }

    pub(crate) fn needs_backup(&self, id: AlertId) -> bool {
        self.needing_backup.contains_key(&id) || self.backup_only.contains(&id)
    }

    /// The alerts that need the backup. One that has timed out stays among them until the next
    /// sweep.
    pub(crate) fn needing_backup(&self) -> impl ExactSizeIterator<Item = AlertId> {
        self.needing_backup.keys().copied()
    }

    /// Returns true if no alert needs the backup or is withheld.
    pub(super) fn is_all_left_to_alertmanager(&self) -> bool {
        self.needing_backup.is_empty() && self.withheld.all().is_empty()
    }

    /// Returns true if the Alertmanagers have paged for this firing.
    pub(crate) fn is_confirmed(&self, id: AlertId) -> bool {
        self.evidence.last_seen(id).is_some_and(LastSeen::counts_as_paged)
    }

    /// When the oldest push that no Alertmanager has accepted becomes too old, if there is one.
    pub(in crate::engine::backup) fn unaccepted_push(&self, id: AlertId) -> Option<Timestamp> {
        if self.withheld.abandoned.contains(&id) {
            return None;
        }
        self.unaccepted.get(&id).copied()
    }

    /// When the alert will need the backup if no Alertmanager accepts it meanwhile.
    pub(in crate::engine) fn needs_backup_at(&self, id: AlertId) -> Option<Timestamp> {
        if let Some(withheld) = self.withheld.get(id) {
            return withheld.until();
        }
        let all_down_at = self.alertmanagers.iter().filter_map(|health| health.down_at).max();
        self.unaccepted_push(id).into_iter().chain(all_down_at).min()
    }

    /// Each Alertmanager, and whether it is up.
    pub(super) fn alertmanagers(&self) -> impl Iterator<Item = (&Destination, bool)> {
        self.alertmanagers.iter().map(|health| (&health.destination, health.is_up()))
    }

    /// Returns true if an Alertmanager is up whose entry of `alertmanagers` is not one of these.
    pub(super) fn is_up_outside(&self, bystanders: &[EntryHash]) -> bool {
        let is_responsible =
            |health: &&AlertmanagerHealth| !bystanders.contains(&health.destination.set);
        self.alertmanagers.iter().filter(is_responsible).any(AlertmanagerHealth::is_up)
    }

    /// Returns true if the alert has an unaccepted push that is not too old yet.
    pub(crate) fn is_undecided(&self, id: AlertId) -> bool {
        self.unaccepted.get(&id).is_some_and(|deadline| self.deadlines.contains(&(*deadline, id)))
    }

    /// When the alert's page is due to be repeated. By then, a cut-off Alertmanager has reported
    /// the alert as resolved.
    pub(crate) fn reminder_at(&self, id: AlertId, group_interval: Duration) -> Option<Timestamp> {
        self.needing_backup.get(&id).filter(|at| **at != NEVER).map(|at| *at + group_interval)
    }

    /// Returns true if tocsin notifies in place of the Alertmanagers, or would if an alert fired.
    pub(crate) fn is_active(&self) -> bool {
        self.held_until.is_none()
            && !(self.needing_backup.is_empty()
                && self.alertmanagers.iter().any(AlertmanagerHealth::is_up))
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
            let is_same = |old: &&AlertmanagerHealth| {
                !destination.url.is_empty() && old.destination.url == destination.url
            };
            let entry = old.iter().filter(|old| old.destination.set == destination.set);
            let (down_at, is_tried) =
                match entry.clone().find(is_same).or_else(|| old.iter().find(is_same)) {
                    Some(same) => (same.down_at, same.is_tried),
                    None => (entry.map(|old| old.down_at).max().unwrap_or(Some(down_at)), false),
                };
            self.alertmanagers.push(AlertmanagerHealth {
                destination: destination.clone(),
                down_at,
                is_tried,
            });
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

    /// Lets the backup's pages go after a startup, if every Alertmanager was tried or `held_until`
    /// has passed. Returns `held_until` if so.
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

    /// A firing alert was pushed. Unless an Alertmanager accepts the push, it is too old at
    /// `deadline`.
    pub(super) fn record_push(&mut self, id: AlertId, deadline: Timestamp) {
        // A timer began when the Alertmanagers that had the alert left discovery. It goes on only
        // if it is about to send the alert to the backup, or has. An alert that was paged, muted or
        // had ended gets a new timer from this push.
        if self.withheld.abandoned.remove(&id)
            && (self.evidence.last_seen(id).is_some()
                || !(self.is_undecided(id) || self.needs_backup(id)))
        {
            self.remove_unaccepted(id);
        }
        self.add_unaccepted(id, deadline);
    }

    pub(super) fn remove_unaccepted(&mut self, id: AlertId) {
        if let Some(deadline) = self.unaccepted.remove(&id) {
            self.deadlines.remove(&(deadline, id));
            self.withheld.abandoned.remove(&id);
        }
    }

    /// `accepted` says for each Alertmanager whether it has accepted the latest push. `bystanders`
    /// are the entries of `alertmanagers` that would not page for this alert, so they do not count.
    pub(super) fn at_alertmanager(
        &mut self,
        policy: &BackupPolicy,
        direct: &DirectPath,
        stored: &StoredAlert,
        accepted: impl Iterator<Item = bool> + Clone,
        bystanders: &[EntryHash],
        now: Timestamp,
    ) -> AtAlertmanager {
        let id = stored.id;
        let counts = |health: &AlertmanagerHealth| !bystanders.contains(&health.destination.set);
        let mut all = self.alertmanagers.iter().zip(accepted.clone());
        let is_held = all.any(|(health, accepted)| accepted && counts(health));

        // The only Alertmanager that had the alert has left discovery. The others get the same time
        // to accept the alert as they do for a push.
        if !is_held && !self.unaccepted.contains_key(&id) {
            self.add_unaccepted(id, now + policy.after);
            if policy.confirms || self.alertmanagers().any(|(to, _)| direct.carries(stored, to)) {
                self.withheld.abandoned.insert(id);
            }
        }

        let is_on_its_way = |health: &AlertmanagerHealth| {
            self.is_undecided(id)
                && !policy.is_dropped_by(health.destination.set, &stored.alert.labels)
        };
        let can_page = |(health, accepted): (&AlertmanagerHealth, bool)| {
            health.is_up() && counts(health) && (accepted || is_on_its_way(health))
        };
        if self.forced_until.is_some() || !self.alertmanagers.iter().zip(accepted).any(can_page) {
            AtAlertmanager::Missing
        } else if self.overdue.contains(id) {
            AtAlertmanager::Overdue
        } else {
            AtAlertmanager::OnTime
        }
    }

    pub(super) fn leave_to_alertmanager(&mut self, id: AlertId) {
        self.needing_backup.remove(&id);
        self.withheld.remove(id);
    }

    pub(super) fn set_withheld(&mut self, id: AlertId, reason: Withheld) {
        self.needing_backup.remove(&id);
        self.withheld.insert(id, reason);
    }

    /// The page is repeated one `group_interval` after `remind_from`, which is `None` if the alert
    /// is only overdue. The first such time stays. Returns true if the alert did not need the
    /// backup before.
    pub(super) fn set_needs_backup(&mut self, id: AlertId, remind_from: Option<Timestamp>) -> bool {
        self.withheld.remove(id);
        let known = self.needing_backup.get(&id).copied();
        let at = match (known, remind_from) {
            (_, None) => NEVER,
            (None | Some(NEVER), Some(at)) => at,
            (Some(known), Some(_)) => known,
        };
        self.needing_backup.insert(id, at);
        known.is_none()
    }

    /// The alert has stopped firing.
    pub(crate) fn set_resolved(&mut self, id: AlertId) {
        self.leave_to_alertmanager(id);
        self.backup_only.remove(&id);
        self.overdue.forget(id);
        self.evidence.forget(id);
    }

    pub(crate) fn forget(&mut self, id: AlertId) {
        self.remove_unaccepted(id);
        self.set_resolved(id);
    }

    pub(crate) fn next_timeout(&self) -> Option<Timestamp> {
        let down = self.alertmanagers.iter().filter_map(|health| health.down_at);
        let push = self.deadlines.first().map(|(deadline, _)| *deadline);
        let others = [push, self.withheld.next_timeout(), self.forced_until, self.held_until];
        down.chain(others.into_iter().flatten()).min()
    }

    /// Marks the Alertmanagers that are down at `now`. Returns true if there is a new one.
    pub(super) fn expire_alertmanagers(&mut self, now: Timestamp) -> bool {
        let expire =
            |health: &mut AlertmanagerHealth| health.down_at.take_if(|at| *at <= now).is_some();
        self.alertmanagers.iter_mut().map(expire).fold(false, |any, expired| any | expired)
    }

    /// Returns the alerts whose oldest unaccepted push has become too old at `now`, and those that
    /// were withheld until then.
    pub(super) fn expire_alerts(&mut self, now: Timestamp) -> Vec<AlertId> {
        let expired = self.deadlines.extract_if(..=(now, AlertId(u64::MAX)), |_| true);
        expired.map(|(_, id)| id).chain(self.withheld.expire(now)).collect()
    }

    /// Returns true if a timer has run for longer than a healthy Alertmanager takes. The journal
    /// must then show that tocsin is running, or a crash loop would stop the timer.
    pub(in crate::engine::backup) fn is_counting(
        &self,
        now: Timestamp,
        policy: &BackupPolicy,
    ) -> bool {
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
        self.needing_backup.values_mut().filter(|at| **at != NEVER).for_each(|at| *at = *at - by);
    }

    fn move_timers(&mut self, moved: impl Fn(Timestamp) -> Timestamp) {
        self.deadlines = self.deadlines.iter().map(|(at, id)| (moved(*at), *id)).collect();
        self.withheld.move_timers(&moved);
        let down = self.alertmanagers.iter_mut().filter_map(|health| health.down_at.as_mut());
        let timers = down.chain(self.unaccepted.values_mut());
        timers
            .chain(&mut self.forced_until)
            .chain(&mut self.held_until)
            .for_each(|at| *at = moved(*at));
    }
}
