//! All that tocsin knows about one Alertmanager: its progress with each alert, and the counts of its changes.
//!
//! A *change* is an alert firing or resolving. The [`Balance`] counts each one as pending, and then under
//! exactly one outcome, such as delivered. An alert's *slot* is its index in the alert store.
//!
//! A firing is *unflushed* until the Alertmanager has had it for a *hold*, a little over
//! `group_interval`. It is *on time* if it arrived as it would have without a fault. An *event* is
//! an alert that no rule engine resends, such as a script's.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::gate::Gate;
use super::health::Health;
use super::process::Process;
use super::progress::Progress;
use crate::engine::forwarding::late::ends::Ends;
use crate::engine::forwarding::late::state::Unflushed;
use crate::engine::store::alerts::AlertSlot;
use crate::model::{Balance, Change, ChangeOutcome, Destination, Timestamp};

/// An alert that has waited longer than this is not on time.
pub(super) const MAX_QUEUE_TIME: Duration = Duration::from_secs(10);

/// When an [open-ended event](super::open_ended) times out at one Alertmanager. Snapshots store it, so its
/// variants are part of the journal format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum EventTimeout {
    Unsent,
    Until(Timestamp),
}

/// One destination's part of the ledger.
#[derive(Debug, Clone)]
pub(crate) struct DestinationState {
    // Snapshots store these.
    pub(crate) destination: Destination,
    pub(crate) balance: Balance,
    /// By slot.
    pub(in crate::engine::forwarding) progress: Vec<Progress>,
    pub(crate) unflushed: BTreeMap<AlertSlot, Unflushed>,
    /// Those of the events without `endsAt`.
    pub(crate) timeouts: BTreeMap<AlertSlot, EventTimeout>,
    /// When it last accepted a firing that had ended.
    pub(crate) late_at: Timestamp,

    // These begin empty at each startup of tocsin.
    pub(in crate::engine::forwarding) health: Health,
    pub(in crate::engine::forwarding) process: Process,
    pub(in crate::engine::forwarding) ends: Ends,
    pub(in crate::engine::forwarding) gate: Gate,
}

impl DestinationState {
    pub(crate) fn new(destination: Destination, balance: Balance) -> Self {
        Self {
            destination,
            balance,
            progress: Vec::new(),
            unflushed: BTreeMap::new(),
            timeouts: BTreeMap::new(),
            late_at: Timestamp::ZERO,
            health: Health::default(),
            process: Process::default(),
            ends: Ends::default(),
            gate: Gate::default(),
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

    /// Returns true if a firing that it accepts `now` is on time.
    pub(in crate::engine::forwarding) fn is_prompt(
        &self,
        now: Timestamp,
        fired_at: Timestamp,
        hold: Duration,
    ) -> bool {
        // The clock may have been set back while tocsin was down.
        (fired_at..=fired_at + MAX_QUEUE_TIME).contains(&now)
            && self.health.failed_at() < fired_at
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
            self.ends.latest.remove(&slot);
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

    pub(super) fn set_clock_back(&mut self, by: Duration) {
        for unflushed in self.unflushed.values_mut() {
            unflushed.fired_at = unflushed.fired_at - by;
            unflushed.flush_state.set_clock_back(by);
        }
        for event in self.timeouts.values_mut() {
            if let EventTimeout::Until(timeout) = event {
                *timeout = *timeout - by;
            }
        }
        self.late_at = self.late_at - by;

        self.health.set_clock_back(by);
        self.process.set_clock_back(by);
        self.ends.set_clock_back(by);
        self.gate.set_clock_back(by);
    }

    /// Ends all pending changes with `outcome` and returns the final balance.
    pub(super) fn into_balance(mut self, outcome: ChangeOutcome) -> Balance {
        let pending = std::mem::take(&mut self.balance.pending);
        self.balance.outcomes[usize::from(outcome.index())] += pending;
        self.balance
    }
}
