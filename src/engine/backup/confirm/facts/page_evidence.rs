//! Whether a pager got a firing.
//!
//! That the log does not list an alert proves nothing if tocsin was not watching. Suppose that
//! tocsin is down from 10:00 to 10:10. Alertmanager pages at 10:01, the alert ends at 10:03, and
//! the group's next notification replaces the log entry at 10:06. To call that firing unsent would
//! be wrong, so its evidence is `Lost`.
//!
//! | From | When | To |
//! |---|---|---|
//! | any | The log has its page | `Logged`, which is final |
//! | `NotSent` | A request may have gone unseen | `Lost` |
//! | any other | The log shows that it is overdue | `NotSent` |
//!
//! Without the log, the counters of the pager's type decide. They do not say which alerts a request
//! was for, so the best that they show is `Success`:
//!
//! | From | When | To |
//! |---|---|---|
//! | `NotSent` | It begins before the previous firing's outcome is final | That firing's evidence |
//! | `NotSent`, `Lost` | A request succeeds | `Success`, or `Mixed` beside failures |
//! | `NotSent`, `Lost` | That success is read over 2m after the firing's end | `Lost` |
//! | `Success` | A request fails that can be its first page | `Mixed` |
//! | `Mixed` | A failure of its page would have recurred by now | `Success` |

use super::continuity::EntryRead;
use super::read::PagerRead;
use crate::engine::backup::confirm::delivery::ExpectedDelivery;
use crate::engine::backup::failing::health::IntegrationHealth;
use crate::engine::backup::failing::without_log::CountedResults;
use crate::engine::backup::need::stored_evidence::LastSeen;
use crate::model::PageEvidence::{self, Logged, Lost, Mixed, NotSent, Success};
use crate::model::{AtBackup, FiringFacts, LostEvidence, Obstacle, PageStage};

/// The old evidence, unless a delivery is on record.
pub(super) fn recorded(read: &PagerRead<'_>) -> PageEvidence {
    match (read.last_seen, read.old.evidence) {
        _ if read.is_logged() => Logged,
        // A release before 0.7.0 stored only `LastSeen`, and no facts.
        (Some(LastSeen::Paged(_)), NotSent) => Logged,
        (Some(LastSeen::NoFailureSeen(_)), NotSent) => Success,
        (_, old) => old,
    }
}

/// A missing page proves something only if the reads had no gap.
pub(super) fn with_gaps(
    read: &PagerRead<'_>,
    recorded: PageEvidence,
    obstacle: Option<Obstacle>,
) -> PageEvidence {
    let has_read_log = read.entry.error.is_none() && !read.entry.round.by_counters;
    if has_read_log && read.is_overdue() {
        return NotSent;
    }
    gap(read, obstacle).map_or(recorded, |why| recorded.after_gap(why))
}

/// Why a request may have gone unseen.
fn gap(read: &PagerRead<'_>, obstacle: Option<Obstacle>) -> Option<LostEvidence> {
    let EntryRead { round, complete_at, stopped_by, error, previous_at, .. } = read.entry;
    let span = read.firing.span;
    if read.firing.facts.backup == AtBackup::LockedOut {
        return Some(LostEvidence::LockedOut);
    }
    if span.accepted_at.is_some() && span.accepted_at <= *stopped_by {
        return Some(LostEvidence::AlertmanagerStopped);
    }
    // Alertmanager may have had an old alert before tocsin.
    if read.old.stage == PageStage::GroupWait && read.due_at() < *previous_at {
        return Some(LostEvidence::NotWatched);
    }
    if error.is_some() {
        return None;
    }

    // The first read of the counters does not show when they rose. Even with the log, that can hide
    // a failed request.
    let may_hide_failure = obstacle.is_none() && read.until() >= read.due_at();
    if complete_at.is_none() && (round.by_counters || may_hide_failure) {
        return Some(LostEvidence::NotWatched);
    }
    if round.by_counters {
        return None;
    }

    // A group's next entry replaces the page's, and omits an alert that has ended or is muted.
    let unread_since = complete_at.unwrap_or_default().max(span.began_at);
    let logged_at = read
        .health
        .map(|it| it.delivered_at)
        .max(read.delivery.and_then(ExpectedDelivery::resolved_at));
    if read.now.since(unread_since) >= read.old.group_interval && logged_at > Some(unread_since) {
        return Some(LostEvidence::NotWatched);
    }

    let has_counters = round.sources.iter().all(|(_, it)| it.counters.was_read_at(read.now));
    (read.has_ended() && obstacle.is_none() && !has_counters).then_some(LostEvidence::NoCounters)
}

/// Applies the counters, where they stand in for the log.
pub(super) fn with_counters(
    read: &PagerRead<'_>,
    reached: &PageStage,
    watched: PageEvidence,
    obstacle: Option<Obstacle>,
    earlier: Option<&FiringFacts>,
) -> PageEvidence {
    if !read.entry.round.by_counters {
        return watched;
    }
    let known = if watched == NotSent { inherited(read, earlier) } else { watched };
    let (Some(health), Some(from)) = (read.health, read.counted_from(reached)) else {
        return known;
    };

    let counted = match read.delivery {
        Some(delivery) if !read.has_ended() => delivery.counted,
        _ => CountedResults::default(),
    };
    let has_success = health.succeeded_at >= from || counted.has_success;
    let has_failed = obstacle == Some(Obstacle::FailedRequests) || is_in_doubt(read, health);
    let is_read_late = read.now > read.until() + read.entry.round.fallback_after;

    match known {
        NotSent | Lost(_) if !has_success => known,
        NotSent | Lost(_) if is_read_late => Lost(LostEvidence::NotWatched),
        NotSent | Lost(_) if has_failed => Mixed,
        Success if read.has_failed_since(from) && may_be_first_page(read) => Mixed,
        Mixed if !counted.is_settled() && !is_cleared(read, health) => Mixed,
        _ => Success,
    }
}

/// The evidence of a firing that has been read since its end. Only a request that was still under
/// way can change it.
pub(super) fn after_end(read: &PagerRead<'_>, recorded: PageEvidence) -> PageEvidence {
    match recorded {
        NotSent if may_be_late_retry(read) => Mixed,
        Success if read.was_hanging() && may_be_first_page(read) => Mixed,
        _ => recorded,
    }
}

/// Alertmanager sends nothing new while the previous firing's incident is open, so a new firing
/// starts with what the counters showed about that one.
fn inherited(read: &PagerRead<'_>, earlier: Option<&FiringFacts>) -> PageEvidence {
    let is_new = read.firing.span.began_at >= read.entry.previous_at;
    let Some(earlier) = earlier.and_then(|it| it.at(&read.old.pager)) else { return NotSent };
    match earlier.evidence {
        _ if !is_new => NotSent,
        Logged => NotSent,
        Lost(LostEvidence::LockedOut) => Lost(LostEvidence::NotWatched),
        evidence => evidence,
    }
}

/// Returns true if a failure in this read can be that of the firing's first page. A request that
/// hangs fails only at the next flush.
fn may_be_first_page(read: &PagerRead<'_>) -> bool {
    read.now <= read.flushed_by() + read.old.group_interval + read.entry.round.fallback_after
}

/// Without the log: returns true if a success in this read can be the retry of the firing's failed
/// request.
fn may_be_late_retry(read: &PagerRead<'_>) -> bool {
    let Some(health) = read.health else { return false };
    read.entry.round.by_counters
        && read.old.obstacle == Some(Obstacle::FailedRequests)
        && health.succeeded_at >= read.now
        && health.request_failed_at > health.gave_up_at
}

/// Returns true if a failed request may still be retried, or a failed notification repeated.
fn is_in_doubt(read: &PagerRead<'_>, health: &IntegrationHealth) -> bool {
    let retry_gap = read.entry.round.fallback_after;
    read.until() < health.request_failed_at + retry_gap
        || read.until() < health.failed_at + read.old.group_interval + retry_gap
}

/// Returns true if a failure of this alert's notification would have been seen again by now.
fn is_cleared(read: &PagerRead<'_>, health: &IntegrationHealth) -> bool {
    let round = &read.entry.round;
    let watched_for = read.until().since(round.running_since);
    !is_in_doubt(read, health)
        && read.entry.error.is_none()
        && watched_for >= read.old.group_interval.saturating_add(round.fallback_after)
}
