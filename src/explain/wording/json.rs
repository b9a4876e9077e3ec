//! Builds the response of `GET /api/v1/explain`.

use std::cmp::Reverse;

use serde_json::{Value, json};

use super::absence::dropped_sentence;
use super::caveats::warning;
use super::sentences::Sentences;
use super::text::{add_rule, gap_notes, list, outcome_text, route_name, seconds, verdict_text};
use super::{period, timeline, upstream_events};
use crate::explain::evidence::{
    AlertEvidence, MatchedRoute, Mismatch, Mode, MuteKind, Unmatched, distinct,
};
use crate::explain::verdict::{Cause, Caveat, Doubt, Impact, Kind, RuleKind, Verdict, decide};
use crate::history::{Gap, NotificationRecord, Rule, Zone};
use crate::model::{
    Fingerprint, LabelSet, Timestamp, format_duration, quote, truncate_for_display,
};

/// How many other matching alerts are listed.
const MAX_MATCHES: usize = 100;

/// Decides the verdict and renders it with the evidence.
pub(crate) fn render(evidence: &AlertEvidence, zone: &Zone) -> Value {
    let verdict = decide(evidence);
    let matches = evidence.others.iter().take(MAX_MATCHES).map(|other| {
        let mut json = json!({
            "fingerprint": Fingerprint::of(&other.labels),
            "labels": other.labels,
            "startsAt": other.starts_at.to_rfc3339_millis(),
            "firing": other.is_firing(),
        });
        let mut all = evidence.other_evidence.iter();
        if let Some(evidence) = all.find(|evidence| *evidence.labels() == other.labels) {
            json["verdict"] = summary(evidence, &decide(evidence), zone);
        }
        json
    });
    let mut response = json!({
        "alert": {
            "fingerprint": Fingerprint::of(evidence.labels()),
            "state": state(evidence),
            "stranded": evidence.is_stranded(),
            "labels": evidence.labels(),
            "annotations": evidence.content.annotations,
            "startsAt": evidence.starts_at().to_rfc3339_millis(),
            "generatorURL": evidence.content.generator_url,
        },
        "verdict": verdict_json(evidence, &verdict, zone),
        "receivers": evidence.config.routing.receivers(),
        "route": distinct(evidence.config.routing.routes.iter().flat_map(|route| &route.path)),
        "routes": evidence.routes().iter().map(|found| route(evidence, found)).collect::<Vec<_>>(),
        "next": timeline::next(evidence),
        "events": timeline::events(evidence, zone),
        "firings": period::firings(evidence),
        "others": evidence.others.len(),
        "matches": matches.collect::<Vec<_>>(),
        "notes": notes(evidence, &verdict, zone),
    });
    let states = &evidence.confirmations.states;
    if !states.is_empty() {
        response["confirmations"] = states
            .iter()
            .map(|one| upstream_events::to_json(one, evidence.facts.as_deref()))
            .collect();
    }
    let routes = alertmanager_routes(evidence);
    if !routes.is_empty() {
        response["alertmanagerRoutes"] = routes.into();
    }
    if let Some(all) = &evidence.unmatched {
        response["unmatched"] = all.iter().map(|rule| unmatched(rule, evidence.labels())).collect();
    }
    response
}

/// Returns the routes that the logs bear out. In an outage the logs show none, and the copy of the
/// configuration decides while the alert fires.
fn alertmanager_routes(evidence: &AlertEvidence) -> Vec<Value> {
    let render = |path: &[String], receiver: &str| {
        let path: Vec<_> = path.iter().map(|step| route_name(step)).collect();
        json!({ "path": path, "receiver": receiver })
    };
    let logged = evidence.confirmations.routes().map(|route| render(&route.path, &route.receiver));
    let logged: Vec<Value> = logged.collect();
    if !logged.is_empty() || evidence.current.is_none() {
        return logged;
    }
    evidence.following.routes.iter().map(|(path, receiver)| render(path, receiver)).collect()
}

fn summary(evidence: &AlertEvidence, verdict: &Verdict<'_>, zone: &Zone) -> Value {
    let sentences = Sentences { evidence, verdict, zone };
    // An outcome is that of the whole firing, so it does not answer a question about one receiver.
    let mut json = match evidence.facts.as_ref().filter(|_| evidence.receiver.is_none()) {
        Some(facts) => {
            let judgment = facts.judge();
            outcome_text(verdict, &judgment.worded(), &sentences.beside_outcome(judgment.reason))
        }
        None => verdict_text(verdict.kind(), Some(verdict), &sentences.parts()),
    };
    json["notified"] = json!(verdict.is_notified());
    json["known"] = json!(verdict.doubt.is_none());
    json
}

fn verdict_json(evidence: &AlertEvidence, verdict: &Verdict<'_>, zone: &Zone) -> Value {
    let failures = verdict.failures.iter().map(|failure| {
        let error = if failure.impact == Impact::Truncated { "truncated" } else { failure.error };
        json!({ "receiver": failure.receiver, "integration": failure.integration, "error": error })
    });
    let warnings = verdict.caveats.iter().filter_map(|caveat| match caveat {
        Caveat::Warning(record, text) => Some(warning(record, text)),
        _ => None,
    });
    let mut json = summary(evidence, verdict, zone);
    json["answer"] = json!(verdict.answer());
    json["partial"] = json!(verdict.is_partial());
    json["pages"] = json!(period::pages(evidence).max(verdict.is_notified().into()));
    json["timedOut"] = json!(
        matches!(verdict.cause, Cause::ExpiredDuringDowntime(_))
            || verdict.caveats.iter().any(|caveat| matches!(caveat, Caveat::TimedOut(_)))
    );
    json["failures"] = failures.collect();
    json["warnings"] = warnings.collect();
    if let Some((kind, rule)) = &verdict.rule {
        add_rule(&mut json, rule);
        json["decidedBy"] = json!(decided_by(*kind, rule));
    }
    if let Cause::Delivered(delivery) | Cause::Withheld(delivery) = &verdict.cause {
        let mut rules: Vec<Value> =
            delivery.firsts.iter().filter_map(|first| rule_of(first)).collect();
        rules.dedup();
        json["rules"] = json!(rules);
        json["fallback"] = json!(delivery.first.is_some_and(|first| first.fallback));
    }
    if let Cause::Muted(mute) = &verdict.cause {
        json["until"] = json!(mute.until.map(Timestamp::to_rfc3339_millis));
        if let Some(id) = &mute.silence {
            json["silence"] = json!(id);
        }
    }
    json
}

/// Describes the route or the escalation that led to a notification, if it is known.
fn rule_of(record: &NotificationRecord) -> Option<Value> {
    let (name, file, line) = match &record.escalation {
        Some(rule) => (format!("escalation from {}", rule.from), &rule.file, rule.line),
        None => (decided_by(RuleKind::Route, &record.rule), &record.rule.file, record.rule.line),
    };
    (line > 0).then(
        || json!({ "receiver": record.receiver, "decidedBy": name, "file": file, "line": line }),
    )
}

fn decided_by(kind: RuleKind, Rule { text, .. }: &Rule) -> String {
    match kind {
        RuleKind::Route if text == Rule::ROOT_ROUTE => route_name(text).to_owned(),
        RuleKind::Route => format!("route {}", route_name(text)),
        RuleKind::Escalation => format!("escalation from {text}"),
        RuleKind::Mute(MuteKind::Silence) => format!("silence {text}"),
        RuleKind::Mute(MuteKind::Inhibition) => format!("inhibition rule {text}"),
        RuleKind::Mute(MuteKind::TimeInterval) => format!("time interval {text}"),
        RuleKind::Relabelling => text.clone(),
    }
}

fn state(evidence: &AlertEvidence) -> Value {
    if evidence.ended().is_some() {
        return json!("resolved");
    }
    // Of a past mute, only a silence has a known end.
    let mute = evidence.last_mute().filter(|mute| {
        evidence.current.is_some() || mute.until.is_some_and(|until| until > evidence.at)
    });
    mute.map_or_else(|| json!("firing"), |mute| json!(Kind::from(mute.kind)))
}

fn route(evidence: &AlertEvidence, route: &MatchedRoute) -> Value {
    let mut json = json!({
        "path": route.path.iter().map(|step| route_name(step)).collect::<Vec<_>>(),
        "receiver": route.options.receiver,
        "fallback": evidence.config.routing.mode == Mode::Fallback,
        "groupWait": format_duration(route.options.group_wait),
        "groupInterval": format_duration(route.options.group_interval),
        "repeatInterval": format_duration(route.options.repeat_interval),
    });
    add_rule(&mut json, &route.rule);
    json
}

fn unmatched(unmatched: &Unmatched, labels: &LabelSet) -> Value {
    let why = match &unmatched.why {
        Mismatch::Matcher(matcher) => match labels.get(matcher.name()) {
            Some(value) => format!("{matcher} does not match {}", quote(format!("{value:.100}"))),
            None => format!("{matcher} does not match: the alert has no such label"),
        },
        Mismatch::Shadowed => {
            "it matches, but so does an earlier route without continue".to_owned()
        }
        Mismatch::NoSource => "no firing alert matches source_matchers".to_owned(),
        Mismatch::Mutual => "both alerts match both sides of the rule".to_owned(),
        Mismatch::Equal { name, source } => {
            let [source, target] = [source.as_deref(), labels.get(name)]
                .map(|value| truncate_for_display(value.unwrap_or("missing")));
            format!("equal: {name} differs ({source}, {target})")
        }
    };
    let kind = if unmatched.is_route { "route" } else { "inhibition" };
    let mut json = json!({ "kind": kind, "why": why });
    add_rule(&mut json, &unmatched.rule);
    json
}

/// Returns what the timeline lacks, and what has changed since. Unlike the verdict, this depends on
/// when the question is asked.
fn notes(evidence: &AlertEvidence, verdict: &Verdict<'_>, zone: &Zone) -> Vec<String> {
    let mut gaps = Vec::from_iter(&evidence.missing.gaps);
    // Only one downtime is named, and the longest explains the most.
    gaps.sort_by_key(|gap| match gap {
        Gap::Downtime(since, until) => Some(Reverse(until.since(*since))),
        _ => None,
    });
    let mut notes = gap_notes(gaps.into_iter(), zone);
    let is_silenced = matches!(verdict.kind(), Kind::Silenced);
    let near_misses = evidence.near_misses.iter().filter(|_| !is_silenced);
    notes.extend(near_misses.map(|miss| period::near_miss(evidence, miss, zone)));
    if evidence.missing.has_peers && matches!(verdict.cause, Cause::Delivered(_)) {
        notes.push(
            "Repeats that a cluster peer sent are missing here; run explain there too.".to_owned(),
        );
    }
    if evidence.missing.has_failed_peers {
        notes.push("A cluster peer is unreachable now. If it runs, it notifies too.".to_owned());
    }
    if evidence.current.as_ref().is_some_and(|now| now.is_restored && now.restored_until.is_none())
    {
        notes.push(
            "The rule engine has not resent the alert since the restart, so it may have resolved."
                .to_owned(),
        );
    }
    if let Some((at, receivers)) = &evidence.config.rerouted {
        let to = if receivers.is_empty() { "no receiver".to_owned() } else { list(receivers) };
        let at = zone.date_time(*at);
        notes.push(format!(
            "The configuration last changed at {at} and now routes this alert to {to}."
        ));
    }
    if evidence.config.has_failed_reload {
        notes.push(
            "The last reload failed, so the files on disk are not in effect. Run tocsin check-config \
             on them to see the error."
                .to_owned(),
        );
    }
    notes.extend(evidence.config.routing.disabled_escalations().iter().map(|rule| {
        let (file, line, to) = (&rule.file, rule.line, &rule.to);
        format!(
            "The escalation rule at {file}:{line} is disabled, because there is no receiver {to}."
        )
    }));
    let is_said = matches!(verdict.doubt, Some(Doubt::ConfigNotRecorded));
    if !evidence.config.is_recorded && !is_said && !evidence.config.routing.routes.is_empty() {
        notes.push("The routes of that time were not recorded.".to_owned());
    }
    if let Some(next) = evidence.past.next_firing {
        let (at, later) = (zone.date_time(next.accepted_at), next.accepted_at.since(evidence.at));
        notes.push(format!("The alert fired again {} later, at {at}.", seconds(later)));
    }
    for (name, value) in &evidence.content.annotations {
        if value.ends_with(" bytes)") && value.contains("… (cut by tocsin: ") {
            let name = truncate_for_display(name);
            notes.push(format!("The annotation {name} was truncated on arrival: an alert's annotations are limited to 64 KiB."));
        }
    }
    if evidence.past.skipped > 0 {
        notes.push(format!("The timeline omits {} older notifications.", evidence.past.skipped));
    }
    notes.extend(evidence.dropped.iter().map(|dropped| dropped_sentence(dropped, zone)));
    notes
}
