//! Whether a pager got a firing.
//!
//! That the log does not list an alert proves nothing if tocsin was not watching. Suppose that
//! tocsin is down from 10:00 to 10:10. Alertmanager pages at 10:01, the alert ends at 10:03, and
//! the group's next notification replaces the log entry at 10:06. To call that firing unsent would
//! be wrong, so after such a *gap* its evidence is `Lost`.
//!
//! | From | When | To |
//! |---|---|---|
//! | any | The log has its page | `Logged`, which is final |
//! | `NotSent` | The reads had a gap | `Lost` |
//! | any other | The log shows that it is overdue | `NotSent` |
//!
//! Without the log, `counted_evidence` adds what Alertmanager's counters show.

use super::continuity::EntryRead;
use super::read::PagerRead;
use crate::confirm::basis::Basis;
use crate::confirm::delivery::ExpectedDelivery;
use crate::engine::backup::need::stored_evidence::LastSeen;
use crate::model::PageEvidence::{self, Logged, NotSent, Success};
use crate::model::{AtBackup, LostEvidence, Obstacle, PageStage};

/// The old evidence, unless a delivery is on record.
pub(super) fn recorded(read: &PagerRead<'_>) -> PageEvidence {
    if read.is_logged() {
        return Logged;
    }

    // A release before 0.7.0 stored only `LastSeen`, and no facts.
    match (read.old.evidence, read.last_seen) {
        (NotSent, Some(LastSeen::Paged(_))) => Logged,
        (NotSent, Some(LastSeen::NoFailureSeen(_))) => Success,
        (old, _) => old,
    }
}

/// The `recorded` evidence, given that a missing page proves something only without a gap.
pub(super) fn with_gaps(
    read: &PagerRead<'_>,
    recorded: PageEvidence,
    obstacle: Option<Obstacle>,
) -> PageEvidence {
    // The alert still fires, so the log would list it if it had ever been sent.
    let has_read_log = read.entry.error.is_none() && read.entry.round.basis.names_alerts();
    if has_read_log && read.is_overdue() {
        return NotSent;
    }

    match interruption(read).or_else(|| gap_in_reads(read, obstacle)) {
        Some(gap) => recorded.after_gap(gap),
        None => recorded,
    }
}

/// The `recorded` evidence of a firing that has been read since its end. If its late resolve is in the
/// log, that entry may have replaced the page's.
pub(super) fn after_end(read: &PagerRead<'_>, recorded: PageEvidence) -> PageEvidence {
    let stored = read.firing.facts.page_to(&read.old.pager);
    let was_late = stored.is_some_and(|page| page.stage == PageStage::Late);
    let resolved_at = read.own_delivery().and_then(ExpectedDelivery::resolved_at);
    if was_late && resolved_at > Some(read.until()) && may_be_replaced(read) {
        recorded.after_gap(LostEvidence::NotWatched)
    } else {
        recorded
    }
}

/// A time in which tocsin could not watch the firing at all. The most specific cause comes first.
fn interruption(read: &PagerRead<'_>) -> Option<LostEvidence> {
    if read.firing.facts.backup == AtBackup::LockedOut {
        return Some(LostEvidence::LockedOut);
    }

    // An Alertmanager that had the firing may have lost its newest log entries.
    let accepted_at = read.firing.span.accepted_at;
    if accepted_at.is_some() && accepted_at <= read.entry.stopped_by {
        return Some(LostEvidence::AlertmanagerStopped);
    }

    // The firing was due before the previous read, and yet is new to tocsin. Alertmanager may have
    // had it sooner.
    let arrived_late =
        read.old.stage == PageStage::GroupWait && read.due_at() < read.entry.previous_at;
    arrived_late.then_some(LostEvidence::NotWatched)
}

/// What a successful read can have missed. After a failed one, that is left to the next.
fn gap_in_reads(read: &PagerRead<'_>, obstacle: Option<Obstacle>) -> Option<LostEvidence> {
    let EntryRead { round, complete_at, error, .. } = read.entry;
    if error.is_some() {
        return None;
    }

    // The first read of the counters does not show when they rose.
    let is_first_read = complete_at.is_none();
    match round.basis {
        Basis::Counters => is_first_read.then_some(LostEvidence::NotWatched),
        Basis::Log => {
            // Unless an obstacle is known, only the counters tell a failed page from one that was
            // never attempted.
            let needs_counters = obstacle.is_none();
            let was_due = read.until() >= read.due_at();
            if (needs_counters && is_first_read && was_due) || may_be_replaced(read) {
                Some(LostEvidence::NotWatched)
            } else if needs_counters && read.has_ended() && !has_all_counters(read) {
                Some(LostEvidence::NoCounters)
            } else {
                None
            }
        }
    }
}

/// Returns true if the page's log entry can have come and gone between two reads. The group's next
/// entry replaces it after `group_interval`, and omits an alert that has ended or is muted.
fn may_be_replaced(read: &PagerRead<'_>) -> bool {
    let unread_since = read.entry.complete_at.unwrap_or_default().max(read.firing.span.began_at);
    let delivered_at = read.health.map(|pager| pager.delivered_at);
    let resolved_at = read.delivery.and_then(ExpectedDelivery::resolved_at);

    let has_new_entry = delivered_at.max(resolved_at) > Some(unread_since);
    has_new_entry && read.now.since(unread_since) >= read.old.group_interval
}

fn has_all_counters(read: &PagerRead<'_>) -> bool {
    read.entry.round.sources.iter().all(|(_, source)| source.counters.was_read_at(read.now))
}
