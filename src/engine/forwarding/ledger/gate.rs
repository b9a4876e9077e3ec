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
//! | `LateFiring` | The resolve of a late firing | It has had the firing for a flush: see `late` | |
//!
//! Without tocsin, an event's earlier resolve would never have reached a restarted Alertmanager, so it
//! waits for the senders that bypass tocsin. A later one does not: holding it would hide the job's
//! next failure, or prolong an inhibition.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::engine::store::alerts::StoredAlert;
use crate::model::{Change, GateReason, Held, Sequence, Timestamp};

const MAX_HOLD_AFTER_RESTART: Duration = Duration::from_mins(15);
/// With default timers, Prometheus resends a firing alert at least every 2m.
const RESEND_TIME: Duration = Duration::from_secs(150);
/// A firing alert that keeps failing must not delay resolves for longer.
const MAX_HOLD: Duration = Duration::from_secs(25);
/// A hold that runs out ends this much sooner. The refill starts the Alertmanager's flushes, and 15m is
/// a multiple of the usual `group_interval`. A replica that flushed just before a resolve would reopen
/// the incident that a peer closes while it waits for its turn.
pub(super) const FLUSH_MARGIN: Duration = Duration::from_secs(10);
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

    pub(super) fn on_return(&mut self, now: Timestamp) {
        self.shut(GateReason::Return, now + MAX_HOLD);
    }

    /// Other senders can reach a new process `since` then. The pushes up to `last_push` preceded it.
    pub(super) fn on_new_process(&mut self, since: Timestamp, last_push: Sequence) {
        self.last_stale_push = last_push;
        self.shut(GateReason::OtherSenders, since + RESEND_TIME);
    }

    /// Ends the holds that have nothing left to wait for.
    pub(super) fn open(&mut self, now: Timestamp, has_awaited: bool, has_stale: bool) {
        self.limits.retain(|reason, until| {
            if *reason == GateReason::OtherSenders {
                return has_stale;
            }
            if !has_awaited {
                *until = (now + GROUPING_DELAY).min(*until);
            }
            now < *until
        });
    }

    /// The reasons that have not reached their limit, each with that limit.
    pub(super) fn reasons(&self, now: Timestamp) -> impl Iterator<Item = (GateReason, Timestamp)> {
        self.limits.iter().map(|(reason, until)| (*reason, *until)).filter(move |it| now < it.1)
    }

    pub(super) fn has(&self, reason: GateReason, now: Timestamp) -> bool {
        self.reasons(now).any(|(running, _)| running == reason)
    }

    /// The reason for which all resolves wait for the awaited alerts.
    pub(super) fn awaits(&self, now: Timestamp) -> Option<GateReason> {
        [GateReason::Restart, GateReason::Return].into_iter().find(|it| self.has(*it, now))
    }

    pub(super) fn is_stale(&self, resolve: &StoredAlert) -> bool {
        resolve.is_event() && resolve.newest <= self.last_stale_push
    }

    pub(super) fn set_clock_back(&mut self, by: Duration) {
        self.limits.values_mut().for_each(|until| *until = *until - by);
    }
}

/// The gate as one request finds it.
pub(super) struct Passage<'a> {
    pub(super) gate: &'a Gate,
    pub(super) now: Timestamp,
    /// Set if it is shut to all resolves.
    pub(super) shut: Option<GateReason>,
    /// The earliest pending firing that the request lacks.
    pub(super) earliest_firing: Option<Sequence>,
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
