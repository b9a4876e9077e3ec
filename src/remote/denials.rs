//! When a sender whose pushes get 401 counts as *locked out*.
//!
//! One 401 means little: wget sends its password only after one, and two files cannot change in the
//! same instant. A rule engine resends every minute, so 90s without an accepted push is a lockout. It
//! ends an hour after the last 401, or a retired sender would fail the check forever.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::timers::scaled;
use crate::model::Timestamp;

const DELAY: Duration = Duration::from_secs(90);
const RETENTION: Duration = Duration::from_hours(1);

/// A sender's 401s since its last accepted push. This is a stored format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Denials {
    first_at: Timestamp,
    pub(crate) last_at: Timestamp,
}

impl Denials {
    /// The `earlier` ones, and one more.
    pub(crate) fn add(earlier: Option<Self>, at: Timestamp) -> Self {
        Self { first_at: earlier.map_or(at, |it| it.first_at.min(at)), last_at: at }
    }

    /// The time of the first, if the sender is locked out.
    pub(crate) fn lockout(self, now: Timestamp, poll_interval: Duration) -> Option<Timestamp> {
        let is_locked_out = now.since(self.first_at) >= scaled(DELAY, poll_interval)
            && self.is_recent(now, poll_interval);
        is_locked_out.then_some(self.first_at)
    }

    pub(crate) fn is_recent(self, now: Timestamp, poll_interval: Duration) -> bool {
        now.since(self.last_at) < scaled(RETENTION, poll_interval)
    }
}
