//! Finds the errors and warnings. Only a certain problem is an error, and problems with one cause
//! are reported together.

use std::collections::BTreeMap;
use std::time::Duration;

use super::arrival::Arrival;
use super::read::AuditedSetup;
use crate::daemon::protection::alertmanagers::logs::UNSUPPORTED;
use crate::daemon::protection::check::{
    Kind, Level, MAX_NAMED, Outcome, Problem, Problems, Router, RuleAnswer, URGENT_SEVERITIES,
    Watched, common, list_up_to,
};
use crate::daemon::protection::prometheus::{FiringAlert, ReadErrorKind};
use crate::engine::Paging;
use crate::model::{LabelSet, Matcher, Silence, quote, truncate_for_display};

const LONG_SILENCE: Duration = Duration::from_hours(24);
const NOT_NOTIFIED: [&str; 2] = ["is not notified.", "are not notified."];

pub(super) fn find(
    setup: &AuditedSetup,
    paging: &Paging,
    router: &Router<'_>,
    watched: &Watched<'_>,
    rules: &[RuleAnswer],
    arrival: &Arrival,
) -> Vec<Problem> {
    let mut problems = Problems::default();
    if setup.lists_none {
        problems.add_findings(Kind::NoAlertmanagers, [common::no_alertmanagers()]);
    } else {
        problems.check_arrival(setup, arrival);
    }
    if rules.is_empty() {
        problems.add_findings(Kind::NoRules, [common::no_rules()]);
    } else {
        problems.add_findings(
            Kind::MustPageFlag,
            common::unmatched_selectors(paging, &setup.rules, None),
        );
    }
    if !watched.is_empty() {
        problems.add_findings(Kind::PagersFlag, watched.findings());
        problems.check_routing(router, rules, setup.firing.as_deref().unwrap_or_default());
        problems.check_severities(rules);
        problems.check_route_order(router);
    } else if !setup.alertmanagers.is_empty() {
        let message = "No route has a receiver with an integration, so no alert reaches anyone. \
                       Add one to Alertmanager's configuration.";
        problems.add(Level::Error, Kind::NoIntegrations, message);
    }
    for rule in rules {
        if let Some(error) = &rule.evaluation_error {
            problems.add_failing_rule(&rule.name, error);
        }
    }
    problems.check_reloads(setup);
    problems.check_silences(setup, paging, rules);
    problems.check_counters(setup);
    problems.check_completeness(setup);
    problems.into_sorted()
}

impl Problems {
    /// A rule's error covers its firing alerts, and an alert's error replaces its rule's warning.
    fn check_routing(&mut self, router: &Router<'_>, rules: &[RuleAnswer], firing: &[FiringAlert]) {
        let has_error = |rule: &&RuleAnswer| rule.problem.iter().any(|it| it.level == Level::Error);
        let (broken, others): (Vec<_>, Vec<_>) = rules.iter().partition(has_error);
        for rule in broken {
            if let Some(problem) = &rule.problem {
                self.add_lost_rule(&rule.name, &(rule.outcome, problem.cause.clone()));
            }
        }
        for alert in firing {
            if let Some(error) = router.alert_error(&alert.labels) {
                self.add_lost_alert(&alert.labels, &error);
            }
        }
        for rule in others {
            let Some(problem) = rule.problem.as_ref().filter(|_| !self.is_lost(&rule.name)) else {
                continue;
            };
            let what = match rule.outcome {
                Outcome::NotNotified => NOT_NOTIFIED,
                _ if rule.notifies() => ["may miss a receiver."; 2],
                _ => ["may reach no one."; 2],
            };
            self.add_rule(problem.level, Kind::Routing, &rule.name, what, &problem.cause);
        }
    }

    /// Says where alerts are missing. See [`Arrival`].
    fn check_arrival(&mut self, setup: &AuditedSetup, arrival: &Arrival) {
        if arrival.lacking.is_empty() {
            return;
        }
        let mut finding = common::not_arriving(
            arrival.lacking.clone(),
            &list_up_to(MAX_NAMED, arrival.lacking_at.clone()),
        );
        if let Some(errors) = common::push_errors(&setup.failed_targets) {
            finding.fix = errors.sentences();
        }
        let level = if arrival.is_broken { Level::Error } else { Level::Warning };
        self.add_naming(level, Kind::NotArriving, finding.sentences(), arrival.lacking.clone());
    }

    fn check_reloads(&mut self, setup: &AuditedSetup) {
        if setup.metrics.as_ref().is_ok_and(|it| it.has_failed_reload) {
            self.add_findings(Kind::FailedReload, [common::failed_reload("Prometheus")]);
        }
        let mut counters = setup.alertmanagers.iter().flat_map(|it| it.counters.iter().flatten());
        if counters.any(|it| it.has_failed_reload) {
            self.add_findings(Kind::FailedReload, [common::failed_reload("Alertmanager")]);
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
        let mut totals: BTreeMap<_, (u128, u128, u128)> = BTreeMap::new();
        let counters = setup.alertmanagers.iter().flat_map(|it| it.counters.iter().flatten());
        for (series, counts) in counters.flat_map(|counters| &counters.series) {
            let (requests, failed, delivered) = totals.entry(series).or_default();
            *requests += u128::from(counts.requests);
            *failed += counts.given_up.values().copied().map(u128::from).sum::<u128>();
            *delivered += u128::from(counts.requests.saturating_sub(counts.failed_requests));
        }
        for (series, (requests, failed, delivered)) in totals {
            let to = series.receiver.as_ref().map(|name| format!(" to {name}")).unwrap_or_default();
            let kind = &series.kind;
            let what = match (requests, failed, delivered) {
                (1.., _, 0) => format!("Every {kind} request{to} ({requests} so far) has"),
                (_, 1.., _) => {
                    format!("{failed} of {} {kind} notifications{to} have", failed + delivered)
                }
                _ => continue,
            };
            let message = format!("{what} failed since Alertmanager started.");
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
        let alerts = read().find_map(|it| Some(it.has_samples.as_ref().err()?.at(&it.url)));
        gaps.extend(alerts.map(|error| ("Alertmanager's alerts", error)));
        let metrics = setup.metrics.as_ref().err().filter(|it| it.kind != ReadErrorKind::NotFound);
        gaps.extend(metrics.map(|error| ("Prometheus's metrics", error.at(&setup.url))));
        gaps.extend(
            setup.list_error.iter().map(|error| ("Prometheus's list", error.at(&setup.url))),
        );
        for (what, error) in gaps {
            self.add(Level::Warning, Kind::Incomplete, format!("Cannot read {what}: {error}."));
        }
        if read().any(|it| {
            !it.is_clustered
                && it.counters.as_ref().is_err_and(|it| it.kind == ReadErrorKind::NotFound)
        }) {
            let message =
                format!("A missed page would go unnoticed without /metrics. {UNSUPPORTED}.");
            self.add(Level::Warning, Kind::Incomplete, message);
        }
        if let skipped @ 1.. = setup.skipped {
            let message = format!("The audit has skipped {skipped} of the Alertmanagers.");
            self.add(Level::Warning, Kind::Incomplete, message);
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
