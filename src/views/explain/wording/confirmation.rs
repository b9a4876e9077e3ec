//! Words the state at each of the Alertmanagers' integrations: for a shadow, for a tocsin that
//! notifies beside them, and for a question about a receiver that is no pager.

use std::sync::Arc;
use std::time::Duration;

use super::sentences::Sentences;
use super::text::{list, seconds, sentence};
use crate::history::AlertHistory;
use crate::model::{
    Confirmation, ConfirmationState as State, ConfirmationSubject as Subject, Hold, PageReason,
    Silence, Timestamp, UpstreamMute, truncate_for_display,
};
use crate::views::explain::evidence::{AlertEvidence, distinct};

/// Further sentences of one kind are only counted.
const MAX_SENTENCES: usize = 4;
/// After this, Alertmanager has probably had the alert from Prometheus first.
const LATE_ACCEPTANCE: Duration = Duration::from_secs(10);
const MAY_PRECEDE_MUTE: &str =
    " It may have been sent before that: a request of that type succeeded while it fired.";
const NO_LOG: &str = "Without Alertmanager's notification log, tocsin cannot see";

/// What the log shows of an integration's resolves.
#[derive(Clone, Copy, PartialEq)]
enum Resolve {
    /// Of this firing. The log keeps only the last notification, so this may have replaced a page.
    Sent,
    /// Of the previous firing, so the Alertmanager takes this one for a repeat.
    Missing,
}

/// The sentences about the Alertmanagers. There are none without `--delivery.confirm`.
pub(super) struct Upstream {
    /// The pages that they missed.
    pub(super) missed: Vec<String>,
    /// What else they did.
    pub(super) others: Vec<String>,
}

impl Sentences<'_> {
    pub(super) fn upstream(&self) -> Upstream {
        let (notified, states) =
            (self.notified(|_| true), self.states(|state| !state.needs_backup()));
        // A muted or waiting pager matters more than who else was notified.
        let others =
            if self.verdict.is_held_upstream() { [states, notified] } else { [notified, states] };
        Upstream { missed: self.states(State::needs_backup), others: others.concat() }
    }

    /// What an outcome with this reason leaves out: other receivers, and who silenced the alert.
    pub(super) fn upstream_details(&self, reason: PageReason<'_>) -> Vec<String> {
        let facts = self.evidence.facts.as_deref();
        let mut details = self.notified(|to| facts.is_none_or(|facts| facts.page_to(to).is_none()));
        match reason {
            PageReason::Muted(UpstreamMute::Silence(id))
            | PageReason::Held(Hold::Muted(UpstreamMute::Silence(id))) => {
                details.extend(self.evidence.silence(id).map(|silence| {
                    let [by, comment] =
                        [&silence.created_by, &silence.comment].map(|it| truncate_for_display(it));
                    sentence(&format!("{by} created the silence: {comment}"))
                }));
            }
            PageReason::Muted(_) => {}
            _ => details.extend(self.states(|state| matches!(state, State::Muted(_)))),
        }
        details.extend(self.states(|state| matches!(state, State::Excluded { .. })));
        details
    }

    fn notified(&self, is_wanted: impl Fn(&Subject) -> bool) -> Vec<String> {
        let notified = self.evidence.confirmations.notified.iter().filter_map(|(id, at)| {
            let to = Subject::Integration(id.clone());
            is_wanted(&to).then(|| (self.notified_at(*at), to.to_string()))
        });
        let sentence =
            |(at, names): (_, Vec<_>)| format!("Alertmanager notified {} {at}.", list(&names));
        limited(grouped(notified).into_iter().map(sentence).collect())
    }

    fn states(&self, is_wanted: fn(&State) -> bool) -> Vec<String> {
        let wanted = self.verdict.unconfirmed.iter().filter(|one| is_wanted(&one.state));
        let states = wanted.map(|&one| {
            let alike =
                Confirmation { url: Arc::default(), subject: Subject::Alert, ..one.clone() };
            ((alike, self.resolve(&one.subject)), one.subject.to_string())
        });
        let sentence = |((one, resolve), to): (_, Vec<_>)| self.state(&one, resolve, &list(&to));
        limited(grouped(states).into_iter().map(sentence).collect())
    }

    /// Names the integration types whose requests fail, by the Alertmanagers' metrics. Those count
    /// by type, and not by receiver.
    pub(super) fn failed_requests(&self) -> String {
        let failed = self.verdict.unconfirmed.iter().filter(|one| one.requests_failed);
        let kinds = distinct(failed.filter_map(|one| Some(&*one.subject.integration()?.kind)));
        if kinds.is_empty() {
            return String::new();
        }
        format!("Alertmanager reported failed {} requests: its stderr has the error.", list(&kinds))
    }

    /// Names the notified integrations whose resolve should be in the log by now.
    pub(super) fn missing_resolves(&self) -> String {
        let confirmations = &self.evidence.confirmations;
        let (Some(end), Some(read_at)) = (self.evidence.ended(), confirmations.read_at) else {
            return String::new();
        };
        let notified =
            confirmations.notified.iter().map(|(id, _)| Subject::Integration(id.clone()));
        let open = notified.filter(|to| self.resolve(to) != Some(Resolve::Sent));
        let open = Vec::from_iter(open.map(|to| to.to_string()));
        let interval = match &self.evidence.facts {
            Some(facts) => facts.pagers.iter().map(|page| page.group_interval).max(),
            None => confirmations.routes().map(|route| route.group_interval).min(),
        };
        match interval {
            Some(interval) if !open.is_empty() && read_at > end + interval => format!(
                "tocsin has seen no resolve for {}, so the incident there may still be open.",
                list(&open)
            ),
            _ => String::new(),
        }
    }

    /// Returns the times of the most serious state that has missed its deadline.
    pub(super) fn deadlines(&self) -> String {
        let Some(
            State::Overdue { accepted_at, deadline }
            | State::Misrouted { accepted_at, deadline }
            | State::Excluded { accepted_at, deadline },
        ) = self.verdict.unconfirmed.first().map(|one| &one.state)
        else {
            return String::new();
        };

        if deadline.is_zero() && !accepted_at.is_zero() {
            return "The alert was already overdue or misrouted, in an earlier firing or on an earlier \
                    route. That lasts until one of --delivery.pagers is seen to work.".to_owned();
        }
        if deadline.is_zero() {
            return "The deadline had passed before tocsin restarted.".to_owned();
        }

        let accepted = if accepted_at.is_zero() {
            "before tocsin started".to_owned()
        } else if accepted_at.since(self.evidence.began) > LATE_ACCEPTANCE {
            format!("from tocsin at {}", self.time(*accepted_at))
        } else {
            format!("at {}", self.time(*accepted_at))
        };
        let passed = self.time(*deadline);
        format!("Alertmanager accepted the alert {accepted}, and the deadline passed at {passed}.")
    }

    fn resolve(&self, subject: &Subject) -> Option<Resolve> {
        let Subject::Integration(id) = subject else { return None };
        let AlertHistory { upstream, earlier, .. } = &self.evidence.past;
        if upstream.notifications.iter().any(|it| !it.firing && it.integration == *id) {
            return Some(Resolve::Sent);
        }
        if earlier.unresolved.iter().any(|name| *name == *id.receiver) {
            return Some(Resolve::Missing);
        }
        None
    }

    fn notified_at(&self, at: Timestamp) -> String {
        if at < self.evidence.began {
            format!("at {}, before this firing began", self.zone.date_time(at))
        } else {
            format!("at {}", self.time(at))
        }
    }

    /// Ends a statement about what the logs do not show. They are only read at intervals.
    pub(super) fn as_of_last_read(&self) -> String {
        match self.evidence.confirmations.read_at {
            Some(at) if self.verdict.is_firing_now => {
                format!(", as of the last read {} ago", seconds(self.evidence.at.since(at)))
            }
            _ => String::new(),
        }
    }

    fn still_waiting(&self, one: &Confirmation, deadline: Timestamp, to: &str) -> String {
        let [is, has] = if self.verdict.is_firing_now { ["is", "has"] } else { ["was", "had"] };
        let state = if one.requests_failed {
            format!("Alertmanager {is} failing to notify {to}.")
        } else if one.by_counters {
            format!("{NO_LOG} whether it {has} notified {to}.")
        } else {
            format!("Alertmanager {has} not notified {to} yet{}.", self.as_of_last_read())
        };
        let time = self.time(deadline);
        // A second deadline would read as a contradiction of the missed one.
        if self.verdict.unconfirmed.iter().any(|other| other.state.needs_backup()) {
            state
        } else if deadline < self.evidence.at {
            format!("{state} The deadline was {time}, so the next read decides.")
        } else {
            format!("{state} The deadline {is} {time}.")
        }
    }

    /// For an alert that ended at `end`, without having become overdue.
    fn ended_waiting(
        &self,
        one: &Confirmation,
        resolve: Option<Resolve>,
        [end, deadline]: [Timestamp; 2],
        to: &str,
    ) -> String {
        let lasted = end.since(self.evidence.began);
        let before = if end < deadline { "the deadline" } else { "tocsin could find it overdue" };
        let state = if one.requests_failed {
            format!("Alertmanager was failing to notify {to}.")
        } else if resolve == Some(Resolve::Sent) {
            format!(
                "It is unknown whether Alertmanager notified {to} by then. Its log shows only the \
                 resolve, which it sends either way."
            )
        } else if one.by_counters {
            format!("{NO_LOG} whether it notified {to}.")
        } else {
            format!("Alertmanager's log showed no notification to {to}.")
        };

        let was_overdue = self.evidence.confirmations.overdue_at.is_some();
        if was_overdue || self.verdict.is_by_backup() {
            // Its end is not what kept the backup from paging.
            return state;
        }
        format!("The alert ended after {}, before {before}. {state}", seconds(lasted))
    }

    fn unknown(reason: &str, to: &str) -> String {
        let to = if to.is_empty() { "anyone" } else { to };
        let cause = sentence(&format!("The cause: {reason}"));
        format!("It is unknown whether Alertmanager notified {to}. {cause}")
    }

    fn state(&self, one: &Confirmation, resolve: Option<Resolve>, to: &str) -> String {
        let is_now = self.verdict.is_firing_now;
        let [is, has] = if is_now { ["is", "has"] } else { ["was", "had"] };

        match (&one.state, self.evidence.ended()) {
            (State::Waiting { deadline, .. }, Some(end)) => {
                self.ended_waiting(one, resolve, [end, *deadline], to)
            }
            (State::Waiting { deadline, .. }, None) => self.still_waiting(one, *deadline, to),
            (State::NoFailureSeen { .. }, _) => format!(
                "Alertmanager {has} no recent failure at {to}. {NO_LOG} whether the alert arrived."
            ),
            (State::Overdue { .. } | State::Excluded { .. }, _) if one.by_counters => {
                format!("Alertmanager may have missed the notification to {to}.")
            }
            (State::Overdue { .. }, _) if resolve == Some(Resolve::Missing) => format!(
                "Alertmanager {has} not notified {to} again: it never sent the previous firing's \
                 resolve."
            ),
            (State::Overdue { .. }, _) => format!("Alertmanager {has} not notified {to}."),
            (State::Misrouted { .. }, _) => {
                format!("Alertmanager {has} no route to a pager for this must-page alert.")
            }
            (State::Excluded { .. }, _) => format!(
                "Alertmanager {has} not notified {to}. That is not one of --delivery.pagers, so the \
                 backup does not stand in for it."
            ),
            (State::Muted(mute), _) => {
                let to = if to.is_empty() { String::new() } else { format!(" for {to}") };
                let before = if one.by_counters { MAY_PRECEDE_MUTE } else { "" };
                format!(
                    "In Alertmanager, the alert {is} {}{to}.{before}",
                    muted(self.evidence, mute)
                )
            }
            (State::NoIntegrations, _) => {
                let routes = if is_now { "routes" } else { "routed" };
                format!(
                    "Alertmanager {routes} the alert to the receiver {to}, which has no integrations."
                )
            }
            (State::Unknown(reason), _) => Self::unknown(reason, to),
            (State::Confirmed { .. }, _) => String::new(),
        }
    }
}

/// Collects the names that share a key, in order of appearance.
fn grouped<K: PartialEq>(items: impl Iterator<Item = (K, String)>) -> Vec<(K, Vec<String>)> {
    let mut groups: Vec<(K, Vec<String>)> = Vec::new();
    for (key, name) in items {
        match groups.iter_mut().find(|(other, _)| *other == key) {
            Some((_, names)) if names.contains(&name) => {}
            Some((_, names)) => names.push(name),
            None => groups.push((key, vec![name])),
        }
    }
    groups
}

fn limited(mut sentences: Vec<String>) -> Vec<String> {
    let more = sentences.len().saturating_sub(MAX_SENTENCES);
    sentences.truncate(MAX_SENTENCES);
    if more > 0 {
        sentences.push(format!("The timeline has {more} more."));
    }
    sentences
}

/// Completes "The alert is".
pub(super) fn muted(evidence: &AlertEvidence, mute: &UpstreamMute) -> String {
    match mute {
        UpstreamMute::Silence(id) => match evidence.silence(id) {
            Some(it) => {
                format!("silenced{} (silence {id})", Silence::by(&it.created_by))
            }
            None => format!("silenced (silence {id})"),
        },
        UpstreamMute::Inhibition(source) => {
            match evidence.alertmanagers.inhibitors.get(&**source) {
                Some(name) => format!("inhibited by {}", truncate_for_display(name)),
                None => format!("inhibited by the alert {source}"),
            }
        }
        UpstreamMute::Time(name) => {
            let mut routes = evidence.confirmations.routes();
            let is_active = routes.any(|route| route.active.iter().any(|it| **it == **name));
            format!("muted {} {name}", if is_active { "outside of" } else { "by" })
        }
    }
}
