//! Lets tests and the demo shorten protection's timers with `--prometheus.poll-interval`.

use std::time::Duration;

const DEFAULT_POLL_INTERVAL_SECONDS: u32 = 15;

/// Scales a timer of whole seconds, which is written for the default poll interval.
pub(crate) fn scaled(timer: Duration, poll_interval: Duration) -> Duration {
    let seconds = u32::try_from(timer.as_secs()).unwrap_or(u32::MAX);
    poll_interval.saturating_mul(seconds) / DEFAULT_POLL_INTERVAL_SECONDS
}
