//! A kept event's state at one Alertmanager. [`super::kept_events`] has the transitions.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::Timestamp;

/// Snapshots store it as nil, or as the bare time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Option<Timestamp>", into = "Option<Timestamp>")]
pub(crate) enum Kept {
    /// The running process is not known to have it.
    Unsent,
    /// It times out there at this time.
    AcceptedUntil(Timestamp),
}

impl Kept {
    pub(super) fn set_clock_back(&mut self, by: Duration) {
        if let Self::AcceptedUntil(timeout) = self {
            *timeout = *timeout - by;
        }
    }

    pub(super) fn times_out_by(self, time: Timestamp) -> bool {
        matches!(self, Self::AcceptedUntil(timeout) if timeout <= time)
    }
}

impl From<Option<Timestamp>> for Kept {
    fn from(stored: Option<Timestamp>) -> Self {
        stored.map_or(Self::Unsent, Self::AcceptedUntil)
    }
}

impl From<Kept> for Option<Timestamp> {
    fn from(kept: Kept) -> Self {
        match kept {
            Kept::Unsent => None,
            Kept::AcceptedUntil(timeout) => Some(timeout),
        }
    }
}
