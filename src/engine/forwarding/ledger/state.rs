//! One destination's progress with each alert, and its balance.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::gate::Gate;
use super::progress::Progress;
use crate::engine::forwarding::late::ends::EarlierResolve;
use crate::engine::forwarding::late::ends::End;
use crate::engine::forwarding::late::state::Unseen;
use crate::engine::forwarding::routing::{GroupKey, Routing};
use crate::engine::store::alerts::AlertSlot;
use crate::model::{Balance, Change, ChangeOutcome, Destination, Timestamp};

/// An alert that has waited longer than this is not on time.
pub(super) const MAX_QUEUE_TIME: Duration = Duration::from_secs(10);

/// A [kept event](super::kept) at one Alertmanager. Snapshots store it, so its variants are part of the journal format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Kept {
    Unsent,
    Until(Timestamp),
}

/// One destination's part of the ledger.
#[derive(Debug, Clone)]
pub(crate) struct DestinationState {
    pub(crate) destination: Destination,
    pub(crate) balance: Balance,
    /// By slot.
    pub(in crate::engine::forwarding) progress: Vec<Progress>,
    pub(crate) unseen: BTreeMap<AlertSlot, Unseen>,
    pub(crate) kept: BTreeMap<AlertSlot, Kept>,
    /// The unseen firings that Prometheus has delivered while tocsin could not. Not durable.
    pub(in crate::engine::forwarding) delivered_directly: BTreeSet<AlertSlot>,
    /// The ends that it has, and may not have flushed or saved. Not durable.
    pub(in crate::engine::forwarding) ends: BTreeMap<AlertSlot, End>,
    /// Those of them whose alerts fire again. Not durable.
    pub(in crate::engine::forwarding) earlier_resolves: BTreeMap<AlertSlot, EarlierResolve>,
    /// The alerts whose end some process has flushed. Not durable.
    pub(in crate::engine::forwarding) flushed_ends: BTreeSet<AlertSlot>,
    /// When their resolves were last repeated. Not durable.
    pub(in crate::engine::forwarding) repeated_at: Timestamp,
    /// When its process has certainly begun to flush. Not durable.
    pub(in crate::engine::forwarding) dispatches_at: Timestamp,
    /// When it last accepted a firing that had ended.
    pub(crate) late_at: Timestamp,
    /// The groups in which a delayed firing was kept beyond its end, and since when. Not durable.
    pub(in crate::engine::forwarding) held_groups: BTreeMap<GroupKey, Timestamp>,
    /// No kept event times out there before this time. Not durable.
    pub(super) next_timeout: Timestamp,
    /// Whether its last request has failed, when one last did, and when one last succeeded. Not durable.
    pub(in crate::engine::forwarding) is_failing: bool,
    pub(in crate::engine::forwarding) failed_at: Timestamp,
    pub(super) answered_at: Timestamp,
    /// Whether it has accepted a request since tocsin's startup. Not durable.
    pub(super) has_answered: bool,
    /// Whether it accepts pushes without a status, and when its events were last resent. Not durable.
    pub(in crate::engine::forwarding) is_blind: bool,
    pub(in crate::engine::forwarding) resent_at: Timestamp,
    /// Its last success before an outage that has not been reviewed yet. Not durable.
    pub(in crate::engine::forwarding) outage_since: Option<Timestamp>,
    /// When it was last found to have restarted. Not durable.
    pub(in crate::engine::forwarding) refilled_at: Timestamp,
    /// Whether it has yet to be refilled after it was listed again. Not durable.
    pub(super) is_relisted: bool,
    pub(in crate::engine::forwarding) gate: Gate,
    pub(super) routing: Option<Arc<Routing>>,
}

impl DestinationState {
    pub(crate) fn new(destination: Destination, balance: Balance) -> Self {
        Self {
            destination,
            balance,
            progress: Vec::new(),
            unseen: BTreeMap::new(),
            late_at: Timestamp::ZERO,
            held_groups: BTreeMap::new(),
            kept: BTreeMap::new(),
            delivered_directly: BTreeSet::new(),
            ends: BTreeMap::new(),
            earlier_resolves: BTreeMap::new(),
            flushed_ends: BTreeSet::new(),
            repeated_at: Timestamp::ZERO,
            dispatches_at: Timestamp::ZERO,
            next_timeout: Timestamp::ZERO,
            is_failing: false,
            failed_at: Timestamp::ZERO,
            answered_at: Timestamp::ZERO,
            has_answered: false,
            is_blind: false,
            resent_at: Timestamp::ZERO,
            outage_since: None,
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

    /// When its present outage began.
    pub(in crate::engine::forwarding) fn down_since(&self, now: Timestamp) -> Option<Timestamp> {
        (self.is_failing && now.since(self.answered_at) > MAX_QUEUE_TIME)
            .then_some(self.answered_at)
    }

    /// Returns true if a firing that it accepts `now` is on time.
    pub(in crate::engine::forwarding) fn is_prompt(
        &self,
        now: Timestamp,
        fired_at: Timestamp,
        hold: Duration,
    ) -> bool {
        // The clock may have been set back while tocsin was down.
        (fired_at..=fired_at + MAX_QUEUE_TIME).contains(&now)
            && self.failed_at < fired_at
            && self.late_at + hold * 2 <= now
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
            self.ends.remove(&slot);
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
        // An Alertmanager that has accepted a firing may have lost it.
        if outcome == ChangeOutcome::DeliveredLate && !self.progress(slot).is_pending(change) {
            self.add_pending(slot, change);
        }

        let progress = self.progress(slot);
        let is_delivered = outcome.is_delivered();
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
