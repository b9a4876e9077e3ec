//! The gate that holds a resolve while its Alertmanager may lack a firing alert.
//!
//! Suppose that `a` and `b` fire in one group, and an Alertmanager gets the resolve of `a` before it
//! has `b`. It then closes the incident, although `b` fires. Firing alerts are never held.
//!
//! | [`GateReason`] | Holds | Until | At most |
//! |---|---|---|---|
//! | `Restart` | All resolves | It has accepted or rejected the alerts that it has lost | 15m |
//! | `OtherSenders` | Events' resolves from before the restart | Those senders have resent | 2m30s |
//! | `Return` | All resolves | Likewise, for the alerts that it has missed | 25s after the return |
//! | `UnknownProcess` | All resolves | Its status is read | 25s: see `src/forward/identity.rs` |
//! | `Backlog` | Resolves that are later than a pending firing | That one is sent | 25s after the resolve |
//!
//! Without tocsin, an event's earlier resolve would never have reached a restarted Alertmanager, so it
//! waits for the senders that bypass tocsin. A later one does not: holding it would hide the job's
//! next failure, or prolong an inhibition.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Ledger;
use super::recipient::Recipient;
use crate::engine::store::alerts::{AlertSlot, Alerts, StoredAlert};
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{
    Change, ChangeOutcome, Contact, Destination, GateReason, Held, Sequence, Timestamp,
};

const MAX_HOLD_AFTER_RESTART: Duration = Duration::from_mins(15);
/// With default timers, Prometheus resends a firing alert at least every 2m.
const RESEND_TIME: Duration = Duration::from_secs(150);
/// A firing alert that keeps failing must not delay resolves for longer.
const MAX_HOLD: Duration = Duration::from_secs(25);
/// A hold that runs out ends this much sooner. The refill starts the Alertmanager's flushes, and 15m is
/// a multiple of the usual `group_interval`. A replica that flushed just before a resolve would reopen
/// the incident that a peer closes while it waits for its turn.
const FLUSH_MARGIN: Duration = Duration::from_secs(10);
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The time between an alert and those that must follow it. Alertmanager processes alerts
/// concurrently and flushes an old alert's group at once, so an alert can overtake one that arrived
/// just before it.
pub(super) const GROUPING_DELAY: Duration = Duration::from_millis(300);

/// The reasons that last beyond a request. Not durable.
#[derive(Debug, Clone, Default)]
pub(super) struct Gate {
    limits: BTreeMap<GateReason, Timestamp>,
    /// The last push before the restart was found.
    last_stale_push: Sequence,
}

impl Gate {
    /// A running hold is never shortened.
    fn shut(&mut self, reason: GateReason, until: Timestamp) {
        self.limits.entry(reason).and_modify(|it| *it = until.max(*it)).or_insert(until);
    }

    pub(super) fn on_lost_firings(&mut self, now: Timestamp) {
        self.shut(GateReason::Restart, now + MAX_HOLD_AFTER_RESTART - FLUSH_MARGIN);
    }

    /// The reasons that have not reached their limit, each with that limit.
    pub(super) fn reasons(&self, now: Timestamp) -> impl Iterator<Item = (GateReason, Timestamp)> {
        self.limits.iter().map(|(reason, until)| (*reason, *until)).filter(move |it| now < it.1)
    }

    pub(super) fn has(&self, reason: GateReason, now: Timestamp) -> bool {
        self.reasons(now).any(|(running, _)| running == reason)
    }

    /// The reason for which all resolves wait for the awaited alerts.
    fn awaits(&self, now: Timestamp) -> Option<GateReason> {
        [GateReason::Restart, GateReason::Return].into_iter().find(|it| self.has(*it, now))
    }

    fn is_stale(&self, resolve: &StoredAlert) -> bool {
        resolve.is_event() && resolve.newest <= self.last_stale_push
    }

    pub(super) fn set_clock_back(&mut self, by: Duration) {
        self.limits.values_mut().for_each(|until| *until = *until - by);
    }
}

/// The gate as one request finds it.
pub(super) struct Passage<'a> {
    gate: &'a Gate,
    now: Timestamp,
    /// Set if it is shut to all resolves.
    shut: Option<GateReason>,
    /// The earliest pending firing that the request lacks.
    earliest_firing: Option<Sequence>,
}

impl Passage<'_> {
    /// Why this state waits, if it does.
    pub(super) fn holds(&self, stored: &StoredAlert) -> Option<GateReason> {
        if stored.phase == Change::Firing {
            return None;
        }

        let is_stale =
            self.gate.is_stale(stored) && self.gate.has(GateReason::OtherSenders, self.now);
        let overtakes = self.earliest_firing.is_some_and(|firing| firing < stored.changed)
            && self.now < stored.resolved_at() + MAX_HOLD;
        (self.shut)
            .or_else(|| is_stale.then_some(GateReason::OtherSenders))
            .or_else(|| overtakes.then_some(GateReason::Backlog))
    }

    /// What the forwarder is told, if a resolve is `held` or a hold is running.
    pub(super) fn report(&self, held: Option<GateReason>, interval: Duration) -> Option<Held> {
        let running = || self.gate.reasons(self.now);
        Some(Held {
            reason: running().map(|(reason, _)| reason).chain(held).min()?,
            check_after: running().map(|it| it.1.since(self.now)).fold(interval, Duration::min),
        })
    }
}

impl Ledger {
    /// The gate for a request with these alerts, sorted by slot. Without any, the order of the backlog
    /// keeps resolves behind the firings.
    pub(super) fn passage(
        &self,
        now: Timestamp,
        index: usize,
        to: &Contact,
        request: Option<&[AlertSlot]>,
        alerts: &Alerts,
    ) -> Passage<'_> {
        let state = &self.destinations[index];
        let is_due_firing = |&(slot, stored): &(AlertSlot, &StoredAlert)| {
            stored.phase == Change::Firing
                && self.is_due(index, to.healthy_since, slot, stored, now)
        };

        // While it is away, the next request may be the first to arrive.
        let may_lack_firing = || to.is_away && alerts.slots().any(|it| is_due_firing(&it));
        let shut = (state.gate.awaits(now))
            .or_else(|| may_lack_firing().then_some(GateReason::Return))
            .or_else(|| to.is_unidentified.then_some(GateReason::UnknownProcess));

        let earliest_firing = request.filter(|_| shut.is_none()).and_then(|request| {
            let others = state.pending_firings().filter(|it| request.binary_search(it).is_err());
            let others = others.filter_map(|slot| Some((slot, alerts.at(slot)?)));
            others.filter(is_due_firing).map(|(_, stored)| stored.changed).min()
        });
        Passage { gate: &state.gate, now, shut, earliest_firing }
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
            let is_missed = stored.phase == Change::Firing
                && self.is_due(index, to.healthy_since, slot, stored, now);
            let progress = self.destinations[index].progress_mut(slot);
            progress.set_awaited(is_missed || (is_running && progress.is_awaited()));
        }

        self.destinations[index].gate.shut(GateReason::Return, now + MAX_HOLD);
    }

    /// A process that `started_at` is about to be refilled.
    pub(in crate::engine) fn await_other_senders(
        &mut self,
        now: Timestamp,
        destination: &Destination,
        started_at: Timestamp,
        alerts: &Alerts,
    ) {
        let Some(index) = self.index_of(destination) else { return };
        let state = &mut self.destinations[index];

        // The first contact finds no restart, so whatever was pushed while it ran is fresh.
        let is_first_contact = state.refilled_at <= Timestamp::ZERO
            && state.balance.count(ChangeOutcome::Delivered) == 0;
        let stale =
            alerts.iter().filter(|it| !is_first_contact || it.alert.updated_at < started_at);
        state.gate.last_stale_push = stale.map(|stored| stored.newest).max().unwrap_or_default();

        // The Alertmanager's clock may be ahead.
        state.gate.shut(GateReason::OtherSenders, started_at.min(now) + RESEND_TIME);
    }

    /// Ends the holds that have nothing left to wait for. A direct alert is awaited even after its
    /// timeout, because a restarted Prometheus sends nothing for the rule's `for`.
    pub(super) fn open_gate(
        &mut self,
        now: Timestamp,
        index: usize,
        to: Recipient<'_>,
        grace: RestartGrace,
        alerts: &Alerts,
    ) {
        let state = &self.destinations[index];
        let is_awaited = |(slot, stored): (AlertSlot, &StoredAlert)| {
            if !state.progress(slot).is_awaited() {
                return false;
            }
            let alert = &stored.alert;
            let may_be_resent = !stored.is_event()
                && grace.is_restored(alert, now + FLUSH_MARGIN)
                && grace.is_firing(alert, now);
            let is_valid = stored.fires_upstream_at(now) && !alert.timeout;
            may_be_resent
                || is_valid
                || to.is_direct_firing(stored)
                || self.is_due(index, to.contact.healthy_since, slot, stored, now)
        };
        let is_waiting = |(slot, stored): (AlertSlot, &StoredAlert)| {
            stored.phase == Change::Resolved
                && state.gate.is_stale(stored)
                && state.progress(slot).has_something_to_send()
        };

        let has_awaited = state.gate.awaits(now).is_some() && alerts.slots().any(is_awaited);
        let has_stale =
            state.gate.has(GateReason::OtherSenders, now) && alerts.slots().any(is_waiting);
        self.destinations[index].gate.limits.retain(|reason, until| {
            if *reason == GateReason::OtherSenders {
                return has_stale;
            }
            if !has_awaited {
                *until = (now + GROUPING_DELAY).min(*until);
            }
            now < *until
        });
    }
}
