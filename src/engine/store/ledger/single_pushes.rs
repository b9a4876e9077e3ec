//! Keeps an alert without `endsAt` that was pushed only once.
//!
//! Its timeout starts when an Alertmanager accepts it, and nothing will resend it. So it stays
//! pending while no Alertmanager of the entry has it, even after it has timed out in tocsin. It is
//! kept until one of them was seen running at the end of that timeout, because a restart before
//! then may have lost its page.

use std::sync::Arc;
use std::time::Duration;

use super::state::{CHANGE_ACCEPTED, FIRING_PENDING};
use super::{Ledger, RecordedOutcome};
use crate::engine::store::alerts::{AlertSlot, Alerts};
use crate::model::{Alert, ChangeOutcome, Destination, Timestamp};

impl Ledger {
    /// Returns true if the alert is kept for any destination.
    pub(in crate::engine) fn keeps(&self, slot: AlertSlot) -> bool {
        self.destinations.iter().any(|state| state.single_pushes.contains_key(&slot))
    }

    /// The kept alerts that have timed out in tocsin, each with a push URL for which it is pending.
    pub(in crate::engine) fn late_single_pushes(
        &self,
        alerts: &Alerts,
        now: Timestamp,
    ) -> Vec<(Arc<Alert>, Arc<str>)> {
        let mut late = Vec::new();
        for state in &self.destinations {
            for &slot in state.single_pushes.keys().filter(|slot| state.is_pending(**slot)) {
                if let Some(stored) = alerts.at(slot).filter(|it| it.alert.is_resolved_at(now)) {
                    late.push((Arc::clone(&stored.alert), Arc::clone(&state.destination.url)));
                }
            }
        }
        late
    }

    /// The alert was pushed again, or leaves the store.
    pub(super) fn stop_keeping(&mut self, slot: AlertSlot) {
        for state in self.destinations.iter_mut().filter(|state| !state.single_pushes.is_empty()) {
            state.single_pushes.remove(&slot);
        }
    }

    /// Starts the timeouts of the alerts that an Alertmanager has accepted. It will never get one
    /// that it has rejected, or that its relabeling drops.
    pub(in crate::engine) fn start_timeouts(
        &mut self,
        now: Timestamp,
        destination: &Destination,
        recorded: &[RecordedOutcome],
        alerts: &Alerts,
    ) {
        let Some(index) = self.index_of(destination) else { return };
        let kept = &mut self.destinations[index].single_pushes;
        if kept.is_empty() {
            return;
        }

        for RecordedOutcome { id, outcome, .. } in recorded {
            let Some(slot) = alerts.slot_of_id(*id) else { continue };
            if *outcome != ChangeOutcome::Delivered {
                kept.remove(&slot);
            } else if let (Some(end), Some(stored)) = (kept.get_mut(&slot), alerts.at(slot)) {
                *end = Some(now + stored.validity());
            }
        }
    }

    /// An Alertmanager is running at `now`, so its entry is done with the alerts that have timed out
    /// there. Returns true if there are any.
    pub(in crate::engine) fn finish_timeouts(
        &mut self,
        now: Timestamp,
        destination: &Destination,
    ) -> bool {
        let Some(index) = self.index_of(destination) else { return false };
        let state = &mut self.destinations[index];
        // A storm's requests must not each scan its alerts.
        let second = Timestamp::from_unix(now.unix_seconds(), 0);
        if std::mem::replace(&mut state.seen_at, second) == second {
            return false;
        }

        let set = state.destination.set;
        let ended =
            state.single_pushes.iter().filter(|(_, end)| end.is_some_and(|at| at <= second));
        let ended: Vec<AlertSlot> = ended.map(|(slot, _)| *slot).collect();
        for state in self.destinations.iter_mut().filter(|state| state.destination.set == set) {
            for slot in &ended {
                state.single_pushes.remove(slot);
            }
        }
        !ended.is_empty()
    }

    /// An Alertmanager has restarted. Returns true if it had a kept alert.
    pub(in crate::engine) fn lose_single_pushes(&mut self, destination: &Destination) -> bool {
        let Some(index) = self.index_of(destination) else { return false };
        let state = &mut self.destinations[index];
        let mut has_lost = false;
        for end in state.single_pushes.values_mut() {
            has_lost |= end.take().is_some();
        }

        if has_lost {
            let set = state.destination.set;
            self.renew_single_pushes(set);
        }
        has_lost
    }

    /// Makes the kept alerts pending again that no Alertmanager of the entry has.
    pub(super) fn renew_single_pushes(&mut self, set: [u8; 16]) {
        let is_lost = |slot: &AlertSlot| {
            self.of_entry(set)
                .all(|state| state.single_pushes.get(slot).is_none_or(Option::is_none))
        };
        let kept = self.of_entry(set).flat_map(|state| state.single_pushes.keys().copied());
        let lost: Vec<AlertSlot> = kept.filter(is_lost).collect();
        for state in self.destinations.iter_mut().filter(|state| state.destination.set == set) {
            for &slot in &lost {
                if state.single_pushes.contains_key(&slot) && !state.is_pending(slot) {
                    state.set_flags(slot, state.flags(slot) & !CHANGE_ACCEPTED);
                    state.add_pending(slot, FIRING_PENDING);
                }
            }
        }
    }

    /// Stops keeping the alerts that were pushed over `retention` ago.
    pub(super) fn expire_single_pushes(
        &mut self,
        alerts: &Alerts,
        retention: Duration,
        now: Timestamp,
    ) {
        for state in &mut self.destinations {
            state.single_pushes.retain(|slot, _| {
                alerts.at(*slot).is_some_and(|it| now.since(it.alert.updated_at) < retention)
            });
        }
    }

    /// Follows each record of an older release. Its journal does not show whether an Alertmanager
    /// ran for an alert's whole timeout, so a resend could page for one that is long over.
    pub(in crate::engine) fn forget_single_pushes(&mut self) {
        self.destinations.iter_mut().for_each(|state| state.single_pushes.clear());
    }
}
