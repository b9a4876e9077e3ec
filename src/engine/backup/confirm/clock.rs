//! The times that all entries share in a round.

use std::time::Duration;

use crate::model::Timestamp;

#[derive(Debug, Clone, Copy)]
pub(super) struct Clock {
    pub(super) began_at: Timestamp,
    /// tocsin's startup, or the last jump of the clock.
    pub(super) running_since: Timestamp,
    /// That jump, or zero. If the host was suspended, an Alertmanager on it has stood still too.
    pub(super) jumped_at: Timestamp,
    pub(super) fallback_after: Duration,
}
