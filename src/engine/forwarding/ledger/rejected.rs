//! The list of alerts that an Alertmanager has rejected permanently, as with a 400 for an invalid label.
//!
//! tocsin does not retry them. `tocsin rejected` shows the list, and a user can have them sent again.

use std::collections::BTreeSet;

use super::{Ledger, RecordedOutcome};
use crate::engine::store::alerts::{AlertSlot, Alerts};
use crate::engine::store::ends::Audience;
use crate::model::{AlertId, Change, Destination, LabelSet, RejectedAlert, Timestamp};

/// Size limit of the list of rejected alerts. The oldest is dropped first, but stays counted in the
/// balance.
const MAX_REJECTED_ALERTS: usize = 500;

impl Ledger {
    /// Adds an alert to the list that `tocsin rejected` shows.
    pub(in crate::engine) fn reject(&mut self, mut rejected: RejectedAlert, slot: AlertSlot) {
        if let Some(index) = self.index_of(&rejected.destination) {
            self.destinations[index].progress_mut(slot).withdraw_acceptance();
        }

        let same = |known: &RejectedAlert| {
            known.destination == rejected.destination && known.labels == rejected.labels
        };
        if let Some(index) = self.rejected.iter().position(same) {
            rejected.times += self.rejected.remove(index).map_or(0, |known| known.times);
        } else if self.rejected.len() >= MAX_REJECTED_ALERTS {
            self.rejected.pop_front();
        }
        self.rejected.push_back(rejected);
    }

    /// Removes alerts from the rejected list once the Alertmanager has accepted them as firing.
    /// Accepting only the resolve does not count, because that causes no notification.
    pub(super) fn remove_from_rejected(
        &mut self,
        destination: &Destination,
        recorded: &[RecordedOutcome],
        alerts: &Alerts,
    ) {
        let Some(index) = self.index_of(destination).filter(|_| !self.rejected.is_empty()) else {
            return;
        };

        let state = &self.destinations[index];
        self.rejected.retain(|rejected| {
            let is_accepted = |id: AlertId| {
                recorded.iter().any(|recorded| recorded.id == id && recorded.outcome.is_delivered())
                    && alerts
                        .slot_of_id(id)
                        .is_some_and(|slot| state.progress(slot).has_accepted_firing())
            };
            rejected.destination.url != state.destination.url
                || !alerts.get(&rejected.labels).is_some_and(|stored| is_accepted(stored.id))
        });
    }

    /// Makes the `wanted` rejected alerts due again, and returns their ids. Skips timed-out alerts,
    /// and resolved ones that the Alertmanager never had as firing.
    pub(in crate::engine) fn retry(
        &mut self,
        now: Timestamp,
        wanted: &[LabelSet],
        alerts: &Alerts,
    ) -> Vec<AlertId> {
        let due = |rejected: &RejectedAlert| {
            let stored = alerts.get(&rejected.labels)?;
            let index = self.index_of(&rejected.destination)?;
            let slot = alerts.slot_of_id(stored.id)?;
            let is_noticed = self.destinations[index].progress(slot).has_accepted_firing();
            let is_worth_it = stored.fires(Audience::Alertmanagers, now)
                || (stored.phase == Change::Resolved && is_noticed);
            is_worth_it.then_some((index, slot, stored.id))
        };

        let rejected = self.rejected.iter().filter(|rejected| wanted.contains(&rejected.labels));
        let due: Vec<_> = rejected.filter_map(due).collect();
        for (index, slot, _) in &due {
            self.destinations[*index].progress_mut(*slot).mark_unsent();
        }

        let ids: BTreeSet<AlertId> = due.into_iter().map(|(.., id)| id).collect();
        ids.into_iter().collect()
    }
}
