//! Whether a firing lies between two flushes of its group, so that no fault can have cost its page.
//!
//! The log shows only a group's last notification. Its other flushes are whole intervals away, as
//! long as the group lasts and Alertmanager neither reloads nor restarts.

use std::ops::Range;

use super::watch::EntryRead;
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
    at: &PagerFacts,
    health: &IntegrationHealth,
) -> Option<Excused> {
    if !read.round.has_logs() || health.is_failing() {
        return None;
    }

    let group = read.entry.open_group(id, at.pager.integration()?)?;
    let flushes_until = |time: Timestamp| {
        let elapsed = i128::from(time.unix_millis() - group.notified_at.unix_millis());
        elapsed.checked_div_euclid(at.group_interval.as_millis().cast_signed())
    };
    if flushes_until(fired.start) != flushes_until(fired.end) {
        return None;
    }

    let since = group.notified_at.min(fired.start);
    let sources = || read.round.sources.iter().map(|(_, source)| source);
    let has_reloaded = sources().any(|it| it.counters.reload_seen_at > since);
    let has_restarted = sources().flat_map(|it| &it.status).any(|it| it.started_at > since);
    let has_lasted = flushes_until(group.firing_until) >= flushes_until(fired.start);
    // Requests that hang delay each replica's flushes by a different time.
    let may_be_late = health.may_have_retried(group.notified_at)
        || group.notified_at < health.repaired_at + at.group_interval;
    let is_on_schedule = has_lasted && !has_reloaded && !may_be_late;

    // The flushes may have moved, but a retry has made up for the failure.
    let has_recovered = health.delivered_at > fired.start
        && health.gave_up_at < fired.start
        && health.succeeded_at >= health.request_failed_at;
    Some(Excused {
        failed_requests: (is_on_schedule && !has_restarted) || has_recovered,
        // Only an earlier notification shows the flushes as they would have been without the outage.
        outage: is_on_schedule && group.notified_at <= fired.start,
    })
}
