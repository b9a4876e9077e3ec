//! A notification, which is one message to one integration about one aggregation group, and its
//! outcome.

mod failure;

use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

pub use self::failure::{FailureReason, has_unknown_outcome};
use super::{Alert, Fingerprint, IntegrationId, LabelSet, ReceiverData, Timestamp};

/// Identifies all attempts to send one notification to one integration. Never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct DeliveryId(pub u64);

impl fmt::Display for DeliveryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

/// Why a group sends a notification.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum NotificationReason {
    /// No notification: nothing changed, and `repeat_interval` has not passed.
    None,
    /// The integration has not been notified of any firing alert in the group.
    FirstNotification,
    /// Alerts have started firing since the last notification.
    NewAlertsAdded,
    /// Some alerts have resolved since the last notification.
    SomeAlertsResolved,
    /// All alerts have resolved.
    AllAlertsResolved,
    /// Nothing changed, but `repeat_interval` has passed.
    RepeatIntervalElapsed,
}

impl NotificationReason {
    /// The string used in templates and payloads.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::FirstNotification => "first notification",
            Self::NewAlertsAdded => "new alerts added",
            Self::SomeAlertsResolved => "some alerts resolved",
            Self::AllAlertsResolved => "all alerts resolved",
            Self::RepeatIntervalElapsed => "repeat interval elapsed",
        }
    }
}

/// Everything that an integration needs to render and send a message. Cheap to clone.
#[derive(Debug, Clone, PartialEq)]
pub struct Notification {
    pub delivery: DeliveryId,
    /// The attempt number, starting at 1.
    pub attempt: u32,
    pub integration: IntegrationId,
    /// The group key, which services use to deduplicate incidents.
    pub group_key: Arc<str>,
    /// The values of the route's `group_by` labels.
    pub group_labels: LabelSet,
    /// The id of the group's route.
    pub route_id: Arc<str>,
    /// The route's labels as unrendered templates.
    pub route_labels: Arc<BTreeMap<SmolStr, String>>,
    pub reason: NotificationReason,
    /// The time of the flush. It decides which of [`Self::alerts`] count as resolved.
    pub at: Timestamp,
    /// The alerts to notify, sorted by `job`, `instance` and labels.
    pub alerts: Arc<[Arc<Alert>]>,
    /// The alerts that started firing since the previous notification. Empty in a first one.
    pub newly_firing: Arc<[Fingerprint]>,
    /// When the integration was last notified of the group, or zero. Retries and peers share it.
    pub previous_at: Timestamp,
    /// The data that the integration stored with the group's previous notification.
    pub receiver_data: Option<Arc<ReceiverData>>,
    /// The deadline for this attempt.
    pub deadline: Timestamp,
    /// Whether this is a backup notification (`--delivery.local=fallback`).
    pub backup: bool,
}

impl Notification {
    /// The annotation that says why the backup pages for an alert.
    pub(crate) const FALLBACK_REASON: &str = "fallback_reason";
    /// The annotation that says, when the backup resolves a whole group, what is still broken.
    pub(crate) const FALLBACK_STATUS: &str = "fallback_status";

    /// The total size of the alerts' labels, annotations and generator URLs.
    #[must_use]
    pub(crate) fn text_bytes(&self) -> usize {
        self.alerts.iter().map(|alert| alert.text_bytes()).sum()
    }

    /// The alert that a backup's message leads with: the latest of those that it is sent for.
    pub(crate) fn leading_alert(&self) -> Option<&Arc<Alert>> {
        let new: HashSet<&Fingerprint> = self.newly_firing.iter().collect();
        // Reversed, so that the first of equals wins.
        self.alerts.iter().rev().max_by_key(|alert| {
            let is_new = !new.is_empty() && new.contains(&alert.fingerprint());
            let is_stranded = alert.annotations.get(Self::FALLBACK_REASON).is_some();
            (!self.is_resolved(alert), is_new, is_stranded, alert.starts_at)
        })
    }

    /// Whether `alert` is notified as resolved.
    #[must_use]
    pub fn is_resolved(&self, alert: &Alert) -> bool {
        alert.is_resolved_at(self.at)
    }

    /// The `endsAt` to put in the message: Go's zero time while the alert fires.
    #[must_use]
    pub fn message_ends_at(&self, alert: &Alert) -> Timestamp {
        if self.is_resolved(alert) { alert.ends_at } else { Timestamp::ZERO }
    }
}

/// The service's response to an attempt, for display only.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Receipt {
    /// The start of the response with secrets redacted. Empty if there was none.
    pub response: String,
    /// How long the attempt took.
    pub duration: Duration,
    /// How the message differs from what the config asks for, such as a repaired field. Redacted.
    pub warnings: Vec<String>,
    /// The [`hash_labels`](super::hash_labels) of the alerts that the accepted message left out.
    pub omitted: Vec<u64>,
}

impl Receipt {
    pub const MAX_RESPONSE_BYTES: usize = 200;
    /// Starts a shadow's warning that is an error. It is stored and compared, so it must not change.
    pub const RENDER_ERROR: &str = "cannot be rendered: ";
    const MAX_WARNINGS: usize = 8;
    const MAX_WARNING_BYTES: usize = 200;

    #[must_use]
    pub fn new(mut response: String, duration: Duration) -> Self {
        response.truncate(response.floor_char_boundary(Self::MAX_RESPONSE_BYTES));
        Self { response, duration, ..Self::default() }
    }

    /// Keeps the start of the first few warnings.
    #[must_use]
    pub fn with_warnings(self, mut warnings: Vec<String>) -> Self {
        warnings.truncate(Self::MAX_WARNINGS);
        for warning in &mut warnings {
            warning.truncate(warning.floor_char_boundary(Self::MAX_WARNING_BYTES));
        }
        Self { warnings, ..self }
    }
}

/// How one attempt ended.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum DeliveryOutcome {
    /// The service accepted the notification. Holds new receiver data, or `None` to keep the old.
    Delivered(Option<Arc<ReceiverData>>),
    /// The attempt failed and can be retried.
    Retry {
        error: String,
        reason: FailureReason,
        /// Whether the request may have arrived: it got no response, or a firing got a 5xx.
        unconfirmed: bool,
        /// The retry delay that the service requested, if any.
        after: Option<Duration>,
    },
    /// The attempt failed permanently.
    Failed { error: String, reason: FailureReason, unconfirmed: bool },
}

impl DeliveryOutcome {
    /// Why the attempt failed.
    #[must_use]
    pub fn reason(&self) -> Option<FailureReason> {
        match self {
            Self::Delivered(_) => None,
            Self::Retry { reason, .. } | Self::Failed { reason, .. } => Some(*reason),
        }
    }

    /// For a rate limit, how long the service asks to wait.
    pub(crate) fn rate_limit(&self) -> Option<Duration> {
        match self {
            Self::Retry { reason, after, .. } if reason.is_rate_limit() => {
                Some(after.unwrap_or_default())
            }
            _ => None,
        }
    }

    /// The error message of a failed attempt.
    #[must_use]
    pub fn error(&self) -> Option<&str> {
        match self {
            Self::Delivered(_) => None,
            Self::Retry { error, .. } | Self::Failed { error, .. } => Some(error),
        }
    }
}
