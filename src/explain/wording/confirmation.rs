//! Words what the Alertmanagers' notification logs show.

use std::sync::Arc;

use serde_json::{Value, json};

use super::sentences::Sentences;
use super::text::{Event, Zone, capitalize, event, host, list, seconds, sentence};
use crate::explain::evidence::{Evidence, receiver_of};
use crate::model::{
    Confirmation, ConfirmationState as State, ConfirmationSubject as Subject, IntegrationId,
    Timestamp, UpstreamMute, truncate_for_display,
};

/// Further sentences of one kind are only counted.
const MAX_SENTENCES: usize = 4;

impl Sentences<'_> {
    /// Returns the sentences about what the Alertmanagers did. They are empty without `--delivery.confirm`.
    pub(super) fn upstream(&self) -> String {
        let notified = self.evidence.confirmations.notified.iter();
        let notified =
            grouped(notified.map(|(id, at)| {
                (self.notified_at(*at), Subject::Integration(id.clone()).to_string())
            }));
        let notified = notified
            .iter()
            .map(|(at, names)| format!("Alertmanager notified {} {at}.", list(names)));
        let states = self.verdict.unconfirmed.iter();
        let states = grouped(states.map(|one| {
            ((&one.state, self.has_upstream_resolve(&one.subject)), one.subject.to_string())
        }));
        let states = states
            .iter()
            .map(|((state, has_resolve), names)| self.state(state, *has_resolve, &list(names)));
        let mut parts = [limited(notified.collect()), limited(states.collect())];
        if self.verdict.is_overdue_upstream() {
            parts.reverse();
        }
        parts.concat().join(" ")
    }

    /// The log keeps only the last notification, and a resolve normally follows a page.
    fn has_upstream_resolve(&self, subject: &Subject) -> bool {
        let mut records = self.evidence.past.upstream.notifications.iter();
        records.any(|it| {
            !it.firing && matches!(subject, Subject::Integration(id) if *id == it.integration)
        })
    }

    fn notified_at(&self, at: Timestamp) -> String {
        if at < self.evidence.began {
            format!("at {}, before this firing began", self.zone.date_time(at))
        } else {
            format!("at {}", self.zone.time(at))
        }
    }

    fn state(&self, state: &State, has_resolve: bool, to: &str) -> String {
        let is_now = self.verdict.is_firing_now;
        let [is, has] = if is_now { ["is", "has"] } else { ["was", "had"] };
        let late = |accepted_at: &Timestamp| {
            let when = if accepted_at.is_zero() {
                "before tocsin started".to_owned()
            } else {
                format!("at {}", self.zone.time(*accepted_at))
            };
            format!("Alertmanager accepted the alert {when} and {has} not notified {to}")
        };
        let missed = |deadline: &Timestamp| {
            let time = (!deadline.is_zero()).then(|| self.zone.time(*deadline));
            time.map_or_else(
                || "The deadline has passed".to_owned(),
                |at| format!("The deadline was {at}"),
            )
        };
        match (state, self.evidence.ended()) {
            (State::Waiting { .. }, Some(_)) if has_resolve => format!(
                "Alertmanager sent the resolve, so it had probably notified {to} before. tocsin did \
                 not read its log in between."
            ),
            (State::Waiting { deadline, .. }, Some(end)) => {
                let (when, hint) = if end < *deadline {
                    (
                        " before its deadline",
                        " It may still have been waiting for group_wait or group_interval.",
                    )
                } else {
                    ("", "")
                };
                format!(
                    "After {}, the alert ended{when} and was never confirmed: Alertmanager's log \
                     showed no notification to {to}.{hint}",
                    seconds(end.since(self.evidence.began))
                )
            }
            (State::Waiting { accepted_at, deadline }, None) => format!(
                "{} yet. The deadline {is} {}.",
                late(accepted_at),
                self.zone.time(*deadline)
            ),
            (State::Overdue { accepted_at, deadline }, _) => {
                format!("{}. {}.", late(accepted_at), missed(deadline))
            }
            (State::Misrouted { deadline, .. }, _) => format!(
                "The alert matches --delivery.must-page, but Alertmanager {has} no route to a pager \
                 for it. {}.",
                missed(deadline)
            ),
            (State::Excluded { accepted_at, deadline }, _) => format!(
                "{}. {}, but --delivery.confirm-only excludes that from the fallback.",
                late(accepted_at),
                missed(deadline)
            ),
            (State::Muted(mute), _) => {
                let to = if to.is_empty() { String::new() } else { format!(" for {to}") };
                format!("In Alertmanager, the alert {is} {}{to}.", muted(self.evidence, mute))
            }
            (State::NoIntegrations, _) => {
                format!(
                    "Alertmanager {} the alert to the receiver {to}, which has no integrations.",
                    if is_now { "routes" } else { "routed" }
                )
            }
            (State::Unknown(reason), _) => {
                let to = if to.is_empty() { "anyone" } else { to };
                sentence(&format!("It is unknown whether Alertmanager notified {to}: {reason}"))
            }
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
    sentences.extend((more > 0).then(|| format!("The timeline has {more} more.")));
    sentences
}

/// Completes "The alert is".
fn muted(evidence: &Evidence, mute: &UpstreamMute) -> String {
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
        UpstreamMute::Time(name) => format!("muted by {name}"),
    }
}

/// Returns the Alertmanagers' notifications and each change of a state.
pub(super) fn events(evidence: &Evidence, zone: &Zone) -> Vec<Event> {
    let upstream = &evidence.past.upstream;
    let is_wanted = |name: &str| evidence.receiver.as_ref().is_none_or(|wanted| wanted == name);
    let notified = |at, id: &IntegrationId, url: &str, what: &str| {
        let text = format!("Alertmanager notified {}{what}", id.receiver);
        let detail = format!("{}[{}]: in the log of {}", id.kind, id.index, host(url));
        event(at, "notified", &text, &detail)
    };
    let sent = upstream.notifications.iter().filter(|one| is_wanted(&one.integration.receiver));
    let sent = sent.map(|one| {
        let what = if one.firing { "" } else { " of the resolve" };
        (notified(one.at, &one.integration, &one.url, what), &one.url)
    });
    let states = upstream.states.iter().filter_map(|(seen_at, one)| {
        let (to, at) = (one.subject.to_string(), host(&one.url));
        let state = |kind: &str, text: &str, detail: &str| {
            let detail = if to.is_empty() { detail.to_owned() } else { format!("{to}: {detail}") };
            let at = if at.is_empty() { "Alertmanager" } else { at };
            event(*seen_at, kind, &format!("{text} at {at}"), &detail)
        };
        let event = match (&one.state, &one.subject) {
            _ if !receiver_of(&one.subject).is_none_or(is_wanted) => return None,
            // A later log entry is among the notifications.
            (State::Confirmed { at }, Subject::Integration(id)) if *at < evidence.began => {
                notified(*at, id, &one.url, "")
            }
            (State::Confirmed { .. } | State::Waiting { .. }, _) => return None,
            (State::Overdue { deadline, .. } | State::Excluded { deadline, .. }, _) => {
                let by = if deadline.is_zero() {
                    "its deadline".to_owned()
                } else {
                    zone.time(*deadline)
                };
                state("failed", "Overdue", &format!("not notified by {by}"))
            }
            (State::Misrouted { .. }, _) => state("failed", "Misrouted", "no route leads to one"),
            (State::Muted(mute), _) => {
                let kind = state_name(&one.state);
                state(kind, &capitalize(kind), &muted(evidence, mute))
            }
            (State::NoIntegrations, _) => state("dropped", "Not notified", "no integrations"),
            (State::Unknown(reason), _) => state("unknown", "Unconfirmed", reason),
        };
        Some((event, &one.url))
    });
    let with_url = |((at, mut event), url): (Event, &Arc<str>)| {
        event["alertmanager"] = json!(url);
        (at, event)
    };
    sent.chain(states).map(with_url).collect()
}

fn state_name(state: &State) -> &'static str {
    match state {
        State::Waiting { .. } => "waiting",
        State::Confirmed { .. } => "confirmed",
        State::Overdue { .. } => "overdue",
        State::Excluded { .. } => "excluded",
        State::Misrouted { .. } => "misrouted",
        State::Muted(UpstreamMute::Silence(_)) => "silenced",
        State::Muted(UpstreamMute::Inhibition(_)) => "inhibited",
        State::Muted(UpstreamMute::Time(_)) => "muted",
        State::NoIntegrations => "no_integrations",
        State::Unknown(_) => "unknown",
    }
}

/// Returns an item of the JSON field `confirmations`.
pub(super) fn to_json(Confirmation { url, subject, state }: &Confirmation) -> Value {
    let mut json = json!({ "alertmanager": url, "state": state_name(state) });
    if let Some(receiver) = receiver_of(subject) {
        json["receiver"] = json!(receiver);
    }
    if let Subject::Integration(id) = subject {
        json["integration"] = json!(format!("{}[{}]", id.kind, id.index));
    }
    match state {
        State::Waiting { accepted_at, deadline }
        | State::Overdue { accepted_at, deadline }
        | State::Misrouted { accepted_at, deadline }
        | State::Excluded { accepted_at, deadline } => {
            json["acceptedAt"] =
                json!((!accepted_at.is_zero()).then(|| accepted_at.to_rfc3339_millis()));
            json["deadline"] = json!((!deadline.is_zero()).then(|| deadline.to_rfc3339_millis()));
        }
        State::Confirmed { at } => json["notifiedAt"] = json!(at.to_rfc3339_millis()),
        State::Muted(
            UpstreamMute::Silence(by) | UpstreamMute::Inhibition(by) | UpstreamMute::Time(by),
        ) => json["mutedBy"] = json!(by.as_str()),
        State::Unknown(reason) => json["reason"] = json!(reason),
        State::NoIntegrations => {}
    }
    json
}
