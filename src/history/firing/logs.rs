//! What the Alertmanagers' notification logs show about a firing, at pagers and chats alike.

use std::collections::BTreeSet;

use crate::history::query::upstream::UpstreamHistory;
use crate::model::{
    Confirmation, ConfirmationState as State, ConfirmationSubject as Subject, IntegrationId,
    Timestamp,
};

#[derive(Debug, Clone, Default)]
pub(crate) struct Logs {
    /// The latest state of each integration.
    pub(crate) states: Vec<Confirmation>,
    /// The integrations that an Alertmanager has notified, each with the first time, oldest first.
    pub(crate) notified: Vec<(IntegrationId, Timestamp)>,
    /// The only receiver that the question is about.
    pub(crate) receiver: Option<String>,
    /// The alert's other receivers at the Alertmanagers.
    pub(crate) other_receivers: BTreeSet<String>,
}

impl Logs {
    /// The `current` states, if there are any, replace the recorded ones.
    pub(crate) fn new(
        past: &UpstreamHistory,
        current: &[Confirmation],
        only: Option<&str>,
    ) -> Self {
        let mut logs = Self::default();
        for record in past.notifications.iter().filter(|record| record.firing) {
            logs.add_notified(&record.integration, record.at);
        }
        logs.add_recorded_states(past);

        if !current.is_empty() {
            logs.states.clear();
            current.iter().for_each(|state| logs.add_state(state));
        }
        if let Some(receiver) = only {
            logs.restrict_to(receiver);
        }
        logs.notified.sort_by(|a, b| (a.1, &a.0).cmp(&(b.1, &b.0)));
        logs
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.states.is_empty() && self.notified.is_empty()
    }

    /// Returns true if the Alertmanagers route the alert, but not to the receiver in the question.
    pub(crate) fn is_routed_elsewhere(&self) -> bool {
        self.is_empty() && !self.other_receivers.is_empty()
    }

    pub(crate) fn receivers(&self) -> impl Iterator<Item = &str> {
        let notified = self.notified.iter().map(|(id, _)| &*id.receiver);
        notified.chain(self.states.iter().filter_map(|one| receiver_of(&one.subject)))
    }

    /// Returns the states that no notification supersedes, the most serious first.
    pub(crate) fn unconfirmed(&self) -> Vec<&Confirmation> {
        let is_notified = |subject: &Subject, since: Timestamp| {
            let mut later = self.notified.iter().filter(|(_, at)| *at >= since);
            // After a restart, an alert's receivers are unknown until the first read.
            later.any(|(id, _)| *subject == Subject::Alert || subject.integration() == Some(id))
        };

        let states = self.states.iter().filter(|one| match one.state {
            State::Confirmed { .. } => false,
            State::Waiting { .. } | State::NoFailureSeen { .. } | State::Unknown(_) => {
                !is_notified(&one.subject, Timestamp::ZERO)
            }
            // The alert may have ended before a read could confirm it.
            State::Overdue { deadline, .. } | State::Excluded { deadline, .. } => {
                !is_notified(&one.subject, deadline)
            }
            _ => true,
        });

        let mut states = Vec::from_iter(states);
        states.sort_by_key(|one| {
            (one.state.missed_deadline().is_none(), one.state.precedence(), &one.subject)
        });
        states
    }

    fn add_recorded_states(&mut self, past: &UpstreamHistory) {
        let mut misrouted_at = Timestamp::MAX;
        for (at, new) in past.states.iter().rev() {
            // Only a reload gives the alert another receiver, and the pager's state ends with it.
            let is_new = self.states.iter().all(|old| old.subject != new.subject);
            if new.subject == Subject::Pager {
                misrouted_at = *at;
            } else if *at > misrouted_at && is_new {
                self.states.retain(|old| old.subject != Subject::Pager);
            }

            // An alert has either one state for all of it, or one for each integration.
            let is_whole = |one: &Confirmation| one.subject == Subject::Alert;
            self.states
                .retain(|old| old.subject != new.subject && !is_whole(old) && !is_whole(new));
            self.add_state(new);
        }
    }

    fn add_state(&mut self, new: &Confirmation) {
        if let (Subject::Integration(id), State::Confirmed { at }) = (&new.subject, &new.state) {
            self.add_notified(id, *at);
        }
        self.states.push(new.clone());
    }

    fn add_notified(&mut self, id: &IntegrationId, at: Timestamp) {
        match self.notified.iter_mut().find(|(other, _)| other == id) {
            Some((_, first)) => *first = at.min(*first),
            None => self.notified.push((id.clone(), at)),
        }
    }

    fn restrict_to(&mut self, receiver: &str) {
        let others = self.receivers().filter(|name| *name != receiver);
        self.other_receivers = others.map(String::from).collect();
        self.receiver = Some(receiver.to_owned());

        self.notified.retain(|(id, _)| *id.receiver == *receiver);
        self.states.retain(|one| {
            one.subject == Subject::Alert || receiver_of(&one.subject) == Some(receiver)
        });
    }
}

/// Returns `None` if the subject is not a receiver or an integration.
pub(crate) fn receiver_of(subject: &Subject) -> Option<&str> {
    match subject {
        Subject::Alert | Subject::Pager => None,
        Subject::Receiver(name) => Some(name),
        Subject::Integration(id) => Some(&id.receiver),
    }
}
