use std::time::Duration;

use crate::backoff::Backoff;

/// Retry backoff. It starts short, because a restarting server is usually back soon.
const RETRY_BACKOFF: Backoff =
    Backoff { initial: Duration::from_millis(200), max: Duration::from_secs(10) };

/// Tracks consecutive failures of a source, to back off and to log each distinct error once.
#[derive(Debug, Default)]
pub(super) struct Outage {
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
    /// Records a failure of `source`. Returns the delay before the retry.
    pub(super) fn failed(&mut self, source: &str, error: &str, severity: Severity) -> Duration {
        let should_log = self.failures > 0 || severity == Severity::Persistent;
        if should_log && self.reported.as_deref() != Some(error) {
            tracing::error!(
                component = "discovery manager notify",
                source,
                err = %error,
                "Service discovery failed; keeping the previous targets"
            );
            self.reported = Some(error.to_owned());
        }
        let pause = RETRY_BACKOFF.delay(self.failures, fastrand::f64());
        self.failures = self.failures.saturating_add(1);
        pause
    }

    pub(super) fn succeeded(&mut self, source: &str) {
        self.failures = 0;
        if self.reported.take().is_some() {
            tracing::info!(
                component = "discovery manager notify",
                source,
                "Service discovery recovered"
            );
        }
    }
}
