//! `GET /api/v1/explain`: whether anybody was notified of an alert, and why (not).

use std::sync::Arc;

use http::{HeaderMap, Uri};
use serde_json::{Value, json};

use super::standing::{Now, receivers};
use super::there::add_statuses;
use super::verdict::verdict;
use super::way::{arrival, path, unmatched};
use super::which::{choose, find, unknown};
use super::{add_rule, no_such_receiver, time, unreadable};
use crate::api::answer::Answer;
use crate::api::intake::RelabelDrop;
use crate::api::page::{filter, host, stopping, tagged_json};
use crate::api::query::{Query, matching};
use crate::daemon::Handle;
use crate::engine::{Live, LiveAlert};
use crate::history::{Event, Firing, Past, Rule, Rules, Texts};
use crate::model::{Fingerprint, LabelSet, MatcherMode, Silence, Timestamp};

/// The same that happened to more receivers than this is one event.
const EACH: usize = 5;

/// The alert whose fingerprint ends the path, or of those that match `filter` the most urgent.
pub(in crate::api) async fn explain(
    daemon: &Handle,
    drops: Vec<RelabelDrop>,
    uri: &Uri,
    headers: &HeaderMap,
    mode: MatcherMode,
) -> Answer {
    let Some(live) = daemon.live().await else { return *stopping() };
    let (history, rules, query) = (daemon.history().cloned(), daemon.rules(), Query::new(uri.query()));
    let fingerprint = uri.path().rsplit_once("/explain/").map(|(_, fingerprint)| fingerprint.to_owned());
    let (lacks_alertmanagers, now) = (daemon.lacks_alertmanagers(), Arc::clone(&live));
    let made = matching(move || {
        let at = time(&query, "at")?;
        let (labels, others) = match fingerprint.filter(|fingerprint| !fingerprint.is_empty()) {
            Some(text) => (find(&live, history.as_ref(), &text)?, 0),
            None => choose(&live, history.as_ref(), &filter(&query, mode)?, at, &drops)?,
        };
        let has_history = history.is_some();
        let past = history.map(|history| history.past(&labels, at)).transpose();
        let past = past.map_err(|error| unreadable(&error))?.unwrap_or_default();
        let receiver = query.last("receiver").filter(|name| !name.is_empty());
        if let Some(receiver) = receiver.filter(|name| !past.events.iter().any(|event| event.to == *name)) {
            no_such_receiver(&live, receiver)?;
        }
        let mut story = Story::new(&live, past, &labels, at, receiver)
            .ok_or_else(|| unknown(&Fingerprint::of(&labels).to_string(), has_history, at))?;
        story.lacks_alertmanagers = lacks_alertmanagers;
        let mut answer = story.show(&live, &rules);
        answer["others"] = json!(others);
        if query.switch("verbose", false) {
            answer["unmatched"] = json!(unmatched(&live, &rules, &labels));
        }
        let (alertmanagers, fired_at) = (story.alertmanagers(), story.starts_at());
        Ok((answer, story.texts.labels, alertmanagers, fired_at))
    });
    let (mut answer, labels, alertmanagers, fired_at) = match made.await {
        Ok(made) => made,
        Err(refusal) => return *refusal,
    };
    if answer["verdict"]["answer"] == "forwarded" {
        let statuses = daemon.statuses(&alertmanagers, &labels).await;
        let find = |fingerprint: &str| {
            let wanted: Fingerprint = fingerprint.parse().ok()?;
            let found = now.alerts.iter().find(|live| live.alert.fingerprint() == wanted);
            found.map(|live| Arc::clone(&live.alert))
        };
        add_statuses(&mut answer["verdict"], fired_at, &statuses, find);
    }
    tagged_json(headers, answer.to_string())
}

/// All that is known of an alert.
pub(super) struct Story {
    /// How it stands now; `None` if it does not fire, or if another time was asked about.
    pub(super) now: Option<Now>,
    /// Whether the Alertmanagers notify of it, and this is the fallback.
    pub(super) is_theirs: bool,
    /// Whether people are notified from here only in place of the Alertmanagers.
    pub(super) is_fallback: bool,
    /// Whether people are notified from here whatever the Alertmanagers do.
    pub(super) is_always: bool,
    /// Whether there is no Alertmanager to take it.
    pub(super) lacks_alertmanagers: bool,
    /// What it says, or has said.
    texts: Texts,
    /// Where it goes by the configuration in use.
    pub(super) receivers: Vec<Arc<str>>,
    /// One of them, if none has integrations.
    pub(super) nobody: Option<Arc<str>>,
    /// What people are first notified by.
    pub(super) awaited: &'static str,
    /// The receiver that was asked about, if the alert does not go there.
    pub(super) not_to: Option<String>,
    pub(super) firings: Vec<Firing>,
    /// The newest first.
    pub(super) events: Vec<Event>,
    /// Who has worked on it since it fires, as long as silences are kept.
    acknowledgements: Vec<Arc<Silence>>,
}

impl Story {
    /// What concerns `receiver`, or all.
    pub(super) fn new(
        live: &Live,
        past: Past,
        labels: &LabelSet,
        at: Option<Timestamp>,
        receiver: Option<&str>,
    ) -> Option<Self> {
        let is_it = |live: &LiveAlert| live.alert.labels == *labels;
        let mut now = Now::of(live, is_it).filter(|_| at.is_none());
        let texts = match &now {
            Some(now) => Texts { origin: past.alert.unwrap_or_default().origin, ..Texts::of(&now.alert) },
            None => past.alert?,
        };
        let (mut receivers, mut events, mut firings) =
            (receivers(live, &texts.labels), past.events, past.firings);
        let is_of = |receiver: &str| {
            receivers.iter().any(|name| **name == *receiver)
                || events.iter().any(|event| !event.is_forwarded && event.to == receiver)
        };
        let not_to = receiver.filter(|receiver| !is_of(receiver)).map(str::to_owned);
        if let Some(receiver) = receiver.filter(|_| not_to.is_none()) {
            receivers.retain(|name| **name == *receiver);
            events.retain(|event| event.is_forwarded || event.to == receiver);
            now.iter_mut().for_each(|now| now.keep_only(receiver));
        }
        // The history hears later that an alert is over.
        if now.is_none()
            && at.is_none()
            && let Some(firing) = firings.first_mut().filter(|firing| firing.resolved_at.is_none())
        {
            let timed_out = live.timed_out.iter().find(|alert| alert.labels == *labels);
            firing.timed_out = timed_out.is_some();
            firing.resolved_at = Some(timed_out.map_or(live.at, |alert| alert.ends_at));
        }
        let fired = firings.first().map(|firing| (firing.starts_at, firing.resolved_at));
        let fired = now.as_ref().map(|now| (now.alert.starts_at, None)).or(fired);
        let acknowledgements = live.delivery.iter().zip(fired).flat_map(|(delivery, (since, until))| {
            let until = [until, at].into_iter().flatten().min().unwrap_or(live.at);
            delivery.silences().acknowledgements(&texts.labels, since, until)
        });
        let acknowledgements = acknowledgements.collect();
        let is_theirs = live.is_idle && now.is_some();
        let nobody = receivers.first().filter(|_| !receivers.iter().any(|name| has_integrations(live, name)));
        let nobody = nobody.cloned();
        let options = live.delivery.as_ref().map(|delivery| delivery.plan().options());
        let options = options.filter(|options| !options.shadow);
        Some(Self {
            now,
            is_theirs,
            is_fallback: options.is_some_and(|options| options.fallback_after.is_some()),
            is_always: options.is_some_and(|options| options.fallback_after.is_none()),
            lacks_alertmanagers: false,
            texts,
            receivers,
            nobody,
            awaited: awaited(live),
            not_to,
            firings,
            events,
            acknowledgements,
        })
    }

    /// The push URLs of those that have it while it fires.
    fn alertmanagers(&self) -> Vec<Arc<str>> {
        let Some(now) = &self.now else { return Vec::new() };
        let taken = self.events.iter().filter(|event| event.is_forwarded && event.outcome == "delivered");
        now.alertmanagers.iter().cloned().chain(taken.map(|event| event.to.as_str().into())).collect()
    }

    fn state(&self) -> &'static str {
        let fired = self.firings.first().is_some_and(|firing| firing.resolved_at.is_none());
        match &self.now {
            Some(now) => now.hindrance.as_ref().map_or("firing", |hindrance| hindrance.state),
            // As of another time.
            None if fired => "firing",
            None => "resolved",
        }
    }

    /// Since when it fires, or fired.
    fn starts_at(&self) -> Timestamp {
        match (&self.now, self.firings.first()) {
            (Some(now), _) => now.alert.starts_at,
            (None, firing) => firing.map_or(Timestamp::ZERO, |firing| firing.starts_at),
        }
    }

    fn show(&self, live: &Live, rules: &Rules) -> Value {
        let firings = self.firings.iter().map(|firing| {
            let to = firing.resolved_at.map(Timestamp::to_rfc3339_millis);
            json!({ "from": firing.starts_at.to_rfc3339_millis(), "to": to })
        });
        let mut verdict = verdict(self);
        let is_routed = matches!(verdict["answer"].as_str(), Some("nobody" | "pending" | "resolved"));
        if is_routed && verdict["rule"].is_null() && !self.is_theirs {
            // Whatever nothing else has decided follows from the route.
            add_rule(&mut verdict, self.route(live, rules));
        }
        json!({
            "alert": {
                "fingerprint": Fingerprint::of(&self.texts.labels),
                "state": self.state(),
                "labels": self.texts.labels,
                "annotations": self.texts.annotations,
                "startsAt": self.starts_at().to_rfc3339_millis(),
                "generatorURL": self.texts.generator_url,
            },
            "verdict": verdict,
            "receivers": self.receivers,
            "route": path(live, rules, &self.texts.labels),
            "next": self.now.as_ref().map(Now::next).unwrap_or_default(),
            "events": self.shown_events(),
            "firings": firings.collect::<Vec<_>>(),
        })
    }

    /// The route that leads to its receivers.
    fn route<'a>(&self, live: &Live, rules: &'a Rules) -> &'a Rule {
        let routes = live.delivery.as_ref().map(|delivery| &delivery.plan().routes);
        let places = routes.map(|routes| routes.matching(&self.texts.labels)).unwrap_or_default();
        let leads = |place: &usize| {
            let route = routes.and_then(|routes| routes.get(*place));
            route.is_some_and(|route| self.receivers.contains(&route.options.receiver))
        };
        rules.route(places.into_iter().find(leads))
    }

    /// The events, the newest first. Of failures that repeat themselves only the last and the first are there; the last says
    /// how many are not.
    fn without_repeats(&self) -> Vec<(&Event, usize)> {
        let mut shown: Vec<(&Event, usize)> = Vec::new();
        for event in &self.events {
            let is_of_it = |(_, (other, _)): &(usize, &(&Event, usize))| {
                (&other.to, &other.integration) == (&event.to, &event.integration)
            };
            let is_like = |place: usize| {
                let other = shown[place].0;
                (&*other.outcome, other.firing, &other.reason) == ("failed", event.firing, &event.reason)
            };
            let mut newer = shown.iter().enumerate().rev().filter(is_of_it).map(|(place, _)| place);
            match (newer.next(), newer.next()) {
                (Some(first), Some(last)) if event.outcome == "failed" && is_like(first) && is_like(last) => {
                    shown[first].0 = event;
                    shown[last].1 += 1;
                }
                _ => shown.push((event, 0)),
            }
        }
        shown
    }

    pub(super) fn shown_events(&self) -> Vec<Value> {
        let mut events: Vec<(Timestamp, Value)> = Vec::new();
        let all = self.without_repeats();
        for (event, repeats) in &all {
            let same = |(other, _): &&(&Event, usize)| {
                !other.is_forwarded
                    && (&other.outcome, other.firing, other.flushed_at)
                        == (&event.outcome, event.firing, event.flushed_at)
            };
            let count = all.iter().filter(same).count();
            let is_first = || all.iter().find(same).is_some_and(|(first, _)| std::ptr::eq(*first, *event));
            let many = (!event.is_forwarded && count > EACH).then_some(count);
            if many.is_none() || is_first() {
                let mut shown = shown(event, many);
                if *repeats > 0 {
                    let detail = shown["detail"].as_str().unwrap_or_default();
                    shown["detail"] = json!(format!("{detail}, and {repeats} times before"));
                }
                events.push((event.at, shown));
            }
        }
        if let Some(firing) = self.firings.first() {
            if let Some(at) = firing.resolved_at {
                let detail = if firing.timed_out { "Timed out: nobody has repeated it" } else { "" };
                events.push((at, entry(at, "resolved", "Resolved", detail)));
            }
            let accepted = entry(firing.accepted_at, "accepted", "Accepted by tocsin", &arrival(&self.texts));
            events.push((firing.accepted_at, accepted));
            let pushed = match host(&self.texts.generator_url) {
                "" => String::new(),
                from => format!("Pushed by {from}"),
            };
            events.push((firing.starts_at, entry(firing.starts_at, "firing", "Started firing", &pushed)));
        }
        for silence in &self.acknowledgements {
            let text = format!("Acknowledged by {}", silence.created_by);
            events
                .push((silence.starts_at, entry(silence.starts_at, "acknowledged", &text, &silence.comment)));
        }
        events.sort_by_key(|(at, _)| std::cmp::Reverse(*at));
        events.into_iter().map(|(_, event)| event).collect()
    }
}

fn has_integrations(live: &Live, receiver: &str) -> bool {
    let receiver = live.delivery.as_ref().and_then(|delivery| delivery.plan().receiver(receiver));
    receiver.is_some_and(|receiver| !receiver.integrations.is_empty())
}

/// What has to happen before anybody can know of an alert.
fn awaited(live: &Live) -> &'static str {
    match &live.delivery {
        None => "an Alertmanager had acknowledged it",
        Some(_) if live.alertmanagers.is_empty() => "a notification of it was sent",
        Some(_) => "an Alertmanager had acknowledged it, or a notification of it was sent from here",
    }
}

fn entry(at: Timestamp, kind: &str, text: &str, detail: &str) -> Value {
    json!({ "at": at.to_rfc3339_millis(), "kind": kind, "text": text, "detail": detail })
}

/// An event; one that `many` receivers have in common names none of them.
fn shown(event: &Event, many: Option<usize>) -> Value {
    if event.is_forwarded {
        return forwarded(event);
    }
    let to = many.map_or_else(|| event.to.clone(), |count| format!("{count} receivers"));
    let attempts = if event.attempts > 1 { format!(", {} attempts", event.attempts) } else { String::new() };
    let answer = format!("{}{attempts}", event.reason);
    let (kind, text, detail) = match event.outcome.as_str() {
        "notified" if !event.firing => ("notified", format!("Notified {to} that it is resolved"), answer),
        "notified" => ("notified", format!("Notified {to}"), answer),
        "resolved" => ("notified", format!("Notified {to} that it is resolved"), answer),
        "withheld" if !event.firing => {
            ("withheld", format!("Would have notified {to} that it is resolved"), answer)
        }
        "withheld" => ("withheld", format!("Would have notified {to}"), answer),
        "failed" => {
            let what = if event.firing { "" } else { " that it is resolved" };
            ("failed", format!("Could not notify {to}{what}"), format!("{}: {answer}", event.integration))
        }
        "pending" => ("pending", format!("Notifying {to}"), answer),
        held => {
            let detail = if event.comment.is_empty() { &event.rule.text } else { &event.comment };
            (held, capitalised(&event.reason), detail.clone())
        }
    };
    let mut shown = entry(event.at, kind, &text, &detail);
    match kind {
        "silenced" => shown["silence"] = json!(event.cause),
        "inhibited" => shown["alert"] = json!(event.cause),
        _ => {}
    }
    if many.is_none() {
        shown["receiver"] = json!(event.to);
    }
    add_rule(&mut shown, &event.rule);
    shown
}

/// What became of a change at an Alertmanager.
fn forwarded(event: &Event) -> Value {
    let to = host(&event.to);
    let change = if event.firing { "" } else { " that it is resolved" };
    let (kind, text, detail) = match event.outcome.as_str() {
        "delivered" => ("sent", format!("Sent{change} to {to}"), "Acknowledged".to_owned()),
        "rejected" => ("failed", format!("Rejected by {to}"), event.reason.clone()),
        "suppressed" if event.reason == "relabel" => {
            ("muted", format!("Not sent to {to}"), "Dropped by alert_relabel_configs".to_owned())
        }
        "unnoticed" => ("failed", format!("Not sent to {to}"), "Resolved before that".to_owned()),
        outcome => ("failed", format!("Not sent{change} to {to}"), format!("{outcome} {}", event.reason)),
    };
    let mut shown = entry(event.at, kind, &text, detail.trim());
    add_rule(&mut shown, &event.rule);
    shown
}

fn capitalised(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |first| first.to_uppercase().chain(letters).collect())
}
