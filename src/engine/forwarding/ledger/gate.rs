//! The gate that holds a resolve while its Alertmanager may lack a firing alert.
//!
//! Suppose that `a` and `b` fire in one group, and an Alertmanager gets the resolve of `a` before it
//! has `b`. It then closes the incident, although `b` fires. Firing alerts are never held.
//!
//! | [`GateReason`] | Holds | Until | At most |
//! |---|---|---|---|
//! | `Restart` | The resolves that share a group with an alert that it has lost | It has accepted or rejected those | 15m |
//! | `OtherSenders` | The resolves that are no news, unless their alerts are always alone in their groups | Those senders have resent | 2m30s without a failed request |
//! | `Return` | Like `Restart`, for the alerts that it has missed | Likewise | 25s after the return |
//! | `UnknownProcess` | All resolves | Its status is read | 25s: see `src/forward/identity.rs` |
//! | | After a failed request or a new address, those of `OtherSenders` | Likewise | 2m30s |
//! | `Backlog` | Resolves that are later than a pending firing | That one is sent | 25s after the resolve |
//! | `NextStatus` | Resolves that were pushed since the last status | The next one is due: see `status_wait` | 10s |
//! | `LateFiring` | The resolve of a late firing | It has had the firing for a flush: see `late` | |
//!
//! In this module, a *hold* is one running reason, and the *awaited* alerts are those that it waits for.
//!
//! Without Alertmanager's routes, all alerts may share a group. Once a peer has accepted a resolve, a
//! replica that has the firing waits for at most 2m30s, because it reopens the incident at every flush.
//!
//! While an Alertmanager does not respond, it may still apply requests. So an inhibitor's resolve then waits
//! only 25s: a muted page is worse than a false resolve.
//!
//! Without tocsin, a stored resolve would never have reached a restarted Alertmanager, so it waits for the
//! senders that bypass tocsin. So does a healthy job's success, which tocsin dates back. A resolve is *news*
//! if it was pushed after the restart, and ends a forwarded firing or comes from a rule engine. Holding
//! that would hide the alert's next firing, or prolong an inhibition.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use crate::engine::forwarding::routing::GroupKey;
use crate::engine::store::alerts::AlertSlot;
use crate::model::{GateReason, RESEND_TIME, Timestamp};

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

/// The reasons that last beyond a request. They are not stored.
#[derive(Debug, Clone, Default)]
pub(in crate::engine::forwarding) struct Gate {
    limits: BTreeMap<GateReason, Timestamp>,
    /// No push up to this time is news.
    pub(super) stale_until: Timestamp,
    /// By this time, the other senders have resent their alerts. `limits` has it only while a resolve waits.
    resent_by: Timestamp,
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
    fn close(&mut self, reason: GateReason, until: Timestamp) {
        self.groups = None;
        self.limits.entry(reason).and_modify(|it| *it = until.max(*it)).or_insert(until);
    }

    pub(super) fn on_lost_firings(&mut self, now: Timestamp) {
        self.close(GateReason::Restart, now + MAX_HOLD_AFTER_RESTART - FLUSH_MARGIN);
    }

    pub(super) fn on_return(&mut self, now: Timestamp) {
        self.close(GateReason::Return, now + MAX_HOLD);
    }

    /// Other senders can reach a new process `since` then. A direct push would have `failed_at` that time.
    pub(super) fn on_new_process(&mut self, since: Timestamp, failed_at: Timestamp) {
        self.stale_until = (since - Duration::from_nanos(1)).max(failed_at);
        self.resent_by = self.resent_by.max(since + RESEND_TIME);
        self.close(GateReason::OtherSenders, self.resent_by);
    }

    /// What has failed a request may keep the other senders from resending too, so their time begins again.
    pub(super) fn on_failed_request(&mut self, now: Timestamp) {
        if self.awaits_other_senders(now) {
            self.resent_by = now + RESEND_TIME;
        }
    }

    pub(super) fn awaits_other_senders(&self, now: Timestamp) -> bool {
        now < self.resent_by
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
        if has_stale {
            self.limits.insert(GateReason::OtherSenders, self.resent_by);
        }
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

    pub(super) fn set_clock_back(&mut self, by: Duration) {
        (self.stale_until, self.resent_by) = (self.stale_until - by, self.resent_by - by);
        self.groups = None;
        self.limits.values_mut().for_each(|until| *until = *until - by);
    }
}
