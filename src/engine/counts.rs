//! The counters behind the pipeline's metrics.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::model::{EscalateWhen, FailureReason, IntegrationId, Suppression, Timestamp};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PipelineCounts {
    /// `alertmanager_dispatcher_aggregation_group_limit_reached_total`.
    pub group_limit_reached: u64,
    /// `alertmanager_notifications_suppressed_total` by reason.
    pub suppressed: BTreeMap<Suppression, u64>,
    /// `alertmanager_alerts_subscriber_channel_writes_total` for the inhibitor.
    pub inhibitor_writes: u64,
    /// The same metric for the dispatcher.
    pub dispatcher_writes: u64,
    /// Only integrations that have been used have an entry.
    pub integrations: BTreeMap<IntegrationId, IntegrationCounts>,
    /// New log entries from peers, which are gossiped on.
    pub entries_propagated: u64,
    /// New silence versions from peers, which are gossiped on.
    pub silences_propagated: u64,
    /// `tocsin_escalations_total` by `from`, `to` and `when`.
    pub escalations: BTreeMap<(Arc<str>, Arc<str>, EscalateWhen), u64>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct IntegrationCounts {
    /// `alertmanager_notifications_total`.
    pub notifications: u64,
    /// Notifications that shadow mode did not send.
    pub withheld: u64,
    /// `alertmanager_notifications_failed_total` by reason.
    pub failed: BTreeMap<FailureReason, u64>,
    /// `alertmanager_notification_requests_total`.
    pub requests: u64,
    /// `alertmanager_notification_requests_failed_total`.
    pub requests_failed: u64,
    /// When a request last succeeded.
    pub succeeded_at: Option<Timestamp>,
    /// The failures since then.
    pub failure_streak: Option<FailureStreak>,
}

/// Consecutive failed requests to an integration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailureStreak {
    /// When the first one failed.
    pub since: Timestamp,
    pub requests: u64,
    /// The latest error.
    pub error: String,
}

impl IntegrationCounts {
    /// Counts a finished request. `error` is `None` for a success.
    pub(super) fn add_request(&mut self, error: Option<&str>, now: Timestamp) {
        self.requests += 1;
        let Some(error) = error else {
            self.succeeded_at = Some(now);
            self.failure_streak = None;
            return;
        };
        self.requests_failed += 1;
        let new = || FailureStreak { since: now, requests: 0, error: String::new() };
        let streak = self.failure_streak.get_or_insert_with(new);
        streak.requests += 1;
        error.clone_into(&mut streak.error);
    }
}
