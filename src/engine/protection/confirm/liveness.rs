//! Whether an alert is certainly still firing. Only such an alert becomes overdue.
//!
//! tocsin may not be told that an alert has ended: another replica of its rule engine can send the
//! resolve, and the timeout grace keeps the alert firing meanwhile.

use super::forwarded::ForwardedAlert;
use crate::model::Timestamp;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Liveness {
    Live,
    /// Its validity has passed, or the Alertmanagers have stopped listing it since its last push. The
    /// deadline keeps running, and the next push makes the alert live.
    Doubtful,
    /// Both of those, or a log lists it as resolved since its last push.
    MayHaveEnded,
}

/// Whether the Alertmanagers list an alert.
#[derive(Debug, Default)]
pub(super) struct Presence {
    /// Whether one listed the alert when they were last asked.
    is_listed: bool,
    /// The last round in which they had all stopped listing it.
    vanished_at: Timestamp,
}

impl Presence {
    pub(super) const fn update(&mut self, is_listed: bool, now: Timestamp) {
        if self.is_listed && !is_listed {
            self.vanished_at = now;
        }
        self.is_listed = is_listed;
    }

    /// `resolved_at` is when a log listed the alert as resolved.
    pub(super) fn liveness(
        &self,
        forwarded: &ForwardedAlert,
        resolved_at: Option<Timestamp>,
    ) -> Liveness {
        let pushed_at = forwarded.alert.updated_at;
        let is_resolved = resolved_at.is_some_and(|at| at > pushed_at);
        if is_resolved || !(forwarded.is_valid || self.is_listed) {
            Liveness::MayHaveEnded
        } else if forwarded.is_valid && (self.is_listed || pushed_at > self.vanished_at) {
            Liveness::Live
        } else {
            Liveness::Doubtful
        }
    }
}
