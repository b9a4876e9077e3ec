//! The times that stay fixed during one round of reading the Alertmanagers.

use std::time::Duration;

use crate::model::Timestamp;

#[derive(Debug, Clone, Copy)]
pub(super) struct Clock {
    /// When the round began. All of its decisions use this as the present time.
    pub(super) began_at: Timestamp,
    /// tocsin's startup, or the last jump of the clock.
    pub(super) running_since: Timestamp,
    /// The last jump of the clock, or zero. If the host was suspended, an Alertmanager on it has
    /// stood still too.
    pub(super) jumped_at: Timestamp,
    /// `--delivery.fallback-after`
    pub(super) fallback_after: Duration,
}
