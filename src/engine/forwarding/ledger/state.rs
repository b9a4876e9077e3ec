//! One destination's progress with each alert, and its balance.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::exposure::{Exposure, Unseen};
use super::gate::Gate;
use super::progress::Progress;
use crate::engine::forwarding::routing::Routing;
use crate::engine::store::alerts::{AlertSlot, StoredAlert};
use crate::model::{Balance, Change, ChangeOutcome, Destination, Timestamp};

/// An alert that has waited longer than this is not on time.
pub(super) const MAX_QUEUE_TIME: Duration = Duration::from_secs(10);

/// One destination's part of the ledger.
#[derive(Debug, Clone)]
pub(crate) struct DestinationState {
    pub(crate) destination: Destination,
    pub(crate) balance: Balance,
    /// By slot.
    pub(super) progress: Vec<Progress>,
    pub(crate) unseen: BTreeMap<AlertSlot, Unseen>,
    /// When it last accepted a firing that had ended.
    pub(crate) late_at: Timestamp,
    /// No unseen firing is seen before this time. Not durable.
    pub(super) next_scan: Timestamp,
    /// Whether its last request has failed, and when one last did. Not durable.
    pub(super) is_failing: bool,
    pub(super) failed_at: Timestamp,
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
            unseen: BTreeMap::new(),
            late_at: Timestamp::ZERO,
            next_scan: Timestamp::ZERO,
            is_failing: false,
            failed_at: Timestamp::ZERO,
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
        self.kept(slot).is_some()
    }

    /// The state of a kept event.
    pub(crate) fn kept(&self, slot: AlertSlot) -> Option<Exposure> {
        self.unseen.get(&slot).filter(|it| it.is_kept).map(|it| it.exposure)
    }

    pub(super) fn kept_events(&self) -> impl Iterator<Item = (AlertSlot, Exposure)> {
        self.unseen.iter().filter(|(_, it)| it.is_kept).map(|(slot, it)| (*slot, it.exposure))
    }

    /// An unseen firing that is delivered late if it ends, with its start.
    pub(super) fn owed(&self, slot: AlertSlot) -> Option<(Unseen, Timestamp)> {
        let unseen = self.unseen.get(&slot).filter(|it| !it.is_kept)?;
        Some((*unseen, unseen.fired_at?))
    }

    /// Returns true if a firing that it accepts `now` is on time.
    pub(super) fn is_prompt(&self, now: Timestamp, fired_at: Timestamp, hold: Duration) -> bool {
        now.since(fired_at) <= MAX_QUEUE_TIME
            && self.failed_at < fired_at
            && self.late_at + hold * 2 <= now
    }

    pub(super) fn set_unseen(&mut self, slot: AlertSlot, unseen: Unseen) {
        self.unseen.insert(slot, unseen);
        self.expose(slot, unseen.exposure);
    }

    pub(super) fn expose(&mut self, slot: AlertSlot, exposure: Exposure) {
        self.next_scan = self.next_scan.min(exposure.until().unwrap_or(Timestamp::MAX));
        self.unseen.entry(slot).and_modify(|unseen| unseen.exposure = exposure);
    }

    /// An event that is on time is seen at its end, even if that comes before a flush.
    pub(super) fn scan_at_end(&mut self, stored: &StoredAlert) {
        self.next_scan = self.next_scan.min(stored.fixed_end().unwrap_or(Timestamp::MAX));
    }

    /// The firing is not delivered late. A kept event stays kept.
    pub(super) fn forgive(&mut self, slot: AlertSlot) {
        if let Some(unseen) = self.unseen.remove(&slot).filter(|it| it.is_kept) {
            self.unseen.insert(slot, Unseen { fired_at: None, ..unseen });
        }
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
