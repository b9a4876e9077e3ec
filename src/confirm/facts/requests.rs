//! Which of the requests that Alertmanager has counted can have been for a given firing.
//!
//! A counter names no alert, and has no timestamp. tocsin knows only the read that first showed
//! each increase. Suppose that an alert is silenced from 10:00 to 10:05, and the read at 10:03
//! shows a failed request. That request was for another alert, and must not make this one look
//! Missed.

use super::flushes::excused;
use super::read::PagerRead;
use crate::model::{Obstacle, PageEvidence, PageStage, PagerFacts, Timestamp};

/// The earliest read whose successes and failures can be this firing's. That is usually the present
/// one, because the earlier ones have been applied. `None` if the alert was muted throughout.
pub(super) fn counted_from(read: &PagerRead<'_>, reached: &PageStage) -> Option<Timestamp> {
    let was_muted = matches!(read.old.stage, PageStage::Muted(_));
    match reached {
        PageStage::Muted(_) => was_due_before_mute(read).then_some(read.now),
        // The mute may last.
        PageStage::Unreadable(_) if was_muted => None,
        // The end of a mute is noticed late, so the last few reads count too.
        _ if was_muted => Some(read.now - read.margins().late_read),
        _ => Some(read.now),
    }
}

/// For an alert that this read finds muted: returns true if the previous read found it unmuted, and
/// Alertmanager may have flushed it in between.
fn was_due_before_mute(read: &PagerRead<'_>) -> bool {
    let may_have_been_muted = matches!(
        read.old.stage,
        PageStage::Muted(_) | PageStage::Unreadable(_) | PageStage::NotAccepted
    );
    let was_listed =
        read.firing.span.accepted_at.is_some_and(|at| read.entry.complete_at > Some(at));
    !may_have_been_muted && was_listed && read.now >= read.due_at()
}

/// Returns true if a read from `time` on has shown a failure of the pager's type.
pub(super) fn has_failed_since(read: &PagerRead<'_>, time: Timestamp) -> bool {
    read.health.is_some_and(|pager| pager.request_failed_at.max(pager.gave_up_at) >= time)
}

/// For a firing that has ended: returns true if this read shows a request that was hanging while
/// it fired. Such a request is counted only when it times out, up to a `group_interval` later.
pub(super) fn was_hanging(read: &PagerRead<'_>) -> bool {
    let has_just_timed_out = read.health.is_some_and(|pager| pager.timed_out_at >= read.now);
    let is_soon_after_end = read.entry.previous_at < read.until() + read.old.group_interval;
    let was_muted = matches!(read.old.stage, PageStage::Muted(_));
    has_just_timed_out && is_soon_after_end && !was_muted && !excused(read).failed_requests
}

/// Returns true if Alertmanager may still send the page of an alert that is muted or has ended. tocsin
/// must then read often, because the log shows such a delivery only until the group's next flush,
/// which omits or resolves the alert.
pub(super) fn awaits_last_page(read: &PagerRead<'_>, new: &PagerFacts) -> bool {
    let is_late = read.may_be_late
        && read.has_ended()
        && read.entry.error.is_none()
        && new.evidence != PageEvidence::Logged;
    (is_late || awaits_retry(read, new)) && read.entry.round.basis.names_alerts()
}

fn awaits_retry(read: &PagerRead<'_>, new: &PagerFacts) -> bool {
    let is_retrying = read.health.is_some_and(|pager| {
        pager.request_failed_at > pager.gave_up_at
            && read.now < pager.request_failed_at + read.margins().retries
    });
    let has_failed =
        new.evidence == PageEvidence::NotSent && new.obstacle == Some(Obstacle::FailedRequests);
    let leaves_group = read.has_ended() || matches!(new.stage, PageStage::Muted(_));
    is_retrying && has_failed && leaves_group
}
