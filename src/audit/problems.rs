//! Finds the errors and warnings. Only a certain problem is an error, and problems with one cause
//! are reported together.

use std::collections::BTreeMap;

use super::arrival::Arrival;
use super::read::AuditedSetup;
use crate::check::{
    Kind, Level, MAX_NAMED, Mutes, Problem, Problems, Router, RuleAnswer, RuleOutcome,
    URGENT_SEVERITIES, Watched, common,
};
use crate::daemon::backup::alertmanagers::logs::UNSUPPORTED;
use crate::engine::Paging;
use crate::model::list_up_to;
use crate::remote::prometheus::{FiringAlert, ReadErrorKind};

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
        for rule in setup.rules.iter() {
            problems.check_lost_severity(paging, rule);
            if let Some(labels) = &rule.labels {
                router.check_value_labels(&mut problems, rule, labels);
            }
        }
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
    for (name, error) in setup.failed_recordings.iter().flatten() {
        problems.add_failing_recording(name, error);
    }

    problems.check_queue(setup);
    problems.check_reloads(setup);
    problems.check_long_mutes(setup, paging, rules);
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
                RuleOutcome::NotNotified => {
                    self.add_discarded_rule(&rule.name, &problem.cause);
                    continue;
                }
                _ if rule.notifies() => ["may miss a receiver."; 2],
                _ => ["may reach no one."; 2],
            };
            self.add_rule(problem.level, Kind::Routing, &rule.name, what, &problem.cause);
        }
    }

    /// Says where alerts are missing. See [`Arrival`].
    fn check_arrival(&mut self, setup: &AuditedSetup, arrival: &Arrival) {
        let level = if arrival.is_broken { Level::Error } else { Level::Warning };
        let redirects = arrival.redirects(setup);
        for message in &redirects {
            self.add_naming(level, Kind::Redirect, message.clone(), arrival.lacking.clone());
        }
        if arrival.lacking.is_empty() || !redirects.is_empty() {
            return;
        }
        let mut finding = common::not_arriving(
            arrival.lacking.clone(),
            &list_up_to(MAX_NAMED, arrival.lacking_at.clone()),
        );
        if let Some(errors) = common::push_errors(&setup.failed_targets) {
            finding.fix = errors.sentences();
        }
        self.add_naming(level, Kind::NotArriving, finding.sentences(), arrival.lacking.clone());
    }

    fn check_queue(&mut self, setup: &AuditedSetup) {
        if let Ok(metrics) = &setup.metrics
            && metrics.has_overflowed(setup.firing.as_ref().map_or(0, Vec::len))
        {
            self.add_findings(
                Kind::DroppedAlerts,
                metrics.queue_capacity.map(common::dropped_alerts),
            );
        }
    }

    fn check_reloads(&mut self, setup: &AuditedSetup) {
        let engine = setup.metrics.as_ref().ok().and_then(|metrics| metrics.failed_reload);
        self.add_findings(Kind::FailedReload, engine.map(common::failed_reload));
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
                |it: &&RuleAnswer| it.outcome == RuleOutcome::NotNotified && it.problem.is_none();
            if urgent.len() < 2 || !urgent.iter().all(is_dropped) {
                continue;
            }
            let cause = format!("Routes or relabeling discard every rule of severity {severity}.");
            for rule in urgent {
                self.add_discarded_rule(&rule.name, &cause);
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

    fn check_long_mutes(&mut self, setup: &AuditedSetup, paging: &Paging, rules: &[RuleAnswer]) {
        let silences = setup.alertmanagers.iter().flat_map(|it| it.silences.iter().flatten());
        let firing = setup.firing.iter().flatten().map(|alert| &alert.labels);
        let mutes = Mutes::new(paging, silences, firing.clone(), setup.read_at);
        for rule in rules.iter().filter(|rule| rule.outcome != RuleOutcome::NotNotified) {
            self.check_mutes(&mutes, paging, &rule.name, &rule.labels.iter().collect());
        }
        for labels in firing {
            if let Some(switch) = mutes.inhibitor_of_alert(paging, labels)
                && paging.of(labels).may_page()
            {
                self.add_inhibited(labels.get("alertname").unwrap_or("An unnamed alert"), switch);
            }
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

            // A reload resets the series that name their receiver.
            let since =
                if to.is_empty() { "Alertmanager started" } else { "Alertmanager's last reload" };
            let message = format!("{what} failed since {since}.");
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
        let recordings = setup.failed_recordings.as_ref().err();
        gaps.extend(recordings.map(|error| ("the recording rules", error.at(&setup.url))));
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
        if setup.settings.as_ref().is_some_and(|settings| settings.entries(&setup.listed).len() > 1)
        {
            let message = "The entries of alerting.alertmanagers relabel alerts differently. The \
                           audit assumes that every Alertmanager gets each entry's alerts.";
            self.add(Level::Warning, Kind::Incomplete, message);
        }
    }
}
