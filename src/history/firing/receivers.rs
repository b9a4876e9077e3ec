//! What has become of a firing at the receivers of one of tocsin's own paths.

use std::time::Duration;

use super::mute::Mute;
use super::waits::Wait;
use crate::engine::DecisionReason;
use crate::history::rules::Rule;
use crate::model::{Outcome, Timestamp, Tone, format_duration, name_list, sentence};

/// Further states of a path are only counted.
const MAX_SENTENCES: usize = 5;

/// The record's part for the local routes, or for the backup.
#[derive(Debug, Clone)]
pub(crate) struct AtReceivers {
    /// The first one decides.
    pub(crate) targets: Vec<Target>,
    /// What mutes the alert for every receiver while it fires.
    pub(crate) mute: Option<Box<Mute>>,
    /// What will happen if nothing changes, in order.
    pub(crate) next: Vec<(Timestamp, String)>,
    pub(crate) is_firing: bool,
    /// True if tocsin only records what it would send.
    pub(crate) is_shadow: bool,
    /// False if a notification may have gone unrecorded, or may be a cluster peer's.
    pub(crate) is_complete: bool,
}

/// An integration, or a whole receiver, with its state.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    pub(crate) receiver: String,
    /// For example, `webhook[0]`. Empty for a whole receiver.
    pub(crate) integration: String,
    pub(crate) state: TargetState,
    pub(crate) decider: Option<Box<Decider>>,
}

/// The part of the configuration that has led to a state.
#[derive(Debug, Clone)]
pub(crate) enum Decider {
    Route(Rule),
    /// The rule's text is its source receiver.
    Escalation(Rule),
}

#[derive(Debug, Clone)]
pub(crate) enum TargetState {
    Notified(Delivery),
    /// A shadow would have notified.
    Withheld(Delivery),
    Failed(Box<Failure>),
    /// The first request is in flight.
    Sending,
    Waiting(Box<Wait>),
    /// Only an escalation rule leads here. `why` is a whole sentence.
    NotEscalated {
        is_pending: bool,
        why: String,
    },
    /// The alert ended first, during this wait if that is recorded.
    Ended(Option<Box<Wait>>),
    Muted(Box<Mute>),
    /// It was shorter than `group_wait`, and ended during this wait.
    EndedEarly(Box<Wait>),
    /// The backup has left the alert to the Alertmanagers.
    Standby,
    NoIntegrations,
    /// The routes lead only to these other receivers.
    NotRouted(Vec<String>),
}

#[derive(Debug, Clone)]
pub(crate) struct Delivery {
    /// The time since the firing began. `None` if only the notification log has it.
    pub(super) after: Option<Duration>,
    /// Such as ` by a cluster peer`. Empty for an ordinary notification.
    pub(super) by: &'static str,
    pub(super) is_pager: bool,
}

impl Delivery {
    pub(crate) const fn is_recorded(&self) -> bool {
        self.after.is_some()
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Failure {
    pub(crate) impact: Impact,
    pub(crate) error: String,
    /// True if a request got no response or a 5xx, or is in flight.
    pub(super) may_have_arrived: bool,
    /// True if the service asked to slow down, and a retry is still to come.
    pub(crate) is_rate_limited: bool,
}

/// What a failure has cost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Impact {
    /// The integration was never notified of the alert.
    Missed,
    /// Its message was delivered without the alert.
    Truncated,
    /// It was notified, but not of the resolve.
    Resolve,
    /// It was notified, but its latest notification failed.
    Repeat,
}

/// Whom a path has notified.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reach {
    NoOne,
    /// Only integrations that `--delivery.pagers` does not name.
    Chat,
    Pager,
}

impl TargetState {
    /// The state that comes first decides for the path.
    pub(super) fn rank(&self) -> (u8, Duration) {
        let timer = |wait: &Wait| wait.until.unwrap_or(Timestamp::MAX).since(Timestamp::ZERO);
        match self {
            Self::Notified(delivery) => (0, delivery.after.unwrap_or(Duration::MAX)),
            Self::Withheld(delivery) => (1, delivery.after.unwrap_or(Duration::MAX)),
            Self::Failed(failure) if failure.impact == Impact::Missed => (2, Duration::ZERO),
            Self::Failed(_) => (3, Duration::ZERO),
            Self::Sending => (4, Duration::ZERO),
            Self::Waiting(wait) => (5, timer(wait)),
            Self::NotEscalated { is_pending: true, .. } => (6, Duration::ZERO),
            Self::Ended(_) => (7, Duration::ZERO),
            Self::Muted(_) => (8, Duration::ZERO),
            Self::EndedEarly(_) => (9, Duration::ZERO),
            Self::Standby => (10, Duration::ZERO),
            Self::NoIntegrations | Self::NotEscalated { .. } | Self::NotRouted(_) => {
                (11, Duration::ZERO)
            }
        }
    }
}

impl AtReceivers {
    pub(crate) fn reach(&self) -> Reach {
        let reach = |target: &Target| match &target.state {
            TargetState::Notified(Delivery { is_pager: true, .. }) => Reach::Pager,
            TargetState::Notified(_) => Reach::Chat,
            _ => Reach::NoOne,
        };
        self.targets.iter().map(reach).max().unwrap_or(Reach::NoOne)
    }

    /// The receivers that it has notified, in that order.
    pub(crate) fn notified(&self) -> Vec<&str> {
        let mut names = Vec::new();
        for target in self.targets.iter().filter(|it| matches!(it.state, TargetState::Notified(_)))
        {
            if !names.contains(&&*target.receiver) {
                names.push(&*target.receiver);
            }
        }
        names
    }

    pub(crate) fn failures(&self) -> impl Iterator<Item = (&Target, &Failure)> {
        self.targets.iter().filter_map(|target| match &target.state {
            TargetState::Failed(failure) => Some((target, &**failure)),
            _ => None,
        })
    }

    /// The sentence about the first integration that has missed the alert or its resolve.
    pub(crate) fn shortfall(&self) -> Option<String> {
        let (target, failure) = self.failures().find(|(_, it)| it.impact != Impact::Repeat)?;
        Some(failure.words(&self.name(target)))
    }

    /// The state that decides.
    pub(crate) fn state(&self) -> Option<&TargetState> {
        self.targets.first().map(|target| &target.state)
    }

    /// Returns true if a request may have arrived, although no response says so.
    pub(crate) fn may_have_arrived(&self) -> bool {
        self.failures().any(|(_, failure)| failure.may_have_arrived)
    }

    /// Returns true if a notification has been attempted, or is still to come.
    pub(super) fn is_due(&self) -> bool {
        use TargetState::{Failed, Sending, Waiting};
        !self.is_shadow && matches!(self.state(), Some(Failed(_) | Sending | Waiting(_)))
    }

    pub(super) fn outcome(&self) -> (Outcome, Tone) {
        use TargetState::{Ended, Failed, NotEscalated, Notified, Sending, Waiting, Withheld};
        match self.state() {
            Some(Notified(_)) if self.shortfall().is_some() => (Outcome::Notified, Tone::Amber),
            Some(Notified(_)) => (Outcome::Notified, Tone::Green),
            _ if !self.is_complete || self.may_have_arrived() => (Outcome::Unknown, Tone::Amber),
            Some(Failed(_)) => (Outcome::NotNotified, Tone::Red),
            Some(Sending | Waiting(_) | NotEscalated { is_pending: true, .. }) => {
                (Outcome::Waiting, Tone::Gray)
            }
            Some(Withheld(_) | Ended(_)) | None => (Outcome::NotNotified, Tone::Gray),
            Some(_) => (Outcome::NoPageDue, Tone::Gray),
        }
    }

    /// The sentence about the state that decides.
    pub(super) fn reason(&self) -> String {
        let first = self.sentences().into_iter().next();
        first.unwrap_or_else(|| "No notification by tocsin is recorded.".to_owned())
    }

    /// One sentence for each state, which names all the targets that share it.
    pub(crate) fn sentences(&self) -> Vec<String> {
        let mut groups: Vec<(String, &TargetState, Vec<String>)> = Vec::new();
        for target in &self.targets {
            let (key, name) = (self.words(&target.state, &[String::new()]), self.name(target));
            match groups.iter_mut().find(|(other, ..)| *other == key) {
                Some((.., names)) if names.contains(&name) => {}
                Some((.., names)) => names.push(name),
                None => groups.push((key, &target.state, vec![name])),
            }
        }

        let shown = || groups.iter().take(MAX_SENTENCES);
        let mut all = Vec::from_iter(shown().map(|(_, state, names)| self.words(state, names)));
        if let Some(more) = groups.len().checked_sub(MAX_SENTENCES).filter(|more| *more > 0) {
            all.push(format!("Other states, not shown: {more}."));
        }

        let is_named = |mute: &Mute| {
            shown().any(
                |(_, state, _)| matches!(state, TargetState::Muted(it) if it.kind == mute.kind),
            )
        };
        if let Some(mute) = self.mute.as_deref().filter(|mute| !is_named(mute)) {
            all.push(format!("The alert is now {}.", mute.words));
        }
        all
    }

    /// The receiver's name alone would hide that another of its integrations has failed.
    fn name(&self, Target { receiver, integration, .. }: &Target) -> String {
        let has_failure = self.failures().any(|(other, _)| other.receiver == *receiver);
        if has_failure && !integration.is_empty() {
            format!("{receiver}/{integration}")
        } else {
            receiver.clone()
        }
    }

    fn words(&self, state: &TargetState, names: &[String]) -> String {
        let to = name_list(names);
        let verb = |one, several| if names.len() == 1 { one } else { several };
        let (was, has) = (verb("was", "were"), verb("has", "have"));
        let (is, alert_is) = if self.is_firing { (verb("is", "are"), "is") } else { (was, "was") };

        match state {
            TargetState::Notified(delivery) => format!("{to} {was} notified{}.", delivery.how()),
            TargetState::Withheld(delivery) => format!(
                "{to} would have been notified{}, but shadow mode sends nothing.",
                delivery.how()
            ),
            TargetState::Failed(failure) => failure.words(&to),
            TargetState::Sending => format!("{to} {is} being notified."),
            TargetState::Waiting(wait)
            | TargetState::Ended(Some(wait))
            | TargetState::EndedEarly(wait)
                if wait.reason == DecisionReason::AlreadyNotified =>
            {
                format!("{to} {is} not notified again: an earlier incident {alert_is} still open.")
            }
            TargetState::Waiting(wait) => format!("{to} {is} waiting for {}.", wait.words),
            TargetState::NotEscalated { why, .. } => why.clone(),
            TargetState::EndedEarly(wait) if wait.reason == DecisionReason::GroupWait => {
                format!("The alert ended within {}, so {to} {was} not notified.", wait.words)
            }
            TargetState::Ended(Some(wait)) | TargetState::EndedEarly(wait) => {
                format!("The alert ended while {to} {was} waiting for {}.", wait.words)
            }
            TargetState::Ended(None) => format!("No notification to {to} is recorded."),
            TargetState::Muted(mute) => {
                format!("The alert {alert_is} {}, so {to} {is} not notified.", mute.words)
            }
            TargetState::Standby if self.is_firing => format!("{to} {is} on standby."),
            TargetState::Standby => format!("{to} {was} not paged."),
            TargetState::NoIntegrations => {
                let has = if self.is_firing { has } else { "had" };
                format!("The {} {to} {has} no integrations.", verb("receiver", "receivers"))
            }
            TargetState::NotRouted(others) => {
                format!("The alert {alert_is} routed to {}, not to {to}.", name_list(others))
            }
        }
    }
}

impl Delivery {
    fn how(&self) -> String {
        match self.after {
            Some(after) => {
                let after = format_duration(Duration::from_secs(after.as_secs()));
                format!("{} after {after}", self.by)
            }
            None => " according to the notification log".to_owned(),
        }
    }
}

impl Failure {
    fn words(&self, to: &str) -> String {
        let what = match self.impact {
            Impact::Missed if self.may_have_arrived => {
                format!("The request to {to} failed, but may have arrived")
            }
            Impact::Missed if self.is_rate_limited => format!("tocsin is rate limited at {to}"),
            Impact::Missed => format!("{to} failed"),
            Impact::Truncated => format!("The message to {to} left this alert out"),
            Impact::Resolve => format!("The resolve to {to} failed"),
            Impact::Repeat => format!("The latest notification to {to} failed"),
        };
        sentence(&format!("{what}: {}", self.error))
    }
}
