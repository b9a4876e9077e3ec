use std::time::Duration;

use crate::backoff::Backoff;

/// The pause after a failure. The first are short: a server that restarts is back at once.
const PAUSE: Backoff =
    Backoff { first: Duration::from_millis(200), longest: Duration::from_secs(10) };

/// The failures of a source in a row: one line in the log for all of them, and pauses that grow.
#[derive(Debug, Default)]
pub(super) struct Outage {
    failures: u32,
    reported: Option<String>,
}

/// How much a failure says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Weight {
    /// It happens now and then; only the next one in a row is worth a line.
    Light,
    /// It will not pass by itself.
    Heavy,
}

impl Outage {
    /// Takes a failure of `source` in; gives the pause before the next attempt.
    pub(super) fn failed(&mut self, source: &str, error: &str, weight: Weight) -> Duration {
        let is_worth_a_line = self.failures > 0 || weight == Weight::Heavy;
        if is_worth_a_line && self.reported.as_deref() != Some(error) {
            tracing::error!(component = "discovery manager notify", source, err = %error, "Service discovery fails; its targets stay as they are");
            self.reported = Some(error.to_owned());
        }
        let pause = PAUSE.pause(self.failures, fastrand::f64());
        self.failures = self.failures.saturating_add(1);
        pause
    }

    pub(super) fn succeeded(&mut self, source: &str) {
        self.failures = 0;
        if self.reported.take().is_some() {
            tracing::info!(
                component = "discovery manager notify",
                source,
                "Service discovery works again"
            );
        }
    }
}
