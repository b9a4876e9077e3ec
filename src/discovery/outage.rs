use std::time::Duration;

use super::failures::{Failures, Listed};
use crate::model::backoff::Backoff;

/// Retry backoff. It starts short, because a restarting server is usually back soon.
const RETRY_BACKOFF: Backoff =
    Backoff { initial: Duration::from_millis(200), max: Duration::from_secs(10) };

/// Tracks consecutive failures of a source, to back off and to log each distinct error once.
#[derive(Debug)]
pub(super) struct Outage {
    source: String,
    list: Failures,
    listed: Option<Listed>,
    failures: u32,
    reported: Option<String>,
}

/// Decides how soon a failure is logged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Severity {
    /// Expected occasionally. Logged from the second consecutive failure on.
    Transient,
    /// Needs an operator. Logged immediately.
    Persistent,
}

impl Outage {
    pub(super) fn new(source: String, list: Failures) -> Self {
        Self { source, list, listed: None, failures: 0, reported: None }
    }

    /// Whether the last request failed.
    pub(super) fn is_ongoing(&self) -> bool {
        self.failures > 0
    }

    /// Records a failure. Returns the delay before the retry.
    pub(super) fn failed(&mut self, error: &str, severity: Severity) -> Duration {
        let should_log = self.failures > 0 || severity == Severity::Persistent;
        self.listed = should_log.then(|| self.list.list(&self.source, error));
        if should_log && self.reported.as_deref() != Some(error) {
            tracing::error!(
                component = "discovery manager notify",
                source = self.source,
                err = %error,
                "Service discovery failed; keeping the previous targets"
            );
            self.reported = Some(error.to_owned());
        }
        let pause = RETRY_BACKOFF.delay(self.failures, fastrand::f64());
        self.failures = self.failures.saturating_add(1);
        pause
    }

    /// Stops listing the error once a long request has been accepted. The backoff stays until that
    /// request succeeds.
    pub(super) fn reconnected(&mut self) {
        self.listed = None;
    }

    pub(super) fn succeeded(&mut self) {
        self.listed = None;
        self.failures = 0;
        if self.reported.take().is_some() {
            tracing::info!(
                component = "discovery manager notify",
                source = self.source,
                "Service discovery recovered"
            );
        }
    }
}
