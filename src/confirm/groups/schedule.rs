//! Predicts the flushes of a group that has been notified.
//!
//! The log shows only a group's last notification. Its other flushes are whole `group_interval`s
//! away. Suppose that a group was notified at 10:00, its alerts keep firing, and `group_interval`
//! is 5m. An alert that joins at 10:12 is flushed at 10:15. Without that prediction, tocsin could
//! not tell a missed flush from one that is still to come.
//!
//! A wrong prediction can page the backup needlessly. So the schedule is known only if the group
//! has lasted, the logged request was not retried, and Alertmanager has neither reloaded nor
//! restarted.
//!
//! The price is a later page. An alert that joins a group waits for its full deadline if a chat
//! shares its pager's counters. If only pagers share them, it does so after a reload or a restart,
//! until the group has been notified again.

use std::time::Duration;

use super::OpenGroup;
use crate::confirm::failing::health::IntegrationHealth;
use crate::confirm::round::Round;
use crate::model::Timestamp;

/// Whether a group's log entry shows when it is flushed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::confirm) enum Schedule {
    Known,
    /// An Alertmanager has restarted. The log entry shows the flushes as they would have been.
    Moved,
    Unknown,
}

impl OpenGroup {
    /// The first flush after `time`, if the schedule holds.
    pub(in crate::confirm) fn flush_after(&self, time: Timestamp, interval: Duration) -> Timestamp {
        let elapsed = i128::from(time.unix_millis() - self.notified_at.unix_millis());
        let since_flush = elapsed.checked_rem_euclid(interval.as_millis().cast_signed());
        time - Duration::from_millis(since_flush.unwrap_or(0) as u64) + interval
    }

    /// The schedule for an alert that joined the group at this time.
    pub(in crate::confirm) fn schedule(
        &self,
        joined_at: Timestamp,
        interval: Duration,
        pager: &IntegrationHealth,
        round: &Round<'_>,
    ) -> Schedule {
        // A flush without firing alerts ends the group.
        if self.flush_after(self.firing_until, interval) <= joined_at {
            return Schedule::Unknown;
        }
        // A retried request ends long after its flush. Requests that hang delay each replica's
        // flushes by a different time.
        if pager.may_have_retried(self.notified_at)
            || self.notified_at < pager.repaired_at + interval
        {
            return Schedule::Unknown;
        }

        // A reload or a restart recreates Alertmanager's groups, with new timers.
        let since = self.notified_at.min(joined_at);
        let sources = || round.sources.iter().map(|(_, source)| source);
        if sources().any(|it| it.counters.reload_seen_at > since) {
            Schedule::Unknown
        } else if sources().flat_map(|it| &it.status).any(|it| it.started_at > since) {
            Schedule::Moved
        } else {
            Schedule::Known
        }
    }
}
