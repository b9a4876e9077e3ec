//! Sums up a firing's states at all pagers in one `LastSeen`, which the engine stores.
//!
//! In an outage, the Alertmanagers cannot be asked what they have paged or muted. Suppose that an
//! alert is paged at 10:00, and all Alertmanagers die at 10:30. Without a record, tocsin would page
//! the backup at 10:32, as for an alert that no one knows of. With `LastSeen::Paged`, it withholds
//! that page until a cut-off Alertmanager would have resolved the incident.
//!
//! `LastSeen::Waiting` holds the start of the deadline, so that a restart of tocsin does not begin
//! the wait again.

use super::firing::ForwardedFiring;
use super::pagers::{PagerRouting, Role};
use crate::engine::backup::need::stored_evidence::{LastSeen, LastSeenChange};
use crate::model::{Confirmation, ConfirmationState, ConfirmationSubject, Timestamp};

/// The summaries that differ from the stored ones.
pub(super) fn changes<'a>(
    firings: impl Iterator<Item = &'a ForwardedFiring>,
    pagers: PagerRouting<'_>,
) -> Vec<LastSeenChange> {
    let mut firings = Vec::from_iter(firings);
    firings.sort_by_key(|firing| firing.forwarded.id);

    let mut changes = Vec::new();
    for at_entries in firings.chunk_by(|one, next| one.forwarded.id == next.forwarded.id) {
        let forwarded = &at_entries[0].forwarded;
        let Some(sequence) = forwarded.firing else { continue };
        let last_seen = last_seen(at_entries, pagers);
        if last_seen != forwarded.last_seen {
            changes.push(LastSeenChange { id: forwarded.id, firing: sequence.0, last_seen });
        }
    }
    changes
}

/// `at_entries` has the firing at each entry that has accepted it, and is not empty.
fn last_seen(at_entries: &[&ForwardedFiring], pagers: PagerRouting<'_>) -> Option<LastSeen> {
    let forwarded = &at_entries[0].forwarded;

    // A logged resolve holds until the alert is pushed again, even if the log forgets it.
    let ended = LastSeen::Ended(forwarded.alert.updated_at);
    if forwarded.last_seen == Some(ended) || at_entries.iter().any(|it| it.is_logged_as_resolved())
    {
        return Some(ended);
    }
    if at_entries.iter().any(|firing| firing.is_routed_otherwise) {
        return Some(LastSeen::RoutedOtherwise);
    }

    let mut summary = PagerSummary::default();
    for firing in at_entries {
        for known in &*firing.states {
            let role = pagers.role(&known.subject, &forwarded.alert.labels);
            if matches!(role, Role::Pager | Role::MissingPager) {
                summary.add(firing, known);
            } else if known.subject == ConfirmationSubject::Alert {
                // Its receivers are unknown, and may include a pager.
                summary.is_unknown |= matches!(known.state, ConfirmationState::Unknown(_));
            }
        }
    }
    summary.last_seen(forwarded.last_seen)
}

/// An alert's states at all of its pagers.
#[derive(Default)]
struct PagerSummary {
    /// The earliest log entry that confirms the alert at a pager.
    first_paged_at: Option<Timestamp>,
    /// The latest start of a deadline, at the pagers that have neither confirmed nor muted the
    /// alert.
    since: Option<Timestamp>,
    /// Whether any pager has yet to deliver the alert.
    is_waiting: bool,
    /// Whether any pager mutes it.
    is_muted: bool,
    /// Whether there is no evidence about any one pager.
    is_unknown: bool,
}

impl PagerSummary {
    fn add(&mut self, firing: &ForwardedFiring, known: &Confirmation) {
        match known.state {
            ConfirmationState::Unknown(_) => self.is_unknown = true,
            ConfirmationState::Muted(_) => self.is_muted = true,
            ConfirmationState::Confirmed { at } => {
                self.first_paged_at = Some(self.first_paged_at.unwrap_or(at).min(at));
            }
            _ => {
                let delivery =
                    firing.deliveries.iter().find(|it| it.expected.subject == known.subject);
                self.since = self.since.max(delivery.map(|it| it.deadline.stored_start()));

                // That nothing has failed does not show a page. It also takes a counted success.
                let counts_as_paged =
                    matches!(known.state, ConfirmationState::NoFailureSeen { .. })
                        && delivery.is_some_and(|it| it.counted.has_success);
                self.is_waiting |= !counts_as_paged;
            }
        }
    }

    fn last_seen(&self, stored: Option<LastSeen>) -> Option<LastSeen> {
        // One pager's page or mute must not withhold the backup's page while another pager has yet
        // to deliver.
        if self.is_waiting {
            return self.since.map(LastSeen::Waiting);
        }
        // An outage changes nothing about what was last seen.
        if self.is_unknown {
            return stored;
        }

        // No pager still waits. One that has a deadline has passed it with a counted success.
        let paged = match self.since {
            Some(since) => Some(LastSeen::NoFailureSeen(since)),
            None => self.first_paged_at.map(LastSeen::Paged),
        };
        if !self.is_muted {
            return paged;
        }
        if paged.is_some() { Some(LastSeen::PagedOrMuted) } else { Some(LastSeen::Muted) }
    }
}
