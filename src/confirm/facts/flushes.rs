//! Whether a firing lies between two flushes of its group, so that no failure can have cost its
//! page.
//!
//! Suppose that a group is notified at 10:00, and `group_interval` is 5m. Another alert of the
//! group fires from 10:01 to 10:03. Even a healthy Alertmanager would never send it. If another
//! receiver's request fails at 10:02, the shared counters would make the firing look Missed, and
//! `PagesMissed` would wake someone. The log entry from 10:00 *excuses* that failure, and the
//! outcome is No page due.

use super::read::PagerRead;
use crate::confirm::delivery::ExpectedDelivery;
use crate::confirm::groups::schedule::Schedule;

/// The kinds of failure that cannot have cost a firing its page.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Excused {
    pub(super) failed_requests: bool,
    pub(super) outage: bool,
}

pub(super) fn excused(read: &PagerRead<'_>) -> Excused {
    between_flushes(read).unwrap_or_default()
}

/// `None` if nothing is excused: the flushes are unknown, one fell within the firing, or the pager
/// is failing anyway.
fn between_flushes(read: &PagerRead<'_>) -> Option<Excused> {
    let (round, pager) = (&read.entry.round, read.health?);
    if !round.has_logs() || pager.is_failing() {
        return None;
    }

    // A flush during a mute sends nothing, so only those after it count. If the firing has met an
    // obstacle already, that may be from before the mute, and all flushes count.
    let began_at = read.firing.span.began_at;
    let unhindered = read.own_delivery().filter(|_| read.old.obstacle.is_none());
    let unmuted_at = unhindered.and_then(ExpectedDelivery::unmuted_at).unwrap_or(began_at);

    let interval = read.old.group_interval;
    let group = read.entry.entry.open_group(read.id, read.old.pager.integration()?)?;
    if group.flush_after(began_at.max(unmuted_at), interval) <= read.until() {
        return None;
    }

    // Even if the flushes have moved, a retry that succeeded has made up for a failed request.
    let schedule = group.schedule(began_at, interval, pager, round);
    let has_recovered = pager.delivered_at > began_at
        && pager.gave_up_at < began_at
        && pager.succeeded_at >= pager.request_failed_at;
    Some(Excused {
        failed_requests: schedule == Schedule::Known || has_recovered,
        // Only an earlier notification shows the flushes as they would have been without the outage.
        outage: schedule != Schedule::Unknown && group.notified_at <= began_at,
    })
}
