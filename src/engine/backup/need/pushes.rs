//! Tracks the pushes that no Alertmanager has accepted.
//!
//! An Alertmanager that is up may still reject one alert forever. So each alert has a timer of its
//! own, and its push is *too old* once no Alertmanager has accepted it for
//! `--delivery.fallback-after` (2m). An alert that is rejected from 03:00 on can page the backup
//! from 03:02, although other requests succeed. Later pushes do not restart the timer.
//!
//! The same timer starts without a push if all Alertmanagers that had the alert leave service
//! discovery, as in a rolling update.
//!
//! The *backup* is the receiver that tocsin pages when Alertmanager does not. A *push* is a firing
//! alert as its sender gave it to tocsin, which forwards it.

use super::state::BackupNeeds;
use crate::model::{AlertId, Timestamp};

impl BackupNeeds {
    /// A firing alert was pushed. Unless an Alertmanager accepts the push, it is too old at
    /// `deadline`.
    pub(super) fn record_push(&mut self, id: AlertId, deadline: Timestamp) {
        // A timer that began without a push goes on only if it is about to send the alert to the
        // backup, or has. An alert that was paged, muted or had ended gets a new one.
        if self.withheld.accepted_by_removed.remove(&id) {
            let leads_to_backup = self.is_undecided(id) || self.needs_backup(id);
            if !leads_to_backup || self.evidence.last_seen(id).is_some() {
                self.remove_unaccepted(id);
            }
        }
        self.add_unaccepted(id, deadline);
    }

    /// Starts the alert's timer, unless it has one.
    pub(super) fn add_unaccepted(&mut self, id: AlertId, deadline: Timestamp) {
        self.unaccepted.entry(id).or_insert_with(|| {
            self.deadlines.insert((deadline, id));
            deadline
        });
    }

    /// Stops the alert's timer.
    pub(super) fn remove_unaccepted(&mut self, id: AlertId) {
        if let Some(deadline) = self.unaccepted.remove(&id) {
            self.deadlines.remove(&(deadline, id));
            self.withheld.accepted_by_removed.remove(&id);
        }
    }

    /// When the oldest push that no Alertmanager has accepted becomes too old, if there is one.
    pub(in crate::engine::backup) fn unaccepted_push(&self, id: AlertId) -> Option<Timestamp> {
        // Its timer began without a push.
        if self.withheld.accepted_by_removed.contains(&id) {
            return None;
        }
        self.unaccepted.get(&id).copied()
    }

    /// Returns true if the alert has an unaccepted push that is not too old yet.
    pub(crate) fn is_undecided(&self, id: AlertId) -> bool {
        self.unaccepted.get(&id).is_some_and(|deadline| self.deadlines.contains(&(*deadline, id)))
    }
}
