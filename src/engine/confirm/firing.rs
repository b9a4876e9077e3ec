//! One forwarded alert at one entry, with its state at each integration.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::acceptances::ForwardedAlert;
use super::expectation::{Timers, expected};
use super::pagers::{Failure, Pagers, is_pager};
use super::tracked::{Round, Tracked};
use crate::engine::dispatch::nflog::alert_hash;
use crate::engine::routing::plan::Plan;
use crate::model::{
    Confirmation, ConfirmationState, ConfirmationSubject, IntegrationId, LabelSet, Regex, Timestamp,
};

#[derive(Debug)]
pub(super) struct Firing {
    pub(super) forwarded: ForwardedAlert,
    /// As the Alertmanagers receive them, and their hash in the log.
    pub(super) labels: LabelSet,
    pub(super) hash: u64,
    /// A log entry from this time on belongs to this firing.
    pub(super) fired_at: Timestamp,
    /// Whether no log has been read since it began.
    pub(super) is_unread: bool,
    /// Empty until an Alertmanager's configuration is known.
    pub(super) subjects: BTreeMap<ConfirmationSubject, Tracked>,
    /// The subjects that the Alertmanagers are asked about in this round.
    asked: Vec<ConfirmationSubject>,
    /// As of the last round.
    pub(super) states: Vec<Confirmation>,
}

impl Firing {
    pub(super) fn new(forwarded: ForwardedAlert, labels: LabelSet) -> Self {
        let accepted_at = Some(forwarded.accepted_at).filter(|at| !at.is_zero());
        Self {
            fired_at: accepted_at.unwrap_or(forwarded.alert.starts_at),
            forwarded,
            hash: alert_hash(&labels),
            labels,
            is_unread: true,
            subjects: BTreeMap::new(),
            asked: Vec::new(),
            states: Vec::new(),
        }
    }

    /// Continues the firing, or notes its end.
    pub(super) fn with(self, forwarded: ForwardedAlert) -> Self {
        Self { forwarded, ..self }
    }

    pub(super) fn is_firing(&self) -> bool {
        self.forwarded.firing.is_some()
    }

    /// Routes the alert. If its integrations or timers have changed, every deadline starts over.
    pub(super) fn route(&mut self, plans: &[Arc<Plan>], pagers: Pagers<'_>, now: Timestamp) {
        let is_misrouted = pagers.is_misrouted(plans, &self.labels, &self.forwarded.alert.labels);
        let expected = expected(plans, &self.labels, is_misrouted);
        let known = self.subjects.iter().map(|(subject, tracked)| (subject, &tracked.timers));
        if known.eq(&expected) {
            return;
        }
        let is_overdue = self.is_overdue().unwrap_or(self.forwarded.is_overdue);
        let mut old = std::mem::take(&mut self.subjects);
        let since = if old.is_empty() { self.forwarded.accepted_at } else { now };
        let track = |(subject, timers): (ConfirmationSubject, Timers)| {
            let new = || Tracked::new(timers, since, is_overdue);
            let mut tracked = old.remove(&subject).unwrap_or_else(new);
            tracked.timers = timers;
            tracked.count_from(since);
            (subject, tracked)
        };
        self.subjects = expected.into_iter().map(track).collect();
    }

    pub(super) fn at(&mut self, integration: &IntegrationId) -> Option<&mut Tracked> {
        self.subjects.get_mut(&ConfirmationSubject::Integration(integration.clone()))
    }

    /// Returns true if the Alertmanagers must be asked whether they mute the alert.
    pub(super) fn has_question(&mut self, round: &Round<'_>) -> bool {
        self.asked.clear();
        for (subject, tracked) in &mut self.subjects {
            if !matches!(subject, ConfirmationSubject::Receiver(_))
                && tracked.is_open(round)
                && tracked.check_silences(&self.labels, round)
            {
                self.asked.push(subject.clone());
            }
        }
        !self.asked.is_empty()
    }

    /// The states at the end of a round. `url` and `failure` describe the entry as a whole.
    pub(super) fn conclude(
        &mut self,
        round: &Round<'_>,
        pagers: Pagers<'_>,
        (url, failure): (&Arc<str>, Option<&Failure>),
    ) -> Vec<Confirmation> {
        let mut states = Vec::with_capacity(self.subjects.len());
        for (subject, tracked) in &mut self.subjects {
            let (receiver, doubt) = match subject {
                ConfirmationSubject::Integration(id) => (Some(&*id.receiver), None),
                ConfirmationSubject::Pager => {
                    (None, pagers.unknown_entry(&self.forwarded.alert.labels))
                }
                ConfirmationSubject::Alert | ConfirmationSubject::Receiver(_) => {
                    let (subject, state) = (subject.clone(), ConfirmationState::NoIntegrations);
                    states.push(Confirmation { url: Arc::clone(url), subject, state });
                    continue;
                }
            };
            let unknown = (self.asked.contains(subject))
                .then(|| tracked.check_listings(&self.labels, receiver, doubt, round))
                .and_then(|unknown| unknown.or_else(|| failure.cloned()));
            let (source, state) = tracked.conclude(self.forwarded.accepted_at, unknown, round);
            let url = source.unwrap_or_else(|| Arc::clone(url));
            let state = refine(state, subject, pagers.only);
            states.push(Confirmation { url, subject: subject.clone(), state });
        }
        states.extend(failure.filter(|_| self.subjects.is_empty()).cloned().map(
            |(url, reason)| {
                let state = ConfirmationState::Unknown(reason);
                Confirmation { url, subject: ConfirmationSubject::Alert, state }
            },
        ));
        states
    }

    /// `None` while its receivers are unknown.
    pub(super) fn is_overdue(&self) -> Option<bool> {
        (!self.subjects.is_empty()).then(|| self.states.iter().any(|known| known.state.strands()))
    }
}

/// Tells the kinds of overdue apart.
fn refine(
    state: ConfirmationState,
    subject: &ConfirmationSubject,
    only: Option<&Regex>,
) -> ConfirmationState {
    let ConfirmationState::Overdue { accepted_at, deadline } = state else { return state };
    match subject {
        ConfirmationSubject::Pager => ConfirmationState::Misrouted { accepted_at, deadline },
        ConfirmationSubject::Integration(id) if !is_pager(only, &id.receiver, &id.kind) => {
            ConfirmationState::Excluded { accepted_at, deadline }
        }
        _ => state,
    }
}
