//! Whether one Alertmanager accepts requests: its outages and their backoff.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use tracing::{error, info};

use super::post::ForwardError;
use crate::model::backoff::Backoff;
use crate::model::{FailureReason, Timestamp};
use crate::net::Redirect;

/// Backoff after a failed request. The cap is low so that a recovered Alertmanager gets alerts
/// soon.
const BACKOFF: Backoff =
    Backoff { initial: Duration::from_millis(500), max: Duration::from_secs(4) };
/// Upper limit on a `Retry-After` delay.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(30);
/// How often an ongoing outage is logged.
const OUTAGE_LOG_INTERVAL: Duration = Duration::from_secs(60);
/// Pushes count as blocked once only empty ones have been accepted for this long. Bisecting a batch
/// with a bad alert takes less.
const BLOCKED_AFTER: Duration = Duration::from_secs(5);

/// The result of the last request to an Alertmanager.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastResponse {
    /// When the request ended, in RFC 3339 format.
    pub at: String,
    /// Whether the Alertmanager accepted the request.
    pub delivered: bool,
    /// Empty if the request was accepted.
    pub error: String,
    /// `None` if the request was accepted.
    #[serde(skip)]
    pub reason: Option<FailureReason>,
    #[serde(skip)]
    pub redirect: Option<Box<Redirect>>,
}

impl LastResponse {
    pub(super) fn new(at: Timestamp, error: Option<&ForwardError>) -> Self {
        Self {
            at: at.to_rfc3339_millis(),
            delivered: error.is_none(),
            error: error.map(|error| error.message.clone()).unwrap_or_default(),
            reason: error.map(|error| error.reason),
            redirect: error.and_then(|error| error.redirect.clone()),
        }
    }
}

/// What the store must be told about an Alertmanager's health.
#[derive(Debug)]
pub(super) enum OutageChange {
    Started {
        error: String,
    },
    /// An outage has ended, or the first request has succeeded.
    Ended,
}

#[derive(Debug, Default)]
pub(super) struct Health {
    url: Arc<str>,
    /// No request has failed since this time. States received before then are being sent late.
    pub(super) healthy_since: Timestamp,
    /// Consecutive failed requests.
    failures: u32,
    backoff_until: Option<Instant>,
    outage_logged_at: Option<Instant>,
    /// The last logged error, while it accepts empty pushes but no alerts, as behind a web application
    /// firewall. That starts no backoff, because the next alert may pass.
    pub(super) blocked: Option<LastResponse>,
    /// From when another such failure sets `blocked` and is logged.
    blocked_check_at: Option<Instant>,
    /// Whether the store was last told of an outage or of its end.
    reported_failing: Option<bool>,
    pub(super) last_response: Option<LastResponse>,
}

impl Health {
    pub(super) fn new(url: Arc<str>, now: Timestamp) -> Self {
        Self { url, healthy_since: now, ..Self::default() }
    }

    pub(super) fn failures(&self) -> u32 {
        self.failures
    }

    pub(super) fn is_failing(&self) -> bool {
        self.failures > 0
    }

    /// After a request, returns what has changed since the last call.
    pub(super) fn outage_change(&mut self) -> Option<OutageChange> {
        let is_failing = self.is_failing();
        if self.reported_failing == Some(is_failing) {
            return None;
        }

        self.reported_failing = Some(is_failing);
        match &self.last_response {
            Some(last) if is_failing => Some(OutageChange::Started { error: last.error.clone() }),
            _ => Some(OutageChange::Ended),
        }
    }

    /// The end of the backoff, if one is running at `now`.
    pub(super) fn backoff(&self, now: Instant) -> Option<Instant> {
        self.backoff_until.filter(|until| *until > now)
    }

    /// Ends the backoff after a response that shows the Alertmanager is up.
    pub(super) fn mark_healthy(&mut self, now: Timestamp) {
        if self.is_failing() {
            self.healthy_since = now;
            if self.outage_logged_at.is_some() {
                info!(
                    component = "notifier",
                    alertmanager = %self.url,
                    "Alertmanager is reachable again"
                );
            }
        }

        self.failures = 0;
        self.backoff_until = None;
        self.outage_logged_at = None;
    }

    /// It accepts empty pushes, but not the `count` waiting alerts.
    pub(super) fn mark_blocked(
        &mut self,
        error: &ForwardError,
        count: usize,
        now: Timestamp,
        instant: Instant,
    ) {
        if instant < *self.blocked_check_at.get_or_insert(instant + BLOCKED_AFTER) {
            return;
        }

        self.blocked_check_at = Some(instant + OUTAGE_LOG_INTERVAL);
        self.blocked = Some(LastResponse::new(now, Some(error)));
        error!(
            component = "notifier",
            alertmanager = %self.url,
            count,
            err = error.message,
            "Only empty pushes are accepted; retrying. Check any proxy or firewall in between"
        );
    }

    pub(super) fn mark_unblocked(&mut self) {
        self.blocked = None;
        self.blocked_check_at = None;
    }

    /// How long to wait after the request that has just failed.
    pub(super) fn next_backoff(&self, retry_after: Option<Duration>, jitter: f64) -> Duration {
        let requested = retry_after.unwrap_or_default().min(MAX_RETRY_AFTER);
        BACKOFF.delay(self.failures, jitter).max(requested)
    }

    pub(super) fn mark_failed(&mut self, now: Timestamp, backoff_until: Instant) {
        self.healthy_since = now;
        self.failures = self.failures.saturating_add(1);
        self.backoff_until = Some(backoff_until);
    }

    /// Starts the longest backoff, without blaming the Alertmanager.
    pub(super) fn back_off_fully(&mut self, instant: Instant) {
        self.backoff_until = Some(instant + BACKOFF.max);
    }

    /// `count` alerts are waiting.
    pub(super) fn log_outage(&mut self, reason: &str, count: usize, instant: Instant) {
        if self.outage_logged_at.is_none_or(|at| instant >= at + OUTAGE_LOG_INTERVAL) {
            self.outage_logged_at = Some(instant);
            let alertmanager = &self.url;
            if count > 0 {
                error!(
                    component = "notifier",
                    %alertmanager,
                    count,
                    err = reason,
                    "Error sending alerts; retrying"
                );
            } else {
                error!(
                    component = "notifier",
                    %alertmanager,
                    err = reason,
                    "Alertmanager is not accepting requests; no alerts are pending for it"
                );
            }
        }
    }
}
