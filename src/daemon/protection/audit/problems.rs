//! Finds the errors and warnings. Only a certain problem is an error, and problems with one cause
//! are reported together.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;

use super::read::AuditedSetup;
use crate::daemon::protection::check::{
    Level, LinkStatus, Outcome, Router, RuleAnswer, URGENT_SEVERITIES, Watched, list_up_to,
};
use crate::engine::Paging;
use crate::model::{LabelSet, Matcher, Silence, quote, truncate_for_display};

const LONG_SILENCE: Duration = Duration::from_hours(24);
/// How many rules or routes a message names.
const MAX_NAMED: usize = 3;
/// Prometheus's API has only the text of an evaluation's error.
const TIMEOUTS: [&str; 3] = ["query timed out", "deadline exceeded", "query was canceled"];

#[derive(Serialize)]
pub(crate) struct Problem {
    pub(crate) level: Level,
    kind: Kind,
    pub(crate) message: String,
    /// The names of all the rules that it affects.
    rules: BTreeSet<String>,
}

/// In the order in which problems of one level are listed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
enum Kind {
    NoAlertmanagers,
    NoIntegrations,
    /// The audit could not see everything.
    Incomplete,
    PagersFlag,
    FiringAlert,
    Routing,
    Evaluation,
    UnreachableRoute,
    FailedNotifications,
    Silence,
}

/// What is said of one rule, and of several.
type Predicate = [&'static str; 2];

const NOT_NOTIFIED: Predicate = ["is not notified.", "are not notified."];

#[derive(Default)]
struct Problems {
    general: Vec<Problem>,
    /// The names of rules, by their predicate and the rest of the message.
    of_rules: BTreeMap<(Level, Kind, Predicate, String), BTreeSet<String>>,
}

pub(super) fn find(
    setup: &AuditedSetup,
    paging: &Paging,
    router: &Router<'_>,
    watched: &Watched<'_>,
    rules: &[RuleAnswer],
) -> Vec<Problem> {
    let mut problems = Problems::default();
    if setup.alertmanagers.is_empty() {
        let message = "Prometheus has no Alertmanagers, so no alert reaches anyone. Check \
                       alerting.alertmanagers in its configuration.";
        problems.add(Level::Error, Kind::NoAlertmanagers, message);
    } else if watched.is_empty() {
        let message = "No route has a receiver with an integration, so no alert reaches anyone. \
                       Add one to Alertmanager's configuration.";
        problems.add(Level::Error, Kind::NoIntegrations, message);
    } else {
        problems.check_flag(watched);
        problems.check_routing(router, rules, setup.firing.as_deref().unwrap_or_default());
        problems.check_severities(rules);
        problems.check_route_order(router);
    }
    problems.check_evaluation(rules);
    problems.check_silences(setup, paging, rules);
    problems.check_counters(setup);
    problems.check_completeness(setup);
    problems.into_sorted()
}

impl Problems {
    fn add(&mut self, level: Level, kind: Kind, message: impl Into<String>) {
        self.general.push(Problem { level, kind, message: message.into(), rules: BTreeSet::new() });
    }

    fn add_rule(&mut self, level: Level, kind: Kind, name: &str, what: Predicate, rest: &str) {
        self.of_rules.entry((level, kind, what, rest.to_owned())).or_default().insert(name.into());
    }

    fn into_sorted(self) -> Vec<Problem> {
        let mut all = self.general;
        for ((level, kind, [one, several], rest), rules) in self.of_rules {
            let predicate = if rules.len() == 1 { one } else { several };
            let names = list_up_to(MAX_NAMED, rules.iter().cloned());
            all.push(Problem {
                level,
                kind,
                message: format!("{names} {predicate} {rest}"),
                rules,
            });
        }
        all.sort_by_key(|problem| (problem.level, problem.kind));
        all
    }

    fn check_flag(&mut self, watched: &Watched<'_>) {
        for finding in watched.findings() {
            let level = match finding.status {
                LinkStatus::Ok => continue,
                LinkStatus::Warning | LinkStatus::Unknown => Level::Warning,
                LinkStatus::Failed => Level::Error,
            };
            self.add(level, Kind::PagersFlag, format!("{}. {}", finding.message, finding.fix));
        }
    }

    /// A rule's error covers its firing alerts, and an alert's error replaces its rule's warning.
    fn check_routing(&mut self, router: &Router<'_>, rules: &[RuleAnswer], firing: &[LabelSet]) {
        let has_error = |rule: &&RuleAnswer| rule.problem.iter().any(|it| it.level == Level::Error);
        let broken = BTreeSet::from_iter(rules.iter().filter(has_error).map(|rule| &*rule.name));
        let mut lost = BTreeSet::new();
        for labels in firing {
            let name = labels.get("alertname").unwrap_or("An unnamed alert");
            if broken.contains(name) || lost.contains(name) {
                continue;
            }
            let (outcome, Some(problem)) = router.judge_alert(labels) else { continue };
            let what = match outcome {
                Outcome::NoOne => {
                    ["is firing, and reaches no one.", "are firing, and reach no one."]
                }
                Outcome::NoPager => {
                    ["is firing, and reaches no pager.", "are firing, and reach no pager."]
                }
                _ => continue,
            };
            lost.insert(name);
            self.add_rule(problem.level, Kind::FiringAlert, name, what, &problem.cause);
        }
        for rule in rules.iter().filter(|rule| !lost.contains(&*rule.name)) {
            let Some(problem) = &rule.problem else { continue };
            let what = match rule.outcome {
                Outcome::NoOne => ["reaches no one.", "reach no one."],
                Outcome::NoPager => {
                    ["must page, but reaches no pager.", "must page, but reach no pager."]
                }
                Outcome::NotNotified => NOT_NOTIFIED,
                _ if rule.notifies() => ["may miss a receiver."; 2],
                _ => ["may reach no one."; 2],
            };
            self.add_rule(problem.level, Kind::Routing, &rule.name, what, &problem.cause);
        }
    }

    /// Discarding one urgent rule looks deliberate, but discarding all of them does not.
    fn check_severities(&mut self, rules: &[RuleAnswer]) {
        for severity in URGENT_SEVERITIES {
            let mut urgent: Vec<&RuleAnswer> = rules.iter().collect();
            urgent.retain(|rule| rule.labels.get("severity").map(String::as_str) == Some(severity));
            let is_dropped =
                |it: &&RuleAnswer| it.outcome == Outcome::NotNotified && it.problem.is_none();
            if urgent.len() < 2 || !urgent.iter().all(is_dropped) {
                continue;
            }
            let cause = format!("Routes or relabeling discard every rule of severity {severity}.");
            for rule in urgent {
                self.add_rule(Level::Warning, Kind::Routing, &rule.name, NOT_NOTIFIED, &cause);
            }
        }
    }

    fn check_route_order(&mut self, router: &Router<'_>) {
        for (earlier, routes) in router.shadowed_routes() {
            let routes = list_up_to(MAX_NAMED, routes);
            let message = format!(
                "No alert can reach the {routes}. The {earlier} comes first, without `continue: true`."
            );
            self.add(Level::Warning, Kind::UnreachableRoute, message);
        }
    }

    fn check_evaluation(&mut self, rules: &[RuleAnswer]) {
        for rule in rules {
            let Some(error) = &rule.evaluation_error else { continue };
            let (level, what) = if TIMEOUTS.iter().any(|timeout| error.contains(timeout)) {
                (Level::Warning, "timed out at the last evaluation.")
            } else {
                (Level::Error, "cannot fire.")
            };
            // The series that follow differ from rule to rule.
            let summary = error.split(" {").next().unwrap_or(error).trim_end_matches([':', '.']);
            let rest = format!("Prometheus reports: {summary}.");
            self.add_rule(level, Kind::Evaluation, &rule.name, [what; 2], &rest);
        }
    }

    fn check_silences(&mut self, setup: &AuditedSetup, paging: &Paging, rules: &[RuleAnswer]) {
        let all = setup.alertmanagers.iter().flat_map(|it| it.silences.iter().flatten());
        let long = all.filter(|silence| silence.ends_at.since(silence.starts_at) > LONG_SILENCE);
        // The replicas of a cluster have the same silences.
        let long = BTreeMap::from_iter(long.map(|silence| (&silence.id, silence)));
        for rule in rules.iter().filter(|rule| rule.outcome != Outcome::NotNotified) {
            let known: LabelSet = rule.labels.iter().collect();
            let received =
                Vec::from_iter(paging.entries().iter().filter_map(|it| it.receives(&known)));
            let muting =
                long.values().filter(|it| received.iter().any(|known| mutes_all(it, known)));
            let Some(silence) = muting.max_by_key(|silence| silence.ends_at) else { continue };
            let comment = quote(&*truncate_for_display(&silence.comment));
            let rest = format!("until {:.10} ({comment}).", silence.ends_at.to_rfc3339_millis());
            let what = ["is silenced", "are silenced"];
            self.add_rule(Level::Warning, Kind::Silence, &rule.name, what, &rest);
        }
    }

    /// A request that failed and then succeeded on a retry is no failed notification.
    fn check_counters(&mut self, setup: &AuditedSetup) {
        let mut totals: BTreeMap<_, (u128, u128)> = BTreeMap::new();
        let counters = setup.alertmanagers.iter().flat_map(|it| it.counters.iter().flatten());
        for (series, counts) in counters.flat_map(|counters| &counters.series) {
            let (failed, delivered) = totals.entry(series).or_default();
            *failed += counts.given_up.values().copied().map(u128::from).sum::<u128>();
            *delivered += u128::from(counts.requests.saturating_sub(counts.failed_requests));
        }
        totals.retain(|_, (failed, _)| *failed > 0);
        for (series, (failed, delivered)) in totals {
            let to = series.receiver.as_ref().map(|name| format!(" to {name}")).unwrap_or_default();
            let message = format!(
                "{failed} of {} {} notifications{to} have failed since Alertmanager started.",
                failed + delivered,
                series.kind
            );
            self.add(Level::Warning, Kind::FailedNotifications, message);
        }
    }

    fn check_completeness(&mut self, setup: &AuditedSetup) {
        let read = || setup.alertmanagers.iter();
        let firing = setup.firing.as_ref().err().map(|error| error.at(&setup.url));
        let silences = read().find_map(|it| Some(it.silences.as_ref().err()?.at(&it.url)));
        let counters = read().find_map(|it| Some(it.counters.as_ref().err()?.at(&it.url)));
        let mut gaps = Vec::new();
        gaps.extend(setup.unreadable.iter().map(|(url, error)| ("an Alertmanager", error.at(url))));
        gaps.extend(firing.map(|error| ("the firing alerts", error)));
        gaps.extend(silences.map(|error| ("the silences", error)));
        gaps.extend(counters.map(|error| ("the failure counters", error)));
        for (what, error) in gaps {
            self.add(Level::Warning, Kind::Incomplete, format!("Cannot read {what}: {error}."));
        }
        if setup.settings.as_ref().is_some_and(|settings| settings.entries().len() > 1) {
            let message = "The entries of alerting.alertmanagers relabel alerts differently. The \
                           audit assumes that every Alertmanager gets each entry's alerts.";
            self.add(Level::Warning, Kind::Incomplete, message);
        }
    }
}

/// Returns true if the silence mutes every alert that has the `known` labels.
fn mutes_all(silence: &Silence, known: &LabelSet) -> bool {
    let is_certain =
        |it: &Matcher| known.get(it.name()).is_some_and(|value| it.matches_value(value));
    let mut sets = silence.matcher_sets.compiled().sets.iter().flatten();
    sets.any(|set| !set.is_empty() && set.iter().all(is_certain))
}
