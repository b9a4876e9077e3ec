//! One destination's progress with each alert, and its balance.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::gate::Gate;
use super::kept_event_state::Kept;
use super::progress::Progress;
use crate::engine::forwarding::routing::Routing;
use crate::engine::store::alerts::AlertSlot;
use crate::model::{Balance, Change, ChangeOutcome, Destination, Timestamp};

/// One destination's part of the ledger.
#[derive(Debug, Clone)]
pub(crate) struct DestinationState {
    pub(crate) destination: Destination,
    pub(crate) balance: Balance,
    /// By slot.
    pub(super) progress: Vec<Progress>,
    pub(crate) kept_events: BTreeMap<AlertSlot, Kept>,
    /// The second in which it last accepted a request. Not durable.
    pub(super) seen_at: Timestamp,
    /// When it was last found to have restarted. Not durable.
    pub(super) refilled_at: Timestamp,
    /// Whether it has yet to be refilled after it was listed again. Not durable.
    pub(super) is_relisted: bool,
    pub(super) gate: Gate,
    pub(super) routing: Option<Arc<Routing>>,
}

impl DestinationState {
    pub(crate) fn new(destination: Destination, balance: Balance) -> Self {
        Self {
            destination,
            balance,
            progress: Vec::new(),
            kept_events: BTreeMap::new(),
            seen_at: Timestamp::ZERO,
            refilled_at: Timestamp::ZERO,
            is_relisted: false,
            gate: Gate::default(),
            routing: None,
        }
    }

    pub(crate) fn progress(&self, slot: AlertSlot) -> Progress {
        self.progress.get(slot as usize).copied().unwrap_or_default()
    }

    pub(crate) fn progress_mut(&mut self, slot: AlertSlot) -> &mut Progress {
        let index = slot as usize;
        if index >= self.progress.len() {
            self.progress.resize(index + 1, Progress::default());
        }
        &mut self.progress[index]
    }

    /// Returns true if it has accepted the alert's latest change.
    pub(crate) fn has_accepted(&self, slot: AlertSlot) -> bool {
        self.progress(slot).has_accepted_change()
    }

    /// See [`Progress::has_latest_push`].
    pub(crate) fn has_latest_push(&self, slot: AlertSlot) -> bool {
        self.progress(slot).has_latest_push()
    }

    pub(crate) fn is_pending(&self, slot: AlertSlot) -> bool {
        self.progress(slot).has_pending_change()
    }

    pub(super) fn pending_firings(&self) -> impl Iterator<Item = AlertSlot> {
        let all = if self.balance.pending == 0 { &[] } else { &self.progress[..] };
        (0..).zip(all).filter(|(_, it)| it.is_pending(Change::Firing)).map(|(slot, _)| slot)
    }

    pub(super) fn keeps(&self, slot: AlertSlot) -> bool {
        self.kept_events.contains_key(&slot)
    }

    pub(crate) fn count_pending(&self) -> u64 {
        self.progress.iter().map(|progress| progress.count_pending()).sum()
    }

    /// Recomputes the pending count, so that a damaged snapshot cannot break the balance.
    pub(crate) fn recount(&mut self) {
        let pending = self.count_pending();
        self.balance.pending = pending;
        self.balance.accepted = pending + self.balance.outcomes.iter().sum::<u64>();
    }

    pub(super) fn add_pending(&mut self, slot: AlertSlot, change: Change) {
        self.balance.accepted += 1;
        self.balance.pending += 1;
        self.progress_mut(slot).set_pending(change, true);
    }

    pub(crate) fn accept(&mut self, slot: AlertSlot, change: Option<Change>) {
        self.progress_mut(slot).on_push(change);
        if let Some(change) = change {
            self.add_pending(slot, change);
        }
    }

    /// Gives a change its outcome. Returns false if that has no effect.
    pub(crate) fn record_outcome(
        &mut self,
        slot: AlertSlot,
        change: Change,
        outcome: ChangeOutcome,
    ) -> bool {
        let progress = self.progress(slot);
        let is_delivered = outcome == ChangeOutcome::Delivered;
        // A change that was counted as rejected can still be accepted on a retry.
        let is_accepted_late =
            is_delivered && !progress.has_pending_change() && !progress.has_accepted_change();
        if progress.is_pending(change) {
            self.balance.pending -= 1;
            self.balance.outcomes[usize::from(outcome.index())] += 1;
            self.progress_mut(slot).set_pending(change, false);
        } else if !is_accepted_late {
            return false;
        }

        if is_delivered {
            self.progress_mut(slot).on_delivered(change);
        }
        true
    }

    /// Ends all pending changes with `outcome` and returns the final balance.
    pub(super) fn into_balance(mut self, outcome: ChangeOutcome) -> Balance {
        let pending = std::mem::take(&mut self.balance.pending);
        self.balance.outcomes[usize::from(outcome.index())] += pending;
        self.balance
    }
}
