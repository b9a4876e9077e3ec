//! Whether a pager got a firing, if Alertmanager has no notification log.
//!
//! The counters of the pager's type do not say which alerts a request was for. Suppose that an
//! alert fires at 10:00, and the read at 10:01 shows that a PagerDuty request has succeeded. That
//! was probably its page, so the evidence is `Success`. If another request has failed, either can
//! have been the page, and the evidence is `Mixed`.
//!
//! | From | When | To |
//! |---|---|---|
//! | `NotSent` | It begins before the previous firing's outcome is final | That firing's evidence |
//! | `NotSent`, `Lost` | A request succeeds | `Success`, or `Mixed` beside failures |
//! | `NotSent`, `Lost` | That success is read over 2m after the firing's end | `Lost` |
//! | `Success` | A request fails that can be its first page | `Mixed` |
//! | `Mixed` | A failure of its page would have recurred by now | `Success` |

use super::read::PagerRead;
use super::requests::{counted_from, has_failed_since, was_hanging};
use crate::confirm::failing::health::IntegrationHealth;
use crate::engine::backup::counted_results::CountedResults;
use crate::model::PageEvidence::{self, Logged, Lost, Mixed, NotSent, Success};
use crate::model::{FiringFacts, LostEvidence, Obstacle, PageStage};

/// Adds this read's counters to the `known` evidence. `earlier` is the alert's previous firing,
/// while its outcome is not final.
pub(super) fn updated(
    read: &PagerRead<'_>,
    reached: &PageStage,
    known: PageEvidence,
    obstacle: Option<Obstacle>,
    earlier: Option<&FiringFacts>,
) -> PageEvidence {
    let Some(pager) = read.entry.round.basis.counted(read.health) else { return known };
    let known = if known == NotSent { inherited(read, earlier) } else { known };
    let (Some(pager), Some(from)) = (pager, counted_from(read, reached)) else { return known };

    // While the alert fires, these results go back to its acceptance, even across a restart.
    let counted = match read.delivery {
        Some(delivery) if !read.has_ended() => delivery.counted,
        _ => CountedResults::default(),
    };
    let has_success = pager.succeeded_at >= from || counted.has_success;

    match known {
        NotSent | Lost(_) if has_success => after_first_success(read, pager, obstacle),
        Success if has_failed_since(read, from) && may_be_first_page(read) => Mixed,
        Mixed if counted.is_settled() || would_have_failed_again(read, pager) => Success,
        unchanged => unchanged,
    }
}

/// The evidence of a firing that has been read since its end. Only a request that was still under
/// way can change it.
pub(super) fn after_end(read: &PagerRead<'_>, known: PageEvidence) -> PageEvidence {
    match known {
        NotSent if may_be_late_retry(read) => Mixed,
        Success if was_hanging(read) && may_be_first_page(read) => Mixed,
        unchanged => unchanged,
    }
}

/// Alertmanager sends nothing new while the previous firing's incident is open, so a new firing
/// starts with what the counters showed about that one.
fn inherited(read: &PagerRead<'_>, earlier: Option<&FiringFacts>) -> PageEvidence {
    let is_new = read.firing.span.began_at >= read.entry.previous_at;
    let earlier = earlier.filter(|_| is_new).and_then(|facts| facts.page_to(&read.old.pager));
    match earlier.map(|page| page.evidence) {
        None | Some(Logged) => NotSent,
        Some(Lost(LostEvidence::LockedOut)) => Lost(LostEvidence::NotWatched),
        Some(evidence) => evidence,
    }
}

fn after_first_success(
    read: &PagerRead<'_>,
    pager: &IntegrationHealth,
    obstacle: Option<Obstacle>,
) -> PageEvidence {
    if read.now > read.until() + read.margins().late_read {
        // The request may have been sent long after the firing's end.
        Lost(LostEvidence::NotWatched)
    } else if obstacle == Some(Obstacle::FailedRequests) || may_still_fail(read, pager) {
        Mixed
    } else {
        Success
    }
}

/// Returns true if a failure in this read can be that of the firing's first page. A request that
/// hangs fails only at the next flush.
fn may_be_first_page(read: &PagerRead<'_>) -> bool {
    read.now <= read.flushed_by() + read.old.group_interval + read.margins().late_read
}

/// Returns true if a success in this read can be the retry of the firing's failed request.
fn may_be_late_retry(read: &PagerRead<'_>) -> bool {
    let Some(pager) = read.entry.round.basis.counted(read.health).flatten() else { return false };
    let was_retrying = pager.request_failed_at > pager.gave_up_at;
    let has_just_succeeded = pager.succeeded_at >= read.now;
    read.old.obstacle == Some(Obstacle::FailedRequests) && was_retrying && has_just_succeeded
}

/// Returns true if the last failure is so recent that whatever failed may fail again: a request at
/// its next retry, or a notification at the next flush.
fn may_still_fail(read: &PagerRead<'_>, pager: &IntegrationHealth) -> bool {
    let retried_by = pager.request_failed_at + read.margins().retries;
    let repeated_by = pager.failed_at + read.old.group_interval + read.margins().retries;
    read.until() < retried_by.max(repeated_by)
}

/// Returns true if tocsin has watched a whole flush of the alert without a failure. Alertmanager
/// repeats a failed notification at every flush, so this alert's has not failed.
fn would_have_failed_again(read: &PagerRead<'_>, pager: &IntegrationHealth) -> bool {
    let watched_for = read.until().since(read.entry.round.running_since);
    let whole_flush = read.old.group_interval.saturating_add(read.margins().retries);
    read.entry.error.is_none() && watched_for >= whole_flush && !may_still_fail(read, pager)
}
