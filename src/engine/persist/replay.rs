//! Recovery: applies the journal's records to the engine.

use std::sync::Arc;

use super::alerts_record::AlertEntry;
use super::codec::DecodeError;
use super::delivery_record::DeliveryRecord;
use super::legacy::{v2, v5};
use super::old_rules::{OfRecord, OldRules};
use super::record;
use super::record::Record;
use crate::engine::dispatch::local_delivery::LocalDelivery;
use crate::engine::engine::Engine;
use crate::engine::report::Report;
use crate::engine::routing::plan::Plan;
use crate::engine::store::alerts::{Capacity, HashedAlert};
use crate::model::{AlertId, ChangeOutcome, DeliveryOutcome, LabelSet, Timestamp};

/// The result of replaying a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Replayed {
    /// The number of states or outcomes that were applied.
    pub applied: usize,
    /// The number that referred to unknown alerts or destinations, because a damaged record was
    /// skipped.
    pub skipped: usize,
}

impl Engine {
    /// Applies a record, after firing the timers that were due before it.
    pub fn replay(&mut self, record: &[u8]) -> Result<Replayed, DecodeError> {
        let mut all = Replayed::default();
        for part in record::parts(record)? {
            self.replayed_version = part.first().copied();
            let replayed = self.replay_part(part);
            self.replayed_version = None;

            let replayed = replayed?;
            all.applied += replayed.applied;
            all.skipped += replayed.skipped;
        }
        Ok(all)
    }

    pub(in crate::engine) fn is_replaying(&self) -> bool {
        self.replayed_version.is_some()
    }

    pub(in crate::engine) fn old_rules(&self) -> OldRules<OfRecord> {
        OldRules(OfRecord { version: self.replayed_version })
    }

    fn replay_part(&mut self, record: &[u8]) -> Result<Replayed, DecodeError> {
        let (now, decoded) = record::decode(record)?;
        if self.old_rules().suspends_firings() {
            self.delivery.firings.suspend();
        } else {
            self.delivery.firings.resume(self.polled_at);
        }
        self.delivery.dispatcher.scheduler.is_suspended = self.old_rules().suspends_scheduler();

        // As in `handle`, the timers that were due fire before the record is applied.
        match &decoded {
            Record::Delivery(DeliveryRecord::Event(event)) => {
                Self::due_before(now, event).into_iter().for_each(|due| self.replay_poll(due));
            }
            Record::Delivery(DeliveryRecord::Waits(serial, _)) => {
                while let Some(due) = self.first_due(now)
                    && self.delivery.next_silence_check(due) != Some(*serial)
                {
                    self.delivery.fire(due);
                }
            }
            _ => self.replay_poll(now),
        }

        let mut replayed = Replayed::default();
        let mut count = |applied: bool| {
            if applied {
                replayed.applied += 1;
            } else {
                replayed.skipped += 1;
            }
        };

        match decoded {
            Record::Alerts { path, entries } => {
                for entry in entries {
                    count(self.replay_entry(entry, path.clone(), now));
                }
            }
            Record::Destinations(active) => {
                self.set_destinations(now, &active);
                count(true);
            }
            Record::Attempted { destination, accepted } => {
                count(self.note_attempt(now, &destination, accepted))
            }
            Record::Restarted(destination) => count(self.ledger.lose_events(&destination)),
            Record::Unreachable(destination) => count(self.note_unreachable(now, &destination)),
            Record::Delivery(DeliveryRecord::Awaited(steps)) => {
                self.apply_event_steps(now, &steps);
                count(true);
            }
            Record::Delivery(DeliveryRecord::Missed(queues)) => {
                self.missed.queues = queues;
                count(true);
            }
            Record::Rejected { destination, id, reason } => {
                count(self.reject(now, &destination, id, &reason));
            }
            Record::Outcomes { destination, recorded, accepted } => {
                for recorded in &recorded {
                    count(self.ledger.record_outcome(&destination, recorded, &self.alerts));
                }
                self.ledger.follow_outcomes(now, &destination, &recorded, &self.alerts);
                self.ledger.replay_skips(&destination, &accepted, &self.alerts);
                self.track_accepted(now, &destination, &accepted);
                self.note_accepted(now, &recorded);
                self.report_forwarded(now, &destination, &recorded);
            }
            Record::Delivery(DeliveryRecord::Plan(definition)) if definition.is_empty() => {
                count(self.remove_plan(now));
            }
            Record::Delivery(DeliveryRecord::Plan(definition)) => {
                // A plan that this version cannot read is skipped. Startup applies the current one.
                let plan = Plan::decode(&definition)
                    .ok()
                    .and_then(|definition| Plan::new(definition).ok());
                count(plan.is_some());
                if let Some(plan) = plan {
                    self.apply_stored_plan(now, Arc::new(plan));
                }
            }
            Record::Delivery(DeliveryRecord::Event(event)) => {
                self.apply_to_store(now, &event);
                count(self.delivery.replay(now, DeliveryRecord::Event(event)));
            }
            Record::Delivery(mut decoded) => {
                if self.old_rules().orders_requests_differently() {
                    v5::match_request(&mut self.delivery, &mut decoded);
                }
                count(self.delivery.replay(now, decoded));
            }
        }

        self.review_outcomes(now);
        // These actions were performed before the restart, or are decided again at startup.
        self.delivery.drop_actions();
        if !self.old_rules().allow_keeping_events() {
            self.ledger.forget_events();
        }
        Ok(replayed)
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
            AlertEntry::New { id, alert, extension } => {
                self.remove_conflicts(now, id, &alert.labels);
                let hashed = HashedAlert { extension, ..self.alerts.hashed(alert) };
                self.accept(hashed, path, Some(id), Capacity::UNLIMITED).is_some()
            }
            AlertEntry::Update { id, ends_at, timeout, changes, extension } => {
                let Some(stored) = self.alerts.get_by_id(id) else { return false };
                let alert = changes.apply(&stored.alert, ends_at, timeout, now);
                let hashed = HashedAlert { extension, ..self.alerts.hashed(alert) };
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
    /// Applies a record. Returns false if it had no effect.
    pub(in crate::engine) fn replay(&mut self, now: Timestamp, record: DeliveryRecord) -> bool {
        match record {
            // The engine applies these itself, because they need the store.
            DeliveryRecord::Plan(_) | DeliveryRecord::Awaited(_) | DeliveryRecord::Missed(_) => {
                false
            }
            DeliveryRecord::Silences(versions) => {
                versions.into_iter().fold(false, |changed, (silence, expires_at)| {
                    self.outbox.reports.note(now, || Report::Silence(Arc::new(silence.clone())));
                    self.check_after(&silence, now);
                    self.silences.merge(silence, expires_at, now) | changed
                })
            }
            DeliveryRecord::Delivered(delivery, changed, key, entry) => {
                if self.key_of(delivery).as_ref() == Some(&key) {
                    let data = entry.receiver_data.clone().filter(|_| changed);
                    self.finished(now, delivery, DeliveryOutcome::Delivered(data));
                }
                // Log the notification even if the records of its flush were lost, so that it is
                // not repeated.
                self.nflog.merge(key, entry, now);
                true
            }
            DeliveryRecord::Event(event) => self.handle(now, event),
            DeliveryRecord::Polled => true,
            DeliveryRecord::Waits(serial, until) => self.wait(serial, until),
        }
    }
}
