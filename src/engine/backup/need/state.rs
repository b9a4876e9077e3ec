//! Which alerts need the backup or are withheld from it, and the timers that can change that.
//!
//! One failed request proves little: Alertmanager may be restarting, and would page seconds later.
//! So two kinds of timer must run out first, each after `--delivery.fallback-after` (2m).
//! `alertmanagers` has one for each Alertmanager, and `pushes` one for each alert. `decision` reads
//! them, and stores its result here.
//!
//! All timers pause while tocsin itself is down, because no Alertmanager could accept anything from
//! it then. Suppose that a timer starts at 03:00, and tocsin is down from 03:01 to 03:10. The timer
//! then runs out at 03:11.
//!
//! The *backup* is the receiver that tocsin pages when Alertmanager does not. An alert is *left to
//! Alertmanager* while one that is up can still deliver it. Otherwise it *needs the backup*, unless
//! a reason such as a mute keeps it *withheld*.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::alertmanagers::Alertmanagers;
use super::overdue::Overdue;
use super::policy::{BackupPolicy, probe_interval};
use super::stored_evidence::{LastSeen, StoredEvidence};
use super::withheld::{Withheld, WithheldAlerts};
use crate::model::{AlertId, Timestamp};

/// After a startup, the backup's pages wait at most this long for a first request to each
/// Alertmanager. An outage may have ended while tocsin was down.
const MAX_HOLD: Duration = Duration::from_secs(10);
/// How much running time a crash may take from the timers.
const PRECISION: Duration = Duration::from_secs(1);

/// The timers, and the state of each alert that is not left to Alertmanager. Snapshots store this
/// type, so the order of its fields is part of the journal format.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct BackupNeeds {
    /// Whether each Alertmanager is up.
    pub(super) alertmanagers: Alertmanagers,
    /// For each alert with an unaccepted push: when the oldest such push becomes too old.
    pub(super) unaccepted: BTreeMap<AlertId, Timestamp>,
    /// The times in `unaccepted` that have not passed, earliest first.
    pub(super) deadlines: BTreeSet<(Timestamp, AlertId)>,
    /// The alerts that need the backup.
    needing_backup: BTreeMap<AlertId, Reminder>,
    /// When the last alert that matches `--delivery.fallback-on` times out. Until then, no alert is
    /// left to Alertmanager.
    pub(crate) forced_until: Option<Timestamp>,
    /// After a startup: until when the backup's pages wait. See [`MAX_HOLD`].
    held_until: Option<Timestamp>,
    /// The alerts that an Alertmanager has accepted, and has not delivered by their deadline. This
    /// field and the next two have snapshot sections of their own.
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

/// Whether the backup's page is repeated once: see `reminder`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Timestamp", into = "Timestamp")]
pub(super) enum Reminder {
    Never,
    /// One `group_interval` after this time.
    After(Timestamp),
}

impl From<Reminder> for Timestamp {
    fn from(reminder: Reminder) -> Self {
        match reminder {
            Reminder::Never => Self::MAX,
            Reminder::After(at) => at,
        }
    }
}

impl From<Timestamp> for Reminder {
    fn from(stored: Timestamp) -> Self {
        if stored == Timestamp::MAX { Self::Never } else { Self::After(stored) }
    }
}

/// The state of each alert.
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

    /// When the alert will need the backup if no Alertmanager accepts it meanwhile.
    pub(in crate::engine) fn needs_backup_at(&self, id: AlertId) -> Option<Timestamp> {
        if let Some(withheld) = self.withheld.get(id) {
            return withheld.until();
        }
        let all_down_at = self.alertmanagers.timers().max();
        self.unaccepted_push(id).into_iter().chain(all_down_at).min()
    }

    /// When the alert's page is due to be repeated. By then, a cut-off Alertmanager has reported
    /// the alert as resolved.
    pub(crate) fn reminder_at(&self, id: AlertId, group_interval: Duration) -> Option<Timestamp> {
        match self.needing_backup.get(&id)? {
            Reminder::Never => None,
            Reminder::After(at) => Some(*at + group_interval),
        }
    }

    /// Returns true if tocsin notifies in place of the Alertmanagers, or would if an alert fired.
    pub(crate) fn is_active(&self) -> bool {
        let is_needed = !self.needing_backup.is_empty() || !self.alertmanagers.is_up_outside(&[]);
        is_needed && self.held_until.is_none()
    }

    pub(super) fn leave_to_alertmanager(&mut self, id: AlertId) {
        self.needing_backup.remove(&id);
        self.withheld.remove(id);
    }

    pub(super) fn set_withheld(&mut self, id: AlertId, reason: Withheld) {
        self.needing_backup.remove(&id);
        self.withheld.insert(id, reason);
    }

    /// Returns true if the alert did not need the backup before.
    pub(super) fn set_needs_backup(&mut self, id: AlertId, reminder: Reminder) -> bool {
        self.withheld.remove(id);

        // The first time stays, or each push would postpone the reminder.
        let known = self.needing_backup.get(&id).copied();
        let reminder = match (known, reminder) {
            (Some(first @ Reminder::After(_)), Reminder::After(_)) => first,
            _ => reminder,
        };
        self.needing_backup.insert(id, reminder);
        known.is_none()
    }

    /// The alert has stopped firing.
    pub(crate) fn set_resolved(&mut self, id: AlertId) {
        self.leave_to_alertmanager(id);
        self.backup_only.remove(&id);
        self.overdue.forget(id);
        self.evidence.forget(id);
    }

    /// The alert has left the store, or no Alertmanager is meant to receive it.
    pub(crate) fn forget(&mut self, id: AlertId) {
        self.remove_unaccepted(id);
        self.set_resolved(id);
    }
}

/// The timers.
impl BackupNeeds {
    pub(crate) fn next_timeout(&self) -> Option<Timestamp> {
        let others = [
            self.next_push_deadline(),
            self.withheld.next_timeout(),
            self.forced_until,
            self.held_until,
        ];
        self.alertmanagers.timers().chain(others.into_iter().flatten()).min()
    }

    fn next_push_deadline(&self) -> Option<Timestamp> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Returns the alerts whose oldest unaccepted push has become too old at `now`, and those that
    /// were withheld until then.
    pub(super) fn expire_alerts(&mut self, now: Timestamp) -> Vec<AlertId> {
        let expired = self.deadlines.extract_if(..=(now, AlertId(u64::MAX)), |_| true);
        expired.map(|(_, id)| id).chain(self.withheld.expire(now)).collect()
    }

    pub(crate) fn held_until(&self) -> Option<Timestamp> {
        self.held_until
    }

    /// Lets the backup's pages go after a startup, if every Alertmanager was tried or `held_until`
    /// has passed. Returns `held_until` if so.
    pub(crate) fn release(&mut self, now: Timestamp) -> Option<Timestamp> {
        let are_tried = self.alertmanagers.are_all_tried();
        self.held_until.take_if(|until| are_tried || *until <= now)
    }

    /// Returns true if a timer has run for longer than a healthy Alertmanager takes. The journal
    /// must then show that tocsin is running, or a crash loop would stop the timer.
    pub(in crate::engine::backup) fn is_counting(
        &self,
        now: Timestamp,
        policy: &BackupPolicy,
    ) -> bool {
        // The timer of an idle Alertmanager runs until its next probe, so that time is normal.
        let alertmanagers = self.alertmanagers.timers().map(|at| at + probe_interval(policy.after));
        let mut deadlines = alertmanagers.chain(self.next_push_deadline());
        deadlines.any(|deadline| deadline + PRECISION <= now + policy.after)
    }

    /// Resumes the timers after a startup or a clock gap. A wait that was cut short continues, so
    /// that a process that only ever runs for seconds still notifies.
    pub(crate) fn resume(&mut self, stopped_at: Timestamp, now: Timestamp) {
        let downtime = now.since(stopped_at);
        self.move_timers(|at| at + downtime);
        self.held_until.get_or_insert(now + MAX_HOLD);
        self.alertmanagers.forget_tries();
    }

    pub(crate) fn set_clock_back(&mut self, by: Duration) {
        self.move_timers(|at| at - by);
        for reminder in self.needing_backup.values_mut() {
            if let Reminder::After(at) = reminder {
                *at = *at - by;
            }
        }
    }

    fn move_timers(&mut self, moved: impl Fn(Timestamp) -> Timestamp) {
        self.alertmanagers.move_timers(&moved);
        self.withheld.move_timers(&moved);
        self.deadlines = self.deadlines.iter().map(|(at, id)| (moved(*at), *id)).collect();
        self.unaccepted.values_mut().for_each(|at| *at = moved(*at));
        self.forced_until = self.forced_until.map(&moved);
        self.held_until = self.held_until.map(&moved);
    }
}
