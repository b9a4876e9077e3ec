//! What the Alertmanagers' notification logs show about a forwarded alert.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::alert::Alert;
use super::labels::LabelSet;
use super::log_entry::{IntegrationId, LogKey};
use super::time::Timestamp;

/// The state of one firing alert at one integration of an entry's Alertmanagers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Confirmation {
    /// The push URL of the Alertmanager whose response shows the state.
    pub url: Arc<str>,
    pub subject: ConfirmationSubject,
    pub state: ConfirmationState,
    /// While the alert waits: whether it has a failing pager's deadline. Once that is missed:
    /// whether an Alertmanager reports failed requests of this integration's type.
    pub requests_failed: bool,
    /// Whether a waiting or overdue alert may have been delivered all the same, because there is no
    /// log and the pager is not known to fail. For a muted one: whether a request succeeded before.
    pub is_uncertain: bool,
    /// Whether a waiting alert has ended, and a read since then has shown that it was never sent.
    pub ended_unsent: bool,
    /// `None` if the counters add nothing to the state, or were not read throughout.
    pub requests: Option<CountedRequests>,
}

/// What Alertmanager has counted in an integration's series since an alert began to wait. The
/// counters do not show which alerts a request was for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CountedRequests {
    /// No request has ended.
    Nothing,
    AllSucceeded,
    /// The integration has the series to itself, and so has delivered nothing.
    AllFailed,
    /// The integration has the series to itself, and a success has followed the failures.
    Recovered,
    /// Likewise, but a failure has followed the last success.
    FailedLater,
    /// Requests have only failed, but they may be another integration's, or interrupted by a reload.
    NoneSucceeded,
    SomeFailed,
}

impl CountedRequests {
    #[must_use]
    pub const fn has_failure(self) -> bool {
        !matches!(self, Self::Nothing | Self::AllSucceeded)
    }

    #[must_use]
    pub const fn ends_in_success(self) -> bool {
        matches!(self, Self::AllSucceeded | Self::Recovered)
    }
}

impl Confirmation {
    #[must_use]
    pub const fn new(
        url: Arc<str>,
        subject: ConfirmationSubject,
        state: ConfirmationState,
    ) -> Self {
        Self {
            url,
            subject,
            state,
            requests_failed: false,
            is_uncertain: false,
            ended_unsent: false,
            requests: None,
        }
    }

    /// For a waiting alert: returns true if the integration fails, and has delivered nothing since.
    #[must_use]
    pub fn is_failing(&self) -> bool {
        self.requests_failed || self.requests == Some(CountedRequests::AllFailed)
    }

    /// Returns true if the counters show a failed request since the alert began to wait.
    #[must_use]
    pub fn has_counted_failure(&self) -> bool {
        self.requests.is_some_and(CountedRequests::has_failure)
    }

    /// Returns true if the alert missed its deadline earlier: on another route, in another firing
    /// or before tocsin's startup.
    #[must_use]
    pub fn is_carried_over(&self) -> bool {
        self.state.missed_deadline() == Some(Timestamp::ZERO)
    }

    /// Returns true if the alert has missed its deadline, and the integration delivers again.
    #[must_use]
    pub fn is_recovering(&self) -> bool {
        self.state.missed_deadline().is_some()
            && self.requests.is_some_and(CountedRequests::ends_in_success)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ConfirmationSubject {
    /// The whole alert, while its receivers are unknown.
    Alert,
    /// A receiver without integrations.
    Receiver(Arc<str>),
    Integration(IntegrationId),
    /// The pager that a must-page alert should reach, and that no route leads to.
    Pager,
}

impl ConfirmationSubject {
    #[must_use]
    pub const fn integration(&self) -> Option<&IntegrationId> {
        match self {
            Self::Integration(id) => Some(id),
            _ => None,
        }
    }
}

/// Formats `oncall (pagerduty)`, or `oncall (pagerduty[1])` for the second of its kind. The whole
/// alert is an empty string.
impl fmt::Display for ConfirmationSubject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Alert => Ok(()),
            Self::Receiver(name) => f.write_str(name),
            Self::Integration(id) if id.index == 0 => write!(f, "{} ({})", id.receiver, id.kind),
            Self::Integration(id) => write!(f, "{} ({}[{}])", id.receiver, id.kind, id.index),
            Self::Pager => f.write_str("a pager"),
        }
    }
}

/// `accepted_at` is zero if the acceptance preceded tocsin's startup, and so is a `deadline` that was
/// missed before that or before a reload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConfirmationState {
    /// No notification yet. The alert cannot be overdue before `deadline`.
    Waiting {
        accepted_at: Timestamp,
        deadline: Timestamp,
    },
    /// A log entry of this time lists the alert as firing.
    Confirmed {
        at: Timestamp,
    },
    /// The Alertmanagers were read after the deadline, and none has notified or muted the alert.
    Overdue {
        accepted_at: Timestamp,
        deadline: Timestamp,
    },
    /// As `Overdue`, for an integration that `--delivery.confirm-only` excludes.
    Excluded {
        accepted_at: Timestamp,
        deadline: Timestamp,
    },
    Muted(UpstreamMute),
    /// The receiver notifies no one.
    NoIntegrations,
    /// There is no evidence. The string says why, and what to change.
    Unknown(Arc<str>),
    /// As `Overdue`, for [`ConfirmationSubject::Pager`].
    Misrouted {
        accepted_at: Timestamp,
        deadline: Timestamp,
    },
    /// The deadline has passed, there is no log, and the counters show no failure that still
    /// concerns the alert. That is no evidence of a delivery.
    NoFailureSeen {
        accepted_at: Timestamp,
        deadline: Timestamp,
    },
}

/// Orders the states of an alert. The first one counts for the whole alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Precedence {
    Misrouted,
    Overdue,
    Unknown,
    Waiting,
    NoFailureSeen,
    Confirmed,
    Excluded,
    Muted,
    NoIntegrations,
}

impl ConfirmationState {
    pub(crate) const fn precedence(&self) -> Precedence {
        match self {
            Self::Misrouted { .. } => Precedence::Misrouted,
            Self::Overdue { .. } => Precedence::Overdue,
            Self::Unknown(_) => Precedence::Unknown,
            Self::Waiting { .. } => Precedence::Waiting,
            Self::NoFailureSeen { .. } => Precedence::NoFailureSeen,
            Self::Confirmed { .. } => Precedence::Confirmed,
            Self::Excluded { .. } => Precedence::Excluded,
            Self::Muted(_) => Precedence::Muted,
            Self::NoIntegrations => Precedence::NoIntegrations,
        }
    }

    /// The deadline, if it has passed without a notification.
    pub(crate) const fn missed_deadline(&self) -> Option<Timestamp> {
        match self {
            Self::Misrouted { deadline, .. }
            | Self::Overdue { deadline, .. }
            | Self::Excluded { deadline, .. } => Some(*deadline),
            _ => None,
        }
    }

    /// Returns true if the fallback notifies an alert in this state.
    pub(crate) const fn strands(&self) -> bool {
        matches!(self, Self::Misrouted { .. } | Self::Overdue { .. })
    }
}

/// What mutes an alert at an Alertmanager.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum UpstreamMute {
    /// The ID of a silence.
    Silence(SmolStr),
    /// The fingerprint of an inhibiting alert.
    Inhibition(SmolStr),
    /// The name of a time interval.
    Time(SmolStr),
}

/// A notification that an Alertmanager's log shows.
#[derive(Debug, Clone, PartialEq)]
pub struct UpstreamNotification {
    /// The push URL of the Alertmanager that was read. Any peer of its cluster may have sent it.
    pub url: Arc<str>,
    /// The timestamp of the log entry.
    pub at: Timestamp,
    pub group_key: Arc<str>,
    pub group_labels: LabelSet,
    pub integration: IntegrationId,
    /// The alerts of this tocsin that the entry lists as firing.
    pub firing: Vec<Arc<Alert>>,
    /// Those that it lists as resolved.
    pub resolved: Vec<Arc<Alert>>,
    /// False with `send_resolved: false`. The entry lists the resolves all the same.
    pub sends_resolved: bool,
}

/// A group's last notification by an Alertmanager that had alerts which tocsin has not received.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unreceived {
    pub key: LogKey,
    pub at: Timestamp,
    /// How many of its firing alerts are unknown. A log has only their hashes.
    pub alerts: usize,
}
