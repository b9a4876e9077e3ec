//! Whether an alert is certainly still firing. Only such an alert becomes overdue.
//!
//! tocsin may not be told that an alert has ended: another replica of its rule engine can send the
//! resolve, and the timeout grace keeps the alert firing meanwhile.

use super::forwarded::ForwardedAlert;
use super::round::Round;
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
    /// The round in which they were last asked, if one listed the alert.
    listed_at: Option<Timestamp>,
    /// The last round in which they had all stopped listing it.
    vanished_at: Timestamp,
    /// The last round in which none listed it.
    pub(super) missing_at: Timestamp,
}

impl Presence {
    pub(super) fn update(&mut self, is_listed: bool, round: &Round<'_>) {
        // A restarted Alertmanager has forgotten its alerts, which says nothing about their end.
        if !is_listed && self.listed_at >= Some(round.running_since) {
            self.vanished_at = round.began_at;
        }
        if !is_listed {
            self.missing_at = round.began_at;
        }
        self.listed_at = is_listed.then_some(round.began_at);
    }

    /// `resolved_at` is when a log listed the alert as resolved.
    pub(super) fn liveness(
        &self,
        forwarded: &ForwardedAlert,
        resolved_at: Option<Timestamp>,
        deadline_starts_at: Timestamp,
    ) -> Liveness {
        if forwarded.is_awaited {
            return Liveness::Live;
        }

        let pushed_at = forwarded.alert.updated_at;
        let is_listed = self.listed_at.is_some();

        // A restarted Alertmanager is not sent a direct alert again, so only a later push shows that
        // it should have the alert.
        let missing_since = if forwarded.is_direct {
            self.vanished_at.max(deadline_starts_at)
        } else {
            self.vanished_at
        };

        let is_resolved = resolved_at.is_some_and(|at| at > pushed_at);
        if is_resolved || !(forwarded.is_valid || is_listed) {
            Liveness::MayHaveEnded
        } else if forwarded.is_valid && (is_listed || pushed_at > missing_since) {
            Liveness::Live
        } else {
            Liveness::Doubtful
        }
    }
}
