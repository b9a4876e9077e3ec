//! The counters behind the built-in Alertmanager's notification metrics, and whether each
//! integration is failing.
//!
//! A counter cannot show that a pager is broken at present. So each integration also has its
//! *streak*: the failed requests since its last success. A *receiver test* is a synthetic
//! notification, and counts toward the streak too. In *shadow mode*, tocsin decides everything but
//! sends no notification.

mod failing;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::model::{
    DeliveryOutcome, EscalateWhen, FailureReason, IntegrationId, Suppression, Timestamp,
};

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
    /// When a request or a receiver test last succeeded.
    pub succeeded_at: Option<Timestamp>,
    /// The failures since then.
    pub failure_streak: Option<FailureStreak>,
    /// The latest result, if it is a failure. Unlike the streak, it does not expire.
    pub last_failure: Option<LastFailure>,
}

/// A failed request or receiver test.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LastFailure {
    pub at: Timestamp,
    pub reason: FailureReason,
    /// Whether the request was rejected in a way that a retry cannot fix.
    pub is_permanent: bool,
    /// Whether all requests that have failed since the last success were resolves.
    pub only_resolves: bool,
    pub error: String,
}

impl LastFailure {
    /// `None` for a success.
    pub(super) fn of(outcome: &DeliveryOutcome, is_resolve: bool, at: Timestamp) -> Option<Self> {
        Some(Self {
            at,
            reason: outcome.reason()?,
            is_permanent: matches!(outcome, DeliveryOutcome::Failed { .. }),
            only_resolves: is_resolve,
            error: outcome.error()?.to_owned(),
        })
    }

    /// Returns true if pages should still arrive. Bad credentials or an outage would stop them too.
    #[must_use]
    pub fn is_rejected_resolve(&self) -> bool {
        let is_about_request =
            matches!(self.reason, FailureReason::ClientError | FailureReason::Other);
        self.only_resolves && self.is_permanent && is_about_request
    }
}

/// Consecutive failed requests to an integration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailureStreak {
    /// When the first one failed.
    pub since: Timestamp,
    pub requests: u64,
    /// The latest error.
    pub error: String,
    /// When the latest one failed.
    pub failed_at: Timestamp,
    /// When a retry was last seen to be pending.
    pub pending_at: Timestamp,
    /// Whether one of them was a receiver test.
    pub has_failed_test: bool,
}

impl FailureStreak {
    /// A streak whose first request has not been counted yet.
    #[must_use]
    pub fn new(since: Timestamp) -> Self {
        Self {
            since,
            requests: 0,
            error: String::new(),
            failed_at: since,
            pending_at: since,
            has_failed_test: false,
        }
    }
}

impl IntegrationCounts {
    /// Counts a finished request. `failure` is `None` for a success.
    pub(super) fn add_request(&mut self, failure: Option<LastFailure>, now: Timestamp) {
        self.requests += 1;
        self.requests_failed += u64::from(failure.is_some());
        self.add_result(failure, now);
    }

    fn add_result(&mut self, mut failure: Option<LastFailure>, now: Timestamp) {
        if let Some(failure) = &mut failure {
            failure.only_resolves &= self.last_failure.as_ref().is_none_or(|it| it.only_resolves);
            let streak = self.failure_streak.get_or_insert_with(|| FailureStreak::new(now));
            streak.requests += 1;
            streak.failed_at = now;
            streak.error.clone_from(&failure.error);
        } else {
            self.succeeded_at = Some(now);
            self.failure_streak = None;
        }
        self.last_failure = failure;
    }
}
