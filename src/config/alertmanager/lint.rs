//! The findings of `check-config --lint`: settings that work, but often surprise.

use std::collections::HashSet;

use jiff::ToSpan as _;
use jiff::civil::Date;
use jiff::tz::TimeZone;

use super::file::AlertmanagerFile;
use super::inhibit::InhibitRuleConfig;
use super::route::{Intervals, RouteConfig};
use crate::config::tocsin::EscalationConfig;
use crate::config::warning::{Warning, WarningCode};
use crate::model::{LabelSet, MatchType, Matcher, TimeInterval, Timestamp, format_duration};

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

/// Finds the routes and escalation rules whose calendar has run out. A mute interval in the past
/// does no harm.
pub(in crate::config) fn ended_intervals(
    file: &AlertmanagerFile,
    rules: &[EscalationConfig],
    now: Timestamp,
) -> Vec<Warning> {
    // No time zone is a whole day behind UTC.
    let Ok(earlier) = jiff::Timestamp::from_second(now.unix_seconds() - 86_400) else {
        return Vec::new();
    };
    let yesterday = earlier.to_zoned_datetime(TimeZone::UTC).date();
    let defined = file.time_intervals.iter().chain(&file.mute_time_intervals);
    let ended: HashSet<&str> = defined
        .filter(|named| !named.intervals.is_empty())
        .filter(|named| named.intervals.iter().all(|interval| ends_before(interval, yesterday)))
        .map(|named| &*named.name)
        .collect();

    let finding = |what: &str, names: Vec<&str>, position| {
        let have_all_ended = names.iter().all(|name| ended.contains(name));
        if names.is_empty() || !have_all_ended {
            return None;
        }
        let message = format!(
            "this {what} will never notify again, because all dates of {} have passed; add \
             dates, or remove it",
            names.join(" and ")
        );
        Some(Warning::at(WarningCode::IntervalEnded, position, message))
    };

    let routes = file.route.walk().filter_map(|route| {
        let names = route.active_time_intervals.iter().map(|name| name.value.as_str());
        finding("route", names.collect(), &route.position)
    });
    let rules = rules.iter().filter_map(|rule| {
        let names = rule.active_time_intervals.iter().map(String::as_str);
        finding("rule", names.collect(), &rule.position)
    });
    routes.chain(rules).collect()
}

fn ends_before(interval: &TimeInterval, first: Date) -> bool {
    let last_year = interval.years.iter().flatten().map(|years| years.end).max();
    let Some(last_year) = last_year.filter(|year| *year <= i32::from(first.year())) else {
        return false;
    };
    let all_day = TimeInterval { times: None, ..interval.clone() };
    let mut days = first.series(1.day()).take_while(|day| i32::from(day.year()) <= last_year);
    !days.any(|day| all_day.contains(day.into()))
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Range;

    #[test]
    fn an_interval_ends_after_its_last_day() {
        let only = |begin, end| Some(vec![Range { begin, end }]);
        let yearly =
            TimeInterval { months: only(4, 4), days_of_month: only(5, 11), ..Default::default() };
        let once = TimeInterval { years: only(2027, 2027), ..yearly.clone() };
        let days = [(2026, 12, 31), (2027, 4, 11), (2027, 4, 12), (2028, 1, 1)];
        let days = days.map(|(year, month, day)| jiff::civil::date(year, month, day));
        assert_eq!(days.map(|day| ends_before(&once, day)), [false, false, true, true]);
        assert_eq!(days.map(|day| ends_before(&yearly, day)), [false; 4]);
    }
}
