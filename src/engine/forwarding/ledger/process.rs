//! What tocsin knows of the Alertmanager process that runs at a destination. None of this is stored, so
//! tocsin learns it again from the status after its own restart.
//!
//! Accepting an alert does not page anyone: the process must also flush the alert's group. So tocsin
//! counts a change as *unflushed* until the process has had it for a *hold*, which is as long as a flush
//! can take. A firing that an outage has delayed stays firing for its hold, even if the alert has ended.
//!
//! A restarted process has lost its alerts. No sender resends an *event*, such as a cron job's alert,
//! so tocsin does.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::engine::forwarding::routing::{GroupKey, MAX_HOLD, Routing};
use crate::engine::store::alerts::AlertSlot;
use crate::model::{Contact, Timestamp};

/// Only the start time in the status shows a restart.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Restarts {
    #[default]
    Detectable,
    /// The process accepts pushes, but its status cannot be read.
    Undetectable,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Discovery {
    #[default]
    Listed,
    /// It has returned to discovery, and has yet to be sent the firing alerts.
    Relisted,
}

#[derive(Debug, Clone, Default)]
pub(in crate::engine::forwarding) struct Process {
    pub(super) routing: Option<Arc<Routing>>,
    pub(super) discovery: Discovery,
    /// By this time, its `--dispatch.start-delay` has certainly ended, so it flushes.
    pub(in crate::engine::forwarding) dispatches_at: Timestamp,
    /// The latest such time. The holds that it has set run on, even if the process begins sooner.
    pub(in crate::engine::forwarding) delayed_until: Timestamp,
    /// When it was last found to have restarted, and so was sent the firing alerts again.
    pub(in crate::engine::forwarding) refilled_at: Timestamp,
    /// No event without `endsAt` times out there before this time.
    pub(super) next_timeout: Timestamp,
    /// The unflushed firings that Prometheus has delivered to it while tocsin could not.
    pub(in crate::engine::forwarding) delivered_directly: BTreeSet<AlertSlot>,
    restarts: Restarts,
    /// When its events were last resent in case of an undetected restart.
    resent_at: Timestamp,
    /// The groups in which a delayed firing was held beyond its end, and since when.
    held_groups: BTreeMap<GroupKey, Timestamp>,
}

impl Process {
    /// The time by which it has flushed a change that it accepts `now`.
    pub(in crate::engine::forwarding) fn flushed_by(
        &self,
        now: Timestamp,
        hold: Duration,
    ) -> Timestamp {
        now.max(self.dispatches_at) + hold
    }

    /// Resolves wait briefly for a missing status, which `is_unidentified` shows. A restart can only
    /// go unnoticed once that wait is over.
    pub(in crate::engine::forwarding) fn note_status(&mut self, to: &Contact) {
        let is_hidden = to.lacks_status && !to.is_unidentified;
        self.restarts = if is_hidden { Restarts::Undetectable } else { Restarts::Detectable };
    }

    pub(in crate::engine::forwarding) fn is_restart_undetectable(&self) -> bool {
        self.restarts == Restarts::Undetectable
    }

    /// Returns true once per `interval`.
    pub(in crate::engine::forwarding) fn take_resend(
        &mut self,
        now: Timestamp,
        interval: Duration,
    ) -> bool {
        let is_due = now >= self.resent_at + interval;
        if is_due {
            self.resent_at = now;
        }
        is_due
    }

    pub(in crate::engine::forwarding) fn note_held_groups(
        &mut self,
        now: Timestamp,
        groups: impl Iterator<Item = GroupKey>,
    ) {
        self.held_groups.extend(groups.map(|key| (key, now)));
    }

    /// Returns true if a held firing may have kept one of these groups alive. That lasts for two holds.
    pub(in crate::engine::forwarding) fn has_held_group<Groups: Iterator<Item = GroupKey>>(
        &self,
        now: Timestamp,
        hold: Duration,
        groups: impl FnOnce() -> Groups,
    ) -> bool {
        let is_held = |key| self.held_groups.get(&key).is_some_and(|at| now < *at + hold * 2);
        !self.held_groups.is_empty() && groups().any(is_held)
    }

    pub(in crate::engine::forwarding) fn expire_held_groups(&mut self, now: Timestamp) {
        self.held_groups.retain(|_, at| now < *at + MAX_HOLD * 2);
    }

    pub(super) fn set_clock_back(&mut self, by: Duration) {
        (self.dispatches_at, self.refilled_at) = (self.dispatches_at - by, self.refilled_at - by);
        self.delayed_until = self.delayed_until - by;
        (self.next_timeout, self.resent_at) = (Timestamp::ZERO, Timestamp::ZERO);
        self.held_groups.values_mut().for_each(|at| *at = *at - by);
    }
}
