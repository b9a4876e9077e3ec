//! Removes alerts from the store: to fit new ones, and after their retention.
//!
//! A full store must not cost a page, so what matters least goes first. A resolve is *settled* once
//! every Alertmanager and receiver has it, and *pending* until then. A *sweep* is the garbage
//! collection that runs once a minute. An alert is *restored* if it was read from disk at startup,
//! and has not been pushed since.

use std::cmp::Reverse;
use std::sync::Arc;

use smol_str::SmolStr;

use super::alerts::{AlertSlot, HashedAlert, StoredAlert, bytes_of};
use super::ends::Audience;
use super::restart_grace::Pushed;
use super::shares::Share;
use crate::engine::engine::Engine;
use crate::engine::persist::alerts_record::{AlertsRecord, EVICTED};
use crate::engine::report::Report;
use crate::model::{Alert, AlertId, Change, ChangeOutcome, Timestamp};

/// Sweeps expire pending changes and remove old resolved alerts.
pub(crate) const SWEEP_INTERVAL_SECONDS: i64 = 60;

/// What a push has found out about a full store, so that it does not scan for that again.
#[derive(Debug, Default)]
pub(crate) struct Exhausted {
    /// Whether no settled resolve is left to evict.
    settled: bool,
    /// Whether no pending resolve is left to evict.
    pending: bool,
    /// The name with the largest share, unless alerts have been evicted since.
    largest: Option<SmolStr>,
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

    /// Evicts alerts until a new one fits, in this order:
    ///
    /// 1. Resolved alerts that nothing needs any more.
    /// 2. The alerts of a much larger name, so that a noisy rule costs only its own alerts.
    /// 3. Resolved alerts with a pending change, and only for a firing alert: rule engines resend
    ///    resolves, so each evicted one would come back and evict the next. A name that is in the
    ///    store already may be the noisy one, so it evicts only its own. Those that may still page go last.
    pub(in crate::engine) fn evict_to_fit(
        &mut self,
        now: Timestamp,
        new: &HashedAlert,
        exhausted: &mut Exhausted,
        record: &mut AlertsRecord,
    ) {
        while !self.alerts.has_capacity(new, self.capacity()) {
            let evicted;
            if !exhausted.settled {
                evicted = self.oldest_resolved(now, |slot, stored| !self.is_needed(slot, stored));
                exhausted.settled = evicted.is_empty();
            } else if let Some(name) = self.much_larger_name(&new.alert, exhausted) {
                evicted = self.newest_of(&name, now);
                exhausted.largest = None;
            } else if !exhausted.pending && !new.alert.is_resolved_at(now) {
                let name = new.alert.name();
                let is_new_name = self.alerts.shares.of(name).alerts == 0;
                evicted = self.oldest_resolved(now, |_, it| is_new_name || it.alert.name() == name);
                exhausted.pending = evicted.is_empty();
            } else {
                return;
            }

            for id in evicted {
                self.report_cut_short(now, id);
                self.evict(now, id, EVICTED);
                record.push_removed(id, EVICTED);
            }
        }
    }

    /// The largest name, if it has over twice the share that the new alert's name would have. With
    /// less of a margin, two noisy rules would keep evicting each other's alerts.
    fn much_larger_name(&self, new: &Alert, exhausted: &mut Exhausted) -> Option<SmolStr> {
        let shares = &self.alerts.shares;
        let is_count_limited = self.alerts.len() >= self.limits.max_alerts;
        let size = |share: Share| if is_count_limited { share.alerts } else { share.bytes };

        if exhausted.largest.is_none() {
            exhausted.largest = shares.largest(size);
        }
        let own = size(shares.of(new.name())) + size(Share { alerts: 1, bytes: bytes_of(new) });
        exhausted.largest.clone().filter(|name| size(shares.of(name)) > 2 * own)
    }

    /// The alerts that a name loses: its resolved ones, and then those that are least likely to have
    /// paged yet.
    fn newest_of(&self, name: &str, now: Timestamp) -> Vec<AlertId> {
        let named = self.alerts.iter().filter(|stored| stored.alert.name() == name);
        let ranked = named.map(|it| ((!it.has_ended(now), Reverse(it.id)), it.id));
        self.first_to_evict(ranked.collect(), self.alerts.shares.of(name).alerts.div_ceil(2))
    }

    fn oldest_resolved(
        &self,
        now: Timestamp,
        may_go: impl Fn(AlertSlot, &StoredAlert) -> bool,
    ) -> Vec<AlertId> {
        let resolved = (self.alerts.slots())
            .filter(|(slot, stored)| stored.has_ended(now) && may_go(*slot, stored))
            .map(|(slot, stored)| {
                ((self.may_still_page(slot, stored), stored.resolved_at()), stored.id)
            });
        self.first_to_evict(resolved.collect(), usize::MAX)
    }

    /// Takes up to 1% of the store at a time, or every new alert would scan it again.
    fn first_to_evict<R: Ord>(&self, mut ranked: Vec<(R, AlertId)>, limit: usize) -> Vec<AlertId> {
        let count = limit.min(self.alerts.len() / 100 + 1);
        if ranked.len() > count {
            ranked.select_nth_unstable(count);
        }
        ranked.into_iter().take(count).map(|(_, id)| id).collect()
    }

    /// Ends a firing alert in the history, because no sweep will see it time out.
    fn report_cut_short(&mut self, now: Timestamp, id: AlertId) {
        if let Some(stored) = self.alerts.get_by_id(id).filter(|it| it.fires(Audience::Routes, now))
        {
            let ended = || Arc::new(Alert { ends_at: now, ..Alert::clone(&stored.alert) });
            self.delivery.outbox.reports.note(now, || Report::TimedOut(ended()));
        }
    }

    /// Returns true if an alert that has ended may still be sent as firing.
    fn may_still_page(&self, slot: AlertSlot, stored: &StoredAlert) -> bool {
        self.ledger.tracks_timeout(slot)
            || self.ledger.may_deliver_late(self.polled_at, slot, stored)
    }

    /// Returns true if the alert may still be sent to an Alertmanager or a receiver.
    fn is_needed(&self, slot: AlertSlot, stored: &StoredAlert) -> bool {
        self.ledger.is_pending(slot)
            || self.may_still_page(slot, stored)
            || self.ledger.is_at_removed(stored)
            || self.delivery.holds(stored.id, &stored.alert.labels)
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
        self.ledger.expire(&self.alerts, &self.limits, self.delivery.grace, due);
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
        for (slot, stored) in self.alerts.slots().filter(|(_, it)| it.phase == Change::Firing) {
            if !grace.is_firing(stored, due) && grace.end_of(stored) > self.swept_at {
                let alert = stored.state(Audience::Routes);
                // A one-off alert that is stored only to be sent after an outage has ended at its
                // own time.
                let is_late = self.ledger.may_deliver_late(due, slot, stored)
                    && !self.ledger.is_accepted(slot);
                let ended = if is_late { alert } else { grace.shown(&alert, stored.extension()) };
                reports.push(due, Report::TimedOut(ended));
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
        let retention = self.limits.keep_resolved_for;
        let is_expired = |slot: AlertSlot, stored: &StoredAlert| {
            let alert = &stored.alert;
            let is_unnoticed = stored.phase == Change::Firing
                && grace.is_restored(alert, due)
                && !self.ledger.is_accepted(slot);
            stored.has_ended(due)
                && (is_unnoticed
                    || due.since(stored.resolved_at().max(alert.starts_at)) >= retention)
                && !self.is_needed(slot, stored)
                && !self.ledger.may_be_open(slot)
        };

        let resolved = self.alerts.slots().filter(|(slot, stored)| is_expired(*slot, stored));
        let mut timed_out = Vec::new();
        let resolved = resolved.map(|(_, stored)| {
            // No sweep reports the timeout of an alert that is removed within its grace period.
            if stored.phase == Change::Firing && grace.end_of(stored) > due {
                timed_out.push(Report::TimedOut(stored.state(Audience::Routes)));
            }
            stored.id
        });
        let resolved: Vec<AlertId> = resolved.collect();
        for report in timed_out {
            self.delivery.outbox.reports.note(now, || report);
        }

        let mut record = AlertsRecord::new(now, None);
        for id in resolved {
            // Only a group that the group limit has always kept from flushing can still have it
            // pending.
            self.evict(now, id, ChangeOutcome::Unnoticed);
            record.push_removed(id, ChangeOutcome::Unnoticed);
        }
        self.unwritten_records.extend(record.finish(&mut self.compressor));
    }
}
