//! Finds the firing alerts that an Alertmanager lacks, and opens its [gate](super::gate) once it has them.
//!
//! Suppose that `a` and `b` fire in one group, and Alertmanager restarts. If it got the resolve of `a` first,
//! it would close the incident. So `b` is *awaited*, and the gate holds the resolves of its group until
//! Alertmanager has accepted `b`, or `b` has ended.
//!
//! A resolve is *stale* if it is so old that only tocsin would still send it. A *refill* resends
//! the firing alerts to an Alertmanager that has restarted. An alert is *restored* if it was read
//! from disk at startup, and has not been pushed since.

use std::collections::HashMap;

use super::Ledger;
use super::gate::{AwaitedGroup, FLUSH_MARGIN};
use super::gate_check::GateCheck;
use super::recipient::Recipient;
use super::state::DestinationState;
use crate::engine::backup::need::timeouts::Timeouts;
use crate::engine::forwarding::late::state::FlushState;
use crate::engine::forwarding::routing::GroupKey;
use crate::engine::store::alerts::{AlertSlot, Alerts, Origin, StoredAlert};
use crate::engine::store::ends::Audience;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{Contact, Destination, GateReason, RESEND_TIME, Timestamp};

impl Ledger {
    /// The gate for a request with these alerts, sorted by slot. Without any, the order of the backlog
    /// keeps resolves behind the firings.
    pub(super) fn gate_check(
        &self,
        now: Timestamp,
        index: usize,
        to: &Contact,
        request: Option<&[AlertSlot]>,
        alerts: &Alerts,
    ) -> GateCheck<'_> {
        let state = &self.destinations[index];
        let is_due_firing = |it: &(AlertSlot, &StoredAlert)| self.lacks_firing(now, index, to, *it);

        // Until the Alertmanager accepts a request, the next one may be the first to arrive.
        let may_lack_firing = || to.is_away && alerts.slots().any(|it| is_due_firing(&it));
        let holds_all = (may_lack_firing().then_some(GateReason::Return))
            .or_else(|| to.is_unidentified.then_some(GateReason::UnknownProcess));

        let earliest_firing = request.filter(|_| holds_all.is_none()).and_then(|request| {
            let others = state.pending_firings().filter(|it| request.binary_search(it).is_err());
            let others = others.filter_map(|slot| Some((slot, alerts.at(slot)?)));
            others.filter(is_due_firing).map(|(_, stored)| stored.changed).min()
        });

        // Only the status tells an outage from a restart. After a known one, an outage keeps the others from
        // resending, but tocsin's own discovery of the Alertmanager does not.
        let returned_at = if to.lacks_status {
            Some(to.healthy_since)
        } else {
            let failed_at = to.healthy_since.min(state.health.failed_at());
            state.gate.awaits_other_senders(now).then_some(failed_at)
        };
        let returned_at = returned_at.filter(|at| now < *at + RESEND_TIME);
        GateCheck { ledger: self, index, now, holds_all, earliest_firing, returned_at }
    }

    fn lacks_firing(
        &self,
        now: Timestamp,
        index: usize,
        to: &Contact,
        (slot, stored): (AlertSlot, &StoredAlert),
    ) -> bool {
        !self.destinations[index].sends_resolve(slot, stored)
            && self.is_due(index, to.healthy_since, slot, stored, now)
    }

    /// An Alertmanager has returned. Resolves wait until it has the due firing alerts.
    pub(in crate::engine) fn await_missed(
        &mut self,
        now: Timestamp,
        to: &Contact,
        alerts: &Alerts,
    ) {
        let Some(index) = self.index_of(&to.destination) else { return };

        // A running hold keeps what it waits for.
        let is_running = self.destinations[index].gate.awaits(now).is_some();
        for (slot, stored) in alerts.slots() {
            let is_missed = self.lacks_firing(now, index, to, (slot, stored));
            let progress = self.destinations[index].progress_mut(slot);
            progress.set_awaited(is_missed || (is_running && progress.is_awaited()));
        }

        self.destinations[index].gate.on_return(now);
    }

    /// A process that `started_at` is about to be refilled.
    pub(in crate::engine) fn await_other_senders(
        &mut self,
        now: Timestamp,
        destination: &Destination,
        started_at: Timestamp,
    ) {
        let Some(index) = self.index_of(destination) else { return };
        let state = &mut self.destinations[index];
        // The Alertmanager's clock may be ahead.
        state.gate.on_new_process(started_at.min(now), state.health.failed_at());
    }

    /// Returns true if direct pushes would not have brought this resolve to the restarted Alertmanager, and it
    /// could close another sender's incident. No push up to `stale_until` has reached the new process.
    pub(super) fn is_stale(
        &self,
        state: &DestinationState,
        stale_until: Timestamp,
        slot: AlertSlot,
        resolve: &StoredAlert,
    ) -> bool {
        let ends_firing = || {
            let ended = self.ended.get(resolve.id).filter(|_| state.progress(slot).is_open());
            ended.is_some_and(|it| it.ended_at > stale_until)
        };
        let is_news = resolve.alert.updated_at > stale_until
            && (resolve.origin == Origin::RuleEngine || ends_firing());
        !is_news && !self.routing(state.destination.set).is_always_alone(&resolve.alert.labels)
    }

    /// Ends the holds that have nothing left to wait for. An alert that its rule engine resends is awaited
    /// even after its timeout, because a restarted Prometheus sends nothing for the rule's `for`.
    pub(super) fn open_gate(
        &mut self,
        now: Timestamp,
        index: usize,
        to: Recipient<'_>,
        (grace, timeouts): (RestartGrace, &Timeouts),
        alerts: &Alerts,
    ) {
        let gate = &self.destinations[index].gate;
        if gate.reasons(now).next().is_none() && !gate.awaits_other_senders(now) {
            return self.destinations[index].gate.open(now, false, false);
        }

        let mut gate = std::mem::take(&mut self.destinations[index].gate);
        let state = &self.destinations[index];
        let is_awaited = |slot: AlertSlot| {
            let stored = alerts.at(slot).filter(|_| state.progress(slot).is_awaited());
            stored.is_some_and(|stored| {
                let is_restored = grace.is_restored(&stored.alert, now + FLUSH_MARGIN)
                    && grace.is_firing(&(stored, Audience::Alertmanagers), now);
                let may_be_resent = (is_restored && !stored.is_event()) || to.awaits_push(stored);
                (may_be_resent && !timeouts.is_confirmed(stored.id))
                    || stored.fires(Audience::Alertmanagers, now)
                    || self.lacks_firing(now, index, to.contact, (slot, stored))
            })
        };
        let resolves = || {
            alerts.slots().filter(|(slot, stored)| {
                state.sends_resolve(*slot, stored) && self.is_due(index, now, *slot, stored, now)
            })
        };

        let has_awaited =
            gate.awaits(now).is_some() && alerts.slots().any(|(slot, _)| is_awaited(slot));
        let has_late =
            || state.unflushed.values().any(|it| matches!(it.flush_state, FlushState::Owed(_)));
        if has_awaited && gate.groups.is_none() && (has_late() || resolves().next().is_some()) {
            gate.groups = self.awaited_groups(index, alerts);
        }
        gate.update_groups(now, is_awaited);
        let has_stale = gate.awaits_other_senders(now)
            && resolves().any(|(slot, it)| self.is_stale(state, gate.stale_until, slot, it));
        gate.open(now, has_awaited, has_stale);
        self.destinations[index].gate = gate;
    }

    /// Returns true if an awaited alert may share a group with this one.
    pub(in crate::engine::forwarding) fn lacks_group(
        &self,
        index: usize,
        stored: &StoredAlert,
    ) -> bool {
        let state = &self.destinations[index];
        state.gate.groups.as_ref().is_none_or(|awaited| {
            let mut own = self.routing(state.destination.set).groups(&stored.alert.labels);
            own.any(|key| awaited.contains_key(&key))
        })
    }

    /// `None` if the routes are unknown.
    fn awaited_groups(
        &self,
        index: usize,
        alerts: &Alerts,
    ) -> Option<HashMap<GroupKey, AwaitedGroup>> {
        let state = &self.destinations[index];
        let routing = Some(self.routing(state.destination.set)).filter(|it| it.plan.is_some())?;
        let mut groups = HashMap::<_, Vec<_>>::new();
        for (slot, stored) in alerts.slots().filter(|(slot, _)| state.progress(*slot).is_awaited())
        {
            routing
                .groups(&stored.alert.labels)
                .for_each(|key| groups.entry(key).or_default().push(slot));
        }
        Some(groups.into_iter().map(|(key, slots)| (key, AwaitedGroup::Lacks(slots))).collect())
    }
}
