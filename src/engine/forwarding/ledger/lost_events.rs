//! Remembers the events that no Alertmanager has accepted, so that `tocsin check` can name them.
//!
//! An *event* is an alert that no rule engine resends, such as a script's. Its sender got a 200 from tocsin, so
//! no one else knows that it has paged no one.
//!
//! Snapshots store these types, so their fields and variants are part of the journal format.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Ledger, RecordedOutcome};
use crate::engine::store::alerts::{AlertSlot, Alerts, StoredAlert};
use crate::model::{
    Alert, Change, ChangeOutcome, Destination, Timestamp, format_label_set, hash_labels,
    truncate_for_display,
};

/// Beyond this, the name with the oldest loss is forgotten.
const MAX_NAMES: usize = 100;
const MAX_LABEL_SETS_PER_NAME: usize = 100;

/// Why no Alertmanager has accepted an event as firing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Loss {
    /// It had both times in the past, as when a script writes its local time as UTC.
    ArrivedEnded,
    /// It ended or was dropped while it waited.
    Undelivered,
    Rejected,
}

/// The lost events of one name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostEvent {
    /// Of the latest one.
    pub at: Timestamp,
    pub loss: Loss,
    /// The hashes of the label sets that have not been accepted since.
    label_sets: BTreeSet<u64>,
}

/// By name, so that a storm does not displace the other losses.
pub type LostEvents = BTreeMap<String, LostEvent>;

fn name_of(alert: &Alert) -> String {
    match alert.name() {
        "" => truncate_for_display(&format_label_set(&alert.labels)).into_owned(),
        name => truncate_for_display(name).into_owned(),
    }
}

impl Ledger {
    #[must_use]
    pub fn lost_events(&self) -> &LostEvents {
        &self.lost_events
    }

    /// Follows the forwarder's outcomes. An alert that relabeling drops is not lost.
    pub(super) fn review_losses(
        &mut self,
        now: Timestamp,
        destination: &Destination,
        recorded: &[RecordedOutcome],
        alerts: &Alerts,
    ) {
        for RecordedOutcome { id, change, outcome } in recorded {
            let loss = match (change, outcome) {
                (Change::Firing, outcome)
                    if outcome.is_delivered() && !self.lost_events.is_empty() =>
                {
                    None
                }
                (Change::Firing, ChangeOutcome::Rejected) => Some(Loss::Rejected),
                (Change::Firing, ChangeOutcome::Unnoticed) => Some(Loss::Undelivered),
                (Change::Resolved, ChangeOutcome::Delivered | ChangeOutcome::Rejected) => {
                    Some(Loss::ArrivedEnded)
                }
                _ => continue,
            };

            let Some(slot) = alerts.slot_of_id(*id) else { continue };
            let Some(stored) = alerts.at(slot) else { continue };
            match loss {
                Some(loss) => self.note_if_lost(now, destination.set, slot, stored, loss),
                None => self.forget_loss(&stored.alert),
            }
        }
    }

    /// A repeated push gets no outcome, but it too may have been meant to fire.
    pub(super) fn review_repeated_resolve(&mut self, slot: AlertSlot, stored: &StoredAlert) {
        if let Some(state) = self.destinations.iter().find(|state| state.has_accepted(slot)) {
            let (now, set) = (stored.alert.updated_at, state.destination.set);
            self.note_if_lost(now, set, slot, stored, Loss::ArrivedEnded);
        }
    }

    /// Notes an event whose firing no Alertmanager has accepted, once its entry has stopped trying.
    pub(in crate::engine) fn note_if_lost(
        &mut self,
        now: Timestamp,
        set: [u8; 16],
        slot: AlertSlot,
        stored: &StoredAlert,
        loss: Loss,
    ) {
        let alert = &stored.alert;
        let is_plain_resolve = loss == Loss::ArrivedEnded
            && (alert.starts_at >= alert.ends_at || self.ended.get(stored.id).is_some());
        if !stored.is_event()
            || is_plain_resolve
            || self.destinations.iter().any(|state| state.progress(slot).has_accepted_firing())
            || self.of_entry(set).any(|state| state.progress(slot).is_pending(Change::Firing))
        {
            return;
        }

        let first = LostEvent { at: now, loss, label_sets: BTreeSet::new() };
        let lost = self.lost_events.entry(name_of(alert)).or_insert(first);
        let is_new = lost.label_sets.insert(hash_labels(&alert.labels));
        lost.at = now;
        // The resolve of a lost firing does not change why it was lost.
        if is_new || loss != Loss::ArrivedEnded {
            lost.loss = loss;
        }

        if lost.label_sets.len() > MAX_LABEL_SETS_PER_NAME {
            lost.label_sets.pop_last();
        }
        if self.lost_events.len() > MAX_NAMES
            && let Some((oldest, _)) = self.lost_events.iter().min_by_key(|(_, lost)| lost.at)
        {
            let oldest = oldest.clone();
            self.lost_events.remove(&oldest);
        }
    }

    fn forget_loss(&mut self, accepted: &Alert) {
        let name = name_of(accepted);
        let Some(lost) = self.lost_events.get_mut(&name) else { return };
        lost.label_sets.remove(&hash_labels(&accepted.labels));
        if lost.label_sets.is_empty() {
            self.lost_events.remove(&name);
        }
    }
}
