//! Whether a firing lies between two flushes of its group, so that no failure can have cost its
//! page.
//!
//! Suppose that a group is notified at 10:00, and `group_interval` is 5m. Another alert of the
//! group fires from 10:01 to 10:03. Even a healthy Alertmanager would never send it. If another
//! receiver's request fails at 10:02, the shared counters would make the firing look Missed, and
//! `PagesMissed` would wake someone. The log entry from 10:00 *excuses* that failure, and the
//! outcome is No page due.

use std::ops::Range;

use super::continuity::EntryRead;
use crate::engine::backup::confirm::groups::schedule::Schedule;
use crate::engine::backup::failing::health::IntegrationHealth;
use crate::model::{AlertId, PagerFacts, Timestamp};

/// The kinds of failure that cannot have cost a firing its page.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Excused {
    pub(super) failed_requests: bool,
    pub(super) outage: bool,
}

/// `None` if nothing is excused: the flushes are unknown, one fell within the firing, or the pager
/// is failing anyway.
pub(super) fn excused(
    read: &EntryRead<'_>,
    id: AlertId,
    fired: Range<Timestamp>,
    unmuted_at: Timestamp,
    at: &PagerFacts,
    health: &IntegrationHealth,
) -> Option<Excused> {
    if !read.round.has_logs() || health.is_failing() {
        return None;
    }

    let group = read.entry.open_group(id, at.pager.integration()?)?;
    if group.flush_after(fired.start.max(unmuted_at), at.group_interval) <= fired.end {
        return None;
    }
    let schedule = group.schedule(fired.start, at.group_interval, health, &read.round);

    // The flushes may have moved, but a retry has made up for the failure.
    let has_recovered = health.delivered_at > fired.start
        && health.gave_up_at < fired.start
        && health.succeeded_at >= health.request_failed_at;
    Some(Excused {
        failed_requests: schedule == Schedule::Known || has_recovered,
        // Only an earlier notification shows the flushes as they would have been without the outage.
        outage: schedule != Schedule::Unknown && group.notified_at <= fired.start,
    })
}
