//! Selects the alerts that an Alertmanager is sent, their order, and the state of each.
//!
//! [`Ledger::backlog`] lists the IDs that are due, for the forwarder's queue. [`Ledger::batch`] builds the states
//! of one request. Firing alerts go before resolves, because a resolve that overtakes a firing alert of its
//! group closes the incident. For the same reason, both leave out the resolves that the [gate](super::gate)
//! holds. An alert that has ended without paging is sent as firing instead: see `late::sending`.
//!
//! A *destination* is one Alertmanager, and an *entry* is its item of `alerting.alertmanagers`. An
//! *event* is an alert that no rule engine resends, such as a script's. It is *open-ended* if it
//! has no `endsAt`. A *refill* resends the firing alerts to an Alertmanager that has restarted.

use std::sync::Arc;

use super::Ledger;
use super::gate::{CHECK_INTERVAL, GROUPING_DELAY};
use super::recipient::Recipient;
use super::state::MAX_QUEUE_TIME;
use crate::engine::backup::need::timeouts::Timeouts;
use crate::engine::forwarding::late::resolves::may_ignore_resolve;
use crate::engine::forwarding::late::sending::Late;
use crate::engine::forwarding::late::state::FlushState;
use crate::engine::forwarding::routing::MAX_HOLD;
use crate::engine::store::alerts::{AlertSlot, Alerts, Origin, StoredAlert};
use crate::engine::store::ends::Audience;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{
    Accepted, Alert, AlertId, Change, Contact, Destination, DueStates, Fetch, GateReason, Held,
    PendingAlerts, Refill, Sequence, Timestamp, Timing, Urgency,
};

/// An alert's place among those of its urgency. Resends take turns, so that none starves while they
/// outrun the Alertmanager.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Change(Sequence),
    /// A late firing follows the alerts that really fire.
    Late(Sequence),
    Resend {
        had_turn: bool,
    },
}

impl Ledger {
    /// Returns true if the alert's latest state must be sent to a destination, once the gate lets it.
    pub(super) fn is_due(
        &self,
        index: usize,
        works_since: Timestamp,
        slot: AlertSlot,
        stored: &StoredAlert,
        now: Timestamp,
    ) -> bool {
        let state = &self.destinations[index];
        let (progress, alert) = (state.progress(slot), &stored.alert);
        if progress.is_resolve_due() || !progress.has_something_to_send() {
            return progress.is_resolve_due();
        }
        if stored.phase == Change::Resolved {
            return true;
        }

        // `late` decides what follows a timeout. That of an open-ended event starts only at the Alertmanager.
        if !stored.fires(Audience::Alertmanagers, now)
            || (alert.timeout && stored.end(Audience::Sender) <= now)
        {
            return state.tracks_timeout(slot)
                && self.known_timeout(index, slot, stored).is_none_or(|at| now < at);
        }

        // A late retry would feed a switch for a full `resolve_timeout` more.
        let would_extend = alert.timeout && !stored.is_event() && alert.updated_at < works_since;
        !(would_extend && self.has_newest(state.destination.set, slot))
    }

    /// Makes the firing events due again that a failed request may have `resolved`, if it was applied
    /// late. A rule engine resends its alerts itself.
    pub(in crate::engine) fn repeat(
        &mut self,
        destination: &Destination,
        resolved: &[AlertId],
        alerts: &Alerts,
    ) {
        let Some(index) = self.index_of(destination) else { return };
        for slot in resolved.iter().filter_map(|id| alerts.slot_of_id(*id)) {
            if alerts.at(slot).is_some_and(|it| it.is_event() && it.phase == Change::Firing) {
                self.destinations[index].progress_mut(slot).mark_unsent();
            }
        }
    }

    /// Returns true if the latest state is retried or resent, and not passed on as it came.
    fn is_late(
        &self,
        index: usize,
        works_since: Timestamp,
        slot: AlertSlot,
        stored: &StoredAlert,
        now: Timestamp,
    ) -> bool {
        let (state, pushed_at) = (&self.destinations[index], stored.alert.updated_at);
        let was_sent = state.progress(slot).has_accepted_firing() || state.has_accepted(slot);
        let is_resent = was_sent && pushed_at < state.process.refilled_at;
        is_resent || pushed_at < works_since || now.since(pushed_at) > MAX_QUEUE_TIME
    }

    /// Returns true if any Alertmanager of the entry has accepted the alert's latest state.
    pub(super) fn has_newest(&self, set: [u8; 16], slot: AlertSlot) -> bool {
        self.of_entry(set).any(|state| state.progress(slot).has_latest_state())
    }

    /// The most urgent alerts that are due for a destination.
    pub(in crate::engine) fn backlog(
        &mut self,
        now: Timestamp,
        to: Recipient<'_>,
        fetch: &Fetch,
        (grace, timeouts): (RestartGrace, &Timeouts),
        alerts: &Alerts,
    ) -> PendingAlerts {
        let Contact { destination, healthy_since, .. } = to.contact;
        let Some(index) = self.index_of(destination) else { return PendingAlerts::default() };
        self.open_gate(now, index, to, (grace, timeouts), alerts);

        let gate_check = self.gate_check(now, index, to.contact, None, alerts);
        let (mut due, mut held) = (Vec::new(), None);
        for (slot, stored) in alerts.slots() {
            if let Some(late) = self.late(now, index, to.contact, slot, stored) {
                if let Late::Due(_) | Late::EarlierResolve = late {
                    due.push(((Urgency::Firing, Place::Late(stored.changed)), stored.id));
                }
                continue;
            }
            if !self.is_due(index, *healthy_since, slot, stored, now) {
                continue;
            }
            match gate_check.holds(slot, stored) {
                Some(reason) => held = Some(reason),
                None => due.push((self.rank(now, index, fetch, slot, stored), stored.id)),
            }
        }

        let left = (due.len() > fetch.limit).then(|| due.select_nth_unstable(fetch.limit).1.0.0);
        due.truncate(fetch.limit);
        due.sort_unstable();

        // A hold usually ends with the refill, so the first check comes early.
        let interval =
            if fetch.refill == Refill::Nothing { CHECK_INTERVAL } else { GROUPING_DELAY };
        let late = self.next_late_check(now, index, alerts).map(Held::for_late_firing);
        let held = Held::both(gate_check.report(held, interval), late);
        let alerts = due.into_iter().map(|((urgency, _), id)| (id, urgency)).collect();
        PendingAlerts { alerts, left, held }
    }

    fn rank(
        &self,
        now: Timestamp,
        index: usize,
        fetch: &Fetch,
        slot: AlertSlot,
        stored: &StoredAlert,
    ) -> (Urgency, Place) {
        let state = &self.destinations[index];
        let is_lost = state.progress(slot).is_awaited() && state.gate.has(GateReason::Restart, now);
        if (state.is_pending(slot) || is_lost)
            && !fetch.timed_out.contains(&(stored.id, stored.phase))
        {
            (Urgency::of(Some(stored.phase)), Place::Change(stored.changed))
        } else {
            (Urgency::Resend, Place::Resend { had_turn: stored.id <= fetch.turn })
        }
    }

    /// The latest states of those of `ids` that are still due. Firing alerts come before resolved
    /// ones, and each kind is ordered by its last change. Alertmanager may flush a group before it has
    /// read the whole request, so a resend must not move an inhibitor behind its target.
    pub(in crate::engine) fn batch(
        &self,
        now: Timestamp,
        to: &Contact,
        ids: &[AlertId],
        alerts: &Alerts,
    ) -> DueStates {
        let Some(index) = self.index_of(&to.destination) else { return DueStates::default() };
        let works_since = to.healthy_since;
        let (mut due, mut ended, mut has_late) = (Vec::with_capacity(ids.len()), Vec::new(), false);
        for slot in ids.iter().filter_map(|id| alerts.slot_of_id(*id)) {
            let Some(stored) = alerts.at(slot) else { continue };
            let late = self.late(now, index, to, slot, stored);
            // If an event's earlier end is not accepted in time, a review makes its resolve due.
            let is_shortened = stored.phase == Change::Firing
                && self.ended.is_by_sender(stored)
                && self.destinations[index].progress(slot).is_lost();
            has_late |= late.is_some() || is_shortened;
            match late {
                Some(Late::Due(until)) => {
                    ended.extend(self.late_state(now, index, (slot, stored), until))
                }
                Some(Late::EarlierResolve) => {
                    ended.extend(self.earlier_state(now, index, (slot, stored)))
                }
                None if self.is_due(index, works_since, slot, stored, now) => {
                    due.push((slot, stored))
                }
                Some(Late::Waits) | None => {}
            }
        }
        let state = &self.destinations[index];
        due.sort_unstable_by_key(|(slot, it)| (state.sends_resolve(*slot, it), it.changed, *slot));
        due.dedup_by_key(|(slot, _)| *slot);
        let held = self.hold_resolves(now, index, to, &mut due, alerts);
        let held = Held::both(held, self.await_status(now, state, to, &mut due));

        let resolves =
            due.split_off(due.partition_point(|(slot, it)| !state.sends_resolve(*slot, it)));
        let mut states = Vec::with_capacity(due.len() + ended.len() + resolves.len());
        for (slot, stored) in due {
            let is_late = stored.is_event() && self.is_late(index, works_since, slot, stored, now);
            // An event that is not on time may end before it is notified, which no push announces.
            has_late |= stored.fixed_end().is_some()
                && state.unflushed.get(&slot).is_some_and(|it| {
                    it.flush_state == FlushState::Unsent
                        && !state.is_prompt(now, it.fired_at, MAX_HOLD)
                });
            states.push(Accepted {
                id: stored.id,
                sequence: stored.newest,
                alert: self.forwarded(index, slot, stored, is_late),
                timing: if is_late { Timing::LateEvent } else { Timing::AsPushed },
                change: state.is_pending(slot).then_some(Change::Firing),
                path: stored.path.clone(),
            });
        }
        states.extend(ended);
        let routing = self.routing(state.destination.set);
        has_late |= to.may_list
            && resolves
                .iter()
                .any(|(slot, it)| state.is_pending(*slot) && may_ignore_resolve(routing, it));
        states.extend(resolves.into_iter().map(|(slot, stored)| Accepted {
            change: state.is_pending(slot).then_some(stored.phase),
            ..self.resolve_state(stored, state.resolve_kind(slot, stored), to.is_tocsin)
        }));

        let late = has_late.then(|| Held::for_late_firing(CHECK_INTERVAL));
        DueStates { states, held: Held::both(held, late) }
    }

    /// Takes the resolves out of a request that the gate holds.
    fn hold_resolves(
        &self,
        now: Timestamp,
        index: usize,
        to: &Contact,
        due: &mut Vec<(AlertSlot, &StoredAlert)>,
        alerts: &Alerts,
    ) -> Option<Held> {
        if !due.iter().any(|(slot, stored)| self.destinations[index].sends_resolve(*slot, stored)) {
            return None;
        }

        let mut slots = Vec::from_iter(due.iter().map(|(slot, _)| *slot));
        slots.sort_unstable();
        let gate_check = self.gate_check(now, index, to, Some(&slots), alerts);
        let reason =
            due.iter().filter_map(|(slot, stored)| gate_check.holds(*slot, stored)).min()?;
        due.retain(|(slot, stored)| gate_check.holds(*slot, stored).is_none());
        gate_check.report(Some(reason), CHECK_INTERVAL)
    }

    /// The state to send. An event without `endsAt` gets its timeout from the Alertmanager, and usually
    /// its start too. With an old start, its group would be flushed before the other events arrive, and
    /// those would time out before the next flush. A copy gets the times of the original.
    fn forwarded(
        &self,
        index: usize,
        slot: AlertSlot,
        stored: &StoredAlert,
        is_late: bool,
    ) -> Arc<Alert> {
        if !stored.is_open_ended() {
            return stored.state(Audience::Alertmanagers);
        }

        let alert = Alert::clone(&stored.alert);
        if is_late && let Some(ends_at) = self.known_timeout(index, slot, stored) {
            let starts_at = ends_at - stored.validity();
            return Arc::new(Alert { starts_at, ends_at, timeout: false, ..alert });
        }

        let keeps_start =
            !is_late && matches!(stored.origin, Origin::Event { has_start: true, .. });
        let starts_at = if keeps_start { alert.starts_at } else { Timestamp::ZERO };
        Arc::new(Alert { starts_at, ends_at: Timestamp::MAX, ..alert })
    }
}
