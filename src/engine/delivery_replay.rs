//! Local delivery and the journal: what is kept of an event, and how it happens again.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::action::DeliveryEvent;
use super::group::record_outcome;
use super::local_delivery::LocalDelivery;
use super::report::Report;
use crate::model::{
    AlertId, DeliveryId, DeliveryOutcome, LabelSet, LogEntry, LogKey, Outcome, Silence, Timestamp,
};

/// What the longest error in a record has, in bytes.
const ERROR_LENGTH: usize = 512;

/// What the journal keeps of what happens to local delivery.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) enum DeliveryFact {
    /// A plan was applied: its definition. Empty: there is none any longer.
    Plan(Vec<u8>),
    /// Versions of silences, with the end of their retention.
    Silences(Vec<(Silence, Timestamp)>),
    /// A request was acknowledged: which one, whether the integration changed its data, and what the log says since.
    Delivered(DeliveryId, bool, LogKey, LogEntry),
    /// Any other event, as it was.
    Event(DeliveryEvent),
    /// Requests were asked for because their time had come.
    Polled,
    /// The group with this serial was due, and is due again then: not all silences had been compared with its alerts.
    Waits(u64, Timestamp),
}

impl LocalDelivery {
    /// Like [`Self::handle`]; what the journal must keep of it.
    pub(super) fn handle_recorded(
        &mut self,
        now: Timestamp,
        mut event: DeliveryEvent,
    ) -> Option<DeliveryFact> {
        if let DeliveryEvent::Finished { outcome, .. } = &mut event
            && let DeliveryOutcome::Retry { error, .. } | DeliveryOutcome::Failed { error, .. } =
                outcome
        {
            error.truncate(error.floor_char_boundary(ERROR_LENGTH));
        }
        if let DeliveryEvent::Finished { delivery, outcome: DeliveryOutcome::Delivered(data) } =
            event
        {
            let (key, changed) = (self.key_of(delivery)?, data.is_some());
            self.finished(now, delivery, DeliveryOutcome::Delivered(data));
            let entry = self.nflog.get(&key.group_key, &key.integration)?.clone();
            return Some(DeliveryFact::Delivered(delivery, changed, key, entry));
        }
        self.handle(now, event.clone()).then_some(DeliveryFact::Event(event))
    }

    /// What the journal kept happens again. Whether it concerned anything that is there.
    pub(super) fn replay(&mut self, now: Timestamp, fact: DeliveryFact) -> bool {
        match fact {
            // The engine applies plans: they need the store.
            DeliveryFact::Plan(_) => false,
            DeliveryFact::Silences(versions) => {
                versions.into_iter().fold(false, |changed, (silence, expires_at)| {
                    self.outbox.reports.note(now, || Report::Silence(Arc::new(silence.clone())));
                    self.silences.merge(silence, expires_at, now) | changed
                })
            }
            DeliveryFact::Delivered(delivery, changed, key, entry) => {
                if self.key_of(delivery).as_ref() == Some(&key) {
                    let data = entry.receiver_data.clone().filter(|_| changed);
                    self.finished(now, delivery, DeliveryOutcome::Delivered(data));
                }
                // The record stands alone: who was notified was notified, whatever else is lost.
                self.nflog.merge(key, entry, now);
                true
            }
            DeliveryFact::Event(event) => self.handle(now, event),
            DeliveryFact::Polled => true,
            DeliveryFact::Waits(serial, until) => self.wait(serial, until),
        }
    }

    /// Removes an alert everywhere; what is pending of it ends as `outcome`.
    pub(super) fn evict(
        &mut self,
        now: Timestamp,
        id: AlertId,
        labels: &LabelSet,
        outcome: Outcome,
    ) {
        self.forget(id, labels);
        let orphaned = self.dispatcher.orphans.get(&id).cloned().unwrap_or_default();
        for slot in self.slots_of(labels).into_iter().chain(orphaned) {
            let Some(group) = self.dispatcher.group_mut(slot) else { continue };
            let in_flush = group.flush.iter_mut().flat_map(|flush| &mut flush.content.alerts);
            for alert in in_flush.filter(|alert| alert.id == id) {
                record_outcome(&mut self.balance, outcome, std::mem::take(&mut alert.pending));
            }
            let Some(member) = group.member(id) else { continue };
            record_outcome(&mut self.balance, outcome, member.pending);
            group.members.retain(|member| member.id != id);
            self.dispatcher.drop_orphans(slot, [id]);
            self.sweep_group(slot, now);
        }
    }

    /// Until when a silence is kept.
    pub(super) fn kept_until(&self, silence: &Silence) -> Timestamp {
        silence.ends_at + self.options().retention
    }

    fn key_of(&self, delivery: DeliveryId) -> Option<LogKey> {
        let (slot, place) = self.outbox.find(delivery)?;
        let group = self.dispatcher.group(slot)?;
        let run = group.flush.as_ref()?.runs.get(usize::from(place))?;
        Some(LogKey { group_key: Arc::clone(&group.key), integration: run.integration.clone() })
    }
}
