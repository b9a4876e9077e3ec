//! Why an alert's page waits, or is sent again. The engine reports this when it decides, so that
//! `explain` does not have to work it out afterwards.
//!
//! Suppose that an alert fires at 03:01 and is sent at 03:05:30. The times do not show whether it
//! waited for `group_interval`, for a peer or for a rate limit.
//!
//! The *backup* is the receiver that tocsin pages when Alertmanager does not. A group's *tick* is
//! the time at which it is due to flush.

use std::sync::Arc;

use crate::model::Timestamp;

/// The history stores the discriminants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DecisionReason {
    GroupWait,
    GroupInterval,
    /// `--dispatch.max-aggregation-groups`
    GroupLimit,
    /// `--dispatch.start-delay`
    StartDelay,
    /// The group's tick came while its previous flush was running.
    PreviousFlush,
    /// The cluster has not settled.
    Settling,
    /// It is the turn of the peers that come first.
    Peers,
    /// Too many requests are in flight.
    SendQueue,
    /// The alert does not need the backup, as while an Alertmanager can still deliver it.
    Covered,
    /// The integration's incident is still open, and lists the alert as firing.
    AlreadyNotified,
    /// This and the next five say why a notification is sent.
    AcknowledgementEnded,
    /// The last request with the alert got no response.
    Unconfirmed,
    /// The integration's last notification left the alert out, because it was muted.
    Unmuted,
    /// The notification log has no entry for the group, although the alert was notified.
    LogExpired,
    /// The one repeat of the backup's page in an outage, after a cut-off Alertmanager has falsely
    /// resolved its own incident.
    Reminder,
    /// An alert that matches `--delivery.fallback-on` is firing.
    FallbackOn,
    /// In an outage, the copy of an Alertmanager's inhibition rule or time interval mutes the alert.
    CopiedMute,
}

impl DecisionReason {
    /// In the order of the discriminants.
    pub const ALL: [Self; 17] = [
        Self::GroupWait,
        Self::GroupInterval,
        Self::GroupLimit,
        Self::StartDelay,
        Self::PreviousFlush,
        Self::Settling,
        Self::Peers,
        Self::SendQueue,
        Self::Covered,
        Self::AlreadyNotified,
        Self::AcknowledgementEnded,
        Self::Unconfirmed,
        Self::Unmuted,
        Self::LogExpired,
        Self::Reminder,
        Self::FallbackOn,
        Self::CopiedMute,
    ];

    /// Returns true if this says why a notification is not sent.
    #[must_use]
    pub const fn withholds(self) -> bool {
        self as u8 <= Self::AlreadyNotified as u8 || matches!(self, Self::CopiedMute)
    }
}

/// A decision about one firing alert. Muting has its own report, which names the rule.
#[derive(Debug, Clone, PartialEq)]
pub struct FiringDecision {
    /// For a notification, the time of its flush.
    pub at: Timestamp,
    /// The `hash_labels` of the alert.
    pub alert: u64,
    pub receiver: Arc<str>,
    /// The integration's position in the receiver. `None` stands for all.
    pub integration: Option<u8>,
    pub reason: DecisionReason,
    /// When a timer ends.
    pub until: Option<Timestamp>,
}
