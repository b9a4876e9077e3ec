//! Builds the response of `GET /api/v1/explain`.

use std::collections::{BTreeMap, BTreeSet};

use super::notes::{notes, warnings};
use super::paths::paths;
use super::text::{route_name, verdict_text};
use super::{timeline, upstream_events};
use crate::history::{
    AtReceivers, Decider, FiringRecord, Impact, MuteKind, NotificationRecord, Page, Reach, Rule,
    Rules, StoredFiring, Target, TargetState, Zone, one_per_page,
};
use crate::model::{
    ChangeOutcome, Fingerprint, Forwarding, Suppression, Timestamp, format_duration,
};
use crate::views::explain::evidence::AlertEvidence;
use crate::views::explain::response::{
    self, AlertmanagerRoute, DecidingRule, Explanation, Firing, Match, Path, Position, Route,
    Summary,
};
use crate::views::explain::table::Verdict;

/// How many other matching alerts are listed.
const MAX_MATCHES: usize = 100;

/// Builds the firing's record, and renders it with the evidence.
pub(crate) fn render(evidence: &AlertEvidence, zone: &Zone) -> Explanation {
    let record = evidence.record();
    let paths =
        if evidence.is_resolve_only() { Vec::new() } else { paths(evidence, &record, zone) };
    let mut next = Vec::from_iter(paths.iter().flat_map(|path| path.next.iter().cloned()));
    next.sort_by(|one, other| one.at.cmp(&other.at));

    let routes = routes(evidence);
    let steps = evidence.routes().into_iter().flat_map(|(index, _)| evidence.rules().path(index));
    let states = record.logs().into_iter().flat_map(|logs| &logs.states);
    Explanation {
        alert: alert(evidence, &record),
        verdict: verdict(evidence, &record, summary(evidence, &record, &paths, zone)),
        paths,
        receivers: distinct(routes.iter().map(|route| route.receiver.clone())),
        route: distinct(steps),
        routes,
        next,
        events: timeline::events(evidence, zone),
        firings: firings(evidence),
        next_firing_at: evidence.past.next_firing.map(|it| it.accepted_at.to_rfc3339_millis()),
        others: evidence.others.len(),
        matches: matches(evidence, zone),
        notes: notes(evidence, &record, zone),
        confirmations: states.map(|it| upstream_events::state(it, record.facts())).collect(),
        alertmanager_routes: alertmanager_routes(evidence),
        unmatched: evidence.unmatched.clone(),
    }
}

fn alert(evidence: &AlertEvidence, record: &FiringRecord) -> response::Alert {
    let mute = record.backup.as_ref().or(record.local.as_ref()).and_then(|it| it.mute.as_ref());
    let state = match mute.map(|mute| mute.kind) {
        _ if evidence.times().resolved_at.is_some() => "resolved",
        Some(MuteKind::Silence) => "silenced",
        Some(MuteKind::Inhibition) => "inhibited",
        Some(MuteKind::TimeInterval) => "muted",
        None => "firing",
    };
    response::Alert {
        fingerprint: Fingerprint::of(evidence.labels()).to_string(),
        state: state.to_owned(),
        stranded: record.backup.is_some()
            && evidence.current().is_some_and(|it| !it.is_left_to_alertmanager),
        labels: evidence.labels().into(),
        annotations: (&evidence.content.annotations).into(),
        starts_at: evidence.period().0.to_rfc3339_millis(),
        generator_url: String::from(&*evidence.content.generator_url),
    }
}

fn summary(
    evidence: &AlertEvidence,
    record: &FiringRecord,
    paths: &[Path],
    zone: &Zone,
) -> Summary {
    let verdict = Verdict::of(record);
    if evidence.is_resolve_only() {
        let mut jobs = evidence.sources.overdue_jobs.iter().filter(|_| evidence.is_latest());
        let job = match jobs.find(|(_, matchers)| matchers.matches(evidence.labels())) {
            Some((name, _)) => format!("The job {name} is overdue: see `tocsin check`."),
            None => "A healthy job sends one after each run.".to_owned(),
        };
        let at = zone.date_time(evidence.times().accepted_at);
        let reason = format!("A resolve arrived at {at}, while the alert was not firing. {job}");
        return Summary { resolve_only: true, ..verdict_text(verdict, reason, Vec::new()) };
    }

    let answer = record.answer();
    let details = paths.iter().map(|path| format!("{}: {}", path.name, path.text));
    Summary {
        outcome: record.leading_page().map(|page| page.worded()),
        answer: Some(answer.clone()),
        ..verdict_text(verdict, answer.reason, details.collect())
    }
}

fn verdict(evidence: &AlertEvidence, record: &FiringRecord, summary: Summary) -> response::Verdict {
    let parts = || record.backup.iter().chain(&record.local);
    let failures = parts().flat_map(AtReceivers::failures).map(|(target, failure)| {
        let error = if failure.impact == Impact::Truncated { "truncated" } else { &failure.error };
        let [receiver, integration, error] =
            [&*target.receiver, &*target.integration, error].map(String::from);
        response::Failure { receiver, integration, error }
    });
    let has_expired = evidence.current().is_some_and(|alert| alert.restored_until.is_some());
    let pages = page_counts(evidence, &evidence.past.notifications).into_values().max();

    let mut verdict = response::Verdict {
        partial: Verdict::of(record).0 == Verdict::Partial,
        pages: pages.unwrap_or_default().max(summary.notified.into()),
        timed_out: has_expired || evidence.times().timed_out,
        failures: failures.collect(),
        warnings: warnings(evidence),
        summary,
        ..response::Verdict::default()
    };

    let mut targets = parts().flat_map(|part| &part.targets);
    let is_sent =
        |it: &&Target| matches!(it.state, TargetState::Notified(_) | TargetState::Withheld(_));
    if targets.clone().any(|target| is_sent(&target)) {
        let rules = targets.clone().filter(is_sent).filter_map(|target| {
            let rule = deciding_rule(target).filter(|rule| rule.position.line.is_some())?;
            Some(DecidingRule { receiver: Some(target.receiver.clone()), ..rule })
        });
        verdict.rules = Some(distinct(rules));
        verdict.backup = Some(record.backup.as_ref().is_some_and(|it| it.reach() != Reach::NoOne));
    }

    let first = targets.find(|target| !matches!(target.state, TargetState::Standby));
    let rule = first.and_then(deciding_rule).or_else(|| relabeling_rule(evidence, record));
    verdict.rule = rule.unwrap_or_default();
    if let Some(TargetState::Muted(mute)) = first.map(|target| &target.state) {
        verdict.until = Some(mute.until.map(Timestamp::to_rfc3339_millis));
        verdict.silence.clone_from(&mute.silence);
    }
    verdict
}

/// The route, escalation or mute behind a target's state, if it is known.
fn deciding_rule(target: &Target) -> Option<DecidingRule> {
    let (name, rule) = match (&target.state, target.decider.as_deref()) {
        (TargetState::Muted(mute), _) => {
            let kind = match mute.kind {
                MuteKind::Silence => "silence",
                MuteKind::Inhibition => "inhibition rule",
                MuteKind::TimeInterval => "time interval",
            };
            (format!("{kind} {}", mute.rule.text), &mute.rule)
        }
        (_, Some(Decider::Escalation(rule))) => (format!("escalation from {}", rule.text), rule),
        (_, Some(Decider::Route(rule))) if rule.text == Rule::ROOT_ROUTE => {
            (route_name(&rule.text).to_owned(), rule)
        }
        (_, Some(Decider::Route(rule))) => (format!("route {}", route_name(&rule.text)), rule),
        (_, None) => return None,
    };
    named_rule(name, rule)
}

fn relabeling_rule(evidence: &AlertEvidence, record: &FiringRecord) -> Option<DecidingRule> {
    let mut drops = evidence.forwards(ChangeOutcome::Suppressed(Suppression::Relabel));
    let is_cause = |rule: &Rule| record.forwarding == Forwarding::Dropped && !rule.selects_tenant();
    let rule = &drops.find(|drop| is_cause(&drop.rule))?.rule;
    named_rule(rule.text.clone(), rule)
}

fn named_rule(name: String, rule: &Rule) -> Option<DecidingRule> {
    let position = Position::of(rule);
    (*rule != Rule::default()).then_some(DecidingRule {
        receiver: None,
        decided_by: Some(name),
        position,
    })
}

fn matches(evidence: &AlertEvidence, zone: &Zone) -> Vec<Match> {
    let matches = evidence.others.iter().take(MAX_MATCHES).map(|other| {
        let found = evidence.other_evidence.iter().find(|it| *it.labels() == other.labels);
        Match {
            fingerprint: Fingerprint::of(&other.labels).to_string(),
            labels: (&other.labels).into(),
            starts_at: other.starts_at.to_rfc3339_millis(),
            firing: other.is_firing(),
            verdict: found.map(|found| summary(found, &found.record(), &[], zone)),
        }
    });
    matches.collect()
}

/// The explained firing, and then the earlier ones with their answers and pages.
fn firings(evidence: &AlertEvidence) -> Vec<Firing> {
    let period = |StoredFiring { times, .. }: &StoredFiring| Firing {
        from: times.starts_at.to_rfc3339_millis(),
        to: times.resolved_at.map(Timestamp::to_rfc3339_millis),
        timed_out: times.timed_out,
        ..Firing::default()
    };

    let mut all = vec![period(&evidence.firing)];
    let later = std::iter::once(&evidence.firing).chain(&evidence.past.firings);
    for (firing, next) in evidence.past.firings.iter().zip(later) {
        // A job's earlier successes are no firings.
        let [firing_received, resolve_received] = firing.times.received_at;
        if firing.times.has_no_length() && firing_received == resolve_received {
            continue;
        }

        let rows = evidence.past.earlier.between(firing.times.began(), next.times.accepted_at);
        let record = evidence.earlier_record(firing, rows.as_deref());
        let counts = rows.as_ref().map(|rows| page_counts(evidence, rows));
        let first_page = rows.iter().flat_map(|rows| pages(evidence, rows)).map(|it| it.at).min();
        all.push(Firing {
            pages: counts.as_ref().map(|all| all.values().copied().max().unwrap_or_default()),
            receivers: counts.into_iter().flat_map(BTreeMap::into_keys).collect(),
            first_page_at: first_page.map(Timestamp::to_rfc3339_millis),
            answer: Some(record.answer()),
            outcome: record.leading_page().map(|page| page.worded()),
            ..period(firing)
        });
    }
    all
}

fn pages(evidence: &AlertEvidence, rows: &[NotificationRecord]) -> Vec<Page> {
    let asked = rows.iter().filter(|row| evidence.is_asked_about(&row.receiver));
    asked.filter_map(Page::of).collect()
}

/// How often each receiver was paged.
fn page_counts(evidence: &AlertEvidence, rows: &[NotificationRecord]) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for page in one_per_page(pages(evidence, rows).iter().collect(), Page::part) {
        *counts.entry(page.receiver.clone()).or_default() += 1;
    }
    counts
}

fn routes(evidence: &AlertEvidence) -> Vec<Route> {
    let rules = evidence.rules();
    let routes = evidence.routes().into_iter().map(|(index, route)| Route {
        path: step_names(rules, index),
        receiver: route.options.receiver.to_string(),
        backup: route.options.role.is_backup(),
        group_wait: format_duration(route.options.group_wait),
        group_interval: format_duration(route.options.group_interval),
        repeat_interval: format_duration(route.options.repeat_interval),
        position: Position::of(rules.route(Some(index))),
    });

    let mut routes = Vec::from_iter(routes);
    if routes.iter().any(|route| evidence.is_asked_about(&route.receiver)) {
        routes.retain(|route| evidence.is_asked_about(&route.receiver));
    }
    routes.sort_by_key(|route| route.backup);
    routes
}

/// The Alertmanagers' present routes, as far as their logs bear them out. In an outage the logs show
/// none, and the copy of the configuration decides while the alert fires.
fn alertmanager_routes(evidence: &AlertEvidence) -> Vec<AlertmanagerRoute> {
    let Some((paging, logs)) = evidence.sources.paging.as_ref().zip(evidence.logs.as_ref()) else {
        return Vec::new();
    };
    let is_borne_out = |receiver: &str| match logs.receivers().next() {
        Some(_) => logs.receivers().any(|name| name == receiver),
        None => evidence.current().is_some() || logs.other_receivers.contains(receiver),
    };

    let mut routes = BTreeSet::new();
    for entry in paging.entries() {
        let Some(received) = entry.receives(evidence.labels()) else { continue };
        for plan in entry.plans() {
            let rules = Rules::default().for_plan(Some(plan));
            for index in plan.routes.matching(&received) {
                let receiver = plan.routes.get(index).map(|it| it.options.receiver.to_string());
                let receiver = receiver.filter(|name| is_borne_out(name));
                routes.extend(receiver.map(|receiver| (step_names(&rules, index), receiver)));
            }
        }
    }
    routes.into_iter().map(|(path, receiver)| AlertmanagerRoute { path, receiver }).collect()
}

fn step_names(rules: &Rules, route: usize) -> Vec<String> {
    rules.path(route).iter().map(|step| route_name(step).to_owned()).collect()
}

/// Collects each item once, in order of appearance.
fn distinct<T: PartialEq>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut all = Vec::new();
    for item in items {
        if !all.contains(&item) {
            all.push(item);
        }
    }
    all
}
