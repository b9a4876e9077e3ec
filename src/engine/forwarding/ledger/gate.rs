//! The gate that holds a resolve while its Alertmanager may lack a firing alert.
//!
//! Suppose that `a` and `b` fire in one group, and an Alertmanager gets the resolve of `a` before it
//! has `b`. It then closes the incident, although `b` fires. Firing alerts are never held.
//!
//! | [`GateReason`] | Holds | Until | At most |
//! |---|---|---|---|
//! | `Restart` | The resolves that share a group with an alert that it has lost | It has accepted or rejected those | 15m |
//! | `OtherSenders` | Events' resolves from before the restart, and restored ones unless tocsin is the only path | Those senders have resent | 2m30s |
//! | `Return` | Like `Restart`, for the alerts that it has missed | Likewise | 25s after the return |
//! | `UnknownProcess` | All resolves | Its status is read | 25s: see `src/forward/identity.rs` |
//! | `Backlog` | Resolves that are later than a pending firing | That one is sent | 25s after the resolve |
//! | `LateFiring` | The resolve of a late firing | It has had the firing for a flush: see `late` | |
//!
//! Without Alertmanager's routes, all alerts may share a group. Once a peer has accepted a resolve, a
//! replica that has the firing waits for at most 2m30s, because it reopens the incident at every flush.
//!
//! While an Alertmanager does not respond, it may still apply requests. So an inhibitor's resolve then waits
//! only 25s: a muted page is worse than a false resolve.
//!
//! Without tocsin, an event's earlier resolve would never have reached a restarted Alertmanager, so it
//! waits for the senders that bypass tocsin. A later one does not: holding it would hide the job's
//! next failure, or prolong an inhibition.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use crate::engine::forwarding::routing::GroupKey;
use crate::engine::store::alerts::{AlertSlot, StoredAlert};
use crate::model::{GateReason, RESEND_TIME, Sequence, Timestamp};

const MAX_HOLD_AFTER_RESTART: Duration = Duration::from_mins(15);
/// A firing alert that keeps failing must not delay resolves for longer.
pub(super) const MAX_HOLD: Duration = Duration::from_secs(25);
/// A hold that runs out ends this much sooner. The refill starts the Alertmanager's flushes, and 15m is
/// a multiple of the usual `group_interval`. A replica that flushed just before a resolve would reopen
/// the incident that a peer closes while it waits for its turn.
pub(super) const FLUSH_MARGIN: Duration = Duration::from_secs(10);
pub(in crate::engine::forwarding) const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The time between an alert and those that must follow it. Alertmanager processes alerts
/// concurrently and flushes an old alert's group at once, so an alert can overtake one that arrived
/// just before it.
pub(super) const GROUPING_DELAY: Duration = Duration::from_millis(300);

/// The reasons that last beyond a request. Not durable.
#[derive(Debug, Clone, Default)]
pub(in crate::engine::forwarding) struct Gate {
    limits: BTreeMap<GateReason, Timestamp>,
    /// The last push before the restart was found.
    last_stale_push: Sequence,
    /// tocsin's startup.
    restored_before: Timestamp,
    /// The groups of the awaited alerts. `None` until a resolve or a late firing is due, and without the routes.
    pub(super) groups: Option<HashMap<GroupKey, AwaitedGroup>>,
}

#[derive(Debug, Clone)]
pub(super) enum AwaitedGroup {
    Lacks(Vec<AlertSlot>),
    /// The Alertmanager has its alerts. Resolves may follow at this time.
    CompleteAt(Timestamp),
}

impl Gate {
    /// A running hold is never shortened.
    fn shut(&mut self, reason: GateReason, until: Timestamp) {
        self.groups = None;
        self.limits.entry(reason).and_modify(|it| *it = until.max(*it)).or_insert(until);
    }

    pub(super) fn on_lost_firings(&mut self, now: Timestamp) {
        self.shut(GateReason::Restart, now + MAX_HOLD_AFTER_RESTART - FLUSH_MARGIN);
    }

    pub(super) fn on_return(&mut self, now: Timestamp) {
        self.shut(GateReason::Return, now + MAX_HOLD);
    }

    /// Other senders can reach a new process `since` then. The pushes up to `last_push` preceded it.
    pub(super) fn on_new_process(
        &mut self,
        since: Timestamp,
        last_push: Sequence,
        startup: Timestamp,
    ) {
        (self.last_stale_push, self.restored_before) = (last_push, startup);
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
        if self.awaits(now).is_none() {
            self.groups = None;
        }
    }

    /// Forgets the groups that have all their alerts.
    pub(super) fn update_groups(&mut self, now: Timestamp, is_awaited: impl Fn(AlertSlot) -> bool) {
        let Some(groups) = &mut self.groups else { return };
        groups.retain(|_, group| match group {
            AwaitedGroup::CompleteAt(at) => now < *at,
            AwaitedGroup::Lacks(slots) => {
                if !slots.iter().any(|slot| is_awaited(*slot)) {
                    *group = AwaitedGroup::CompleteAt(now + GROUPING_DELAY);
                }
                true
            }
        });
    }

    /// The reasons that have not reached their limit, each with that limit.
    pub(in crate::engine::forwarding) fn reasons(
        &self,
        now: Timestamp,
    ) -> impl Iterator<Item = (GateReason, Timestamp)> {
        self.limits.iter().map(|(reason, until)| (*reason, *until)).filter(move |it| now < it.1)
    }

    pub(in crate::engine::forwarding) fn has(&self, reason: GateReason, now: Timestamp) -> bool {
        self.reasons(now).any(|(running, _)| running == reason)
    }

    /// The reason for which resolves wait for the awaited alerts.
    pub(super) fn awaits(&self, now: Timestamp) -> Option<GateReason> {
        [GateReason::Restart, GateReason::Return].into_iter().find(|it| self.has(*it, now))
    }

    pub(super) fn is_stale(&self, resolve: &StoredAlert) -> bool {
        let is_restored = resolve.alert.updated_at < self.restored_before && !resolve.is_only_path;
        (resolve.is_event() || is_restored) && resolve.newest <= self.last_stale_push
    }

    pub(super) fn set_clock_back(&mut self, by: Duration) {
        (self.restored_before, self.groups) = (self.restored_before - by, None);
        self.limits.values_mut().for_each(|until| *until = *until - by);
    }
}
