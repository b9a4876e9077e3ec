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
    /// Whether an Alertmanager reports failed requests of this integration's type. While the alert
    /// waits, it must also have a failing pager's deadline.
    pub requests_failed: bool,
    /// Whether only the counters could have shown a delivery, because no log was read.
    pub by_counters: bool,
}

impl Confirmation {
    #[must_use]
    pub const fn new(
        url: Arc<str>,
        subject: ConfirmationSubject,
        state: ConfirmationState,
    ) -> Self {
        Self { url, subject, state, requests_failed: false, by_counters: false }
    }

    /// Returns true if the alert missed its deadline earlier: on another route, in another firing
    /// or before tocsin's startup.
    #[must_use]
    pub fn is_carried_over(&self) -> bool {
        self.state.missed_deadline() == Some(Timestamp::ZERO)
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
    /// As `Overdue`, for an integration that is not one of `--delivery.pagers`.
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

    /// Returns true if an alert in this state goes to the backup.
    pub(crate) const fn needs_backup(&self) -> bool {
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

impl UpstreamMute {
    /// Late delivery does not report which silence, alert or time interval covered a firing.
    pub(crate) const UNNAMED_SILENCE: Self = Self::Silence(SmolStr::new_static(""));
    pub(crate) const UNNAMED_INHIBITION: Self = Self::Inhibition(SmolStr::new_static(""));
    pub(crate) const UNNAMED_TIME: Self = Self::Time(SmolStr::new_static(""));

    /// The muted alert's state in JSON.
    pub(crate) const fn state_name(&self) -> &'static str {
        match self {
            Self::Silence(_) => "silenced",
            Self::Inhibition(_) => "inhibited",
            Self::Time(_) => "muted",
        }
    }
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
