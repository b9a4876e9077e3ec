//! `GET /api/v1/explain`: whether anybody was notified of an alert, and why (not).

use std::sync::Arc;
use std::time::Duration;

use http::{HeaderMap, StatusCode, Uri};
use serde_json::{Value, json};

use super::episode::{catch_up, take_earlier};
use super::standing::{Now, receivers};
use super::there::add_statuses;
use super::verdict::verdict;
use super::way::{path, unmatched};
use super::which::{choose, dropped_too, find, unknown};
use super::{add_rule, has_peers, no_such_receiver, time, unreadable};
use crate::api::answer::Answer;
use crate::api::intake::RelabelDrop;
use crate::api::page::{filter, refuse, stopping, tagged_json};
use crate::api::query::{Query, filtering};
use crate::daemon::{Handle, clock};
use crate::engine::{Live, LiveAlert};
use crate::history::{Event, Firing, Gap, History, HistoryError, Past, Rule, Rules, Texts};
use crate::model::{Fingerprint, LabelSet, MatcherMode, Silence, Timestamp};

/// By how much the clock of whoever asks may be ahead of ours.
const AHEAD: Duration = Duration::from_mins(1);

/// The alert whose fingerprint ends the path, or of those that match `filter` the most urgent.
pub(in crate::api) async fn explain(
    daemon: &Handle,
    drops: Vec<RelabelDrop>,
    uri: &Uri,
    headers: &HeaderMap,
    mode: MatcherMode,
) -> Answer {
    let Some(live) = daemon.live().await else { return *stopping() };
    let (history, rules) = (daemon.history().cloned(), daemon.rules());
    let fingerprint =
        uri.path().rsplit_once("/explain/").map(|(_, fingerprint)| fingerprint.to_owned());
    let (around, now) = ((daemon.lacks_alertmanagers(), has_peers(daemon)), Arc::clone(&live));
    let made = filtering(Query::new(uri.query()), move |query| {
        let (at, history) = (moment(&query)?, history.as_ref());
        let fingerprint = fingerprint.filter(|fingerprint| !fingerprint.is_empty());
        let matchers = filter(&query, mode)?;
        let (labels, others) = match &fingerprint {
            Some(text) => (find(&live, history, text)?, 0),
            None => choose(&live, history, &matchers, at, &drops)?,
        };
        let receiver = query.last("receiver").filter(|name| !name.is_empty());
        let mut story = Story::read(&live, history, &labels, at, receiver)?;
        (story.lacks_alertmanagers, story.has_peers) = around;
        let mut notes = story.notes();
        if fingerprint.is_none() {
            notes.extend(dropped_too(&story, history, &matchers, &drops)?);
        }
        let mut answer = story.show(&live, &rules);
        (answer["others"], answer["notes"]) = (json!(others), json!(notes));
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
        add_statuses(&mut answer["verdict"], fired_at, &alertmanagers, &statuses, find);
    }
    tagged_json(headers, answer.to_string())
}

/// The time that is asked about, unless it is now.
fn moment(query: &Query) -> Result<Option<Timestamp>, Box<Answer>> {
    let at = time(query, "at")?;
    if at.is_some_and(|at| at > clock::now() + AHEAD) {
        return Err(refuse(
            StatusCode::BAD_REQUEST,
            "That time is still to come: only the past is known.",
        ));
    }
    Ok(at)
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
    /// Whether other members of a cluster may have notified.
    pub(super) has_peers: bool,
    /// The Alertmanagers that there are now.
    pub(super) discovered: Vec<Arc<str>>,
    /// The time that is asked about.
    pub(super) at: Timestamp,
    /// The times of which the history lacks facts, the newest first.
    pub(super) gaps: Vec<Gap>,
    /// The receivers that were failing at the time, if that is past.
    pub(super) failing: Vec<String>,
    /// What it says, or has said.
    pub(super) texts: Texts,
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
    /// Those from before it timed out and came back: they do not say who knows that it fires.
    pub(super) earlier: Vec<Event>,
    /// Who has worked on it since it fires, as long as silences are kept.
    pub(super) acknowledgements: Vec<Arc<Silence>>,
}

impl Story {
    /// What the engine and the history know. Reads the disk.
    fn read(
        live: &Live,
        history: Option<&History>,
        labels: &LabelSet,
        at: Option<Timestamp>,
        receiver: Option<&str>,
    ) -> Result<Self, Box<Answer>> {
        let read = |history: &History| -> Result<_, HistoryError> {
            let (gaps, past) = (history.gaps()?, history.past(labels, at)?);
            Ok((gaps, past, at.map(|at| history.failing(at)).transpose()?.unwrap_or_default()))
        };
        let known = history.map(read).transpose().map_err(|error| unreadable(&error))?;
        let (gaps, past, failing) = known.unwrap_or_default();
        if let Some(receiver) =
            receiver.filter(|name| !past.events.iter().any(|event| event.to == *name))
        {
            no_such_receiver(live, receiver)?;
        }
        let story = Self::new(live, past, labels, at, receiver)
            .ok_or_else(|| unknown(&Fingerprint::of(labels).to_string(), history, at))?;
        // The copy of the engine's state may be some seconds old.
        Ok(Self { at: at.unwrap_or_else(clock::now), gaps, failing, ..story })
    }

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
            Some(now) => {
                Texts { origin: past.alert.unwrap_or_default().origin, ..Texts::of(&now.alert) }
            }
            None => past.alert?,
        };
        let (mut receivers, mut events, mut firings) =
            (receivers(live, &texts.labels), past.events, past.firings);
        if at.is_none() {
            catch_up(live, labels, now.as_mut(), &mut firings, &mut events);
        }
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
        let fired = firings.first().map(|firing| (firing.starts_at, firing.resolved_at));
        let fired = now.as_ref().map(|now| (now.alert.starts_at, None)).or(fired);
        let acknowledgements =
            live.delivery.iter().zip(fired).flat_map(|(delivery, (since, until))| {
                let until = [until, at].into_iter().flatten().min().unwrap_or(live.at);
                delivery.silences().acknowledgements(&texts.labels, since, until)
            });
        let acknowledgements = acknowledgements.collect();
        let is_theirs = now.as_ref().is_some_and(|now| now.is_covered);
        let nobody = receivers
            .first()
            .filter(|_| !receivers.iter().any(|name| has_integrations(live, name)));
        let nobody = nobody.cloned();
        let options = live.delivery.as_ref().map(|delivery| delivery.plan().options());
        let options = options.filter(|options| !options.shadow);
        Some(Self {
            now,
            is_theirs,
            is_fallback: options.is_some_and(|options| options.fallback_after.is_some()),
            is_always: options.is_some_and(|options| options.fallback_after.is_none()),
            lacks_alertmanagers: false,
            has_peers: false,
            discovered: live.alertmanagers.clone(),
            at: at.unwrap_or(live.at),
            gaps: Vec::new(),
            failing: Vec::new(),
            texts,
            receivers,
            nobody,
            awaited: awaited(live),
            not_to,
            earlier: take_earlier(&firings, &mut events),
            firings,
            events,
            acknowledgements,
        })
    }

    /// The push URLs of those that have it while it fires.
    fn alertmanagers(&self) -> Vec<Arc<str>> {
        let Some(now) = &self.now else { return Vec::new() };
        let taken =
            self.events.iter().filter(|event| event.is_forwarded && event.outcome == "delivered");
        now.alertmanagers
            .iter()
            .cloned()
            .chain(taken.map(|event| event.to.as_str().into()))
            .collect()
    }

    fn state(&self) -> &'static str {
        let fired = self.firings.first().is_some_and(|firing| firing.resolved_at.is_none());
        match &self.now {
            Some(now) => now.hindrance.as_ref().map_or("firing", |hindrance| hindrance.state),
            // As of another time.
            None if fired && self.was_silenced() => "silenced",
            None if fired => "firing",
            None => "resolved",
        }
    }

    /// Returns true if it fires, and tocsin notifies it because no Alertmanager takes it.
    pub(super) fn is_stranded(&self) -> bool {
        self.is_fallback && self.now.is_some() && !self.is_theirs
    }

    /// Since when it fires, or fired.
    pub(super) fn starts_at(&self) -> Timestamp {
        match (&self.now, self.firings.first()) {
            (Some(now), _) => now.alert.starts_at,
            (None, firing) => firing.map_or(Timestamp::ZERO, |firing| firing.starts_at),
        }
    }

    pub(super) fn show(&self, live: &Live, rules: &Rules) -> Value {
        let firings = self.firings.iter().map(|firing| {
            let to = firing.resolved_at.map(Timestamp::to_rfc3339_millis);
            json!({ "from": firing.starts_at.to_rfc3339_millis(), "to": to })
        });
        let mut verdict = verdict(self);
        let is_routed =
            matches!(verdict["answer"].as_str(), Some("nobody" | "pending" | "resolved"));
        if is_routed && verdict["rule"].is_null() && !self.is_theirs {
            // Whatever nothing else has decided follows from the route.
            add_rule(&mut verdict, self.route(live, rules));
        }
        json!({
            "alert": {
                "fingerprint": Fingerprint::of(&self.texts.labels),
                "state": self.state(),
                "stranded": self.is_stranded(),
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
        Some(_) => {
            "an Alertmanager had acknowledged it, or a notification of it was sent from here"
        }
    }
}
