//! Dedup: whether an integration has to be notified, out of what it was last notified of.

use std::time::Duration;

use crate::model::{LogEntry, NotificationReason, Timestamp};

/// What the flush would notify.
#[derive(Debug, Clone, Copy)]
pub struct Candidate<'a> {
    /// The hashes of the firing alerts.
    pub firing: &'a [u64],
    /// The hashes of the ended ones.
    pub resolved: &'a [u64],
    /// Whether the integration wants to hear of ends.
    pub send_resolved: bool,
    /// When it is notified again of what it knows; `None` if nothing fires that has been heard of since we started and
    /// is not acknowledged.
    pub repeat_interval: Option<Duration>,
}

/// Why to notify, or not to. `entry` is the integration's last notification, `at` the flush's tick. That all alerts
/// are resolved is notified, or at least logged, whatever the integration wants, so that the log says what is true.
#[must_use]
pub fn dedup(
    entry: Option<&LogEntry>,
    candidate: Candidate<'_>,
    at: Timestamp,
) -> NotificationReason {
    let Some(entry) = entry else {
        return if candidate.firing.is_empty() {
            NotificationReason::None
        } else {
            NotificationReason::FirstNotification
        };
    };
    if !entry.is_firing_subset(candidate.firing) {
        return if entry.firing.is_empty() {
            NotificationReason::FirstNotification
        } else {
            NotificationReason::NewAlertsAdded
        };
    }
    if candidate.firing.is_empty() {
        return if entry.firing.is_empty() {
            NotificationReason::None
        } else {
            NotificationReason::AllAlertsResolved
        };
    }
    if candidate.send_resolved && !entry.is_resolved_subset(candidate.resolved) {
        return NotificationReason::SomeAlertsResolved;
    }
    if candidate.repeat_interval.is_some_and(|interval| entry.timestamp < at - interval) {
        return NotificationReason::RepeatIntervalElapsed;
    }
    NotificationReason::None
}
