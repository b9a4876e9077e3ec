//! Decides at the end of a round of reads whether an alert has missed its deadline at one
//! integration.
//!
//! An alert becomes overdue only if all of these hold:
//!
//! - No log entry confirms it.
//! - Every Alertmanager that is not down was asked for a *listing* of the alert after the deadline,
//!   and none mutes it. Suppose that the deadline is 10:07:30, and one replica last responded at
//!   10:07. That one may have paged since.
//! - It certainly still fires.
//! - Without the log, Alertmanager has also counted failures.

use std::sync::Arc;
use std::time::Duration;

use super::{ExpectedDelivery, WaitState};
use crate::confirm::deadline::{self, DeadlineKind, Start};
use crate::confirm::listing::summary::{ListingSummary, Unmuted};
use crate::confirm::liveness::Liveness;
use crate::confirm::pagers::Role;
use crate::confirm::round::Round;
use crate::confirm::state::{self, DeadlineCheck, Mute, RoundFacts};
use crate::engine::backup::counted_results::Failures;
use crate::engine::backup::forwarded::ForwardedAlert;
use crate::model::{ConfirmationState, Timestamp};

/// What the Alertmanagers listed in a round that asked about the alert.
pub(in crate::confirm) struct ListingEvidence<'a> {
    pub(in crate::confirm) summary: ListingSummary,
    /// Whether the listing shows a time interval that has ended. Alertmanager updates that only at
    /// the group's next flush.
    pub(in crate::confirm) is_mute_stale: bool,
    /// How long the alert had been resolved before this firing.
    pub(in crate::confirm) resolved_for: Duration,
    /// Picks the deadline of an unmuted alert, which depends on when its mute ended.
    pub(in crate::confirm) deadline_kind: &'a dyn Fn(&ExpectedDelivery, &Unmuted) -> DeadlineKind,
}

impl ExpectedDelivery {
    /// Ends the round. Returns the new state, and the push URL of the Alertmanager that shows it,
    /// if one stands out.
    pub(in crate::confirm) fn advance(
        &mut self,
        role: Role,
        forwarded: &ForwardedAlert,
        listing: Option<ListingEvidence<'_>>,
        round: &Round<'_>,
    ) -> (ConfirmationState, Option<Arc<str>>) {
        let mut check = match listing {
            Some(listing) => self.apply_listings(listing, forwarded, round),
            None => DeadlineCheck::Open,
        };
        if self.counted.is_settled() {
            check = DeadlineCheck::NoFailureSeen;
        }

        let facts = RoundFacts {
            role,
            accepted_at: forwarded.acceptance.earliest(),
            deadline: self.deadline.ends_at(&self.expected, round),
            confirmed_by: self.confirmation(round),
            mute: self.mute(),
            check,
        };
        let missed = match self.wait_state {
            WaitState::Overdue { deadline } => Some(deadline),
            // The history stores an unknown deadline as zero.
            WaitState::StillOverdue => Some(Timestamp::ZERO),
            WaitState::Waiting | WaitState::Muted(_) => None,
        };
        let (state, url) = state::next(missed, facts);

        // The alert has become overdue, or has ceased to be.
        match (missed, state.missed_deadline()) {
            (None, Some(deadline)) => self.wait_state = WaitState::Overdue { deadline },
            (Some(_), None) => self.wait_state = WaitState::Waiting,
            _ => {}
        }
        (state, url)
    }

    /// Applies what the Alertmanagers have listed. Only a listing without a mute can show a missed
    /// deadline.
    fn apply_listings(
        &mut self,
        listing: ListingEvidence<'_>,
        forwarded: &ForwardedAlert,
        round: &Round<'_>,
    ) -> DeadlineCheck {
        let ListingEvidence { summary, is_mute_stale, resolved_for, deadline_kind } = listing;
        let length = deadline::length(&self.expected, round);

        match summary {
            ListingSummary::Muted(url, cause) => {
                let wait = if is_mute_stale {
                    round.margins.mute_recheck
                } else {
                    round.basis.mute_recheck(length, &round.margins)
                };
                let recheck_at = round.began_at + wait;
                self.set_muted(Mute { url, cause, recheck_at }, round.began_at);
                DeadlineCheck::Open
            }
            ListingSummary::NoEvidence(unknown) => {
                self.mute_unknown_since.get_or_insert(round.began_at);
                unknown.map_or(DeadlineCheck::Open, DeadlineCheck::Unknown)
            }
            ListingSummary::NotAsked => {
                self.end_unknown_mute(length, round);
                DeadlineCheck::Open
            }
            ListingSummary::Unmuted(unmuted) => {
                self.set_unmuted(round);
                self.set_deadline_kind(deadline_kind(self, &unmuted));
                self.end_unknown_mute(length, round);

                // The listed `startsAt` shows whether another replica of the rule engine kept the
                // alert firing. An older page then still counts.
                if let Some(earliest) = unmuted.starts_at {
                    let excess = resolved_for.saturating_sub(length);
                    self.evidence.check_replicas(earliest, forwarded.alert.starts_at, excess);
                }
                self.check_deadline(unmuted, forwarded, round)
            }
        }
    }

    const fn set_deadline_kind(&mut self, kind: DeadlineKind) {
        // Keep the first `noticed_at`, or each round would postpone the deadline.
        if self.has_failing_pager() && matches!(kind, DeadlineKind::FailingPager { .. }) {
            return;
        }
        self.deadline.kind = kind;
    }

    /// Decides whether an alert that no Alertmanager mutes has missed its deadline.
    fn check_deadline(
        &mut self,
        unmuted: Unmuted,
        forwarded: &ForwardedAlert,
        round: &Round<'_>,
    ) -> DeadlineCheck {
        self.presence.update(unmuted.starts_at.is_some(), round);
        // Only the Alertmanagers get a resolve that is sent while tocsin is down.
        let starts_at = self.deadline.starts_at(&self.expected, round).max(round.own_startup);
        let liveness = self.presence.liveness(forwarded, self.evidence.resolved_at(), starts_at);
        if liveness == Liveness::MayHaveEnded {
            // Alertmanager does not notify an alert that has ended, so a page could be false.
            self.deadline.restart(Start::MayHaveEnded, round);
        }

        let deadline = self.deadline.ends_at(&self.expected, round);
        let is_undelivered =
            liveness == Liveness::Live && !unmuted.is_in_doubt && !self.is_confirmed(round);
        if is_undelivered {
            // The listing's time counts, not the round's: an Alertmanager that has not been read
            // since the deadline may have paged.
            let absent_until = self.deadline.see_absent(unmuted.listed_at);
            if absent_until >= deadline {
                return self.past_deadline(deadline, absent_until, forwarded, round);
            }
        }

        match unmuted.unknown {
            // Before the deadline, the missing evidence would change nothing.
            Some(failure) if deadline <= round.began_at => DeadlineCheck::Unknown(failure),
            _ => DeadlineCheck::Open,
        }
    }

    /// Judges an unconfirmed alert after its deadline. Without the log, every alert is unconfirmed,
    /// so it is overdue only with a counted failure.
    fn past_deadline(
        &mut self,
        deadline: Timestamp,
        absent_until: Timestamp,
        forwarded: &ForwardedAlert,
        round: &Round<'_>,
    ) -> DeadlineCheck {
        let needs_failure = !round.basis.names_alerts() && self.expected.integration().is_some();
        let has_failure = self.has_failing_pager() || self.counted.failures == Failures::Repeated;
        // Alertmanager does not retry an event that has timed out, so no more failures can come.
        if !needs_failure || has_failure || self.is_overdue() || forwarded.is_timed_out_event() {
            return DeadlineCheck::Missed(deadline);
        }

        // tocsin stops watching an alert whose failures are `Settled`. So it first waits until even
        // a hanging request would have failed twice.
        if !self.may_hide_failure && absent_until >= self.deadline.settles_at(&self.expected, round)
        {
            self.counted.failures = Failures::Settled;
        }
        DeadlineCheck::NoFailureSeen
    }
}
