//! What `forward` asks the store about one Alertmanager, and what the store responds.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Accepted, AlertId, Change, Destination, Timestamp};

/// With default timers, Prometheus resends a firing alert at least every 2m.
pub const RESEND_TIME: Duration = Duration::from_secs(150);

/// The order in which an Alertmanager is sent its alerts, whether they wait in its queue or in the
/// store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// A firing that it has not seen.
    Firing,
    Resolve,
    /// A state that it already has, with a later `endsAt`.
    Resend,
    /// A state whose request has timed out, and may have been applied.
    Retry,
}

impl Urgency {
    /// The urgency of a push that caused this change.
    #[must_use]
    pub fn of(change: Option<Change>) -> Self {
        match change {
            Some(Change::Firing) => Self::Firing,
            Some(Change::Resolved) => Self::Resolve,
            None => Self::Resend,
        }
    }
}

/// Why an Alertmanager may lack a firing alert, so that a resolve has to wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum GateReason {
    /// It has restarted, or was not listed for a while.
    Restart,
    /// It has restarted, and the senders that bypass tocsin may not have resent their alerts.
    OtherSenders,
    /// Requests to it have failed.
    Return,
    /// Its status cannot be read, so it may have restarted.
    UnknownProcess,
    /// An earlier firing waits for another request.
    Backlog,
    /// It may not have notified the alert's own firing, which is delivered late.
    LateFiring,
    /// It may have restarted since its status was read a moment ago.
    NextStatus,
}

impl GateReason {
    #[must_use]
    pub fn follows_restart(self) -> bool {
        matches!(self, Self::Restart | Self::OtherSenders)
    }
}

/// The store holds resolves back. It does not announce their release, so it must be asked again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Held {
    pub reason: GateReason,
    pub check_after: Duration,
}

impl Held {
    #[must_use]
    pub fn for_late_firing(check_after: Duration) -> Self {
        Self { reason: GateReason::LateFiring, check_after }
    }

    /// The first reason, with the earlier check.
    #[must_use]
    pub fn both(left: Option<Self>, right: Option<Self>) -> Option<Self> {
        left.into_iter().chain(right).reduce(|left, right| Self {
            reason: left.reason.min(right.reason),
            check_after: left.check_after.min(right.check_after),
        })
    }
}

/// An Alertmanager, with what only the forwarder knows of it.
#[derive(Debug, Clone)]
pub struct Contact {
    pub destination: Destination,
    /// No request to it has failed since this time.
    pub healthy_since: Timestamp,
    /// Whether it has accepted no POST since its discovery or its last failure.
    pub is_away: bool,
    /// Whether it has served a status, and its last one is missing.
    pub lacks_status: bool,
    /// Whether its resolves still wait for that status.
    pub is_unidentified: bool,
    pub is_tocsin: bool,
    /// Since when other senders can reach its process.
    pub serving_since: Timestamp,
    /// By this time, that process has begun to flush.
    pub dispatches_at: Timestamp,
    /// That process has run until at least this time.
    pub running_at: Timestamp,
    /// When its entry's last round of resolves began. Those that are pushed later wait for the next.
    pub round_at: Timestamp,
    /// Whether its list of alerts may be read for a mere precaution. That is expensive at a large site.
    pub may_list: bool,
}

impl Contact {
    /// One that accepts requests, and serves its status.
    #[must_use]
    #[cfg(any(test, feature = "internals"))]
    pub fn steady(destination: &Destination, healthy_since: Timestamp) -> Self {
        Self {
            destination: destination.clone(),
            healthy_since,
            is_away: false,
            lacks_status: false,
            is_unidentified: false,
            is_tocsin: false,
            serving_since: Timestamp::ZERO,
            dispatches_at: Timestamp::ZERO,
            running_at: Timestamp::MAX,
            round_at: Timestamp::ZERO,
            may_list: true,
        }
    }
}

/// Whose alerts a new, restarted or returning Alertmanager is sent before any resolve.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Refill {
    /// It has not restarted.
    #[default]
    Nothing,
    /// It has returned from an outage, and needs only what it has missed. Resolves wait for that.
    Missed,
    /// Only the events. The rule engines may have restarted too.
    Events,
    /// The others. This follows [`Self::Events`] at the next push.
    RuleEngines,
    All,
    /// Likewise, but it still has what it has accepted: tocsin's own restart has interrupted the
    /// refill, or it was not listed for a while.
    Interrupted,
}

impl Refill {
    /// Returns true if the Alertmanager has just been found empty.
    #[must_use]
    pub fn is_restart(self) -> bool {
        matches!(self, Self::Events | Self::All)
    }

    /// Returns true if the Alertmanager is sent alerts that it had accepted before.
    #[must_use]
    pub fn resends(self) -> bool {
        !matches!(self, Self::Nothing | Self::Missed)
    }
}

/// A request for the alerts that are due for an Alertmanager.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Fetch {
    pub refill: Refill,
    pub limit: usize,
    /// The last resend that was sent. Those with a later ID go first, so that none starves.
    pub turn: AlertId,
    /// The changes that have timed out. They count as resends, or they would keep new ones out.
    pub timed_out: BTreeSet<(AlertId, Change)>,
    /// The alerts that a failed request may have resolved, and can no longer. An event that fires is due
    /// again.
    pub settled: Vec<AlertId>,
}

impl Fetch {
    #[must_use]
    pub fn new(refill: Refill, limit: usize) -> Self {
        Self { refill, limit, ..Self::default() }
    }
}

/// The response to a [`Fetch`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PendingAlerts {
    /// In send order.
    pub alerts: Vec<(AlertId, Urgency)>,
    /// The most urgent kind of those beyond the limit.
    pub left: Option<Urgency>,
    pub held: Option<Held>,
}

impl PendingAlerts {
    #[cfg(feature = "internals")]
    #[must_use]
    pub fn ids(&self) -> Vec<AlertId> {
        self.alerts.iter().map(|(id, _)| *id).collect()
    }
}

/// The latest states of a batch's alerts, without those that are no longer due or are held.
#[derive(Debug, Clone, Default)]
pub struct DueStates {
    pub states: Vec<Accepted>,
    pub held: Option<Held>,
}

/// The result of contacting an Alertmanager that is no longer discovered. Records store it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RemovedOutcome {
    /// It has accepted these resolves.
    Resolved(Vec<AlertId>),
    /// The process that had accepted the events does not respond.
    Gone,
    /// It has accepted these firing events, each with this end.
    Fired(Vec<(AlertId, Timestamp)>),
}
