//! Sums up an alert's states at all entries in the mark that the fallback stores.

use super::firing::ForwardedFiring;
use super::pagers::PagerRouting;
use crate::engine::protection::fallback::evidence::Mark;
use crate::model::{AlertId, ConfirmationState, ConfirmationSubject, Timestamp};

/// The marks that have changed, each with the sequence number of its firing.
pub(super) fn changes<'a>(
    firings: impl Iterator<Item = &'a ForwardedFiring>,
    pagers: PagerRouting<'_>,
) -> Vec<(AlertId, u64, Option<Mark>)> {
    let mut firings = Vec::from_iter(firings);
    firings.sort_by_key(|firing| firing.forwarded.id);
    let mut changes = Vec::new();
    for at_entries in firings.chunk_by(|one, next| one.forwarded.id == next.forwarded.id) {
        let forwarded = &at_entries[0].forwarded;
        let Some(sequence) = forwarded.firing else { continue };
        let mark = mark(at_entries, pagers);
        if mark != forwarded.mark {
            changes.push((forwarded.id, sequence.0, mark));
        }
    }
    changes
}

/// `at_entries` has the firing at each entry that has accepted it, and is not empty.
fn mark(at_entries: &[&ForwardedFiring], pagers: PagerRouting<'_>) -> Option<Mark> {
    let forwarded = &at_entries[0].forwarded;
    let ended = Mark::Ended(forwarded.alert.updated_at);
    if forwarded.mark == Some(ended) || at_entries.iter().any(|it| it.is_logged_as_resolved()) {
        return Some(ended);
    }
    if at_entries.iter().any(|firing| firing.is_routed_otherwise) {
        return Some(Mark::RoutedOtherwise);
    }
    let mut first_paged_at: Option<Timestamp> = None;
    let mut is_muted = false;
    let mut is_unknown = false;
    // The latest start of a deadline at the pagers that have neither confirmed nor muted it.
    let mut since = None;
    let mut is_waiting = false;
    for (firing, known) in
        at_entries.iter().flat_map(|it| it.states.iter().map(move |known| (it, known)))
    {
        let tracked = firing.subjects.iter().find(|it| it.expected.subject == known.subject);
        let start = tracked.map(|tracked| tracked.deadline.stored_start());
        let is_pager = match &known.subject {
            ConfirmationSubject::Integration(id) => pagers.is_pager(id, &forwarded.alert.labels),
            ConfirmationSubject::Pager => true,
            ConfirmationSubject::Receiver(_) | ConfirmationSubject::Alert => false,
        };
        match known.state {
            ConfirmationState::Unknown(_) => {
                is_unknown |= is_pager || known.subject == ConfirmationSubject::Alert;
            }
            _ if !is_pager => {}
            ConfirmationState::Confirmed { at } => {
                first_paged_at = Some(first_paged_at.map_or(at, |first| first.min(at)));
            }
            ConfirmationState::Muted(_) => is_muted = true,
            ConfirmationState::NoFailureSeen { .. } => {
                since = since.max(start);
                is_waiting |= !tracked.is_some_and(|tracked| tracked.tally.has_success);
            }
            _ => {
                since = since.max(start);
                is_waiting = true;
            }
        }
    }
    if is_waiting {
        return since.map(Mark::Waiting);
    }
    // An outage changes nothing about what was last seen.
    if is_unknown {
        return forwarded.mark;
    }
    let paged = since.map(Mark::NoFailureSeen).or_else(|| first_paged_at.map(Mark::Paged));
    match (paged, is_muted) {
        (paged, false) => paged,
        (Some(_), true) => Some(Mark::PagedOrMuted),
        (None, true) => Some(Mark::Muted),
    }
}
