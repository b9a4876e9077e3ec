//! Removes alerts from the store: to fit new ones, and after their retention.

use std::sync::Arc;

use super::alerts::{AlertSlot, HashedAlert, StoredAlert};
use crate::engine::engine::Engine;
use crate::engine::persist::alerts_record::{AlertsRecord, EVICTED};
use crate::engine::report::Report;
use crate::model::{Alert, AlertId, Change, ChangeOutcome, Timestamp};

/// Sweeps expire pending changes and remove old resolved alerts.
pub(crate) const SWEEP_INTERVAL_SECONDS: i64 = 60;

/// Which kinds of resolved alerts a push has found none of, so that it does not scan the store for
/// them again.
#[derive(Debug, Default)]
pub(crate) struct Exhausted {
    settled: bool,
    pending: bool,
}

impl Engine {
    pub(in crate::engine) fn is_within_alertname_limit(
        &mut self,
        alert: &Alert,
        now: Timestamp,
    ) -> bool {
        let limit = self.limits.per_alertname;
        limit == 0
            || self.alerts.get(&alert.labels).is_some()
            || self.alertname_limit.has_capacity(alert.name(), limit, &self.alerts, now)
    }

    /// Evicts resolved alerts until a new alert fits. Those with a pending change go last, and only
    /// for a firing alert: rule engines resend resolves, so each evicted one would come back and
    /// evict the next.
    pub(in crate::engine) fn evict_to_fit(
        &mut self,
        now: Timestamp,
        new: &HashedAlert,
        exhausted: &mut Exhausted,
        record: &mut AlertsRecord,
    ) {
        while !self.alerts.has_capacity(new, self.capacity()) {
            if !exhausted.settled {
                exhausted.settled = !self.evict_oldest_resolved(now, false, record);
            } else if !exhausted.pending && !new.alert.is_resolved_at(now) {
                exhausted.pending = !self.evict_oldest_resolved(now, true, record);
            } else {
                return;
            }
        }
    }

    /// Returns true if the alert may still be sent to an Alertmanager or a receiver.
    fn is_needed(&self, slot: AlertSlot, stored: &StoredAlert) -> bool {
        self.ledger.is_pending(slot)
            || self.ledger.keeps(slot)
            || self.delivery.holds(stored.id, &stored.alert.labels)
    }

    /// Returns false if there was no alert to evict.
    fn evict_oldest_resolved(
        &mut self,
        now: Timestamp,
        even_pending: bool,
        record: &mut AlertsRecord,
    ) -> bool {
        let mut resolved: Vec<(Timestamp, AlertId)> = (self.alerts.slots())
            .filter(|(slot, stored)| {
                stored.alert.is_resolved_at(now) && (even_pending || !self.is_needed(*slot, stored))
            })
            .map(|(_, stored)| (stored.resolved_at(), stored.id))
            .collect();
        // Evict 1% at a time, or every new alert would scan the store again.
        let count = resolved.len().min(self.alerts.len() / 100 + 1);
        if resolved.len() > count {
            resolved.select_nth_unstable(count);
        }
        for (_, id) in &resolved[..count] {
            self.evict(now, *id, EVICTED);
            record.push_removed(*id, EVICTED);
        }
        count > 0
    }

    /// Removes an alert and ends its pending changes with `outcome`. Returns false if it is
    /// unknown.
    pub(in crate::engine) fn evict(
        &mut self,
        now: Timestamp,
        id: AlertId,
        outcome: ChangeOutcome,
    ) -> bool {
        let Some(slot) = self.alerts.slot_of_id(id) else { return false };
        self.backup_on_eviction(now, id, slot);
        if let Some(stored) = self.alerts.at(slot) {
            self.delivery.evict(now, id, &stored.alert.labels, outcome);
        }
        self.ledger.release(now, slot, outcome, &self.alerts);
        self.alerts.remove(slot);
        true
    }

    pub(in crate::engine) fn sweep(&mut self, now: Timestamp) {
        // Sweeps are due on whole minutes. After a pause only the latest one runs, because it
        // covers the earlier ones.
        let due = Timestamp::from_unix(
            now.unix_seconds()
                .div_euclid(SWEEP_INTERVAL_SECONDS)
                .saturating_mul(SWEEP_INTERVAL_SECONDS),
            0,
        );
        if due <= self.swept_at {
            return;
        }
        self.report_timed_out(due);
        self.swept_at = due;
        self.ledger.expire(&self.alerts, self.limits.end_expiry, self.delivery.grace, due);
        self.backup_on_sweep(due);
        self.alertname_limit.sweep(&self.alerts);
    }

    /// Reports the alerts that have timed out since the last sweep.
    pub(super) fn report_timed_out(&mut self, due: Timestamp) {
        let reports = &mut self.delivery.outbox.reports;
        let grace = self.delivery.grace;
        if !reports.is_enabled() {
            return;
        }
        for stored in self.alerts.iter().filter(|stored| stored.phase == Change::Firing) {
            if !grace.is_firing(&stored.alert, due) && grace.end_of(&stored.alert) > self.swept_at {
                reports.push(due, Report::TimedOut(grace.shown(&stored.alert)));
            }
        }
    }

    /// Removes resolved alerts after their retention, once per sweep. A restored alert that timed
    /// out before it was delivered anywhere is removed at once.
    ///
    /// The removals are journaled, because the next process may have another retention.
    pub(in crate::engine) fn remove_expired(&mut self, now: Timestamp) {
        if std::mem::replace(&mut self.cleaned_at, self.swept_at) == self.swept_at {
            return;
        }

        let due = self.swept_at;
        let grace = self.delivery.grace;
        let retention = self.limits.resolved_retention;
        let is_expired = |slot: AlertSlot, stored: &StoredAlert| {
            let alert = &stored.alert;
            let is_unnoticed = stored.phase == Change::Firing
                && grace.is_restored(alert, due)
                && !self.ledger.is_accepted(slot);
            alert.is_resolved_at(due)
                && (is_unnoticed
                    || due.since(stored.resolved_at().max(alert.starts_at)) >= retention)
                && !self.is_needed(slot, stored)
        };

        let resolved = self.alerts.slots().filter(|(slot, stored)| is_expired(*slot, stored));
        let mut timed_out = Vec::new();
        let resolved = resolved.map(|(_, stored)| {
            // No sweep reports the timeout of an alert that is removed within its grace period.
            if stored.phase == Change::Firing && grace.end_of(&stored.alert) > due {
                timed_out.push(Report::TimedOut(Arc::clone(&stored.alert)));
            }
            stored.id
        });
        let resolved: Vec<AlertId> = resolved.collect();
        for report in timed_out {
            self.delivery.outbox.reports.note(now, || report);
        }

        let mut record = AlertsRecord::new(now, None);
        for id in resolved {
            // Only a group that was never admitted can still have it pending.
            self.evict(now, id, ChangeOutcome::Unnoticed);
            record.push_removed(id, ChangeOutcome::Unnoticed);
        }
        self.unwritten_records.extend(record.finish(&mut self.compressor));
    }
}
