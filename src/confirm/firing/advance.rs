//! Takes a firing through the end of a round of reads.
//!
//! An alert without a log entry may only be muted, and then must not page the backup. So after the
//! logs, tocsin asks the Alertmanagers for a *listing* of the alert, which shows its mutes. A round
//! calls, in order:
//!
//! 1. `update_purpose`, which decides whether a listing is needed, and how urgently.
//! 2. `conclude`, which passes the listings to each expected delivery, and collects the new states.
//! 3. `due_at`, which says from when the next rounds should come sooner.

use std::sync::Arc;
use std::time::Duration;

use super::{ForwardedFiring, RoundPass};
use crate::confirm::delivery::ExpectedDelivery;
use crate::confirm::delivery::overdue::ListingEvidence;
use crate::confirm::failing::entry::EntryHealth;
use crate::confirm::listing::answers::Purpose;
use crate::confirm::listing::finding::Finding;
use crate::confirm::listing::summary::{ListingSummary, Unmuted};
use crate::confirm::pagers::{PagerRouting, Role};
use crate::confirm::round::Round;
use crate::engine::backup::need::stored_evidence::LastSeen;
use crate::model::{Confirmation, ConfirmationState, ConfirmationSubject, Timestamp, UpstreamMute};

impl ForwardedFiring {
    /// Decides whether, and why, this round asks the Alertmanagers if they mute the alert.
    pub(in crate::confirm) fn update_purpose(
        &mut self,
        pagers: PagerRouting<'_>,
        health: &EntryHealth,
        round: &Round<'_>,
    ) {
        self.purpose = None;
        for delivery in &mut self.deliveries {
            delivery.prepare(
                &self.labels,
                health.of(delivery.expected.integration()),
                pagers.has_backup,
                round,
            );
            if !delivery.is_asking {
                continue;
            }

            self.purpose =
                match pagers.role(&delivery.expected.subject, &self.forwarded.alert.labels) {
                    Role::Pager | Role::MissingPager => Some(Purpose::Paging),
                    Role::NotPager | Role::Nobody => self.purpose.or(Some(Purpose::Views)),
                };
        }
    }

    /// Advances the deliveries that belong to this pass. Returns the states at all subjects.
    pub(in crate::confirm) fn conclude(&mut self, pass: &RoundPass<'_>) -> Vec<Confirmation> {
        self.was_paged |= self.forwarded.last_seen.is_some_and(LastSeen::counts_as_paged);
        self.update_routed_otherwise(&pass.round);

        // No configuration has ever been read, so the alert as a whole is unknown.
        if self.deliveries.is_empty()
            && let Some((url, reason)) = pass.entry_failure.clone()
        {
            let state = ConfirmationState::Unknown(reason);
            return vec![Confirmation::new(url, ConfirmationSubject::Alert, state)];
        }

        let mut states = Vec::with_capacity(self.deliveries.len());
        let mut deliveries = std::mem::take(&mut self.deliveries);
        for delivery in &mut deliveries {
            let is_for_views = delivery.is_asking && self.purpose == Some(Purpose::Views);
            let purpose = if is_for_views { Purpose::Views } else { Purpose::Paging };
            if purpose == pass.purpose {
                states.push(self.advance(delivery, pass));
            } else {
                // The other pass of the round advances this delivery.
                let subject = &delivery.expected.subject;
                states.extend(self.states.iter().find(|known| known.subject == *subject).cloned());
            }
        }
        self.deliveries = deliveries;
        states
    }

    /// When the counters could first show that a pager has failed to deliver the alert.
    pub(in crate::confirm) fn due_at(&self, pass: &RoundPass<'_>) -> Option<Timestamp> {
        let labels = &self.forwarded.alert.labels;
        let due = self.deliveries.iter().filter_map(|delivery| {
            let due_at = delivery.due_at(&pass.round)?;
            let integration = delivery.expected.integration()?;
            let is_watched =
                pass.health_of(delivery)?.is_counted() && pass.pagers.is_pager(integration, labels);
            is_watched.then_some(due_at)
        });
        due.min()
    }

    /// One Alertmanager that lists unexpected receivers is enough. Without a listing, the last
    /// result stays.
    fn update_routed_otherwise(&mut self, round: &Round<'_>) {
        let sources = round.sources.iter().map(|(_, source)| source);
        let listed = sources.filter_map(|source| source.routes_otherwise(&self.labels, self.hash));
        self.is_routed_otherwise = listed.max().unwrap_or(self.is_routed_otherwise);
    }

    /// Ends the round for one subject.
    fn advance(&mut self, delivery: &mut ExpectedDelivery, pass: &RoundPass<'_>) -> Confirmation {
        let subject = delivery.expected.subject.clone();
        let role = pass.pagers.role(&subject, &self.forwarded.alert.labels);

        let deadline_kind = |delivery: &ExpectedDelivery, listed: &Unmuted| {
            self.deadline_kind(delivery, role, listed, pass)
        };
        let listing = delivery.is_asking.then(|| {
            let summary = self.summarize_listings(&subject, pass);
            let receiver = subject.integration().map(|id| &*id.receiver);
            let is_mute_stale = matches!(summary, ListingSummary::Muted(_, UpstreamMute::Time(_)))
                && pass.copied.mute(&self.labels, receiver, pass.round.began_at).is_none();
            ListingEvidence {
                summary,
                is_mute_stale,
                resolved_for: self.resolved_for(),
                deadline_kind: &deadline_kind,
            }
        });

        let (state, url) = delivery.advance(role, &self.forwarded, listing, &pass.round);
        self.was_paged |=
            role == Role::Pager && matches!(state, ConfirmationState::Confirmed { .. });

        let url = url.unwrap_or_else(|| Arc::clone(&pass.entry_url));
        self.with_failures(Confirmation::new(url, subject, state), delivery, pass)
    }

    /// What the Alertmanagers list about the alert at one subject.
    fn summarize_listings(
        &self,
        subject: &ConfirmationSubject,
        pass: &RoundPass<'_>,
    ) -> ListingSummary {
        let receiver = subject.integration().map(|id| &*id.receiver);
        let copied = || self.copied_finding(subject, pass);
        let mut summary =
            ListingSummary::of(&self.labels, self.hash, receiver, copied, &pass.round);

        // An alert is not misrouted while an entry that cannot be read may route it to a pager.
        if *subject == ConfirmationSubject::Pager
            && let Some(other_entry) = pass.pagers.unknown_entry(&self.forwarded.alert.labels)
        {
            summary.doubt(other_entry);
        }

        match summary {
            // All Alertmanagers of the entry are down.
            ListingSummary::NoEvidence(None) => {
                ListingSummary::NoEvidence(pass.entry_failure.clone())
            }
            summary => summary,
        }
    }

    /// What tocsin's copy of the inhibition rules and time intervals shows, if the copy may stand
    /// in for an Alertmanager that cannot list the alert.
    fn copied_finding(
        &self,
        subject: &ConfirmationSubject,
        pass: &RoundPass<'_>,
    ) -> Option<Finding> {
        // The copy cannot see an inhibiting alert from another Prometheus, and could page for a
        // muted alert. So it is used only if the page is already in doubt.
        let pager = pass.health.of(subject.integration());
        let has_failure =
            pager.is_some_and(|pager| pager.is_failing() || pager.suspected_at().is_some());
        let is_misrouted = *subject == ConfirmationSubject::Pager;
        if !has_failure && !is_misrouted {
            return None;
        }

        let receiver = subject.integration().map(|id| &*id.receiver);
        if let Some(mute) = pass.copied.mute(&self.labels, receiver, pass.round.began_at) {
            return Some(Finding::Muted(mute));
        }
        let starts_at = self.forwarded.alert.starts_at;
        Some(Finding::Listed { starts_at, group_age: Duration::ZERO })
    }
}
