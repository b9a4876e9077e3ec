//! One forwarded alert at one entry, with its state at each integration.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use super::deadline::Pace;
use super::evidence::{Kind, Mention};
use super::expectation::{Expectations, expected};
use super::forwarded::ForwardedAlert;
use super::listing::answers::Purpose;
use super::pagers::{Failure, PagerRouting};
use super::round::Round;
use super::short_deadline::ShortDeadlines;
use super::state::{Outcome, Role};
use super::survey::{Survey, Unmuted};
use super::tracked::Tracked;
use crate::engine::dispatch::nflog::alert_hash;
use crate::engine::protection::fallback::evidence::Mark;
use crate::engine::routing::plan::Plan;
use crate::model::{
    Confirmation, ConfirmationState, ConfirmationSubject, IntegrationId, LabelSet, Timestamp,
};

/// An alert's latest firing that the Alertmanagers have accepted. Every change from resolved or
/// timed out to firing begins a new one.
#[derive(Debug)]
pub(super) struct ForwardedFiring {
    pub(super) forwarded: ForwardedAlert,
    /// As the Alertmanagers receive them, and their hash in the log.
    pub(super) labels: LabelSet,
    pub(super) hash: u64,
    /// A log entry from this time on belongs to this firing.
    pub(super) fired_at: Timestamp,
    /// The last round in which it was firing.
    pub(super) seen_firing_at: Timestamp,
    /// The alert's last long pause. Few alerts have one.
    pub(super) pause: Option<Box<Range<Timestamp>>>,
    /// Whether an Alertmanager last listed it with other receivers than its configuration shows.
    pub(super) is_routed_otherwise: bool,
    /// Whether a pager of any entry has confirmed this firing.
    was_paged: bool,
    /// Whether no log has been read since it began.
    pub(super) is_unread: bool,
    /// Why this round asks the Alertmanagers about it, if it does.
    pub(super) purpose: Option<Purpose>,
    /// The last round that asked about it by its labels.
    pub(super) asked_at: Timestamp,
    /// Sorted by subject. Empty until an Alertmanager's configuration is known.
    pub(super) subjects: Box<[Tracked]>,
    /// As of the last round.
    pub(super) states: Arc<[Confirmation]>,
}

/// What the alerts of an entry share once the questions with one purpose are answered.
#[derive(Debug)]
pub(super) struct Stage<'a> {
    pub(super) purpose: Purpose,
    pub(super) round: Round<'a>,
    pub(super) pagers: PagerRouting<'a>,
    pub(super) short_deadlines: ShortDeadlines<'a>,
    /// The push URL that stands for the entry.
    pub(super) entry_url: Arc<str>,
    /// Set if none of its Alertmanagers can be read.
    pub(super) entry_failure: Option<Failure>,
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
            is_routed_otherwise: forwarded.mark == Some(Mark::RoutedOtherwise),
            was_paged: false,
            is_unread: true,
            purpose: None,
            asked_at: Timestamp::ZERO,
            subjects: Box::default(),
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
        let mut subjects = std::mem::take(&mut self.subjects);
        for tracked in &mut subjects {
            tracked.refire(ended_at, &alert, round);
        }
        *self = Self { subjects, ..Self::new(alert, self.labels.clone()) };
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
        let expected = expected(plans, &self.labels, is_misrouted, shared);
        if self.subjects.iter().map(|tracked| &tracked.expected).eq(&expected) {
            return;
        }
        let is_overdue = self.is_overdue().unwrap_or(self.forwarded.is_overdue);
        let mut old = std::mem::take(&mut self.subjects).into_vec();
        let is_rerouted = !old.is_empty();
        let mut subjects = Vec::with_capacity(expected.len());
        for expected in expected {
            let known = old.iter().position(|old| old.expected.subject == expected.subject);
            let mut tracked = match known {
                Some(position) => old.swap_remove(position),
                None => Tracked::new(Arc::clone(&expected), self.forwarded.accepted_at, is_overdue),
            };
            if is_rerouted {
                tracked.reroute(expected, round);
            }
            subjects.push(tracked);
        }
        self.subjects = subjects.into();
        if !is_rerouted {
            self.recall_page(pagers, round);
        }
    }

    /// Confirms a firing that was paged before tocsin's startup. The log may since have lost that.
    fn recall_page(&mut self, pagers: PagerRouting<'_>, round: &Round<'_>) {
        let Some(Mark::Paged(at)) = self.forwarded.mark else { return };
        let accepted_at = self.forwarded.accepted_at;
        if !accepted_at.is_zero() || at < self.fired_at {
            return;
        }
        let url = round.sources.first().map_or_else(Arc::default, |(url, _)| Arc::clone(url));
        for tracked in &mut self.subjects {
            let labels = &self.forwarded.alert.labels;
            if role(&tracked.expected.subject, labels, pagers) == Role::Pager {
                let mention = Mention { url: Arc::clone(&url), at, kind: Kind::Notified };
                tracked.observe(mention, true, accepted_at, round);
            }
        }
    }

    /// Returns true if a log lists the alert as resolved since its last push was accepted.
    pub(super) fn is_logged_as_resolved(&self) -> bool {
        let pushed_at = self.forwarded.alert.updated_at.max(self.forwarded.accepted_at);
        self.subjects.iter().filter_map(Tracked::resolved_at).any(|at| at > pushed_at)
    }

    pub(super) fn at(&mut self, integration: &IntegrationId) -> Option<&mut Tracked> {
        self.subjects.iter_mut().find(|tracked| tracked.expected.integration() == Some(integration))
    }

    /// Decides whether, and why, this round asks the Alertmanagers if they mute the alert.
    pub(super) fn update_purpose(&mut self, pagers: PagerRouting<'_>, round: &Round<'_>) {
        self.purpose = None;
        for tracked in &mut self.subjects {
            let notifies = !matches!(tracked.expected.subject, ConfirmationSubject::Receiver(_));
            tracked.is_asking = notifies && tracked.needs_listing(&self.labels, round);
            if !tracked.is_asking {
                continue;
            }
            match role(&tracked.expected.subject, &self.forwarded.alert.labels, pagers) {
                Role::Pager | Role::MissingPager => self.purpose = Some(Purpose::Paging),
                Role::NotPager | Role::Nobody => {
                    self.purpose = self.purpose.or(Some(Purpose::Views))
                }
            }
        }
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.subjects.iter().any(Tracked::is_waiting)
    }

    /// The first pager about which this round asks.
    pub(super) fn asking_pager(&self, pagers: PagerRouting<'_>) -> Option<&IntegrationId> {
        let asking = self.subjects.iter().filter(|tracked| tracked.is_asking);
        let mut integrations = asking.filter_map(|tracked| tracked.expected.integration());
        integrations.find(|id| pagers.is_pager(id, &self.forwarded.alert.labels))
    }

    /// The states once the questions with one purpose are answered.
    pub(super) fn conclude(&mut self, stage: &Stage<'_>) -> Vec<Confirmation> {
        self.was_paged |= matches!(self.forwarded.mark, Some(Mark::Paged(_) | Mark::PagedOrMuted));
        let mut states = Vec::with_capacity(self.subjects.len());
        if self.subjects.is_empty()
            && let Some((url, reason)) = stage.entry_failure.clone()
        {
            let state = ConfirmationState::Unknown(reason);
            states.push(Confirmation::new(url, ConfirmationSubject::Alert, state));
        }
        let sources = stage.round.sources.iter();
        let listed = sources.filter_map(|(_, it)| it.routes_otherwise(&self.labels, self.hash));
        self.is_routed_otherwise = listed.max().unwrap_or(self.is_routed_otherwise);
        for index in 0..self.subjects.len() {
            let tracked = &self.subjects[index];
            let is_for_views = tracked.is_asking && self.purpose == Some(Purpose::Views);
            if is_for_views == (stage.purpose == Purpose::Views) {
                states.push(self.advance(index, stage));
            } else {
                // The other stage of the round advances it.
                let subject = &tracked.expected.subject;
                states.extend(self.states.iter().find(|it| it.subject == *subject).cloned());
            }
        }
        states
    }

    /// Ends the round for one subject.
    fn advance(&mut self, index: usize, stage: &Stage<'_>) -> Confirmation {
        let round = &stage.round;
        let subject = self.subjects[index].expected.subject.clone();
        let role = role(&subject, &self.forwarded.alert.labels, stage.pagers);
        let mut outcome = Outcome::Open;
        if self.subjects[index].is_asking {
            let survey = self.survey(&subject, stage);
            if let Survey::Unmuted(listed) = &survey {
                let pace = self.pace(&self.subjects[index], role, listed, stage);
                self.subjects[index].set_pace(pace);
            }
            let resolved_for = self.resolved_for();
            outcome =
                self.subjects[index].apply_survey(survey, &self.forwarded, resolved_for, round);
        }
        let tracked = &mut self.subjects[index];
        let (state, url) = tracked.advance(role, self.forwarded.accepted_at, outcome, round);
        self.was_paged |=
            role == Role::Pager && matches!(state, ConfirmationState::Confirmed { .. });
        let requests_failed = match state {
            ConfirmationState::Waiting { .. } => self.subjects[index].has_failing_pager(),
            _ => state.missed_deadline().is_some() && self.has_failed_requests(&subject, round),
        };
        let url = url.unwrap_or_else(|| Arc::clone(&stage.entry_url));
        Confirmation { url, subject, state, requests_failed }
    }

    /// Whether the short deadline applies to an alert that no Alertmanager mutes.
    fn pace(&self, tracked: &Tracked, role: Role, listed: &Unmuted, stage: &Stage<'_>) -> Pace {
        let Stage { short_deadlines, round, .. } = stage;
        let accepted_at = self.forwarded.accepted_at;
        let expected = &*tracked.expected;
        match (role, expected.integration()) {
            (Role::Pager, Some(pager)) => {
                let is_short = short_deadlines.is_failing(pager, accepted_at, round)
                    && short_deadlines.is_first_in_group(
                        &self.labels,
                        expected,
                        accepted_at,
                        listed,
                        round,
                    );
                let noticed_at = round.began_at;
                if is_short { Pace::FailingPager { noticed_at } } else { Pace::Normal }
            }
            (Role::MissingPager, _) => {
                // A firing from before tocsin's startup may have been paged.
                let may_be_paged = self.was_paged || accepted_at.is_zero();
                let is_short = listed.starts_at.is_some() && !may_be_paged;
                if is_short { Pace::Misrouted } else { Pace::Normal }
            }
            _ => Pace::Normal,
        }
    }

    /// Once that is known, it holds for as long as the deadline stays missed, although a restart of
    /// the Alertmanager resets its counters.
    fn has_failed_requests(&self, subject: &ConfirmationSubject, round: &Round<'_>) -> bool {
        let ConfirmationSubject::Integration(id) = subject else { return false };
        self.states.iter().any(|known| known.requests_failed && known.subject == *subject)
            || round.has_failed_requests(&id.kind, self.forwarded.accepted_at)
    }

    /// Returns true if one of its pagers is failing while the alert waits for it.
    pub(super) fn waits_for_failing_pager(&self, stage: &Stage<'_>) -> bool {
        if !self.is_firing() || self.purpose != Some(Purpose::Paging) {
            return false;
        }
        let waiting = self.subjects.iter().filter(|tracked| tracked.is_waiting());
        let mut integrations = waiting.filter_map(|tracked| tracked.expected.integration());
        let accepted_at = self.forwarded.accepted_at;
        integrations.any(|id| stage.short_deadlines.is_failing(id, accepted_at, &stage.round))
    }

    /// Notes until when the alert kept its groups alive, so that a later alert is not the first.
    pub(super) fn occupy_groups(&self, stage: &mut Stage<'_>) {
        for tracked in &self.subjects {
            let Some(id) = tracked.expected.integration() else { continue };
            if !stage.pagers.is_pager(id, &self.forwarded.alert.labels) {
                continue;
            }
            let until = if self.is_firing() {
                stage.round.began_at
            } else if tracked.leaves_group_waiting(self.forwarded.alert.ends_at) {
                self.forwarded.alert.ends_at
            } else {
                continue;
            };
            stage.short_deadlines.occupy(&self.labels, id, tracked.in_group_since, until);
        }
    }

    fn survey(&self, subject: &ConfirmationSubject, stage: &Stage<'_>) -> Survey {
        let receiver = match subject {
            ConfirmationSubject::Integration(id) => Some(&*id.receiver),
            _ => None,
        };
        let mut survey = Survey::take(&self.labels, self.hash, receiver, &stage.round);
        if *subject == ConfirmationSubject::Pager
            && let Some(other_entry) = stage.pagers.unknown_entry(&self.forwarded.alert.labels)
        {
            survey.doubt(other_entry);
        }
        match survey {
            // All Alertmanagers of the entry are down.
            Survey::NoEvidence(None) => Survey::NoEvidence(stage.entry_failure.clone()),
            survey => survey,
        }
    }

    /// `None` while its receivers are unknown.
    pub(super) fn is_overdue(&self) -> Option<bool> {
        if self.subjects.is_empty() {
            return None;
        }
        Some(self.states.iter().any(|known| known.state.strands()))
    }

    /// Why the alert is overdue, for the annotation `fallback_reason`.
    pub(super) fn reason(&self) -> String {
        let is_misrouted =
            self.states.iter().any(|known| known.subject == ConfirmationSubject::Pager);
        let names = self.states.iter().filter_map(|known| match &known.subject {
            ConfirmationSubject::Receiver(name) if is_misrouted => {
                Some(format!("{name} (no integrations)"))
            }
            ConfirmationSubject::Integration(_) if is_misrouted || known.state.strands() => {
                Some(known.subject.to_string())
            }
            _ => None,
        });
        let names = names.collect::<Vec<_>>().join(", ");
        if is_misrouted {
            return format!("Alertmanager routed this alert only to {names}");
        }
        let mut failing = BTreeSet::new();
        for known in self.states.iter().filter(|it| it.state.strands() && it.requests_failed) {
            if let ConfirmationSubject::Integration(id) = &known.subject {
                failing.insert(&*id.kind);
            }
        }
        if failing.is_empty() {
            return format!("Alertmanager has not notified {names}");
        }
        let kinds = Vec::from_iter(failing).join(" and ");
        format!("Alertmanager has not notified {names}, and reports failed {kinds} requests")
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
