//! What `--delivery.confirm` shows about an alert at the Alertmanagers.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::episode::interrupted;
use crate::engine::Plan;
use crate::history::{AlertHistory, Rules};
use crate::model::{
    Confirmation, ConfirmationState, ConfirmationSubject, IntegrationId, LabelSet, Timestamp,
};

/// Empty without `--delivery.confirm`.
#[derive(Debug, Default)]
pub(crate) struct Confirmations {
    /// The latest state of each integration.
    pub(crate) states: Vec<Confirmation>,
    /// The integrations that an Alertmanager notified of this firing, each with the first time,
    /// oldest first.
    pub(crate) notified: Vec<(IntegrationId, Timestamp)>,
    /// When the alert was first seen to be overdue.
    pub(crate) overdue_at: Option<Timestamp>,
    /// True if tocsin is reading the notification logs.
    pub(crate) is_enabled: bool,
    /// When it last read them. `None` if the question is about the past.
    pub(crate) read_at: Option<Timestamp>,
    /// The alert's receivers at the Alertmanagers, other than the one in the question.
    pub(crate) other_receivers: BTreeSet<String>,
    routes: BTreeSet<UpstreamRoute>,
}

/// A matching route in an Alertmanager's present configuration.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct UpstreamRoute {
    pub(crate) receiver: Arc<str>,
    /// The matchers of the route's ancestors and its own, root first.
    pub(crate) path: Vec<String>,
    pub(crate) group_interval: Duration,
    /// Its `active_time_intervals`.
    pub(crate) active: Vec<Arc<str>>,
}

impl Confirmations {
    pub(super) fn recorded(past: &AlertHistory) -> Self {
        let upstream = &past.upstream;
        // A resumed firing inherits a confirmation, unless the Alertmanager sent the resolve.
        let resumed_at = interrupted(&past.firings).and_then(|_| past.firings.first());
        let closed_at = resumed_at.and_then(|firing| {
            let mut resolves = upstream.notifications.iter().filter(|record| !record.firing);
            resolves.find(|record| record.at <= firing.accepted_at).map(|record| record.at)
        });
        let counts = |at: Timestamp| closed_at.is_none_or(|closed_at| at > closed_at);

        let mut found = Self::default();
        for record in &upstream.notifications {
            if record.firing && counts(record.at) {
                found.add_notified(&record.integration, record.at);
            }
        }

        let mut misrouted_at = Timestamp::MAX;
        for (at, new) in upstream.states.iter().rev().filter(|(at, _)| counts(*at)) {
            // Only a reload gives the alert another receiver, and the pager's state ends with it.
            if new.subject == ConfirmationSubject::Pager {
                misrouted_at = *at;
            } else if *at > misrouted_at && found.states.iter().all(|it| it.subject != new.subject)
            {
                found.states.retain(|old| old.subject != ConfirmationSubject::Pager);
            }

            // An alert has either one state for all of it, or one for each integration.
            let is_whole = |one: &Confirmation| one.subject == ConfirmationSubject::Alert;
            found
                .states
                .retain(|old| old.subject != new.subject && !is_whole(old) && !is_whole(new));
            found.add_state(*at, new.clone());
        }
        found
    }

    pub(super) fn with_routes(mut self, plans: &[Arc<Plan>], labels: &LabelSet) -> Self {
        for plan in plans {
            let rules = Rules::default().for_plan(Some(plan));
            let matching = plan.routes.matching(labels).into_iter();
            self.routes.extend(matching.filter_map(|index| {
                let options = &plan.routes.get(index)?.options;
                Some(UpstreamRoute {
                    receiver: Arc::clone(&options.receiver),
                    path: rules.path(index),
                    group_interval: options.group_interval,
                    active: options.active_time_intervals.clone(),
                })
            }));
        }
        self
    }

    /// Returns the routes that the logs bear out. A reload or an entry's relabeling can make the
    /// others match here, but not there.
    pub(crate) fn routes(&self) -> impl Iterator<Item = &UpstreamRoute> {
        self.routes.iter().filter(|route| {
            self.receivers().any(|name| *name == *route.receiver)
                || (self.is_empty() && self.other_receivers.contains(&*route.receiver))
        })
    }

    fn receivers(&self) -> impl Iterator<Item = &str> {
        let notified = self.notified.iter().map(|(id, _)| &*id.receiver);
        notified.chain(self.states.iter().filter_map(|one| receiver_of(&one.subject)))
    }

    /// Replaces the recorded states with the current ones.
    pub(super) fn set_current(&mut self, now: Timestamp, states: Vec<Confirmation>) {
        self.states.clear();
        states.into_iter().for_each(|state| self.add_state(now, state));
    }

    /// Removes what concerns other receivers.
    pub(super) fn restrict_to(&mut self, receiver: &str) {
        let others = self.receivers().filter(|name| *name != receiver).map(String::from);
        let others: Vec<String> = others.collect();
        self.other_receivers.extend(others);
        self.notified.retain(|(id, _)| *id.receiver == *receiver);
        self.states.retain(|one| {
            one.subject == ConfirmationSubject::Alert || receiver_of(&one.subject) == Some(receiver)
        });
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.states.is_empty() && self.notified.is_empty()
    }

    fn add_state(&mut self, at: Timestamp, new: Confirmation) {
        match (&new.subject, &new.state) {
            (ConfirmationSubject::Integration(id), ConfirmationState::Confirmed { at }) => {
                self.add_notified(id, *at);
            }
            (_, state) if state.needs_backup() => self.overdue_at = self.overdue_at.or(Some(at)),
            _ => {}
        }
        self.states.push(new);
    }

    fn add_notified(&mut self, id: &IntegrationId, at: Timestamp) {
        match self.notified.iter_mut().find(|(other, _)| other == id) {
            Some((_, first)) => *first = at.min(*first),
            None => self.notified.push((id.clone(), at)),
        }
        self.notified.sort_by(|a, b| (a.1, &a.0).cmp(&(b.1, &b.0)));
    }
}

/// Returns `None` if the subject is not a receiver or an integration.
pub(crate) fn receiver_of(subject: &ConfirmationSubject) -> Option<&str> {
    match subject {
        ConfirmationSubject::Alert | ConfirmationSubject::Pager => None,
        ConfirmationSubject::Receiver(name) => Some(name),
        ConfirmationSubject::Integration(id) => Some(&id.receiver),
    }
}
