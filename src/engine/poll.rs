//! Fires the engine's timers when its caller *polls* it.
//!
//! There are three kinds: the store's garbage collection once a minute (a *sweep*), the timers that
//! page the backup, and the aggregation groups' flushes. They fire in the order in which they are
//! due, each as of its own time, so that a late poll decides as a punctual one does.
//!
//! Comparing 10,000 alerts with a new silence can take seconds. That work is done in slices, and a
//! group whose alerts are not done yet is postponed.
//!
//! *Local delivery* is the built-in Alertmanager. The *backup* is the receiver that tocsin pages
//! when Alertmanager does not. After a crash, tocsin replays the journal's records to rebuild its
//! state.

use std::time::Duration;

use super::dispatch::outbox::Outbox;
use super::engine::Engine;
use super::persist::delivery_record::DeliveryRecord;
use super::persist::record;
use super::store::eviction::SWEEP_INTERVAL_SECONDS;
use crate::model::Timestamp;

/// How long a group is postponed if its alerts have not been compared with all silences. Within one
/// poll, the nth such group waits n times as long, so that each gets its turn.
const POSTPONE_STEP: Duration = Duration::from_millis(10);

impl Engine {
    /// Returns true if silences remain to be compared with alerts.
    #[must_use]
    pub fn is_behind(&self) -> bool {
        self.delivery.silences.matches.is_behind()
    }

    /// Compares new silences and new alerts for about 10ms. A group that comes due before its
    /// comparisons are done is postponed.
    pub fn compare_silences(&mut self) {
        // The next timer fires as of its own time, which may already have passed.
        self.delivery.silences.compare_ahead(&self.alerts, self.polled_at);
        if !self.is_behind() {
            self.delivery.report_acknowledged(self.polled_at);
            self.backup_on_silences_compared();
        }
    }

    /// When [`Self::poll`] next has work, if ever.
    #[must_use]
    pub fn next_timeout(&self) -> Option<Timestamp> {
        let sweep = (!self.alerts.is_empty()).then(|| {
            Timestamp::from_unix(
                self.swept_at.unix_seconds().saturating_add(SWEEP_INTERVAL_SECONDS),
                0,
            )
        });
        let timeouts = [
            sweep,
            self.delivery.next_timeout(),
            self.next_backup_timer(),
            self.rule_engines.next_check(),
            self.next_backup_review(),
        ];
        timeouts.into_iter().flatten().min()
    }

    /// Fires the timers that are due at `now`, each as of its own time.
    ///
    /// A group is postponed if its alerts cannot be compared with all silences within the work
    /// budget. That way no silenced alert is notified, and other work is not blocked.
    pub fn poll(&mut self, now: Timestamp) {
        self.backup_on_poll_start(now);
        self.fire_timers(now);
        self.backup_on_poll_end(now);
    }

    pub(super) fn fire_timers(&mut self, now: Timestamp) {
        let mut slice = self.delivery.silences.budget.next_poll_slice();
        let (mut until, swept_before) = (now, self.swept_at);
        // Recovery repeats timers only up to the last record, so these effects need one.
        let effects = |outbox: &Outbox| (outbox.reports.count(), outbox.flush_effects);
        let before = effects(&self.delivery.outbox);

        while let Some(due) = self.first_due(now) {
            let group = self.delivery.next_silence_check(due);
            let Some(serial) = group.filter(|_| !self.delivery.compare_due_group(due, &mut slice))
            else {
                self.delivery.fire(due);
                continue;
            };
            until = until + POSTPONE_STEP;
            self.delivery.wait(serial, until);
            self.unwritten_records
                .push(record::delivery(due, &DeliveryRecord::Waits(serial, until)));
        }
        self.delivery.silences.budget.end_poll_slice(&slice);
        self.delivery.silences.matches.count_work(&slice);

        // After a crash, the backup counts only the time for which the journal shows that tocsin
        // was running.
        let counts =
            now.unix_seconds() != self.polled_at.unix_seconds() && self.is_backup_counting(now);
        self.finish_poll(now);
        self.record_losses(swept_before, now);
        self.remove_expired(now);
        if counts || effects(&self.delivery.outbox) != before {
            self.recorded_requests = None;
        }
        self.debug_assert_invariants();
    }

    /// Records a sweep that may have found a lost event: a one-off alert that no Alertmanager got
    /// in time. A replay would otherwise date the loss to a later sweep.
    fn record_losses(&mut self, swept_before: Timestamp, now: Timestamp) {
        if self.swept_at > swept_before
            && self.ledger.lost_events().values().any(|lost| lost.at > swept_before)
        {
            self.unwritten_records.push(record::delivery(now, &DeliveryRecord::Polled));
        }
    }

    /// The next delivery timer that is due at `now`. First sweeps the store and brings the backup
    /// up to that time.
    pub(super) fn first_due(&mut self, now: Timestamp) -> Option<Timestamp> {
        loop {
            let due = self.delivery.next_timeout().filter(|due| *due <= now);
            let backup_due = self.next_backup_timer().filter(|at| *at <= due.unwrap_or(now));
            self.sweep(backup_due.or(due)? - Duration::from_nanos(1));
            let Some(at) = backup_due else {
                self.backup_on_flush_due(due?);
                return due;
            };
            self.backup_on_timer(at);
        }
    }

    pub(super) fn finish_poll(&mut self, now: Timestamp) {
        self.check_rule_engines(now);
        self.sweep(now);
        self.polled_at = now;
        self.backup_on_applied(now);
    }
}
