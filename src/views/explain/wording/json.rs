//! Builds the response of `GET /api/v1/explain`.

use super::caveats::warning;
use super::next::next;
use super::notes::notes;
use super::sentences::Sentences;
use super::text::{outcome_text, route_name, verdict_text};
use super::{period, timeline, upstream_events};
use crate::history::{NotificationRecord, Rule, Zone};
use crate::model::{
    Fingerprint, LabelSet, PageOutcome, Timestamp, format_duration, quote, truncate_for_display,
};
use crate::views::explain::evidence::{
    AlertEvidence, MatchedRoute, Mismatch, Mode, MuteKind, Unmatched, distinct,
};
use crate::views::explain::response::{
    self, AlertmanagerRoute, DecidingRule, Explanation, Match, Position, Route, Summary,
    UnmatchedRule,
};
use crate::views::explain::verdict::{
    Cause, Caveat, Impact, RuleKind, Verdict, decide, decide_local, record,
};

/// How many other matching alerts are listed.
const MAX_MATCHES: usize = 100;

/// Decides the verdict and renders it with the evidence.
pub(crate) fn render(evidence: &AlertEvidence, zone: &Zone) -> Explanation {
    let verdict = decide(evidence);
    let matches = evidence.others.iter().take(MAX_MATCHES).map(|other| {
        let found = evidence.other_evidence.iter().find(|it| *it.labels() == other.labels);
        Match {
            fingerprint: Fingerprint::of(&other.labels).to_string(),
            labels: (&other.labels).into(),
            starts_at: other.starts_at.to_rfc3339_millis(),
            firing: other.is_firing(),
            verdict: found.map(|evidence| summary(evidence, &decide(evidence), zone)),
        }
    });

    let routing = &evidence.config.routing;
    let steps = distinct(routing.routes.iter().flat_map(|route| &route.path));
    let integration = |one| upstream_events::integration_state(one, evidence.facts.as_deref());

    let whole = whole_verdict(evidence, &verdict, zone);
    let has_outcome = whole.summary.outcome.is_some();
    let mut explanation = Explanation {
        alert: response::Alert {
            fingerprint: Fingerprint::of(evidence.labels()).to_string(),
            state: state(evidence).to_owned(),
            stranded: evidence.is_stranded(),
            labels: evidence.labels().into(),
            annotations: (&evidence.content.annotations).into(),
            starts_at: evidence.began.to_rfc3339_millis(),
            generator_url: String::from(&*evidence.content.generator_url),
        },
        verdict: whole,
        receivers: routing.receivers().iter().map(ToString::to_string).collect(),
        route: steps.into_iter().cloned().collect(),
        routes: evidence.routes().iter().map(|found| route(evidence, found)).collect(),
        next: next(evidence),
        events: timeline::events(evidence, zone),
        firings: period::firings(evidence),
        others: evidence.others.len(),
        matches: matches.collect(),
        notes: notes(evidence, &verdict, has_outcome, zone),
        confirmations: evidence.confirmations.states.iter().map(integration).collect(),
        alertmanager_routes: alertmanager_routes(evidence),
        unmatched: (evidence.unmatched.as_ref())
            .map(|all| all.iter().map(|rule| unmatched(rule, evidence.labels())).collect()),
    };
    if let Some(local) = &evidence.local {
        add_local_routes(&mut explanation, render(local, zone));
    }
    explanation
}

/// Adds the routes, events and next steps of the second root.
fn add_local_routes(all: &mut Explanation, mut local: Explanation) {
    all.receivers = distinct(std::mem::take(&mut all.receivers).into_iter().chain(local.receivers));
    all.routes.splice(..0, local.routes);
    all.verdict.pages = all.verdict.pages.max(all.verdict.summary.notified.into());
    all.verdict.failures.extend(local.verdict.failures);
    all.verdict.warnings.extend(local.verdict.warnings);

    local.next.retain(|step| !all.next.contains(step));
    all.next.extend(local.next);
    all.next.sort_by(|one, other| one.at.cmp(&other.at));

    let is_same = |one: &response::Event, other: &response::Event| {
        (&one.at, &one.text) == (&other.at, &other.text)
    };
    local.events.retain(|event| !all.events.iter().any(|other| is_same(event, other)));
    all.events.extend(local.events);
    all.events.sort_by(|one, other| other.at.cmp(&one.at));
}

fn step_names(path: &[String]) -> Vec<String> {
    path.iter().map(|step| route_name(step).to_owned()).collect()
}

/// Returns the routes that the logs bear out. In an outage the logs show none, and the copy of the
/// configuration decides while the alert fires.
fn alertmanager_routes(evidence: &AlertEvidence) -> Vec<AlertmanagerRoute> {
    let render = |path: &[String], receiver: &str| AlertmanagerRoute {
        path: step_names(path),
        receiver: receiver.to_owned(),
    };
    let logged = evidence.confirmations.routes().map(|route| render(&route.path, &route.receiver));
    let logged = Vec::from_iter(logged);
    if !logged.is_empty() || evidence.current.is_none() {
        return logged;
    }
    evidence.following.routes.iter().map(|(path, receiver)| render(path, receiver)).collect()
}

fn summary(evidence: &AlertEvidence, verdict: &Verdict<'_>, zone: &Zone) -> Summary {
    let sentences = Sentences { evidence, verdict, zone };
    let record = record::latest(evidence);
    let text = match record.leading_page() {
        Some(judgment) => {
            outcome_text(verdict, judgment.worded(), sentences.beside_outcome(judgment.reason))
        }
        None if verdict.is_resolve_only => Summary {
            resolve_only: true,
            ..verdict_text(verdict.kind(), Some(verdict), &sentences.resolve_only())
        },
        None => verdict_text(verdict.kind(), Some(verdict), &sentences.parts()),
    };
    let mut summary =
        Summary { notified: verdict.is_notified(), known: verdict.doubt.is_none(), ..text };

    summary.answer = (!summary.resolve_only).then(|| record.answer());
    if let Some(late) = summary.answer.as_ref().filter(|it| it.late_seconds.is_some()) {
        summary.text = format!("{} {}.", summary.text, late.name);
        summary.details.push(format!("{}.", late.name));
    }

    if let Some(evidence) = evidence.local.as_deref().filter(|_| !summary.resolve_only) {
        let verdict = &decide_local(evidence);
        let sentences = Sentences { evidence, verdict, zone };
        let mut text = format!("Local routes: {}", sentences.cause(&verdict.cause));
        if matches!(verdict.cause, Cause::Delivered(_)) {
            text = format!("{text} {}", sentences.failures()).trim_end().to_owned();
            // A local notification does not make up for a page.
            summary.notified |=
                summary.outcome.as_ref().is_none_or(|it| it.outcome == PageOutcome::NoPageDue);
        }
        summary.text = format!("{} {text}", summary.text);
        summary.details.push(text);
    }
    summary
}

fn whole_verdict(
    evidence: &AlertEvidence,
    verdict: &Verdict<'_>,
    zone: &Zone,
) -> response::Verdict {
    let failures = verdict.failures.iter().map(|failure| {
        let error = if failure.impact == Impact::Truncated { "truncated" } else { failure.error };
        let [receiver, integration, error] =
            [failure.receiver, failure.integration, error].map(String::from);
        response::Failure { receiver, integration, error }
    });
    let warnings = verdict.caveats.iter().filter_map(|caveat| match caveat {
        Caveat::Warning(record, text) => Some(warning(record, text)),
        _ => None,
    });

    let mut whole = response::Verdict {
        summary: summary(evidence, verdict, zone),
        partial: verdict.is_partial(),
        pages: period::pages(evidence).max(verdict.is_notified().into()),
        timed_out: matches!(verdict.cause, Cause::ExpiredDuringDowntime(_))
            || verdict.caveats.iter().any(|caveat| matches!(caveat, Caveat::TimedOut(_))),
        failures: failures.collect(),
        warnings: warnings.collect(),
        ..response::Verdict::default()
    };

    if let Some((kind, rule)) = &verdict.rule {
        whole.rule.decided_by = Some(decided_by(*kind, rule));
        whole.rule.position = Position::of(rule);
    }
    if let Cause::Delivered(delivery) | Cause::Withheld(delivery) = &verdict.cause {
        let mut rules = Vec::from_iter(delivery.firsts.iter().filter_map(|first| rule_of(first)));
        rules.dedup();
        whole.rules = Some(rules);
        whole.backup = Some(delivery.first.is_some_and(|first| first.backup));
    }
    if let Cause::Muted(mute) = &verdict.cause {
        whole.until = Some(mute.until.map(Timestamp::to_rfc3339_millis));
        whole.silence.clone_from(&mute.silence);
    }
    whole
}

/// Describes the route or the escalation that led to a notification, if it is known.
fn rule_of(record: &NotificationRecord) -> Option<DecidingRule> {
    let (name, file, line) = match &record.escalation {
        Some(rule) => (format!("escalation from {}", rule.from), &rule.file, rule.line),
        None => (decided_by(RuleKind::Route, &record.rule), &record.rule.file, record.rule.line),
    };
    (line > 0).then(|| DecidingRule {
        receiver: Some(record.receiver.clone()),
        decided_by: Some(name),
        position: Position { rule: None, file: Some(file.clone()), line: Some(line) },
    })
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

fn state(evidence: &AlertEvidence) -> &'static str {
    if evidence.ended().is_some() {
        return "resolved";
    }
    // Of a past mute, only a silence has a known end.
    let mute = evidence.last_mute().filter(|mute| {
        evidence.current.is_some() || mute.until.is_some_and(|until| until > evidence.at)
    });
    match mute.map(|mute| mute.kind) {
        Some(MuteKind::Silence) => "silenced",
        Some(MuteKind::Inhibition) => "inhibited",
        Some(MuteKind::TimeInterval) => "muted",
        None => "firing",
    }
}

fn route(evidence: &AlertEvidence, route: &MatchedRoute) -> Route {
    Route {
        path: step_names(&route.path),
        receiver: route.options.receiver.to_string(),
        backup: evidence.config.routing.mode == Mode::Backup,
        group_wait: format_duration(route.options.group_wait),
        group_interval: format_duration(route.options.group_interval),
        repeat_interval: format_duration(route.options.repeat_interval),
        position: Position::of(&route.rule),
    }
}

fn unmatched(unmatched: &Unmatched, labels: &LabelSet) -> UnmatchedRule {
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
    UnmatchedRule { kind: kind.to_owned(), why, position: Position::of(&unmatched.rule) }
}
