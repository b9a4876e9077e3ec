//! Stops the backup's timers when an Alertmanager accepts a request.
//!
//! The *backup* is the receiver that tocsin pages when Alertmanager does not. Two timers lead
//! there, each after `--delivery.fallback-after` (2m): one for an Alertmanager that accepts no
//! request, and one for a push that no Alertmanager accepts. If they ran on, a working
//! Alertmanager's alerts would page twice.
//!
//! Suppose that the only Alertmanager returns at 03:10, after an outage. tocsin decides again about
//! every alert at once, and each that the Alertmanager accepts ceases to need the backup.
//!
//! The *ledger* records what each Alertmanager has accepted. An alert is *withheld* if a reason
//! such as a mute keeps it from the backup. An Alertmanager is *non-paging* for an alert if it
//! would not page for it, so that its acceptance does not count.

use std::time::Duration;

use super::decision::non_paging;
use super::overdue::EntryHash;
use super::withheld::Withheld;
use crate::engine::engine::Engine;
use crate::engine::store::alerts::AlertSlot;
use crate::model::{AlertId, Change, Destination, Timestamp};

impl Engine {
    /// An Alertmanager has accepted the latest push of these alerts. Or it has restarted, and
    /// tocsin leaves it to Prometheus to resend them.
    pub(in crate::engine::backup) fn track_accepted(
        &mut self,
        now: Timestamp,
        by: &Destination,
        ids: &[AlertId],
    ) {
        if ids.is_empty() {
            return;
        }
        let Some((index, down_at)) = self.alertmanager(now, by) else { return };

        let mut affected = Vec::new();
        for &id in ids {
            let Some(slot) = self.alerts.slot_of_id(id) else { continue };
            self.ledger.set_accepted(index, slot);
            if self.non_paging(slot, now).contains(&by.set) {
                continue;
            }

            let Some(needs) = &mut self.delivery.needs else { return };
            needs.remove_unaccepted(id);
            if needs.needs_backup(id) || needs.withheld.get(id).is_some() {
                affected.push(slot);
            }
        }

        let Some(needs) = &mut self.delivery.needs else { return };
        if needs.alertmanagers.set_up(index, down_at) {
            self.track_return(now);
        } else {
            self.decide(now, affected);
        }
    }

    /// A request to an Alertmanager has ended. Returns true if that changed anything.
    pub(in crate::engine::backup) fn track_attempt(
        &mut self,
        now: Timestamp,
        to: &Destination,
        accepted: bool,
    ) -> bool {
        let Some((index, down_at)) = self.alertmanager(now, to) else { return false };
        let Some(needs) = &mut self.delivery.needs else { return false };
        if !needs.alertmanagers.would_change(index, accepted.then_some(down_at)) {
            return false;
        }

        needs.alertmanagers.set_tried(index);
        if accepted && needs.alertmanagers.set_up(index, down_at) {
            self.track_return(now);
        }

        self.release(now);
        true
    }

    /// An Alertmanager that was down is up.
    fn track_return(&mut self, now: Timestamp) {
        self.excuse_resends(Some(self.delivery.grace.started_at));
        self.decide_all(now);
    }

    /// The index of an Alertmanager, and when it is down if it accepts a request now and none
    /// later.
    fn alertmanager(
        &self,
        now: Timestamp,
        destination: &Destination,
    ) -> Option<(usize, Timestamp)> {
        let policy = self.delivery.plan.as_ref()?.backup.as_ref()?;
        // Rounded up to a second, so that frequent requests do not each need a journal record.
        let down_at = (now + policy.after + Duration::from_nanos(999_999_999)).unix_seconds();
        Some((self.ledger.index_of(destination)?, Timestamp::from_unix(down_at, 0)))
    }

    /// Stops the timers of the resends from before a startup. tocsin does not retry those, so an
    /// Alertmanager that missed one has no chance to accept it, and the backup would be paged for
    /// nothing. This runs at startup for all resends, and when an Alertmanager returns for those
    /// that were `pushed_before` the startup.
    ///
    /// Such a resend still counts if its alert needs the backup already. With `--delivery.confirm`,
    /// it also counts while the Alertmanagers are down, because an alert that was paged reaches the
    /// backup only through an unaccepted push.
    pub(in crate::engine::backup) fn excuse_resends(&mut self, pushed_before: Option<Timestamp>) {
        let policy = self.delivery.plan.as_ref().and_then(|plan| plan.backup.as_ref());
        let confirms = policy.is_some_and(|policy| policy.confirms);
        for (slot, stored) in self.alerts.slots() {
            let is_old = pushed_before.is_none_or(|at| stored.alert.updated_at < at);
            if stored.phase != Change::Firing || !is_old {
                continue;
            }

            let rules = self.backup.copied_rules.as_ref();
            let non_paging =
                rules.map(|it| it.non_paging(&stored.alert.labels)).unwrap_or_default();
            let Some(needs) = &mut self.delivery.needs else { return };
            let is_waiting = needs.is_undecided(stored.id)
                || matches!(
                    needs.withheld.get(stored.id),
                    Some(Withheld::AlreadyPaged { .. } | Withheld::LockedOut { .. })
                );
            let still_counts = confirms && !needs.alertmanagers.is_up_outside(&non_paging);
            if is_waiting && !still_counts && self.ledger.excuse_resend(slot) {
                needs.remove_unaccepted(stored.id);
            }
        }
    }

    fn non_paging(&self, slot: AlertSlot, now: Timestamp) -> Vec<EntryHash> {
        let (silences, rules) = (&self.delivery.silences, self.backup.copied_rules.as_ref());
        self.alerts.at(slot).map(|it| non_paging(it, silences, rules, now)).unwrap_or_default()
    }
}
