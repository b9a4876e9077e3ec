//! What the history records about a notification and about a forwarded change.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use rusqlite::types::{FromSql, FromSqlError, FromSqlResult, ValueRef};
use serde::{Deserialize, Serialize};

use super::format::notified::receiver_hash;
use super::rules::Rule;
use crate::engine::DecisionReason;
use crate::model::{ChangeOutcome, IntegrationId, Timestamp, format_duration};

/// The reason of a notification that was in flight when tocsin was killed. It is stored and
/// compared, so it must not change.
pub(super) const INTERRUPTED_REASON: &str = "sent; tocsin was stopped before the answer came";

/// The outcome of a notification, or of a decision not to notify. The discriminants and the names
/// are stored on disk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum NotificationOutcome {
    /// The first request is in flight.
    #[default]
    Pending,
    /// Delivered, with at least one firing alert.
    Notified,
    /// Delivered, with only resolved alerts.
    Resolved,
    /// Not sent because of shadow mode.
    Withheld,
    Failed,
    Silenced,
    Inhibited,
    /// Muted by a time interval.
    Muted,
    /// An Alertmanager's log shows a notification with at least one firing alert.
    UpstreamNotified,
    /// An Alertmanager's log shows a notification with only resolved alerts.
    UpstreamResolved,
    /// This and the other `Upstream` ones store a [`ConfirmationState`](crate::model::ConfirmationState).
    UpstreamWaiting,
    UpstreamConfirmed,
    UpstreamOverdue,
    UpstreamExcluded,
    UpstreamSilenced,
    UpstreamInhibited,
    UpstreamMuted,
    UpstreamNoIntegrations,
    UpstreamUnknown,
    UpstreamMisrouted,
    UpstreamNoFailureSeen,
    /// This and the rest are never stored. A search derives them from the firings.
    Missed,
    PossiblyMissed,
    ProbablyPaged,
    /// tocsin is still trying to forward it.
    Waiting,
    NotForwarded,
    ForwardedLate,
    /// A firing that no other entry lists, which an Alertmanager accepted.
    Forwarded,
    /// Any other such firing.
    Fired,
    /// An alert that tocsin did not accept.
    Dropped,
}

impl NotificationOutcome {
    /// In the order of the discriminants.
    pub(super) const ALL: [Self; 30] = [
        Self::Pending,
        Self::Notified,
        Self::Resolved,
        Self::Withheld,
        Self::Failed,
        Self::Silenced,
        Self::Inhibited,
        Self::Muted,
        Self::UpstreamNotified,
        Self::UpstreamResolved,
        Self::UpstreamWaiting,
        Self::UpstreamConfirmed,
        Self::UpstreamOverdue,
        Self::UpstreamExcluded,
        Self::UpstreamSilenced,
        Self::UpstreamInhibited,
        Self::UpstreamMuted,
        Self::UpstreamNoIntegrations,
        Self::UpstreamUnknown,
        Self::UpstreamMisrouted,
        Self::UpstreamNoFailureSeen,
        Self::Missed,
        Self::PossiblyMissed,
        Self::ProbablyPaged,
        Self::Waiting,
        Self::NotForwarded,
        Self::ForwardedLate,
        Self::Forwarded,
        Self::Fired,
        Self::Dropped,
    ];

    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Notified => "notified",
            Self::Resolved => "resolved",
            Self::Withheld => "withheld",
            Self::Failed => "failed",
            Self::Silenced => "silenced",
            Self::Inhibited => "inhibited",
            Self::Muted => "muted",
            Self::UpstreamNotified => "alertmanager_notified",
            Self::UpstreamResolved => "alertmanager_resolved",
            Self::UpstreamWaiting => "alertmanager_waiting",
            Self::UpstreamConfirmed => "alertmanager_confirmed",
            Self::UpstreamOverdue => "alertmanager_overdue",
            Self::UpstreamExcluded => "alertmanager_excluded",
            Self::UpstreamSilenced => "alertmanager_silenced",
            Self::UpstreamInhibited => "alertmanager_inhibited",
            Self::UpstreamMuted => "alertmanager_muted",
            Self::UpstreamNoIntegrations => "alertmanager_no_integrations",
            Self::UpstreamUnknown => "alertmanager_unknown",
            Self::UpstreamMisrouted => "alertmanager_misrouted",
            Self::UpstreamNoFailureSeen => "alertmanager_no_failure_seen",
            Self::Missed => "missed",
            Self::PossiblyMissed => "possibly_missed",
            Self::ProbablyPaged => "probably_paged",
            Self::Waiting => "waiting",
            Self::NotForwarded => "not_forwarded",
            Self::ForwardedLate => "forwarded_late",
            Self::Forwarded => "forwarded",
            Self::Fired => "fired",
            Self::Dropped => "dropped",
        }
    }

    pub(super) const fn delivered(has_firing: bool) -> Self {
        if has_firing { Self::Notified } else { Self::Resolved }
    }

    /// Returns true if this describes what an Alertmanager did, and not tocsin or a cluster peer.
    #[must_use]
    pub const fn is_upstream(self) -> bool {
        matches!(self, Self::UpstreamNotified | Self::UpstreamResolved) || self.is_confirmation()
    }

    /// Returns true if tocsin suppressed a notification of its own.
    pub(crate) const fn is_mute(self) -> bool {
        matches!(self, Self::Silenced | Self::Inhibited | Self::Muted)
    }

    pub(crate) const fn is_overdue(self) -> bool {
        matches!(self, Self::UpstreamOverdue | Self::UpstreamExcluded | Self::UpstreamMisrouted)
    }

    /// Returns true if a notification failed, or is overdue at an Alertmanager.
    pub(crate) const fn is_undelivered(self) -> bool {
        matches!(self, Self::Failed) || self.is_overdue()
    }

    /// Returns true if a notification was delivered with a firing alert, or is undelivered.
    pub(crate) const fn is_page(self) -> bool {
        matches!(self, Self::Notified | Self::UpstreamNotified) || self.is_undelivered()
    }

    /// Returns true if this is the state of an alert at an Alertmanager.
    #[must_use]
    pub const fn is_confirmation(self) -> bool {
        matches!(
            self,
            Self::UpstreamWaiting
                | Self::UpstreamConfirmed
                | Self::UpstreamOverdue
                | Self::UpstreamExcluded
                | Self::UpstreamSilenced
                | Self::UpstreamInhibited
                | Self::UpstreamMuted
                | Self::UpstreamNoIntegrations
                | Self::UpstreamUnknown
                | Self::UpstreamMisrouted
                | Self::UpstreamNoFailureSeen
        )
    }

    /// Returns true if the service accepted the notification from tocsin or a cluster peer.
    #[must_use]
    pub const fn is_delivered(self) -> bool {
        matches!(self, Self::Notified | Self::Resolved)
    }

    /// Returns true if the notification was delivered, or would have been without shadow mode.
    #[must_use]
    pub const fn is_completed(self) -> bool {
        self.is_delivered() || matches!(self, Self::Withheld)
    }
}

impl FromSql for NotificationOutcome {
    fn column_result(value: ValueRef<'_>) -> FromSqlResult<Self> {
        let name = value.as_str()?;
        Self::ALL.into_iter().find(|known| known.as_str() == name).ok_or(FromSqlError::InvalidType)
    }
}

/// The rule that made a notification an escalation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Escalation {
    /// The receiver that was notified first.
    pub from: String,
    /// The rule's `when`.
    pub when: String,
    pub file: String,
    /// 0 if unknown.
    pub line: u32,
}

impl fmt::Display for Escalation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "escalated from {} when {}", self.from, self.when)?;
        if self.line > 0 { write!(f, " ({}:{})", self.file, self.line) } else { Ok(()) }
    }
}

/// A notification, or a decision not to notify, as it concerns one alert.
#[derive(Debug, Clone, Default)]
pub struct NotificationRecord {
    /// When the group was flushed. Receivers that are notified together share this time.
    pub flushed_at: Timestamp,
    /// When the last response arrived. Without a response, the time of the flush.
    pub at: Timestamp,
    pub outcome: NotificationOutcome,
    pub receiver: String,
    /// For example, `webhook[0]`. Empty for a decision not to notify.
    pub integration: String,
    /// True if the alert was firing at the flush.
    pub firing: bool,
    /// Whether the alert was new to the integration. `None` if that was not recorded.
    pub is_new: Option<bool>,
    /// True if the notification was delivered without this alert.
    pub omitted: bool,
    /// Why the group was notified. Empty for a peer's notification.
    pub why: String,
    /// The last response or error, or what muted the alert.
    pub reason: String,
    pub attempts: u32,
    /// The error of the last failed attempt, even if a retry succeeded.
    pub last_error: String,
    pub warnings: Vec<String>,
    /// True if a request failed but may have arrived.
    pub unconfirmed: bool,
    /// True if a request is waiting for its response.
    pub in_flight: bool,
    /// True if tocsin notified as the backup for the Alertmanagers.
    pub backup: bool,
    pub escalation: Option<Escalation>,
    /// The ID of the silence, the fingerprint of the inhibiting alert, or a backup page's reason.
    pub cause: String,
    /// The silence's comment. `until` is its end.
    pub comment: String,
    pub until: Option<Timestamp>,
    pub rule: Rule,
}

impl NotificationRecord {
    /// Returns the receiver and the integration.
    #[must_use]
    pub fn target(&self) -> (&str, &str) {
        (&self.receiver, &self.integration)
    }

    #[must_use]
    pub fn has_same_target(&self, other: &Self) -> bool {
        self.target() == other.target()
    }

    /// Returns true if the service accepted a message with this alert.
    #[must_use]
    pub fn was_delivered(&self) -> bool {
        self.outcome.is_delivered() && !self.omitted
    }

    /// Returns true if a request may have arrived, although no response says so.
    #[must_use]
    pub fn is_uncertain(&self) -> bool {
        self.unconfirmed || self.in_flight
    }

    /// The reason that a backup page gave, if it was recorded.
    #[must_use]
    pub fn fallback_reason(&self) -> Option<&str> {
        Some(&*self.cause).filter(|cause| self.backup && !cause.is_empty())
    }

    #[must_use]
    pub fn is_by_peer(&self) -> bool {
        self.outcome.is_delivered() && self.attempts == 0
    }

    /// Returns true if the notification failed only because tocsin was stopped.
    #[must_use]
    pub fn was_interrupted(&self) -> bool {
        self.reason == INTERRUPTED_REASON
    }
}

/// The longest response to a delivered notification that a list shows, with its latency. Some
/// services return the whole message.
pub(crate) const MAX_RESPONSE_CHARS: usize = 50;
/// The stored reason of a notification in an Alertmanager's log.
pub(crate) const SENT_BY_ALERTMANAGER: &str = "sent by Alertmanager";

/// Why an alert's page waited, or was sent again.
#[derive(Debug, Clone, Copy)]
pub struct DecisionRecord {
    pub at: Timestamp,
    /// The hash of the receiver's name.
    pub(super) receiver: u32,
    /// The integration's position in the receiver. `None` stands for all.
    pub integration: Option<u8>,
    pub reason: DecisionReason,
    /// When a timer ends, rounded up by at most a second.
    pub until: Option<Timestamp>,
}

impl DecisionRecord {
    #[must_use]
    pub fn is_for(&self, receiver: &str) -> bool {
        self.receiver == receiver_hash(receiver)
    }
}

/// The outcome of one change of an alert at one Alertmanager.
#[derive(Debug, Clone)]
pub struct ForwardRecord {
    pub at: Timestamp,
    /// The Alertmanager's push URL.
    pub url: String,
    /// False if the change was the resolve.
    pub firing: bool,
    pub outcome: ChangeOutcome,
    /// The Alertmanager's error, or else the outcome's reason.
    pub reason: String,
    /// The relabelling rule that dropped the alert.
    pub rule: Rule,
}

/// A notification in an Alertmanager's log, as it concerns one alert.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpstreamRecord {
    /// The timestamp of the log entry.
    pub at: Timestamp,
    /// The push URL of the Alertmanager that was read.
    pub url: Arc<str>,
    pub integration: IntegrationId,
    /// False if the entry lists the alert as resolved.
    pub firing: bool,
    /// If it lists resolved alerts, whether the receiver was sent those.
    pub sent_resolves: Option<bool>,
}

/// Describes a delivery that needed retries or came `late` after its flush, as in `7 attempts, took
/// 14s; last error: 503`. Returns `None` for a prompt one. Earlier flushes are not counted.
#[must_use]
pub fn describe_attempts(attempts: u32, late: Duration, last_error: &str) -> Option<String> {
    let late = Duration::from_secs(late.as_secs());
    let parts = [
        (attempts > 1).then(|| format!("{attempts} attempts")),
        (!late.is_zero()).then(|| format!("took {}", format_duration(late))),
    ];
    let text = parts.into_iter().flatten().collect::<Vec<_>>().join(", ");
    match (text.is_empty(), last_error) {
        (true, _) => None,
        (false, "") => Some(text),
        (false, error) => Some(format!("{text}; last error: {error}")),
    }
}
