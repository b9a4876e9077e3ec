//! One destination's flags and balance.

use std::collections::BTreeMap;

use crate::engine::store::alerts::AlertSlot;
use crate::model::{AlertId, Balance, Change, ChangeOutcome, Destination, Timestamp};

/// The alert's firing is pending.
pub(crate) const FIRING_PENDING: u8 = 1;
/// The alert's resolve is pending.
pub(crate) const RESOLVED_PENDING: u8 = 2;
/// The Alertmanager accepted the latest change.
pub(crate) const CHANGE_ACCEPTED: u8 = 4;
/// The Alertmanager accepted the alert as firing. This stays set when the alert resolves.
pub(crate) const FIRING_ACCEPTED: u8 = 8;
/// The latest state, which may be a resend, has no outcome yet. Not durable, because resends are
/// not retried after a restart.
pub(super) const STATE_UNSENT: u8 = 16;
/// The Alertmanager restarted and must get this firing alert before any resolve. Not durable.
pub(super) const LOST_IN_RESTART: u8 = 32;
/// The latest push was not accepted by anything that notifies. Only the fallback sets it.
pub(super) const PUSH_UNACCEPTED: u8 = 64;
/// The Alertmanager restarted before any had accepted the firing, and gets it with the next push.
pub(super) const SKIPPED: u8 = 128;
/// The flags that survive a restart.
pub(crate) const DURABLE: u8 = !(STATE_UNSENT | LOST_IN_RESTART);
pub(super) const PENDING: u8 = FIRING_PENDING | RESOLVED_PENDING;

/// One destination's part of the ledger.
#[derive(Debug, Clone)]
pub(crate) struct DestinationState {
    pub(crate) destination: Destination,
    pub(crate) balance: Balance,
    pub(crate) flags: Vec<u8>,
    /// See `kept_events`. One that the running Alertmanager has accepted has the
    /// time at which it times out there.
    pub(crate) kept_events: BTreeMap<AlertSlot, Option<Timestamp>>,
    /// The second in which it last accepted a request. Not durable.
    pub(super) seen_at: Timestamp,
    /// When it was last found to have restarted. Not durable.
    pub(super) refilled_at: Timestamp,
    /// The last resend that a full queue had room for. The next ones follow it. Not durable.
    pub(super) turn: AlertId,
    /// Set while resolves wait for the alerts that are `LOST_IN_RESTART`. Not durable.
    pub(super) resolves_held_until: Option<Timestamp>,
}

impl DestinationState {
    pub(crate) fn new(destination: Destination, balance: Balance) -> Self {
        Self {
            destination,
            balance,
            flags: Vec::new(),
            kept_events: BTreeMap::new(),
            seen_at: Timestamp::ZERO,
            refilled_at: Timestamp::ZERO,
            turn: AlertId(0),
            resolves_held_until: None,
        }
    }

    pub(super) fn flags(&self, slot: AlertSlot) -> u8 {
        self.flags.get(slot as usize).copied().unwrap_or(0)
    }

    pub(crate) fn durable_flags(&self, slot: AlertSlot) -> u8 {
        self.flags(slot) & DURABLE
    }

    /// Returns true if it has accepted the alert's latest change.
    pub(crate) fn has_accepted(&self, slot: AlertSlot) -> bool {
        self.flags(slot) & CHANGE_ACCEPTED != 0
    }

    /// Returns true if it has accepted a firing alert's latest push, even if that was a resend. A
    /// skipped one counts too.
    pub(crate) fn has_latest_push(&self, slot: AlertSlot) -> bool {
        let flags = self.flags(slot);
        flags & (FIRING_ACCEPTED | SKIPPED) != 0 && flags & PUSH_UNACCEPTED == 0
    }

    pub(crate) fn is_pending(&self, slot: AlertSlot) -> bool {
        self.flags(slot) & PENDING != 0
    }

    pub(crate) fn set_flags(&mut self, slot: AlertSlot, flags: u8) {
        let index = slot as usize;
        if index >= self.flags.len() {
            if flags == 0 {
                return;
            }
            self.flags.resize(index + 1, 0);
        }
        self.flags[index] = flags;
    }

    pub(crate) fn count_pending(&self) -> u64 {
        self.flags.iter().map(|flags| u64::from((flags & PENDING).count_ones())).sum()
    }

    /// Recomputes the pending count from the flags, so that a damaged snapshot cannot break the
    /// balance.
    pub(crate) fn recount(&mut self) {
        let pending = self.count_pending();
        self.balance.pending = pending;
        self.balance.accepted = pending + self.balance.outcomes.iter().sum::<u64>();
    }

    pub(super) fn add_pending(&mut self, slot: AlertSlot, changes: u8) {
        let count = u64::from((changes & PENDING).count_ones());
        self.balance.accepted += count;
        self.balance.pending += count;
        self.set_flags(slot, self.flags(slot) | changes);
    }

    pub(crate) fn accept(&mut self, slot: AlertSlot, change: Option<Change>) {
        let flags = self.flags(slot);
        match change {
            None => self.set_flags(slot, flags | STATE_UNSENT),
            Some(Change::Firing) => {
                self.set_flags(slot, flags & LOST_IN_RESTART | STATE_UNSENT);
                self.add_pending(slot, FIRING_PENDING);
            }
            Some(Change::Resolved) => {
                self.set_flags(slot, flags & (FIRING_PENDING | FIRING_ACCEPTED) | STATE_UNSENT);
                self.add_pending(slot, RESOLVED_PENDING);
            }
        }
    }

    /// Gives a change its outcome. Returns false if that has no effect.
    pub(crate) fn record_outcome(
        &mut self,
        slot: AlertSlot,
        change: Change,
        outcome: ChangeOutcome,
    ) -> bool {
        let flag = match change {
            Change::Firing => FIRING_PENDING,
            Change::Resolved => RESOLVED_PENDING,
        };
        let mut flags = self.flags(slot);
        let is_delivered = outcome == ChangeOutcome::Delivered;
        // A change that was counted as rejected can still be accepted on a retry.
        let is_accepted_late = is_delivered && flags & (PENDING | CHANGE_ACCEPTED) == 0;
        if flags & flag != 0 {
            self.balance.pending -= 1;
            self.balance.outcomes[usize::from(outcome.index())] += 1;
            flags &= !flag;
        } else if !is_accepted_late {
            return false;
        }

        if is_delivered && change == Change::Firing {
            flags |= FIRING_ACCEPTED;
        }
        // A firing is not the latest change while its resolve is pending.
        if is_delivered && flags & RESOLVED_PENDING == 0 {
            flags |= CHANGE_ACCEPTED;
        }
        self.set_flags(slot, flags);
        true
    }

    /// Ends all pending changes with `outcome` and returns the final balance.
    pub(super) fn into_balance(mut self, outcome: ChangeOutcome) -> Balance {
        let pending = std::mem::take(&mut self.balance.pending);
        self.balance.outcomes[usize::from(outcome.index())] += pending;
        self.balance
    }
}
