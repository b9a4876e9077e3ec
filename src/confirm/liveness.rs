//! Whether an alert is certainly still firing. Only such an alert becomes overdue.
//!
//! tocsin may not be told that an alert has ended. Suppose that Prometheus `a` pushes an alert at
//! 10:00, with `endsAt` 10:04, and dies. Its replica `b` resolves the alert at Alertmanager at
//! 10:01, before the group's next flush, so rightly no one is paged. The timeout grace keeps the
//! alert firing in tocsin, which would page the backup at 10:07:30.
//!
//! So an alert is live only while its `endsAt` is ahead, and Alertmanager lists it or it was pushed
//! since Alertmanager stopped listing it. The alert above is doubtful from 10:01, and may have
//! ended from 10:04.

use super::round::Round;
use crate::engine::backup::forwarded::ForwardedAlert;
use crate::model::Timestamp;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Liveness {
    Live,
    /// The alert's `endsAt` has passed, or the Alertmanagers have stopped listing it since its last
    /// push. The deadline keeps running, and the next push makes the alert live.
    Doubtful,
    /// Its `endsAt` has passed and no Alertmanager lists it, or a log lists it as resolved since
    /// its last push. The deadline restarts.
    MayHaveEnded,
}

/// Whether the Alertmanagers list an alert.
#[derive(Debug, Default)]
pub(super) struct Presence {
    /// The round in which the Alertmanagers were last asked, if one listed the alert.
    listed_at: Option<Timestamp>,
    /// The last round in which the alert went from listed to unlisted, other than by a restart.
    vanished_at: Timestamp,
    /// The last round in which no Alertmanager listed the alert.
    pub(super) missing_at: Timestamp,
}

impl Presence {
    pub(super) const fn is_listed(&self) -> bool {
        self.listed_at.is_some()
    }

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
        // An event whose page is due stays live after Alertmanager has timed it out.
        if forwarded.is_awaited {
            return Liveness::Live;
        }

        let pushed_at = forwarded.alert.updated_at;
        let is_listed = self.is_listed();

        // tocsin does not resend a direct alert to a restarted Alertmanager, because Prometheus
        // does. So only a later push shows that Alertmanager should have the alert.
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
