//! The findings of `check-config --lint`: settings that work, but often surprise.

use super::file::AlertmanagerFile;
use super::inhibit::InhibitRuleConfig;
use super::route::{Intervals, RouteConfig};
use crate::config::warning::{Warning, WarningCode};
use crate::model::{LabelSet, MatchType, Matcher, format_duration};

/// Returns the findings. `is_used` tells whether anything refers to a receiver.
pub(in crate::config) fn findings(
    file: &AlertmanagerFile,
    is_used: impl Fn(&str) -> bool,
) -> Vec<Warning> {
    let mut findings: Vec<Warning> = file.route.walk().flat_map(shadowed_children).collect();
    late_repeats(&file.route, Intervals::DEFAULT, &mut findings);
    findings.extend(file.inhibit_rules.iter().filter_map(broad_inhibition));
    findings.extend(file.interval_gaps.iter().cloned());
    for receiver in &file.receivers {
        if !receiver.integrations.is_empty() && !is_used(&receiver.name) {
            let message = format!(
                "nothing refers to receiver {:?}, so it is never notified; add a route to it, or \
                 remove it",
                receiver.name
            );
            findings.push(Warning::at(WarningCode::UnusedReceiver, &receiver.position, message));
        }
    }
    findings
}

fn shadowed_children(parent: &RouteConfig) -> impl Iterator<Item = Warning> {
    parent.routes.iter().enumerate().filter_map(|(index, route)| {
        let matchers = route.matchers.as_slice();
        // A sibling with the same matchers or with none is reported as `unreachable-route`.
        let earlier = parent.routes[..index].iter().find(|earlier| {
            !earlier.continues
                && (1..matchers.len()).contains(&earlier.matchers.len())
                && earlier.matchers.iter().all(|matcher| matchers.contains(matcher))
        })?;
        let message = format!(
            "no alert reaches this route, because the route on line {} takes all that match {}; \
             move this route above it",
            earlier.position.line(),
            earlier.matchers
        );
        Some(Warning::at(WarningCode::ShadowedRoute, &route.position, message))
    })
}

fn late_repeats(route: &RouteConfig, inherited: Intervals, findings: &mut Vec<Warning>) {
    let intervals @ Intervals { group, repeat } = inherited.for_route(route);
    let flushes = repeat.as_nanos().div_ceil(group.as_nanos());
    let effective = group.saturating_mul(u32::try_from(flushes).unwrap_or(u32::MAX));
    if route.sets_intervals() && repeat > group && effective > repeat {
        let [group, repeat, effective] = [group, repeat, effective].map(format_duration);
        let message = format!(
            "notifications repeat every {effective}, because repeat_interval ({repeat}) is rounded \
             up to a multiple of group_interval ({group}); make it a multiple"
        );
        findings.push(Warning::at(WarningCode::LateRepeat, &route.position, message));
    }
    for child in &route.routes {
        late_repeats(child, intervals, findings);
    }
}

fn broad_inhibition(rule: &InhibitRuleConfig) -> Option<Warning> {
    // A regex names alerts too, unless it is a catch-all such as `.+`.
    let unrelated = LabelSet::from_iter([("alertname", "Unrelated")]);
    let names_alert = |matcher: &Matcher| {
        matcher.name() == "alertname"
            && matches!(matcher.kind(), MatchType::Equal | MatchType::Regex)
            && !matcher.matches(&unrelated)
    };
    // Alerts that match both sides do not inhibit each other.
    let is_broad = rule.equal.is_empty()
        && !rule.target_matchers.iter().any(names_alert)
        && rule.source_matchers != rule.target_matchers;
    is_broad.then(|| {
        let message = format!(
            "any one alert that matches {} mutes every alert that matches {}; add equal with the \
             labels that they must share",
            rule.source_matchers, rule.target_matchers
        );
        Warning::at(WarningCode::BroadInhibition, &rule.position, message)
    })
}
