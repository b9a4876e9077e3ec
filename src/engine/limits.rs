//! What the store holds, and for how long: who is let in, who makes room, and who leaves when it is over.

use std::time::Duration;

use super::alertname_limit::AlertnameLimit;
use super::alerts::{Alerts, Hashed, Room, Slot, Stored};
use super::engine::Engine;
use super::record::{AlertsRecord, TO_MAKE_ROOM};
use super::report::Report;
use crate::model::{Alert, AlertId, Change, Outcome, Timestamp};

/// How often the store is swept: what timed out expires, and what is over leaves.
pub(super) const SWEEP: i64 = 60;

/// What the store holds, and for how long.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoreLimits {
    /// `--alerts.max`: an unknown alert beyond this many is refused.
    pub alerts_max: usize,
    /// `--alerts.max-bytes`: as that, for the memory that they take.
    pub bytes_max: usize,
    /// `--alerts.per-alertname-limit`: an unknown alert beyond this many that fire under its name is dropped; 0 for any
    /// number.
    pub per_alertname: usize,
    /// How long after its `endsAt` a resolve is still sent to whom it is owed; a day by default.
    pub end_expiry: Duration,
    /// How long after its `endsAt` a resolved alert stays that is owed to nobody. Rule engines repeat a resolve for 15
    /// minutes; a repeat of an alert that has left would count as another end.
    pub resolved_retention: Duration,
}

impl Default for StoreLimits {
    fn default() -> Self {
        Self {
            alerts_max: 1_000_000,
            bytes_max: usize::MAX,
            per_alertname: 0,
            end_expiry: Duration::from_secs(24 * 3600),
            resolved_retention: Duration::from_secs(20 * 60),
        }
    }
}

impl StoreLimits {
    pub(super) fn room(&self) -> Room {
        Room { alerts: self.alerts_max, bytes: self.bytes_max }
    }
}

/// What counts under `--alerts.per-alertname-limit`; nothing without it.
pub(super) fn names_of(limits: &StoreLimits, alerts: &Alerts) -> AlertnameLimit {
    if limits.per_alertname == 0 { AlertnameLimit::default() } else { AlertnameLimit::of(alerts) }
}

/// Which kinds of resolved alerts a push has found none of, so that it does not scan the store for them again.
#[derive(Debug, Default)]
pub(super) struct Exhausted {
    settled: bool,
    pending: bool,
}

impl Engine {
    /// Whether `--alerts.per-alertname-limit` lets the alert in.
    pub(super) fn has_room(&mut self, alert: &Alert, now: Timestamp) -> bool {
        let most = self.limits.per_alertname;
        most == 0
            || self.alerts.get(&alert.labels).is_some()
            || self.names.has_room(alert.name(), most, &self.alerts, now)
    }

    /// Evicts resolved alerts until a new alert fits. Those with a pending change go last, and only for a firing alert:
    /// rule engines resend resolves, so each evicted one would come back and evict the next.
    pub(super) fn make_room(
        &mut self,
        now: Timestamp,
        new: &Hashed,
        exhausted: &mut Exhausted,
        record: &mut AlertsRecord,
    ) {
        while !self.alerts.has_room(new, self.limits.room()) {
            if !exhausted.settled {
                exhausted.settled = !self.evict_oldest_resolved(now, false, record);
            } else if !exhausted.pending && !new.alert.is_resolved_at(now) {
                exhausted.pending = !self.evict_oldest_resolved(now, true, record);
            } else {
                return;
            }
        }
    }

    /// Returns false if there was no alert to evict.
    fn evict_oldest_resolved(
        &mut self,
        now: Timestamp,
        even_pending: bool,
        record: &mut AlertsRecord,
    ) -> bool {
        let is_pending = |slot: Slot, stored: &Stored| {
            self.ledger.is_pending(slot) || self.delivery.holds(stored.id, &stored.alert.labels)
        };
        let mut over: Vec<(Timestamp, AlertId)> = (self.alerts.slots())
            .filter(|(slot, stored)| {
                stored.alert.is_resolved_at(now) && (even_pending || !is_pending(*slot, stored))
            })
            .map(|(_, stored)| (stored.alert.ends_at, stored.id))
            .collect();
        // Some at a time, or the next alert would look through the store again.
        let count = over.len().min(self.alerts.len() / 100 + 1);
        if over.len() > count {
            over.select_nth_unstable(count);
        }
        for (_, id) in &over[..count] {
            self.evict(now, *id, TO_MAKE_ROOM);
            record.left(*id, TO_MAKE_ROOM);
        }
        count > 0
    }

    /// Removes an alert whatever is owed of it, which ends as `outcome`. Whether it was there.
    pub(super) fn evict(&mut self, now: Timestamp, id: AlertId, outcome: Outcome) -> bool {
        let Some(slot) = self.alerts.slot_of_id(id) else { return false };
        if let Some(stored) = self.alerts.at(slot) {
            self.delivery.evict(now, id, &stored.alert.labels, outcome);
        }
        self.ledger.release(slot, outcome);
        self.alerts.remove(slot);
        true
    }

    pub(super) fn sweep(&mut self, now: Timestamp) {
        // Sweeps stand at whole minutes. Only the last one due is made: what an earlier one would have done, it
        // does too.
        let due =
            Timestamp::from_unix(now.unix_seconds().div_euclid(SWEEP).saturating_mul(SWEEP), 0);
        if due <= self.swept {
            return;
        }
        self.report_timed_out(due);
        self.swept = due;
        self.ledger.expire(&self.alerts, self.limits.end_expiry, due);
        self.sweep_stranded(due);
        self.names.sweep(&self.alerts);
    }

    /// Alerts that have timed out since the last sweep.
    pub(super) fn report_timed_out(&mut self, due: Timestamp) {
        let (reports, memory) = (&mut self.delivery.outbox.reports, self.delivery.memory);
        if !reports.wanted() {
            return;
        }
        for stored in self.alerts.iter().filter(|stored| stored.phase == Change::Firing) {
            if !memory.is_firing(&stored.alert, due) && memory.end_of(&stored.alert) > self.swept {
                reports.push(due, Report::TimedOut(memory.shown(&stored.alert)));
            }
        }
    }

    /// What is over leaves the store after a while; at once, if it was still to be said when we stopped that it fires, and
    /// nobody knows of it. The journal has who left: another run may keep them for another time.
    pub(super) fn clear(&mut self, now: Timestamp) {
        if std::mem::replace(&mut self.cleared, self.swept) == self.swept {
            return;
        }
        let (due, memory, retention) =
            (self.swept, self.delivery.memory, self.limits.resolved_retention);
        let is_over = |slot: Slot, stored: &Stored| {
            let alert = &stored.alert;
            let is_unnoticed = stored.phase == Change::Firing
                && memory.remembers(alert, due)
                && !self.ledger.is_acknowledged(slot);
            alert.is_resolved_at(due)
                && (is_unnoticed || due.since(alert.ends_at.max(alert.starts_at)) >= retention)
                && !self.ledger.is_pending(slot)
                && !self.delivery.holds(stored.id, &alert.labels)
        };
        let over = self.alerts.slots().filter(|(slot, stored)| is_over(*slot, stored));
        let over: Vec<AlertId> = over.map(|(_, stored)| stored.id).collect();
        let mut record = AlertsRecord::new(now, None);
        for id in over {
            // Only a group that never had its turn may still have it.
            self.evict(now, id, Outcome::Unnoticed);
            record.left(id, Outcome::Unnoticed);
        }
        self.owed.extend(record.finish());
    }
}
