//! The times that stay fixed during one round of reading the Alertmanagers.
//!
//! A round can take seconds. If each decision read the clock, a response from before an alert's
//! deadline could be judged after it.

use super::margins::Margins;
use crate::model::Timestamp;

#[derive(Debug, Clone, Copy)]
pub(super) struct RoundClock {
    /// When the round began. All of its decisions use this as the present time.
    pub(super) began_at: Timestamp,
    /// tocsin's startup, or the last jump of the clock.
    pub(super) running_since: Timestamp,
    /// The last jump of the clock. If the host was suspended, an Alertmanager on it has stood still
    /// too.
    pub(super) jumped_at: Option<Timestamp>,
    pub(super) margins: Margins,
}
