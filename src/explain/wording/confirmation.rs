//! Words what the Alertmanagers' notification logs show.

use std::sync::Arc;
use std::time::Duration;

use super::sentences::Sentences;
use super::text::{list, seconds, sentence};
use crate::explain::evidence::{AlertEvidence, Mode, distinct, receiver_of};
use crate::explain::verdict::Cause;
use crate::history::AlertHistory;
use crate::model::{
    Confirmation, ConfirmationState as State, ConfirmationSubject as Subject, CountedRequests,
    Timestamp, UpstreamMute, format_duration, truncate_for_display,
};

/// Further sentences of one kind are only counted.
const MAX_SENTENCES: usize = 4;
/// After this, Alertmanager has probably had the alert from Prometheus first.
const LATE_ACCEPTANCE: Duration = Duration::from_secs(10);
const MAY_PRECEDE_MUTE: &str =
    " It may have been sent before that: a request of that type succeeded while it fired.";
const LOST_SILENCE: &str =
    " tocsin cannot find that silence, so Alertmanager may have lost it in its outage.";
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
        let (notified, states) = (self.notified(), self.states(false));
        let late = Vec::from_iter(self.why_late());
        // A muted or waiting pager matters more than who else was notified.
        let others = if self.verdict.is_held_upstream() {
            [states, notified, late]
        } else {
            [notified, late, states]
        };
        Upstream { missed: self.states(true), others: others.concat() }
    }

    fn notified(&self) -> Vec<String> {
        let notified = self.evidence.confirmations.notified.iter();
        let notified =
            grouped(notified.map(|(id, at)| {
                (self.notified_at(*at), Subject::Integration(id.clone()).to_string())
            }));
        let notified = notified
            .iter()
            .map(|(at, names)| format!("Alertmanager notified {} {at}.", list(names)));
        limited(notified.collect())
    }

    /// Words the states in which a pager has missed the alert, or else the other ones.
    fn states(&self, has_missed: bool) -> Vec<String> {
        let states = self.verdict.unconfirmed.iter();
        let states = states.filter(|one| one.state.strands() == has_missed);
        let states = grouped(states.map(|one| {
            let requests = one.requests.or_else(|| self.failures_before_deadline(one));
            let alike = Confirmation {
                url: Arc::default(),
                subject: Subject::Alert,
                requests,
                ..(*one).clone()
            };
            ((alike, self.resolve(&one.subject)), one.subject.to_string())
        }));
        let states =
            states.iter().map(|((one, resolve), names)| self.state(one, *resolve, &list(names)));
        limited(states.collect())
    }

    /// What the counters showed while an overdue alert waited. Its stored state has only the failure.
    fn failures_before_deadline(&self, one: &Confirmation) -> Option<CountedRequests> {
        one.state.missed_deadline()?;
        let past = self.evidence.past.upstream.states.iter().map(|(_, it)| it);
        let last = past.filter(|it| it.subject == one.subject).find_map(|it| it.requests);
        last.filter(|requests| !requests.ends_in_success())
    }

    /// Names the integration types whose requests fail, by the Alertmanagers' metrics. Those count
    /// by type, and not by receiver.
    pub(super) fn failed_requests(&self) -> String {
        let failed = self
            .verdict
            .unconfirmed
            .iter()
            .filter(|one| one.requests_failed && !one.is_recovering());
        let kinds = distinct(failed.filter_map(|one| match &one.subject {
            Subject::Integration(id) => Some(&*id.kind),
            _ => None,
        }));
        if kinds.is_empty() {
            return String::new();
        }
        format!("Alertmanager reported failed {} requests: its stderr has the error.", list(&kinds))
    }

    /// What was known before the state became unknown, as in an outage.
    pub(super) fn last_known(&self) -> String {
        let mut states = self.verdict.unconfirmed.iter();
        let Some(unknown) = states.find(|one| matches!(one.state, State::Unknown(_))) else {
            return String::new();
        };
        let mut past = self.evidence.past.upstream.states.iter().map(|(_, one)| one);
        let last = past
            .find(|one| one.subject == unknown.subject && !matches!(one.state, State::Unknown(_)));
        match last {
            Some(Confirmation { state: State::Muted(mute), .. }) => {
                format!("In Alertmanager, it was last seen {}.", muted(self.evidence, mute))
            }
            Some(one) if one.is_failing() && !one.is_uncertain => {
                format!("Before that, Alertmanager was failing to notify {}.", one.subject)
            }
            Some(Confirmation { requests: Some(requests), subject, .. }) => {
                counted(*requests, &subject.to_string())
            }
            _ => String::new(),
        }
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
        match confirmations.timers() {
            Some((_, interval)) if !open.is_empty() && read_at > end + interval => format!(
                "tocsin has seen no resolve for {}, so the incident there may still be open.",
                list(&open)
            ),
            _ => String::new(),
        }
    }

    /// Says whether it is normal that an integration has not been notified after `group_wait`.
    pub(super) fn why_waiting(&self) -> String {
        let AlertEvidence { confirmations, at, began, .. } = self.evidence;
        let is_waiting = |one: &&Confirmation| {
            matches!((&one.subject, &one.state), (Subject::Integration(_), State::Waiting { .. }))
                && !one.requests_failed
                && one.requests.map_or(!one.is_uncertain, |it| it == CountedRequests::Nothing)
        };
        let Some((wait, interval)) = confirmations.timers() else { return String::new() };
        let waited = confirmations.read_at.unwrap_or(*at).since(*began);
        if !self.verdict.is_firing_now
            || !self.verdict.unconfirmed.first().is_some_and(is_waiting)
            || waited <= wait
        {
            String::new()
        } else if confirmations.opened_group || waited > interval {
            self.timers(waited)
        } else {
            let interval = format_duration(interval);
            format!(
                "It has probably joined an older group, and waits for group_interval ({interval})."
            )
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
            return self.why_it_was_overdue().to_owned();
        };
        if deadline.is_zero() && self.verdict.unconfirmed.iter().any(|one| one.is_recovering()) {
            return "It stays overdue until one deadline has passed without a failure.".to_owned();
        }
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
        let (passed, moved) = (self.time(*deadline), self.shortened_from(*deadline));
        format!(
            "Alertmanager accepted the alert {accepted}, and the deadline passed at {passed}.{moved}"
        )
    }

    /// Keeps the cause of a missed deadline after a repair. A fallback page has given it already.
    fn why_it_was_overdue(&self) -> &'static str {
        let mut states = self.evidence.past.upstream.states.iter().map(|(_, one)| one);
        match states.find(|one| one.state.strands()) {
            None => "",
            Some(_) if self.verdict.is_by_fallback() => "",
            Some(one) if one.subject == Subject::Pager => "Earlier, it had no route to a pager.",
            Some(one) if one.requests_failed => "Earlier, it was overdue because requests failed.",
            Some(_) => "Earlier, it was overdue. Alertmanager's log may show why.",
        }
    }

    /// Names the later deadline that the most serious state had before requests failed.
    fn shortened_from(&self, deadline: Timestamp) -> String {
        let Some(missed) = self.verdict.unconfirmed.first().filter(|one| one.requests_failed)
        else {
            return String::new();
        };
        let states = self.evidence.past.upstream.states.iter();
        let earlier = states.filter_map(|(_, one)| match one.state {
            State::Waiting { deadline, .. } if one.subject == missed.subject => Some(deadline),
            _ => None,
        });
        match earlier.max() {
            Some(first) if first > deadline => {
                format!(" The failed requests brought it forward from {}.", self.time(first))
            }
            _ => String::new(),
        }
    }

    /// Names the mute or the timer that delayed the Alertmanagers' first notification.
    fn why_late(&self) -> Option<String> {
        let AlertEvidence { confirmations, past, began, .. } = self.evidence;
        let (id, first) = confirmations.notified.first()?;
        for (_, one) in past.upstream.states.iter().filter(|(at, _)| at < first) {
            if let State::Muted(mute) = &one.state
                && receiver_of(&one.subject).is_none_or(|name| *name == *id.receiver)
            {
                let is_gone = matches!(mute, UpstreamMute::Silence(id) if self.evidence.author_of(id).is_none());
                let has_outage = !self.evidence.alertmanagers.outages.is_empty();
                let lost = if is_gone && has_outage { LOST_SILENCE } else { "" };
                return Some(format!(
                    "Before that, the alert was {}.{lost}",
                    muted(self.evidence, mute)
                ));
            }
        }
        if confirmations.overdue_at.is_some() {
            return None;
        }
        let route = confirmations.routes().find(|route| route.receiver == id.receiver)?;
        let record = past.upstream.notifications.iter().rfind(|it| it.integration == *id)?;
        let (waited, interval) = (first.since(*began), route.group_interval);
        let has_joined = record.new_alerts? < record.alerts;
        if !has_joined || waited <= route.group_wait || waited.as_secs() > interval.as_secs() {
            return None;
        }
        let (waited, interval) = (seconds(waited), format_duration(interval));
        Some(format!(
            "The alert joined a group, and waited {waited} for group_interval ({interval})."
        ))
    }

    /// Says whether the route's timers explain why a firing of this length was not notified.
    pub(super) fn timers(&self, lasted: Duration) -> String {
        let mut states = self.evidence.past.upstream.states.iter();
        if states.any(|(_, one)| matches!(one.state, State::Muted(_))) {
            return "It was muted for a time, and after a mute an alert waits for group_interval."
                .to_owned();
        }
        // The history does not have the Alertmanagers' earlier configurations.
        let unless =
            if self.verdict.is_firing_now { "" } else { ", unless the timers have changed since" };
        let so = format!("so the notification may have failed{unless}: check Alertmanager's log.");
        match self.evidence.confirmations.timers() {
            Some((wait, _)) if lasted <= wait => {
                format!("It did not outlast group_wait ({}).", format_duration(wait))
            }
            Some((wait, interval)) if lasted > wait.max(interval) => {
                format!("It outlasted group_wait and group_interval, {so}")
            }
            Some((wait, _)) if self.evidence.confirmations.opened_group => format!(
                "It outlasted group_wait ({}), and tocsin had no earlier alert of its group, {so}",
                format_duration(wait)
            ),
            _ => "It may still have been waiting for group_wait or group_interval.".to_owned(),
        }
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
        let waited = self.evidence.at.since(self.evidence.began);
        let timers = self.evidence.confirmations.timers();
        let group_wait =
            timers.filter(|(wait, _)| waited < *wait).map(|(wait, _)| format_duration(wait));
        let state = if one.is_failing() {
            format!("Alertmanager {is} failing to notify {to}.")
        } else if one.is_uncertain
            && let Some(wait) = group_wait
        {
            format!("Alertmanager's group_wait ({wait}) for {to} {has} not passed.")
        } else if let Some(requests) = one.requests {
            counted(requests, to)
        } else if one.is_uncertain {
            format!("{NO_LOG} whether it {has} notified {to}.")
        } else {
            let why = group_wait.map(|wait| format!(" Its group_wait ({wait}) {has} not passed."));
            let (as_of, why) = (self.as_of_last_read(), why.unwrap_or_default());
            format!("Alertmanager {has} not notified {to} yet{as_of}.{why}")
        };
        let time = self.time(deadline);
        // A second deadline would read as a contradiction of the missed one.
        if self.verdict.unconfirmed.iter().any(|other| other.state.strands()) {
            state
        } else if deadline < self.evidence.at {
            format!("{state} The deadline was {time}, so the next read decides.")
        } else if one.is_uncertain && !one.has_counted_failure() {
            format!(
                "{state} It becomes overdue only if a notification fails while tocsin is running."
            )
        } else if one.is_failing() && !one.requests_failed && self.verdict.awaits_pager {
            format!(
                "{state} The deadline {is} {time}, or as soon as its retries outlast --delivery.fallback-after."
            )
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
        let state = if one.is_failing() && resolve == Some(Resolve::Sent) {
            format!(
                "Alertmanager was failing to notify {to}. A retry may have arrived after the end."
            )
        } else if one.is_failing() {
            format!("Alertmanager was failing to notify {to}.")
        } else if one.ended_unsent && !one.has_counted_failure() {
            format!("Alertmanager had not notified {to}. {}", self.timers(lasted))
        } else if resolve == Some(Resolve::Sent) {
            format!(
                "It is unknown whether Alertmanager notified {to} by then. Its log shows only the \
                 resolve, which it sends either way."
            )
        } else if let Some(requests) = one.requests {
            counted(requests, to)
        } else if one.is_uncertain {
            format!("{NO_LOG} whether it notified {to}.")
        } else {
            format!("Alertmanager's log showed no notification to {to}. {}", self.timers(lasted))
        };
        let was_quiet = end >= deadline && one.requests == Some(CountedRequests::AllSucceeded);
        let was_overdue = self.evidence.confirmations.overdue_at.is_some();
        if was_quiet || was_overdue || self.verdict.is_by_fallback() {
            // Its end is not what kept the fallback from paging.
            return state;
        }
        format!("The alert ended after {}, before {before}. {state}", seconds(lasted))
    }

    fn unknown(&self, reason: &str, to: &str) -> String {
        let to = if to.is_empty() { "anyone" } else { to };
        let is_idle = self.evidence.config.routing.mode == Mode::Fallback
            && self.verdict.local.is_none()
            && self.spared().is_none()
            && matches!(self.verdict.cause, Cause::Upstream(_));
        let so = if is_idle && self.evidence.alertmanagers.outages.is_empty() {
            ", so the fallback has not paged"
        } else if is_idle && self.evidence.ended().is_some() {
            ", and the alert ended before the fallback paged"
        } else {
            ""
        };
        let cause = sentence(&format!("The cause: {reason}"));
        format!("It is unknown whether Alertmanager notified {to}{so}. {cause}")
    }

    fn state(&self, one: &Confirmation, resolve: Option<Resolve>, to: &str) -> String {
        let is_now = self.verdict.is_firing_now;
        let [is, has] = if is_now { ["is", "has"] } else { ["was", "had"] };
        match (&one.state, self.evidence.ended()) {
            (State::Waiting { deadline, .. }, Some(end)) => {
                self.ended_waiting(one, resolve, [end, *deadline], to)
            }
            (State::Waiting { deadline, .. }, None) => self.still_waiting(one, *deadline, to),
            (State::NoFailureSeen { .. }, _) if let Some(requests) = one.requests => {
                counted(requests, to)
            }
            (State::NoFailureSeen { .. }, _) => format!(
                "Alertmanager {has} no recent failure at {to}. {NO_LOG} whether the alert arrived."
            ),
            (State::Overdue { .. } | State::Excluded { .. }, _) if one.is_uncertain => {
                may_have_missed(one, to)
            }
            (State::Overdue { .. }, _) if resolve == Some(Resolve::Missing) => format!(
                "Alertmanager {has} not notified {to} again: it never sent the previous firing's \
                 resolve."
            ),
            (State::Overdue { .. }, _) => format!("Alertmanager {has} not notified {to}."),
            (State::Misrouted { .. }, _) => {
                format!("Alertmanager {has} no route to a pager for this must-page alert.")
            }
            (State::Excluded { .. }, _) if self.evidence.following.is_enabled => format!(
                "Alertmanager {has} not notified {to}. That is not one of --delivery.pagers, so the \
                 fallback does not stand in for it."
            ),
            (State::Excluded { .. }, _) => format!(
                "Alertmanager {has} not notified {to}, which --delivery.confirm-only excludes from \
                 the fallback."
            ),
            (State::Muted(mute), _) => {
                let to = if to.is_empty() { String::new() } else { format!(" for {to}") };
                let before = if one.is_uncertain { MAY_PRECEDE_MUTE } else { "" };
                format!(
                    "In Alertmanager, the alert {is} {}{to}.{before}",
                    muted(self.evidence, mute)
                )
            }
            (State::NoIntegrations, _) => {
                let states = &self.evidence.confirmations.states;
                let is_deliberate = self.evidence.config.routing.mode == Mode::Fallback
                    && states.iter().all(|one| one.state == State::NoIntegrations);
                format!(
                    "Alertmanager {} the alert to the receiver {to}, which has no integrations.{}",
                    if is_now { "routes" } else { "routed" },
                    if is_deliberate {
                        " The fallback takes that as deliberate, even if the alert must page."
                    } else {
                        ""
                    }
                )
            }
            (State::Unknown(reason), _) => self.unknown(reason, to),
            (State::Confirmed { .. }, _) => String::new(),
        }
    }
}

fn counted(requests: CountedRequests, to: &str) -> String {
    let what = match requests {
        CountedRequests::Nothing => {
            return format!("While the alert waited, Alertmanager completed no request to {to}.");
        }
        CountedRequests::AllFailed => {
            return format!(
                "While the alert waited, all of Alertmanager's requests to {to} failed."
            );
        }
        CountedRequests::NoneSucceeded => {
            return format!(
                "Nothing reached {to} while the alert waited: all of Alertmanager's requests of that type failed."
            );
        }
        CountedRequests::AllSucceeded => "succeeded",
        CountedRequests::Recovered => "failed at first, and then succeeded",
        CountedRequests::FailedLater => "had a success, and then a failure",
        CountedRequests::SomeFailed => "had failures and successes",
    };
    format!(
        "Alertmanager routed it to {to}, and requests of that type {what} while it waited. {NO_LOG} \
         which alerts and receivers they were for."
    )
}

fn may_have_missed(one: &Confirmation, to: &str) -> String {
    if one.is_carried_over() && !one.requests_failed {
        let seen =
            if one.is_recovering() { "and a request has succeeded" } else { "with no new failure" };
        format!("Alertmanager routes it to {to}, {seen}. {NO_LOG} whether it arrived.")
    } else if one.is_recovering() {
        format!("Alertmanager may have missed {to}, which was failing and works again.")
    } else {
        let why = match one.requests {
            Some(CountedRequests::FailedLater) => {
                "a request succeeded, and a later one failed, possibly a repeat"
            }
            Some(CountedRequests::SomeFailed) => "some requests failed, and others succeeded",
            _ => "its counters do not show whose requests failed",
        };
        format!("Alertmanager may have missed the notification to {to}: {why}.")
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
        UpstreamMute::Silence(id) => match evidence.author_of(id) {
            Some(author) => format!("silenced by {} (silence {id})", truncate_for_display(author)),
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
