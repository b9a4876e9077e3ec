//! After a start: what the journal says has happened happens again.

use std::sync::Arc;

use super::alerts::Room;
use super::codec::DecodeError;
use super::delivery_replay::DeliveryFact;
use super::engine::Engine;
use super::plan::Plan;
use super::record::{self, Entry, Fact};
use crate::model::{AlertId, LabelSet, Outcome, Timestamp};

/// What became of a record in [`Engine::replay`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Replayed {
    /// How many of its states or outcomes were applied.
    pub applied: usize,
    /// How many were about alerts or destinations that are not there: they were first named in a record that was
    /// damaged and skipped.
    pub skipped: usize,
}

impl Engine {
    /// Takes a record of the journal: what happened then happens again.
    pub fn replay(&mut self, record: &[u8]) -> Result<Replayed, DecodeError> {
        let mut all = Replayed::default();
        for part in record::parts(record)? {
            let replayed = self.replay_part(part)?;
            all.applied += replayed.applied;
            all.skipped += replayed.skipped;
        }
        Ok(all)
    }

    fn replay_part(&mut self, record: &[u8]) -> Result<Replayed, DecodeError> {
        let (now, fact) = record::decode(record)?;
        match &fact {
            Fact::Delivery(DeliveryFact::Event(event)) => {
                Self::due_before(now, event).into_iter().for_each(|due| self.poll_again(due));
            }
            Fact::Delivery(DeliveryFact::Waits(serial, _)) => {
                while let Some(due) = self.first_due(now)
                    && self.delivery.asks_silences(due) != Some(*serial)
                {
                    self.delivery.fire(due);
                }
            }
            _ => self.poll_again(now),
        }
        let mut replayed = Replayed::default();
        let mut count = |applied: bool| {
            if applied {
                replayed.applied += 1;
            } else {
                replayed.skipped += 1;
            }
        };
        match fact {
            Fact::Alerts { path, entries } => {
                for entry in entries {
                    count(self.replay_entry(entry, path.clone(), now));
                }
            }
            Fact::Destinations(active) => {
                self.set_destinations(now, &active);
                count(true);
            }
            Fact::Attempted { destination, accepted } => {
                count(self.track_attempt(now, &destination, accepted))
            }
            Fact::Rejected { destination, id, reason } => {
                count(self.reject(now, &destination, id, &reason));
            }
            Fact::Outcomes { destination, recorded, accepted } => {
                for recorded in &recorded {
                    count(self.ledger.record_outcome(&destination, recorded, &self.alerts));
                }
                self.ledger.forget_taken(&destination, &recorded, &self.alerts);
                self.track_accepted(now, &destination, &accepted);
                self.report_forwarded(now, &destination, &recorded);
            }
            Fact::Delivery(DeliveryFact::Plan(definition)) if definition.is_empty() => {
                count(self.remove_plan(now));
            }
            Fact::Delivery(DeliveryFact::Plan(definition)) => {
                // A plan that this version cannot read is left out; the plan of the next start follows.
                let plan = Plan::decode(&definition)
                    .ok()
                    .and_then(|definition| Plan::new(definition).ok());
                count(plan.is_some());
                if let Some(plan) = plan {
                    self.apply_plan(now, Arc::new(plan));
                }
            }
            Fact::Delivery(DeliveryFact::Event(event)) => {
                self.follow(now, &event);
                count(self.delivery.replay(now, DeliveryFact::Event(event)));
            }
            Fact::Delivery(fact) => count(self.delivery.replay(now, fact)),
        }
        // What was to be done then has been done, or is decided anew.
        self.delivery.drop_actions();
        Ok(replayed)
    }

    pub(super) fn replay_entry(
        &mut self,
        entry: Entry,
        path: Option<Arc<str>>,
        now: Timestamp,
    ) -> bool {
        match entry {
            Entry::Unknown { id, alert } => {
                self.make_way(now, id, &alert.labels);
                self.accept(self.alerts.hashed(alert), path, Some(id), Room::ANY).is_some()
            }
            Entry::Known { id, ends_at, timeout, changes } => {
                let Some(stored) = self.alerts.get_by_id(id) else { return false };
                let alert = changes.apply(&stored.alert, ends_at, timeout, now);
                self.accept(self.alerts.hashed(alert), path, None, Room::ANY).is_some()
            }
            Entry::Left(id, outcome) => self.evict(now, id, outcome),
        }
    }

    /// Removes what stands where an alert of the journal belongs: it is there only if a damaged record was skipped.
    fn make_way(&mut self, now: Timestamp, id: AlertId, labels: &LabelSet) {
        let by_labels =
            self.alerts.get(labels).map(|stored| stored.id).filter(|known| *known != id);
        let by_id =
            self.alerts.get_by_id(id).filter(|stored| stored.alert.labels != *labels).map(|_| id);
        for known in [by_labels, by_id].into_iter().flatten() {
            self.evict(now, known, Outcome::Superseded);
        }
    }

    /// The same from the journal, which says what had to wait.
    pub(super) fn poll_again(&mut self, now: Timestamp) {
        while let Some(due) = self.first_due(now) {
            self.delivery.fire(due);
        }
        self.polled_at(now);
        self.cleared = self.swept;
    }
}
