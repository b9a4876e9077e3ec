//! Recovery: applies the journal's records to the engine.
//!
//! The engine is deterministic, so the last snapshot and the records after it rebuild the state
//! from before a crash. Each record is an input with its time. The timers that were due before it
//! fire first, as they did then, and the requests that they cause are discarded. The *plan* is the
//! compiled configuration.

use std::sync::Arc;

use super::alerts_record::AlertEntry;
use super::codec::{DecodeError, VERSION};
use super::delivery_record::DeliveryRecord;
use super::legacy::{self, requests, v2};
use super::record;
use super::record::Record;
use crate::engine::dispatch::local_delivery::LocalDelivery;
use crate::engine::engine::Engine;
use crate::engine::report::Report;
use crate::engine::routing::plan::Plan;
use crate::engine::store::alerts::{Capacity, HashedAlert};
use crate::model::{
    AlertId, ChangeOutcome, DeliveryId, DeliveryOutcome, LabelSet, LogEntry, LogKey, Silence,
    Timestamp,
};

/// The result of replaying a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Replayed {
    /// The number of states or outcomes that were applied.
    pub applied: usize,
    /// The number that referred to unknown alerts or destinations, because a damaged record was
    /// skipped.
    pub skipped: usize,
}

impl Replayed {
    fn count(&mut self, is_applied: bool) {
        if is_applied {
            self.applied += 1;
        } else {
            self.skipped += 1;
        }
    }
}

impl Engine {
    /// Applies a record, after firing the timers that were due before it.
    pub fn replay(&mut self, record: &[u8]) -> Result<Replayed, DecodeError> {
        let mut all = Replayed::default();
        for part in record::parts(record)? {
            self.is_replaying = true;
            let replayed = self.replay_part(part);
            self.is_replaying = false;

            let replayed = replayed?;
            all.applied += replayed.applied;
            all.skipped += replayed.skipped;
        }
        Ok(all)
    }

    fn replay_part(&mut self, record: &[u8]) -> Result<Replayed, DecodeError> {
        let (now, mut decoded) = record::decode(record)?;
        let old_version = record.first().copied().filter(|version| *version < VERSION);

        self.replay_timers_before(now, &decoded);
        if old_version.is_some() {
            requests::match_success(&mut self.delivery, &mut decoded);
        }
        let replayed = self.apply_record(now, decoded);
        self.backup_on_applied(now);

        // These actions were performed before the restart, or are decided again at startup.
        self.delivery.drop_actions();
        if let Some(version) = old_version {
            legacy::correct(self, version);
        }
        Ok(replayed)
    }

    /// Fires the timers that had fired when the record was written.
    fn replay_timers_before(&mut self, now: Timestamp, record: &Record) {
        match record {
            Record::Delivery(DeliveryRecord::Input(input)) => {
                if let Some(due) = Self::due_before(now, input) {
                    self.replay_poll(due);
                }
            }
            // This group was postponed in the middle of a poll, so only the timers before it fired.
            Record::Delivery(DeliveryRecord::Waits(serial, _)) => {
                while let Some(due) = self.first_due(now)
                    && self.delivery.next_silence_check(due) != Some(*serial)
                {
                    self.delivery.fire(due);
                }
            }
            _ => self.replay_poll(now),
        }
    }

    fn apply_record(&mut self, now: Timestamp, record: Record) -> Replayed {
        let mut replayed = Replayed::default();
        match record {
            Record::Alerts { path, entries } => {
                for entry in entries {
                    replayed.count(self.replay_entry(entry, path.clone(), now));
                }
            }
            Record::Destinations(active) => {
                self.set_destinations(now, &active);
                replayed.count(true);
            }
            Record::Attempted { destination, accepted } => {
                replayed.count(self.note_attempt(now, &destination, accepted));
            }
            Record::Restarted(destination) => {
                replayed.count(self.ledger.lose_changes(now, &destination))
            }
            Record::Unreachable(destination) => {
                replayed.count(self.note_unreachable(now, &destination));
            }
            Record::Removed(destination, outcome) => {
                replayed.count(self.ledger.record_removed(
                    now,
                    &destination,
                    &outcome,
                    &self.alerts,
                ));
            }
            Record::Late(step) => replayed.count(self.ledger.apply_late(now, &step, &self.alerts)),
            Record::Claimed(claims) => {
                self.alerts.set_claims(claims);
                replayed.count(true);
            }
            Record::Rejected { destination, id, reason } => {
                replayed.count(self.reject(now, &destination, id, &reason));
            }
            Record::Outcomes { destination, recorded, accepted } => {
                for outcome in &recorded {
                    replayed.count(self.ledger.record_outcome(&destination, outcome, &self.alerts));
                }
                self.ledger.follow_outcomes(now, &destination, &recorded, &self.alerts);
                self.ledger.replay_skips(&destination, &accepted, &self.alerts);
                self.backup_on_forward(now, &destination, &recorded, &accepted);
                self.report_forwarded(now, &destination, &recorded);
            }
            Record::Delivery(record) => replayed.count(self.apply_delivery_record(now, record)),
        }
        replayed
    }

    /// Returns false if the record had no effect.
    fn apply_delivery_record(&mut self, now: Timestamp, record: DeliveryRecord) -> bool {
        match record {
            DeliveryRecord::Plan(definition) => self.replay_plan(now, &definition),
            DeliveryRecord::Awaited(steps) => {
                self.backup_on_replayed_review(now, &steps);
                true
            }
            DeliveryRecord::Missed(queues) => {
                self.backup_on_replayed_misses(queues);
                true
            }
            DeliveryRecord::Untold(closed) => {
                self.backup_on_replayed_untold(closed);
                true
            }
            DeliveryRecord::Input(input) => {
                self.apply_to_store(now, &input);
                self.delivery.handle(now, input)
            }
            DeliveryRecord::Silences(versions) => self.delivery.replay_silences(now, versions),
            DeliveryRecord::Delivered(id, has_new_data, key, entry) => {
                self.delivery.replay_delivered(now, id, has_new_data, key, entry);
                true
            }
            DeliveryRecord::Polled => true,
            DeliveryRecord::Waits(serial, until) => self.delivery.wait(serial, until),
        }
    }

    fn replay_plan(&mut self, now: Timestamp, encoded: &[u8]) -> bool {
        if encoded.is_empty() {
            return self.remove_plan(now);
        }

        // A plan that this version cannot read is skipped. Startup applies the current one.
        let Ok(definition) = Plan::decode(encoded) else { return false };
        let Ok(plan) = Plan::new(definition) else { return false };
        self.apply_stored_plan(now, Arc::new(plan));
        true
    }

    pub(super) fn apply_stored_plan(&mut self, now: Timestamp, plan: Arc<Plan>) {
        self.apply_plan(now, plan);
        v2::suspend_gate(&mut self.delivery);
    }

    pub(super) fn replay_entry(
        &mut self,
        entry: AlertEntry,
        path: Option<Arc<str>>,
        now: Timestamp,
    ) -> bool {
        match entry {
            AlertEntry::New { id, alert, grace, is_only_path } => {
                self.remove_conflicts(now, id, &alert.labels);
                let hashed = HashedAlert { grace, is_only_path, ..self.alerts.hashed(alert) };
                self.accept(hashed, path, Some(id), Capacity::UNLIMITED).is_some()
            }
            AlertEntry::Update { id, ends_at, timeout, changes, grace, is_only_path } => {
                let Some(stored) = self.alerts.get_by_id(id) else { return false };
                let alert = changes.apply(&stored.alert, ends_at, timeout, now);
                let hashed = HashedAlert { grace, is_only_path, ..self.alerts.hashed(alert) };
                self.accept(hashed, path, None, Capacity::UNLIMITED).is_some()
            }
            AlertEntry::Removed(id, outcome) => self.evict(now, id, outcome),
        }
    }

    /// Removes any other alert with this id or these labels. One exists only if a damaged record
    /// was skipped.
    fn remove_conflicts(&mut self, now: Timestamp, id: AlertId, labels: &LabelSet) {
        let by_labels =
            self.alerts.get(labels).map(|stored| stored.id).filter(|known| *known != id);
        let by_id =
            self.alerts.get_by_id(id).filter(|stored| stored.alert.labels != *labels).map(|_| id);
        for known in [by_labels, by_id].into_iter().flatten() {
            self.evict(now, known, ChangeOutcome::Superseded);
        }
    }

    /// Like `poll`, but postpones no group and removes no alert, because the journal records both.
    pub(in crate::engine) fn replay_poll(&mut self, now: Timestamp) {
        while let Some(due) = self.first_due(now) {
            self.delivery.fire(due);
        }
        self.finish_poll(now);
        self.cleaned_at = self.swept_at;
    }
}

impl LocalDelivery {
    /// Returns true if any of the versions was new.
    fn replay_silences(&mut self, now: Timestamp, versions: Vec<(Silence, Timestamp)>) -> bool {
        let mut changed = false;
        for (silence, expires_at) in versions {
            self.outbox.reports.note(now, || Report::Silence(Arc::new(silence.clone())));
            self.check_after(&silence, now);
            changed |= self.silences.merge(silence, expires_at, now);
        }
        changed
    }

    fn replay_delivered(
        &mut self,
        now: Timestamp,
        id: DeliveryId,
        has_new_data: bool,
        key: LogKey,
        entry: LogEntry,
    ) {
        if self.key_of(id).as_ref() == Some(&key) {
            let data = entry.receiver_data.clone().filter(|_| has_new_data);
            self.finished(now, id, DeliveryOutcome::Delivered(data));
        }

        // Log the notification even if the records of its flush were lost, so that it is not
        // repeated.
        self.nflog.merge(key, entry, now);
    }
}
