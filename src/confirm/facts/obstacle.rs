//! What stood in the way while a page was due.
//!
//! An alert can end unsent without any fault, because Alertmanager sends only what fires at a
//! flush. So an unsent firing is Missed only if it met an *obstacle*. Suppose that an alert fires
//! from 10:00 to 10:02, and the log never lists it. If a request of its pager's type failed at
//! 10:00:30, the outcome is Missed. If nothing failed, it is No page due.
//!
//! Of several obstacles, the most specific stays:
//!
//! | From | When | To |
//! |---|---|---|
//! | none | No Alertmanager has accepted it, or all have stopped | `Outage` |
//! | none, `Outage` | It is overdue | `Deadline` |
//! | any | A request of its type fails while it is unmuted, or it ends at a failing pager | `FailedRequests` |
//! | none | A request failed while tocsin was down, or was hanging when it ended | `FailedRequests` |
//! | none, `Outage` | A request of its type fails while it is delivered late | `FailedRequests` |
//! | any | It is muted within `group_wait` | none |
//! | `FailedRequests`, `Outage` | The log places it between two flushes | none |
//!
//! An obstacle can cause a needless `PagesMissed`. A fault may hide the page's delivery. And after
//! a reload or a retry, the log cannot place a short firing between two flushes, so another
//! receiver's failure on the same counters counts against it.

use super::flushes::excused;
use super::read::PagerRead;
use super::requests::{counted_from, has_failed_since, was_hanging};
use crate::confirm::failing::health::IntegrationHealth;
use crate::model::{AtBackup, LostEvidence, Obstacle, PageEvidence, PageStage};

/// The obstacle that this read or an earlier one has shown. `reached` is the stage that this read
/// shows.
pub(super) fn seen(read: &PagerRead<'_>, reached: &PageStage) -> Option<Obstacle> {
    // `group_wait` exists to let an inhibiting alert arrive. An alert that is muted by then was
    // never due.
    let is_muted_in_time =
        matches!(reached, PageStage::Muted(_)) && read.entry.previous_at < read.due_at();
    let old = if is_muted_in_time { None } else { read.old.obstacle };
    let Some(from) = counted_from(read, reached) else { return old };

    let ended_failing = read.has_ended() && read.health.is_some_and(IntegrationHealth::is_failing);
    let has_failed = ended_failing || has_failed_since(read, from);
    let had_failed = old == Some(Obstacle::FailedRequests);

    // A failure is no obstacle if the firing lies between two flushes.
    let is_excused = (has_failed || had_failed) && excused(read).failed_requests;

    let new = match reached {
        PageStage::NotAccepted => Some(Obstacle::Outage),
        _ if has_failed && !is_excused => Some(Obstacle::FailedRequests),
        PageStage::Overdue { .. } => Some(Obstacle::Deadline),
        _ if read.entry.have_all_stopped_since(read.firing.span.began_at) => Some(Obstacle::Outage),
        _ => None,
    };

    // The more specific obstacle stays, unless the log has just shown that it was none.
    if had_failed && is_excused { new } else { old.max(new) }
}

/// Corrects the obstacle that was `seen` by what the log shows only once the firing has ended.
pub(super) fn corrected_at_end(
    read: &PagerRead<'_>,
    reached: &PageStage,
    evidence: PageEvidence,
    seen: Option<Obstacle>,
) -> Option<Obstacle> {
    if !read.has_ended() || !read.has_log() {
        return seen;
    }

    // An outage between two flushes has cost no page, unless the backup was due in its place.
    let needed_backup = matches!(read.firing.facts.backup, AtBackup::Due(_) | AtBackup::Failed(_));
    let is_excused = seen == Some(Obstacle::Outage) && !needed_backup && excused(read).outage;
    if seen.is_some() && !is_excused {
        return seen;
    }

    // After tocsin's restart, the counters do not show when their requests failed. Any failure
    // counts then, if the pager has delivered nothing since the page was due.
    let was_due_unwatched = evidence == PageEvidence::Lost(LostEvidence::NotWatched)
        && matches!(reached, PageStage::GroupInterval | PageStage::Flushed);
    let may_have_failed = read
        .health
        .is_some_and(|pager| pager.has_failed_requests && pager.delivered_at < read.due_at());
    (was_due_unwatched && may_have_failed && !excused(read).failed_requests)
        .then_some(Obstacle::FailedRequests)
}

/// The obstacle of a firing that has been read since its end. Only a request that was hanging, or
/// that of a late page, can add one.
pub(super) fn after_end(read: &PagerRead<'_>) -> Option<Obstacle> {
    let is_late = read.may_be_late && !matches!(read.old.stage, PageStage::Muted(_));
    match read.old.obstacle {
        None if was_hanging(read) => Some(Obstacle::FailedRequests),
        None | Some(Obstacle::Outage) if is_late && has_failed_since(read, read.now) => {
            Some(Obstacle::FailedRequests)
        }
        old => old,
    }
}
