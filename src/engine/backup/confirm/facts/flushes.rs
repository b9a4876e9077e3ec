//! Whether a firing lies between two flushes of its group, so that no fault can have cost its page.

use std::ops::Range;

use super::continuity::EntryRead;
use crate::engine::backup::confirm::groups::schedule::Schedule;
use crate::engine::backup::failing::health::IntegrationHealth;
use crate::model::{AlertId, PagerFacts, Timestamp};

/// The faults that cannot have cost a firing its page.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Excused {
    pub(super) failed_requests: bool,
    pub(super) outage: bool,
}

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
