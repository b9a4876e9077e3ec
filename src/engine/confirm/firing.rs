//! One forwarded alert at one entry, with its state at each integration.

use std::sync::Arc;
use std::time::Duration;

use super::acceptances::ForwardedAlert;
use super::expectation::{Expectations, expected};
use super::pagers::{Failure, Pagers, is_pager};
use super::tracked::{Round, Tracked};
use crate::engine::dispatch::nflog::alert_hash;
use crate::engine::routing::plan::Plan;
use crate::model::{
    Confirmation, ConfirmationState, ConfirmationSubject, IntegrationId, LabelSet, Regex, Timestamp,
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
    /// How long the alert had been explicitly resolved by then.
    pub(super) resolved_for: Duration,
    /// Whether no log has been read since it began.
    pub(super) is_unread: bool,
    /// Sorted by subject. Empty until an Alertmanager's configuration is known.
    pub(super) subjects: Box<[Tracked]>,
    /// As of the last round.
    pub(super) states: Arc<[Confirmation]>,
}

impl ForwardedFiring {
    pub(super) fn new(forwarded: ForwardedAlert, labels: LabelSet) -> Self {
        let accepted_at = Some(forwarded.accepted_at).filter(|at| !at.is_zero());
        Self {
            fired_at: accepted_at.unwrap_or(forwarded.alert.starts_at),
            forwarded,
            hash: alert_hash(&labels),
            labels,
            resolved_for: Duration::ZERO,
            is_unread: true,
            subjects: Box::default(),
            states: Arc::default(),
        }
    }

    /// Replaces this firing with the `next` one.
    pub(super) fn refire(&mut self, next: ForwardedAlert, round: &Round<'_>) {
        let mut subjects = std::mem::take(&mut self.subjects);
        subjects.iter_mut().for_each(|tracked| tracked.refire(&next, round));
        *self = Self { subjects, ..Self::new(next, self.labels.clone()) };
    }

    pub(super) fn is_firing(&self) -> bool {
        self.forwarded.firing.is_some()
    }

    /// Routes the alert. If its integrations or timers have changed, every deadline starts over.
    pub(super) fn route(
        &mut self,
        plans: &[Arc<Plan>],
        pagers: Pagers<'_>,
        shared: &mut Expectations,
        now: Timestamp,
    ) {
        let is_misrouted = pagers.is_misrouted(plans, &self.labels, &self.forwarded.alert.labels);
        let expected = expected(plans, &self.labels, is_misrouted, shared);
        if self.subjects.iter().map(|tracked| &tracked.expected).eq(&expected) {
            return;
        }
        let is_overdue = self.is_overdue().unwrap_or(self.forwarded.is_overdue);
        let mut old = std::mem::take(&mut self.subjects).into_vec();
        let since = if old.is_empty() { self.forwarded.accepted_at } else { now };
        let subjects = expected.into_iter().map(|expected| {
            let known = old.iter().position(|old| old.expected.subject == expected.subject);
            let new = || Tracked::new(Arc::clone(&expected), since, is_overdue);
            let mut tracked = known.map_or_else(new, |position| old.swap_remove(position));
            tracked.expected = expected;
            tracked.count_from(since);
            tracked
        });
        self.subjects = subjects.collect();
    }

    pub(super) fn at(&mut self, integration: &IntegrationId) -> Option<&mut Tracked> {
        self.subjects.iter_mut().find(|tracked| {
            matches!(&tracked.expected.subject, ConfirmationSubject::Integration(id) if id == integration)
        })
    }

    /// Returns true if the Alertmanagers must be asked whether they mute the alert.
    pub(super) fn has_question(&mut self, round: &Round<'_>) -> bool {
        for tracked in &mut self.subjects {
            tracked.is_asked =
                !matches!(tracked.expected.subject, ConfirmationSubject::Receiver(_))
                    && tracked.is_open(round)
                    && tracked.check_silences(&self.labels, round);
        }
        self.subjects.iter().any(|tracked| tracked.is_asked)
    }

    /// The states at the end of a round. `url` and `failure` describe the entry as a whole.
    pub(super) fn conclude(
        &mut self,
        round: &Round<'_>,
        pagers: Pagers<'_>,
        (url, failure): (&Arc<str>, Option<&Failure>),
    ) -> Vec<Confirmation> {
        let (forwarded, labels) = (&self.forwarded, (&self.labels, self.hash));
        let paused = self.resolved_for;
        let mut states = Vec::with_capacity(self.subjects.len());
        for tracked in &mut self.subjects {
            let subject = tracked.expected.subject.clone();
            let (source, state) = if let ConfirmationSubject::Receiver(_) = subject {
                (None, ConfirmationState::NoIntegrations)
            } else {
                let doubt = (subject == ConfirmationSubject::Pager)
                    .then(|| pagers.unknown_entry(&forwarded.alert.labels));
                let unknown = (tracked.is_asked)
                    .then(|| {
                        tracked.check_listings(forwarded, paused, labels, doubt.flatten(), round)
                    })
                    .and_then(|unknown| unknown.or_else(|| failure.cloned()));
                tracked.conclude(forwarded.accepted_at, unknown, round)
            };
            let url = source.unwrap_or_else(|| Arc::clone(url));
            states.push(Confirmation { url, state: refine(state, &subject, pagers.only), subject });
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
        let what = if is_misrouted { "routed this alert only to" } else { "has not notified" };
        format!("Alertmanager {what} {}", names.collect::<Vec<_>>().join(", "))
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
