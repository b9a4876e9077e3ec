//! Builds the explanation of an alert, from the question to the JSON.

use std::sync::Arc;

use serde_json::{Value, json};

use super::current::CurrentState;
use super::decide::verdict;
use super::error::ExplainError;
use super::evidence::Evidence;
use super::lookup::{choose, dropped_too, find};
use super::relabel_drops::RelabelDrop;
use super::route_trace::{path, unmatched};
use super::text::add_rule;
use super::upstream::add_statuses;
use crate::daemon::UpstreamStatus;
use crate::engine::StatusView;
use crate::history::{History, Rule, Rules};
use crate::model::{Fingerprint, LabelSet, Matchers, Timestamp};

/// Where the evidence comes from.
pub(crate) struct Sources {
    pub(crate) live: Arc<StatusView>,
    pub(crate) history: Option<History>,
    pub(crate) rules: Rules,
    pub(crate) drops: Vec<RelabelDrop>,
    pub(crate) lacks_alertmanagers: bool,
    pub(crate) has_peers: bool,
}

/// Which alert to explain.
pub(crate) struct Question<'a> {
    /// Takes precedence over `matchers`.
    pub(crate) fingerprint: Option<&'a str>,
    pub(crate) matchers: Matchers,
    /// The time to explain. `None` means now.
    pub(crate) at: Option<Timestamp>,
    pub(crate) receiver: Option<&'a str>,
    /// Also lists the routes and inhibition rules that do not match.
    pub(crate) verbose: bool,
}

pub(crate) struct Explanation {
    pub(crate) json: Value,
    pub(crate) labels: LabelSet,
    /// The push URLs of the Alertmanagers that accepted the alert.
    pub(crate) alertmanagers: Vec<Arc<str>>,
    fired_at: Timestamp,
}

/// Explains an alert. Blocks on I/O.
pub(crate) fn explain(
    sources: &Sources,
    question: &Question<'_>,
) -> Result<Explanation, ExplainError> {
    let Sources { live, rules, drops, .. } = sources;
    let history = sources.history.as_ref();
    let (labels, others) = match question.fingerprint {
        Some(text) => (find(live, history, text)?, 0),
        None => choose(live, history, &question.matchers, question.at, drops)?,
    };
    let mut evidence = Evidence::read(live, history, &labels, question.at, question.receiver)?;
    evidence.lacks_alertmanagers = sources.lacks_alertmanagers;
    evidence.has_peers = sources.has_peers;
    let mut notes = evidence.notes();
    if question.fingerprint.is_none() {
        notes.extend(dropped_too(&evidence, history, &question.matchers, drops)?);
    }
    let mut json = evidence.show(live, rules);
    json["others"] = json!(others);
    json["notes"] = json!(notes);
    if question.verbose {
        json["unmatched"] = json!(unmatched(live, rules, &labels));
    }
    Ok(Explanation {
        json,
        alertmanagers: evidence.alertmanagers(),
        fired_at: evidence.starts_at(),
        labels: evidence.texts.labels,
    })
}

impl Explanation {
    /// Returns true if the Alertmanagers decide, so that their status of the alert matters.
    pub(crate) fn is_forwarded(&self) -> bool {
        self.json["verdict"]["answer"] == "forwarded"
    }

    /// Refines the verdict with what the Alertmanagers report about the alert.
    pub(crate) fn add_upstream_statuses(&mut self, live: &StatusView, statuses: &[UpstreamStatus]) {
        let find = |fingerprint: &str| {
            let wanted: Fingerprint = fingerprint.parse().ok()?;
            let found = live.alerts.iter().find(|live| live.alert.fingerprint() == wanted);
            found.map(|live| Arc::clone(&live.alert))
        };
        add_statuses(&mut self.json["verdict"], self.fired_at, &self.alertmanagers, statuses, find);
    }
}

impl Evidence {
    pub(super) fn show(&self, live: &StatusView, rules: &Rules) -> Value {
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
            "next": self.now.as_ref().map(CurrentState::next).unwrap_or_default(),
            "events": self.shown_events(),
            "firings": firings.collect::<Vec<_>>(),
        })
    }

    fn state(&self) -> &'static str {
        let fired = self.firings.first().is_some_and(|firing| firing.resolved_at.is_none());
        match &self.now {
            Some(now) => now.mute_cause.as_ref().map_or("firing", |mute_cause| mute_cause.state),
            // As of another time.
            None if fired && self.was_silenced() => "silenced",
            None if fired => "firing",
            None => "resolved",
        }
    }

    /// The route that leads to its receivers.
    fn route<'a>(&self, live: &StatusView, rules: &'a Rules) -> &'a Rule {
        let routes = live.delivery.as_ref().map(|delivery| &delivery.plan().routes);
        let places = routes.map(|routes| routes.matching(&self.texts.labels)).unwrap_or_default();
        let leads = |place: &usize| {
            let route = routes.and_then(|routes| routes.get(*place));
            route.is_some_and(|route| self.receivers.contains(&route.options.receiver))
        };
        rules.route(places.into_iter().find(leads))
    }
}
