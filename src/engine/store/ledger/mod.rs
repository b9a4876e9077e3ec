//! What each Alertmanager is owed, and what it has acknowledged: the one memory of forwarding.
//!
//! For every destination there is one byte of flags for each alert in the store, and a [`Balance`] in plain
//! integers. A change (an alert fires, or is resolved) is pending from the moment it is accepted until it has its one
//! outcome, so that accepted = outcomes + pending holds after every step.
//!
//! What is sent is always the newest state of an alert, so a newer change supersedes the one before it. Only a firing
//! stays pending beside its resolve for a while: the request that carries it may be under way.
//!
//! | what happens | what becomes of the pending changes |
//! |---|---|
//! | the newest state was acknowledged, or decided about | that outcome; a firing before it was superseded or unnoticed |
//! | the alert fires again | superseded or unnoticed |
//! | it was resolved a minute ago | a firing is superseded or unnoticed |
//! | the `endsAt` of a firing passes | expired (too late), or unnoticed |
//! | a resolve is [`StoreLimits::end_expiry`](super::StoreLimits::end_expiry) old | expired (too late) |
//! | the Alertmanager is gone, and its entry of the configuration has others | superseded |
//! | the entry is gone | expired (destination gone) |
//!
//! A firing is *unnoticed* when no Alertmanager of the entry has acknowledged it, else it is superseded.
//!
//! An entry is never without a memory: when its last Alertmanager disappears, its state waits for the next one, and
//! where there has never been one, a destination without a URL keeps what is owed.

pub(crate) mod backlog;
mod discovery;
mod rejected;
pub(crate) mod state;

use std::collections::VecDeque;
use std::time::Duration;

use self::state::{
    DestinationState, FIRING_ACCEPTED, FIRING_PENDING, LOST_IN_RESTART, PENDING, PUSH_UNACCEPTED,
    RESOLVED_PENDING, STATE_UNSENT,
};
use super::alerts::{AlertSlot, Alerts, StoredAlert};
use crate::model::{
    AlertId, Balance, Change, Destination, Expiry, ForwardOutcome, Outcome, RejectedAlert,
    Timestamp,
};

/// How long after the resolve the request that carried the firing may still be answered.
const LATE_RESPONSE_WINDOW: Duration = Duration::from_secs(60);

/// A change that got its outcome: what the journal keeps of a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RecordedOutcome {
    pub(crate) id: AlertId,
    pub(crate) change: Change,
    pub(crate) outcome: Outcome,
}

/// What all destinations are owed.
#[derive(Debug, Clone, Default)]
pub struct Ledger {
    destinations: Vec<DestinationState>,
    /// The balance of those that went away.
    gone: Balance,
    rejected: VecDeque<RejectedAlert>,
}

impl Ledger {
    /// Everybody's balance together; never goes back when a destination goes away.
    #[must_use]
    pub fn balance(&self) -> Balance {
        let mut sum = self.gone;
        for state in &self.destinations {
            sum.add(&state.balance);
        }
        sum
    }

    /// The balance of each destination, in the order of destinations.
    pub fn balances(&self) -> impl Iterator<Item = (&Destination, &Balance)> {
        self.destinations.iter().map(|state| (&state.destination, &state.balance))
    }

    /// The alerts that were refused for good, the oldest first.
    pub fn rejected(&self) -> impl Iterator<Item = &RejectedAlert> {
        self.rejected.iter()
    }

    pub(in crate::engine) fn restore(
        destinations: Vec<DestinationState>,
        gone: Balance,
        rejected: VecDeque<RejectedAlert>,
    ) -> Self {
        let mut ledger = Self { destinations, gone, rejected };
        ledger.sort();
        ledger
    }

    fn sort(&mut self) {
        self.destinations.sort_by(|left, right| left.destination.cmp(&right.destination));
    }

    pub(in crate::engine) fn destinations(&self) -> &[DestinationState] {
        &self.destinations
    }

    pub(in crate::engine) fn gone(&self) -> &Balance {
        &self.gone
    }

    fn of_entry(&self, set: [u8; 16]) -> impl Iterator<Item = &DestinationState> {
        self.destinations.iter().filter(move |state| state.destination.set == set)
    }

    /// Whether somebody could be notified that the alert fires, as far as one entry's Alertmanagers go.
    fn outcome_of_firing(&self, set: [u8; 16], slot: AlertSlot, noticed: Outcome) -> Outcome {
        let is_noticed = self.of_entry(set).any(|state| state.flags(slot) & FIRING_ACCEPTED != 0);
        if is_noticed { noticed } else { Outcome::Unnoticed }
    }

    /// Closes what is pending as `changes`: a firing with what became of it, a resolve with `resolved`.
    fn close(&mut self, slot: AlertSlot, changes: u8, noticed: Outcome, resolved: Outcome) {
        for index in 0..self.destinations.len() {
            let set = self.destinations[index].destination.set;
            let flags = self.destinations[index].flags(slot) & changes;
            if flags & FIRING_PENDING != 0 {
                let outcome = self.outcome_of_firing(set, slot, noticed);
                self.destinations[index].record_outcome(slot, Change::Firing, outcome);
            }
            if flags & RESOLVED_PENDING != 0 {
                self.destinations[index].record_outcome(slot, Change::Resolved, resolved);
            }
        }
    }

    /// A state was accepted that everybody is to be sent.
    pub(in crate::engine) fn accept(&mut self, slot: AlertSlot, change: Option<Change>) {
        if change == Some(Change::Firing) {
            self.close(slot, PENDING, Outcome::Superseded, Outcome::Superseded);
        }
        self.destinations.iter_mut().for_each(|state| state.accept(slot, change));
    }

    /// Notes for the fallback that no destination has accepted an alert's latest push.
    pub(in crate::engine) fn set_unaccepted(&mut self, slot: AlertSlot) {
        self.destinations
            .iter_mut()
            .for_each(|state| state.set_flags(slot, state.flags(slot) | PUSH_UNACCEPTED));
    }

    pub(in crate::engine) fn set_accepted(&mut self, index: usize, slot: AlertSlot) {
        if let Some(state) = self.destinations.get_mut(index) {
            state.set_flags(slot, state.flags(slot) & !PUSH_UNACCEPTED);
        }
    }

    /// The fallback is off, so nothing would clear these flags.
    pub(in crate::engine) fn forget_unaccepted(&mut self) {
        let flags = self.destinations.iter_mut().flat_map(|state| &mut state.flags);
        flags.for_each(|flags| *flags &= !PUSH_UNACCEPTED);
    }

    pub(in crate::engine) fn index_of(&self, destination: &Destination) -> Option<usize> {
        let states = || self.destinations.iter().map(|state| &state.destination);
        // A request that was under way when its entry changed is the same Alertmanager's.
        let moved = || states().position(|known| known.url == destination.url);
        states().position(|known| known == destination).or_else(moved)
    }

    /// Takes a report; says which changes got their outcome.
    pub(in crate::engine) fn record_outcomes(
        &mut self,
        destination: &Destination,
        outcomes: &[ForwardOutcome],
        alerts: &Alerts,
    ) -> Vec<RecordedOutcome> {
        let mut all = Vec::new();
        let Some(index) = self.index_of(destination) else { return all };
        for outcome in outcomes {
            let Some((slot, stored)) =
                alerts.slot_of_id(outcome.id).and_then(|slot| Some((slot, alerts.at(slot)?)))
            else {
                continue;
            };
            for (change, outcome) in
                self.ended_changes(index, slot, stored, outcome).into_iter().flatten()
            {
                if self.destinations[index].record_outcome(slot, change, outcome) {
                    all.push(RecordedOutcome { id: stored.id, change, outcome });
                }
            }
            let sent = if outcome.sequence >= stored.newest {
                LOST_IN_RESTART | STATE_UNSENT
            } else {
                LOST_IN_RESTART
            };
            let state = &mut self.destinations[index];
            state.set_flags(slot, state.flags(slot) & !sent);
        }
        all
    }

    /// Which changes a report about one state concludes, and how.
    fn ended_changes(
        &self,
        index: usize,
        slot: AlertSlot,
        stored: &StoredAlert,
        reported: &ForwardOutcome,
    ) -> [Option<(Change, Outcome)>; 2] {
        let outcome = reported.outcome;
        if reported.sequence < stored.changed {
            let was_firing =
                stored.phase == Change::Resolved && reported.change == Some(Change::Firing);
            return [was_firing.then_some((Change::Firing, outcome)), None];
        }
        if stored.phase == Change::Firing {
            return [Some((Change::Firing, outcome)), None];
        }
        let firing = match outcome {
            Outcome::Suppressed(_) => outcome,
            _ => self.outcome_of_firing(
                self.destinations[index].destination.set,
                slot,
                Outcome::Superseded,
            ),
        };
        [Some((Change::Firing, firing)), Some((Change::Resolved, outcome))]
    }

    /// Takes what a report once concluded, from the journal.
    pub(in crate::engine) fn record_outcome(
        &mut self,
        destination: &Destination,
        recorded: &RecordedOutcome,
        alerts: &Alerts,
    ) -> bool {
        let Some(slot) = alerts.slot_of_id(recorded.id) else { return false };
        let index = self.index_of(destination);
        index.is_some_and(|index| {
            self.destinations[index].record_outcome(slot, recorded.change, recorded.outcome)
        })
    }

    /// Ends what can no longer be sent in time.
    pub(in crate::engine) fn expire(
        &mut self,
        alerts: &Alerts,
        end_expiry: Duration,
        now: Timestamp,
    ) {
        if self.destinations.iter().all(|state| state.balance.pending == 0) {
            return;
        }
        let too_late = Outcome::Expired(Expiry::TooLate);
        for (slot, stored) in alerts.slots().filter(|(_, stored)| stored.alert.is_resolved_at(now))
        {
            let resolved_for = now.since(stored.alert.ends_at);
            match stored.phase {
                Change::Firing => self.close(slot, FIRING_PENDING, too_late, too_late),
                Change::Resolved if resolved_for >= end_expiry => {
                    self.close(slot, PENDING, Outcome::Superseded, too_late)
                }
                Change::Resolved if resolved_for >= LATE_RESPONSE_WINDOW => {
                    self.close(slot, FIRING_PENDING, Outcome::Superseded, too_late);
                }
                Change::Resolved => {}
            }
        }
    }

    /// We start: what was not acknowledged of repeats is not owed any more.
    pub(in crate::engine) fn forget_resends(&mut self) {
        let flags = self.destinations.iter_mut().flat_map(|state| &mut state.flags);
        flags.for_each(|flags| *flags &= !STATE_UNSENT);
    }

    /// Whether a change of this alert is owed to any destination.
    pub(in crate::engine) fn is_pending(&self, slot: AlertSlot) -> bool {
        self.destinations.iter().any(|state| state.is_pending(slot))
    }

    /// Whether an Alertmanager has acknowledged the newest change of this alert.
    pub(in crate::engine) fn is_accepted(&self, slot: AlertSlot) -> bool {
        self.destinations.iter().any(|state| state.has_accepted(slot))
    }

    /// Forgets an alert that leaves the store; what is still owed of it ends as `outcome`.
    pub(in crate::engine) fn release(&mut self, slot: AlertSlot, outcome: Outcome) {
        self.close(slot, PENDING, outcome, outcome);
        self.destinations.iter_mut().for_each(|state| state.set_flags(slot, 0));
    }
}

#[cfg(test)]
mod tests;
