//! One firing at one entry of `alerting.alertmanagers`: which integrations should get it, and which
//! deadline applies at each.
//!
//! The normal deadline is 7m30s with default timers, because the alert may have to wait for its
//! group's next flush, and then for retries. Without this file's other deadlines, every alert would
//! wait that long for a pager that is known to be broken.
//!
//! Alertmanager counts failures by integration type. If two receivers use PagerDuty, a failure
//! makes both pagers *suspect*, and only a missing log entry shows which one is *failing*.
//!
//! | An unmuted alert is accepted at 10:00 | Overdue from |
//! |---|---|
//! | Its pager is failing | 10:01:15 |
//! | It is the first of its group, and a failure since 10:00 makes its pager suspect | 10:01:15 |
//! | It joins a group whose flush at 10:03 makes its pager suspect | 10:03:45 |
//! | It must page, and no route leads to a pager | 10:02:30 |
//! | Its pager has just delivered another alert, or none of the above applies | 10:07:30 |
//!
//! The third row needs a log entry that shows the group's flushes (`groups::schedule`), and
//! counters that include only pagers.

mod reports;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use super::deadline::{DeadlineKind, delivery_time};
use super::delivery::{ExpectedDelivery, ListingEvidence};
use super::expectation::{Expectation, Expectations, expected};
use super::forwarded::ForwardedAlert;
use super::groups::Groups;
use super::groups::schedule::Schedule;
use super::listing::answers::Purpose;
use super::listing::copied_mutes::CopiedInhibitors;
use super::listing_summary::{ListingSummary, Unmuted};
use super::log_evidence::{LogMention, MentionKind};
use super::pagers::{PagerRouting, ReadFailure};
use super::round::Round;
use super::source::Finding;
use super::state::Role;
use crate::engine::backup::failing::health::{EntryHealth, IntegrationHealth};
use crate::engine::backup::failing::without_log::CountedResults;
use crate::engine::backup::need::stored_evidence::{AtPager, LastSeen};
use crate::engine::dispatch::nflog::alert_hash;
use crate::engine::routing::plan::Plan;
use crate::model::{
    Confirmation, ConfirmationState, ConfirmationSubject, IntegrationId, LabelSet, Timestamp,
    UpstreamMute,
};

/// An alert's latest firing that the Alertmanagers have accepted. Every change from resolved or
/// timed out to firing begins a new one.
#[derive(Debug)]
pub(super) struct ForwardedFiring {
    pub(super) forwarded: ForwardedAlert,
    /// The alert's labels as the Alertmanagers receive them, after relabeling.
    pub(super) labels: LabelSet,
    /// The hash of `labels`, by which the notification log lists the alert.
    pub(super) hash: u64,
    /// A log entry from this time on belongs to this firing.
    pub(super) fired_at: Timestamp,
    /// The last round in which the alert was firing.
    pub(super) seen_firing_at: Timestamp,
    /// The last time that the alert was resolved for longer than a deadline. Few alerts have one.
    pub(super) pause: Option<Box<Range<Timestamp>>>,
    /// Whether an Alertmanager last listed the alert with other receivers than its configuration
    /// shows.
    pub(super) is_routed_otherwise: bool,
    /// Whether a pager of any entry has confirmed this firing.
    was_paged: bool,
    /// Whether no log has been read since the firing began.
    pub(super) is_unread: bool,
    /// Why this round asks the Alertmanagers whether they mute the alert, if it does.
    pub(super) purpose: Option<Purpose>,
    /// Whether `route` has run for this firing.
    pub(super) is_routed: bool,
    /// One for each *subject* of the alert, sorted by it. A subject is an integration, a receiver
    /// without integrations, or the missing pager of a misrouted alert. Empty until an
    /// Alertmanager's configuration is known.
    pub(super) deliveries: Box<[ExpectedDelivery]>,
    /// The state at each subject, as of the last round.
    pub(super) states: Arc<[Confirmation]>,
}

/// What the alerts of an entry share in one of a round's two passes. The first pass decides the
/// pages, and the second only what the views show, so that a slow response about chat delays no
/// page.
#[derive(Debug)]
pub(super) struct RoundPass<'a> {
    pub(super) purpose: Purpose,
    pub(super) round: Round<'a>,
    pub(super) pagers: PagerRouting<'a>,
    pub(super) health: &'a EntryHealth,
    pub(super) groups: Groups<'a>,
    /// The inhibition rules and time intervals, for alerts that the Alertmanagers cannot list.
    pub(super) copied: CopiedInhibitors<'a>,
    /// The push URL that stands for the entry.
    pub(super) entry_url: Arc<str>,
    /// Set if none of the entry's Alertmanagers can be read.
    pub(super) entry_failure: Option<ReadFailure>,
}

impl ForwardedFiring {
    pub(super) fn new(forwarded: ForwardedAlert, labels: LabelSet) -> Self {
        let accepted_at = forwarded.accepted_at;
        Self {
            fired_at: if accepted_at.is_zero() { forwarded.alert.starts_at } else { accepted_at },
            hash: alert_hash(&labels),
            labels,
            seen_firing_at: Timestamp::ZERO,
            pause: None,
            is_routed_otherwise: forwarded.last_seen == Some(LastSeen::RoutedOtherwise),
            was_paged: false,
            is_unread: true,
            purpose: None,
            is_routed: false,
            deliveries: Box::default(),
            states: Arc::default(),
            forwarded,
        }
    }

    /// Takes the alert as it is at the start of a round. It may have begun another firing.
    pub(super) fn update(&mut self, alert: ForwardedAlert, round: &Round<'_>) {
        if alert.firing.is_none() || alert.firing == self.forwarded.firing {
            // After a restart, a lagging Alertmanager's acceptance is not the first.
            let accepted_at = alert.accepted_at.min(self.forwarded.accepted_at);
            self.forwarded = ForwardedAlert { accepted_at, ..alert };
            return;
        }

        let ended_at = self.forwarded.alert.ends_at.min(alert.accepted_at);
        let mut deliveries = std::mem::take(&mut self.deliveries);
        for delivery in &mut deliveries {
            delivery.refire(ended_at, &alert, round);
        }
        *self = Self { deliveries, ..Self::new(alert, self.labels.clone()) };
    }

    pub(super) fn is_firing(&self) -> bool {
        self.forwarded.firing.is_some()
    }

    pub(super) fn resolved_for(&self) -> Duration {
        self.pause.as_ref().map_or(Duration::ZERO, |pause| pause.end.since(pause.start))
    }

    /// Routes the alert. If its integrations or timers have changed, every deadline starts over.
    pub(super) fn route(
        &mut self,
        plans: &[Arc<Plan>],
        pagers: PagerRouting<'_>,
        shared: &mut Expectations,
        round: &Round<'_>,
    ) {
        let is_misrouted = pagers.is_misrouted(plans, &self.labels, &self.forwarded.alert.labels);
        let expected = expected(plans, &self.labels, is_misrouted, shared, round.began_at);
        self.is_routed = true;
        if self.deliveries.iter().map(|delivery| &delivery.expected).eq(&expected) {
            return;
        }

        if self.deliveries.is_empty() {
            self.track_first_routes(expected, round);
            self.recall_page(pagers, round);
        } else {
            self.track_changed_routes(expected, round);
        }
    }

    /// Creates the deliveries, and restores what the engine has stored about each.
    fn track_first_routes(&mut self, expected: Vec<Arc<Expectation>>, round: &Round<'_>) {
        let forwarded = &self.forwarded;
        let since = forwarded.waiting_since(round.own_startup);
        let stored_at = |it: &Expectation| {
            forwarded.at_pagers.iter().find(|at| it.integration() == Some(&at.pager))
        };
        // Unless it is known where the alert is overdue, it is so at every subject. Otherwise a
        // restart would withdraw the backup's page.
        let is_located = expected.iter().any(|it| stored_at(it).is_some_and(|at| at.is_overdue));

        let mut deliveries = Vec::with_capacity(expected.len());
        for expected in expected {
            let stored = stored_at(&expected);
            let is_overdue =
                forwarded.is_overdue && (!is_located || stored.is_some_and(|it| it.is_overdue));
            let mut delivery =
                ExpectedDelivery::new(expected, forwarded.accepted_at, since, is_overdue);
            if let Some(stored) = stored {
                delivery.counted = stored.counted;
            } else {
                delivery.counted.has_success =
                    matches!(forwarded.last_seen, Some(LastSeen::NoFailureSeen(_)));
            }
            deliveries.push(delivery);
        }
        self.deliveries = deliveries.into();
    }

    /// Replaces the deliveries after a reload. Those that remain keep their evidence, and every
    /// deadline restarts.
    fn track_changed_routes(&mut self, expected: Vec<Arc<Expectation>>, round: &Round<'_>) {
        // A reload delivers nothing, so an overdue alert is overdue at its new subjects too.
        let is_overdue = self.is_overdue() == Some(true);
        let accepted_at = self.forwarded.accepted_at;
        let mut old = std::mem::take(&mut self.deliveries).into_vec();

        let mut deliveries = Vec::with_capacity(expected.len());
        for expected in expected {
            let known = old.iter().position(|old| old.expected.subject == expected.subject);
            let mut delivery = match known {
                Some(position) => old.swap_remove(position),
                None => ExpectedDelivery::new(
                    Arc::clone(&expected),
                    accepted_at,
                    round.began_at,
                    is_overdue,
                ),
            };
            delivery.reroute(expected, round);
            deliveries.push(delivery);
        }
        self.deliveries = deliveries.into();
    }

    /// Confirms a firing that was paged before tocsin's startup. The log may no longer show that
    /// page.
    fn recall_page(&mut self, pagers: PagerRouting<'_>, round: &Round<'_>) {
        let Some(LastSeen::Paged(at)) = self.forwarded.last_seen else { return };
        let accepted_at = self.forwarded.accepted_at;
        let is_restored = accepted_at.is_zero();
        // An earlier firing's page must not stand in for this one's.
        if !is_restored || at < self.fired_at {
            return;
        }

        let url = round.sources.first().map_or_else(Arc::default, |(url, _)| Arc::clone(url));
        for delivery in &mut self.deliveries {
            let labels = &self.forwarded.alert.labels;
            if role(&delivery.expected.subject, labels, pagers) == Role::Pager {
                let mention = LogMention { url: Arc::clone(&url), at, kind: MentionKind::Notified };
                delivery.observe(mention, true, accepted_at, round);
            }
        }
    }

    /// Returns true if a log lists the alert as resolved since its last push was accepted.
    pub(super) fn is_logged_as_resolved(&self) -> bool {
        if self.forwarded.is_awaited {
            return false;
        }

        let pushed_at = self.forwarded.alert.updated_at.max(self.forwarded.accepted_at);
        self.deliveries.iter().filter_map(ExpectedDelivery::resolved_at).any(|at| at > pushed_at)
    }

    pub(super) fn at(&mut self, integration: &IntegrationId) -> Option<&mut ExpectedDelivery> {
        self.deliveries
            .iter_mut()
            .find(|delivery| delivery.expected.integration() == Some(integration))
    }

    /// Decides whether, and why, this round asks the Alertmanagers if they mute the alert.
    pub(super) fn update_purpose(
        &mut self,
        pagers: PagerRouting<'_>,
        health: &EntryHealth,
        round: &Round<'_>,
    ) {
        self.purpose = None;
        for delivery in &mut self.deliveries {
            delivery.prepare(&self.labels, health.of(delivery.expected.integration()), round);
            if !delivery.is_asking {
                continue;
            }

            match role(&delivery.expected.subject, &self.forwarded.alert.labels, pagers) {
                Role::Pager | Role::MissingPager => self.purpose = Some(Purpose::Paging),
                Role::NotPager | Role::Nobody => {
                    self.purpose = self.purpose.or(Some(Purpose::Views))
                }
            }
        }
    }

    /// When the counters could first show that a pager has failed to deliver the alert.
    pub(super) fn due_at(&self, pass: &RoundPass<'_>) -> Option<Timestamp> {
        let labels = &self.forwarded.alert.labels;
        let due = self.deliveries.iter().filter_map(|delivery| {
            let at = delivery.due_at(&pass.round)?;
            let id = delivery.expected.integration()?;
            let is_watched =
                pass.health.of(Some(id))?.is_counted() && pass.pagers.is_pager(id, labels);
            is_watched.then_some(at)
        });
        due.min()
    }

    /// Advances the deliveries that belong to this pass. Returns the states at all subjects.
    pub(super) fn conclude(&mut self, pass: &RoundPass<'_>) -> Vec<Confirmation> {
        self.was_paged |= self.forwarded.last_seen.is_some_and(LastSeen::counts_as_paged);
        let mut states = Vec::with_capacity(self.deliveries.len());
        if self.deliveries.is_empty()
            && let Some((url, reason)) = pass.entry_failure.clone()
        {
            let state = ConfirmationState::Unknown(reason);
            states.push(Confirmation::new(url, ConfirmationSubject::Alert, state));
        }

        let sources = pass.round.sources.iter();
        let listed = sources.filter_map(|(_, it)| it.routes_otherwise(&self.labels, self.hash));
        self.is_routed_otherwise = listed.max().unwrap_or(self.is_routed_otherwise);

        let mut deliveries = std::mem::take(&mut self.deliveries);
        for delivery in &mut deliveries {
            let is_for_views = delivery.is_asking && self.purpose == Some(Purpose::Views);
            let purpose = if is_for_views { Purpose::Views } else { Purpose::Paging };
            if purpose == pass.purpose {
                states.push(self.advance(delivery, pass));
            } else {
                // The other pass of the round advances this delivery.
                let subject = &delivery.expected.subject;
                states.extend(self.states.iter().find(|it| it.subject == *subject).cloned());
            }
        }
        self.deliveries = deliveries;
        states
    }

    /// Ends the round for one subject.
    fn advance(&mut self, delivery: &mut ExpectedDelivery, pass: &RoundPass<'_>) -> Confirmation {
        let subject = delivery.expected.subject.clone();
        let role = role(&subject, &self.forwarded.alert.labels, pass.pagers);
        let deadline_kind =
            |it: &ExpectedDelivery, listed: &Unmuted| self.deadline_kind(it, role, listed, pass);
        let answer = delivery.is_asking.then(|| {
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

        let (state, url) = delivery.advance(role, &self.forwarded, answer, &pass.round);
        self.was_paged |=
            role == Role::Pager && matches!(state, ConfirmationState::Confirmed { .. });

        let url = url.unwrap_or_else(|| Arc::clone(&pass.entry_url));
        self.with_failures(Confirmation::new(url, subject, state), delivery, pass)
    }

    /// Which deadline applies to an alert that no Alertmanager mutes.
    fn deadline_kind(
        &self,
        delivery: &ExpectedDelivery,
        role: Role,
        listed: &Unmuted,
        pass: &RoundPass<'_>,
    ) -> DeadlineKind {
        // A restarted Alertmanager may mute the alert as soon as it has it again.
        if listed.starts_at.is_none() && !self.forwarded.is_abandoned() {
            return DeadlineKind::Normal;
        }

        match role {
            Role::Pager if self.is_pager_failing(delivery, listed, pass) => {
                DeadlineKind::FailingPager { noticed_at: pass.round.began_at }
            }
            Role::MissingPager => {
                // A firing from before tocsin's startup may have been paged.
                let may_be_paged = self.was_paged || self.forwarded.accepted_at.is_zero();
                if may_be_paged { DeadlineKind::Normal } else { DeadlineKind::Misrouted }
            }
            Role::Pager | Role::NotPager | Role::Nobody => DeadlineKind::Normal,
        }
    }

    /// Returns true if the pager is known to fail, or this alert shows that it does.
    fn is_pager_failing(
        &self,
        delivery: &ExpectedDelivery,
        listed: &Unmuted,
        pass: &RoundPass<'_>,
    ) -> bool {
        let RoundPass { groups, round, health, .. } = pass;
        let expected = &*delivery.expected;
        let Some(pager) = health.of(expected.integration()) else { return false };

        // The pager has worked while the alert waited, so an early page could be a duplicate.
        if delivery.has_seen_delivery(pager, round) {
            return false;
        }
        if pager.is_failing() || self.has_missed_flush(delivery, pager, pass) {
            return true;
        }

        let accepted_at = self.forwarded.accepted_at;
        self.may_expose_pager(delivery, pass)
            && groups.is_first_in_group(&self.labels, expected, accepted_at, listed, round)
    }

    /// Returns true if the alert joined a group that was already notified, the group's next flush
    /// has passed, and the suspect pager has not delivered the alert.
    fn has_missed_flush(
        &self,
        delivery: &ExpectedDelivery,
        pager: &IntegrationHealth,
        pass: &RoundPass<'_>,
    ) -> bool {
        let round = &pass.round;
        // A flush can be mispredicted, and a broken chat keeps a working pager suspect for weeks.
        if !pager.counts_only_pagers() || !round.has_logs() {
            return false;
        }

        // `failed_at` leaves out another pager's requests that succeeded on a retry.
        let since = delivery.deadline.stored_start();
        let has_failed = pager.suspected_at() > Some(since) && pager.failed_at > since;
        if !has_failed && !pager.may_have_stalled(since) {
            return false;
        }

        let Some(id) = delivery.expected.integration() else { return false };
        let Some((group, interval)) = pass.groups.open_group(&self.labels, id) else {
            return false;
        };
        if group.schedule(self.fired_at, interval, pager, round) != Schedule::Known {
            return false;
        }

        // A log entry is a little later than its flush. So the alert counts as part of a predicted
        // flush only if it arrived 20s earlier, by default.
        let flushed_at = group.flush_after(since + round.fallback_after / 6, interval);
        (has_failed && flushed_at + delivery_time(round) <= round.began_at)
            || pager.may_have_stalled(flushed_at)
    }

    /// Returns true if the pager is suspect, and the failure may be this alert's notification. If
    /// the alert is the first of its group, it then gets a failing pager's deadline.
    pub(super) fn may_expose_pager(
        &self,
        delivery: &ExpectedDelivery,
        pass: &RoundPass<'_>,
    ) -> bool {
        let Some(pager) = pass.health.of(delivery.expected.integration()) else { return false };
        let accepted_at = self.forwarded.accepted_at;
        let is_suspect = pager.suspected_at() > Some(accepted_at)
            || pager.may_have_stalled(accepted_at + delivery.expected.group_wait);
        !pass.round.by_counters
            && !pager.is_failing()
            && is_suspect
            && self.is_firing()
            && delivery.is_waiting()
            && !delivery.deadline.has_restarted(accepted_at, &pass.round)
    }

    /// Notes until when the alert kept its groups alive, so that a later alert is not the first.
    pub(super) fn occupy_groups(&self, pass: &mut RoundPass<'_>) {
        for delivery in &self.deliveries {
            let Some(id) = delivery.expected.integration() else { continue };
            if !pass.pagers.is_pager(id, &self.forwarded.alert.labels) {
                continue;
            }

            let until = if self.is_firing() {
                pass.round.began_at
            } else if delivery.leaves_group_waiting(self.forwarded.alert.ends_at) {
                self.forwarded.alert.ends_at
            } else {
                continue;
            };
            pass.groups.occupy(&self.labels, id, delivery.in_group_since, until);
        }
    }

    fn summarize_listings(
        &self,
        subject: &ConfirmationSubject,
        pass: &RoundPass<'_>,
    ) -> ListingSummary {
        let receiver = subject.integration().map(|id| &*id.receiver);
        let copied = || self.copied_finding(subject, pass);
        let mut summary =
            ListingSummary::of(&self.labels, self.hash, receiver, copied, &pass.round);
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
        let has_failure = pager.is_some_and(|it| it.is_failing() || it.suspected_at().is_some());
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

    /// What the engine should store about the firing at each pager. `None` while the pagers are
    /// unknown.
    pub(super) fn to_store(&self, pagers: PagerRouting<'_>) -> Option<Box<[AtPager]>> {
        if self.deliveries.is_empty() {
            return None;
        }

        let mut all = Vec::new();
        for delivery in &self.deliveries {
            let Some(pager) = delivery.expected.integration() else { continue };
            let (is_overdue, counted) = (delivery.is_overdue(), delivery.counted);
            let has_state = is_overdue || counted != CountedResults::default();
            if has_state && pagers.is_pager(pager, &self.forwarded.alert.labels) {
                all.push(AtPager { pager: pager.clone(), is_overdue, counted });
            }
        }
        Some(all.into())
    }

    /// Whether the alert is overdue at a pager, or misrouted. `None` while its receivers are
    /// unknown.
    pub(super) fn is_overdue(&self) -> Option<bool> {
        if self.deliveries.is_empty() {
            return None;
        }
        Some(self.states.iter().any(|known| known.state.needs_backup()))
    }
}

fn role(subject: &ConfirmationSubject, stored: &LabelSet, pagers: PagerRouting<'_>) -> Role {
    match subject {
        ConfirmationSubject::Integration(id) if pagers.is_pager(id, stored) => Role::Pager,
        ConfirmationSubject::Integration(_) => Role::NotPager,
        ConfirmationSubject::Pager => Role::MissingPager,
        ConfirmationSubject::Receiver(_) | ConfirmationSubject::Alert => Role::Nobody,
    }
}
