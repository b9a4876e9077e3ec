//! Decides which resolves of one request must wait.
//!
//! An Alertmanager that gets a resolve while it lacks another firing alert of the group closes the whole
//! incident. The [gate](super::gate) records why it may lack one, such as a restart. This applies those reasons
//! to each resolve, with two exceptions where waiting does more harm: an inhibitor that would go on muting its
//! targets, and a replica that would reopen the incident that its peer has closed.

use std::time::Duration;

use super::Ledger;
use super::gate::{FLUSH_MARGIN, MAX_HOLD};
use crate::engine::store::alerts::{AlertSlot, StoredAlert};
use crate::model::{GateReason, Held, RESEND_TIME, Sequence, Timestamp};

/// The gate as one request finds it.
pub(super) struct GateCheck<'a> {
    pub(super) ledger: &'a Ledger,
    pub(super) index: usize,
    pub(super) now: Timestamp,
    /// Set if it holds all resolves.
    pub(super) holds_all: Option<GateReason>,
    /// The earliest pending firing that the request lacks.
    pub(super) earliest_firing: Option<Sequence>,
    /// When it was discovered or has last failed a request, if it may still lack the other senders' alerts.
    pub(super) returned_at: Option<Timestamp>,
}

impl GateCheck<'_> {
    /// Why this state waits, if it does.
    pub(super) fn holds(&self, slot: AlertSlot, stored: &StoredAlert) -> Option<GateReason> {
        let (state, now) = (&self.ledger.destinations[self.index], self.now);
        if !state.sends_resolve(slot, stored) {
            return None;
        }

        let is_stale = state.gate.awaits_other_senders(now)
            && self.ledger.is_stale(state, state.gate.stale_until, slot, stored);
        let overtakes = self.earliest_firing.is_some_and(|firing| firing < stored.changed)
            && now < stored.resolved_at() + MAX_HOLD;
        let is_released = |reason| reason == GateReason::Restart && self.is_overdue(slot, stored);
        (state
            .gate
            .awaits(now)
            .filter(|it| self.ledger.lacks_group(self.index, stored) && !is_released(*it)))
        .or_else(|| self.holds_all.filter(|_| !self.mutes_too_long(slot, stored)))
        .or_else(|| is_stale.then_some(GateReason::OtherSenders))
        .or_else(|| self.holds_after_return(slot, stored))
        .or_else(|| overtakes.then_some(GateReason::Backlog))
    }

    /// The other senders have yet to resend, so a resolve from before the return waits. But the Alertmanager may
    /// still have an inhibitor, whose resolve must not. Without the configuration, any alert may be one.
    fn holds_after_return(&self, slot: AlertSlot, resolve: &StoredAlert) -> Option<GateReason> {
        let (state, returned_at) = (&self.ledger.destinations[self.index], self.returned_at?);
        let routing = self.ledger.routing(state.destination.set);
        let may_end_inhibition = state.is_pending(slot)
            && state.progress(slot).is_open()
            && (routing.plan.is_none() || routing.is_inhibitor(&resolve.alert.labels));
        if may_end_inhibition || !self.ledger.is_stale(state, returned_at, slot, resolve) {
            return None;
        }

        let has_restarted = state.gate.awaits_other_senders(self.now);
        Some(if has_restarted { GateReason::OtherSenders } else { GateReason::UnknownProcess })
    }

    /// An Alertmanager that times out may still apply each request, and then mutes this inhibitor's targets.
    /// A replica that has accepted the resolve pages for them.
    fn mutes_too_long(&self, slot: AlertSlot, resolve: &StoredAlert) -> bool {
        let state = &self.ledger.destinations[self.index];
        let set = state.destination.set;
        state.health.is_failing()
            && self.now >= resolve.resolved_at() + MAX_HOLD
            && self.ledger.routing(set).is_inhibitor(&resolve.alert.labels)
            && !self.ledger.of_entry(set).any(|it| it.has_accepted(slot))
    }

    /// Returns true if the replica has long had a firing whose resolve a peer has accepted.
    fn is_overdue(&self, slot: AlertSlot, resolve: &StoredAlert) -> bool {
        let state = &self.ledger.destinations[self.index];
        self.now + FLUSH_MARGIN >= resolve.resolved_at() + RESEND_TIME
            && state.is_pending(slot)
            && state.progress(slot).has_end()
            && self.ledger.of_entry(state.destination.set).any(|peer| peer.has_accepted(slot))
    }

    /// What the forwarder is told, if a resolve is `held` or a hold is running.
    pub(super) fn report(&self, held: Option<GateReason>, interval: Duration) -> Option<Held> {
        let running = || self.ledger.destinations[self.index].gate.reasons(self.now);
        Some(Held {
            reason: running().map(|(reason, _)| reason).chain(held).min()?,
            check_after: running().map(|it| it.1.since(self.now)).fold(interval, Duration::min),
        })
    }
}
