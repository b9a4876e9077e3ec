//! Reports the Alertmanagers' failing pagers, their missed pages, and other failing notifications.
//!
//! Alertmanager counts requests by type, unless it has the feature `receiver-name-in-metrics`. So a
//! pager's success also clears the warning of a chat of its type, until that fails again.

use std::collections::BTreeSet;

use super::common::RECEIVER_NAMES;
use super::facts::Facts;
use super::missed::Misses;
use super::routes::cases;
use super::verdict::{Finding, Subject, ago, integration_name, list};
use crate::confirm::{NoLog, PagerHealth, Series};
use crate::engine::{Paging, Plan, muting_interval};
use crate::model::{IntegrationId, LabelSet, LabelSetBuilder, Timestamp, base_url, ui_url};

const TEST_ALERT: &str = "PagerTest";
const NO_ROUTE_FIX: &str = "See `tocsin explain`, and correct the labels or Alertmanager's routes. \
                            Once the alert has ended, any pager's next delivery clears this. If it \
                            needs no page, give it a route of its own.";

/// For the Pagers link.
pub(super) fn of_pagers(health: &PagerHealth, misses: &Misses, facts: &Facts) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut pagers = BTreeSet::from_iter(misses.keys().flatten());
    pagers.extend(health.failing.iter().map(|it| &it.pager));
    for pager in pagers {
        let name = integration_name(pager);
        let failing = health.failing.iter().find(|it| it.pager == *pager && !it.is_uncertain);
        let failing = failing.map(|it| {
            let detail = detail(facts.now, it.since, it.reason.as_deref());
            format!("{name} is failing ({detail}), and has not delivered since")
        });

        let test = match test_command(pager, facts) {
            Some(command) => format!("`{command}`"),
            None => "`amtool alert add` and labels that route to it".to_owned(),
        };
        let fix = format!(
            "See Alertmanager's log, and repair the receiver. Its next delivery clears this. Page \
             it with {test}."
        );
        let missed = misses.get(&Some(pager.clone())).map(|names| list(names.iter().cloned()));
        let finding = match (failing, missed) {
            (None, None) => continue,
            (None, Some(alerts)) => Finding::failed(format!("{name} has missed {alerts}"), &fix),
            (Some(failing), None) => Finding::warning(failing, &fix),
            (Some(failing), Some(alerts)) => {
                Finding::failed(format!("{failing}; it has missed {alerts}"), &fix)
            }
        };
        findings.push(finding.about(Subject::FailingPager(name)));
    }

    if let Some(names) = misses.get(&None) {
        let message = format!("{} reached no pager", list(names.iter().cloned()));
        findings.push(Finding::failed(message, NO_ROUTE_FIX));
    }

    let uncertain = health.failing.iter().filter(|it| it.is_uncertain);
    if let Some(first) = uncertain.clone().min_by_key(|it| it.since) {
        let pagers = list(uncertain.map(|it| integration_name(&it.pager)));
        let detail = detail(facts.now, first.since, first.reason.as_deref());
        findings.push(Finding::warning(
            format!("{pagers} may be failing ({detail}): no request of the same type has succeeded since"),
            "Alertmanager's log names the receiver. The next success clears this warning.",
        ));
    }

    for (url, series) in &health.failing_replicas {
        let (what, url) = (notifications_of(series), ui_url(url));
        findings.push(Finding::warning(
            format!("{what} are failing at {url}, so pages depend on the other Alertmanagers"),
            "See its log, and compare its keys and network with theirs. Its next success clears \
             this warning.",
        ));
    }
    findings
}

/// For the Confirmation link: what the failure counters show besides, and what they cannot show.
pub(super) fn of_counters(health: &PagerHealth, facts: &Facts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for failing in &health.failing_series {
        let what = notifications_of(&failing.series);
        let detail = detail(facts.now, failing.since, failing.reason.as_deref());
        let mut finding = Finding::warning(
            format!("Alertmanager's {what} are failing ({detail})"),
            "Alertmanager's log names the receiver. The next success clears this warning.",
        );
        // It may be only a chat. A pager that misses a page gets a finding of its own.
        if counts_more_than_pagers(&failing.series, &facts.paging) {
            finding.subject = Subject::Note("Notifications");
        }
        findings.push(finding);
    }

    if !health.sharing.is_empty() {
        let pagers = list(health.sharing.iter().map(integration_name).collect::<BTreeSet<_>>());
        findings.push(Finding::warning(
            format!(
                "Alertmanager counts the failures of several integrations together, so backup pages \
                 can be late or needless for {pagers}"
            ),
            &sharing_fix(health),
        ));
    }
    findings
}

fn counts_more_than_pagers(series: &Series, paging: &Paging) -> bool {
    for plan in paging.plans() {
        for id in (0..plan.routes.iter().len()).flat_map(|route| plan.integrations_of(route)) {
            let is_counted = *id.kind == *series.kind
                && series.receiver.as_ref().is_none_or(|name| **name == *id.receiver);
            if is_counted && !paging.is_pager(id) {
                return true;
            }
        }
    }
    false
}

fn detail(now: Timestamp, since: Timestamp, reason: Option<&str>) -> String {
    match reason {
        Some(reason) => format!("first {}; reason: {reason}", ago(now, since)),
        None => format!("first {}", ago(now, since)),
    }
}

fn sharing_fix(health: &PagerHealth) -> String {
    match health.by_counters.values().next().map(NoLog::reason) {
        Some(reason) => {
            format!(
                "Let tocsin read its notification log: {}. Or restart {RECEIVER_NAMES}",
                reason.fix()
            )
        }
        None => format!("Restart {RECEIVER_NAMES}"),
    }
}

/// A command that pages `pager`. `None` if the routes do not reveal labels that a shell leaves alone.
fn test_command(pager: &IntegrationId, facts: &Facts) -> Option<String> {
    let all = &facts.confirmation.as_ref()?.alertmanagers;
    let mut up = all.iter().filter(|one| facts.up.iter().any(|url| **url == *one.destination.url));
    up.find_map(|alertmanager| {
        let url = base_url(&alertmanager.destination.url)?;
        let labels = test_labels(&alertmanager.plan, pager, facts.now)?;
        let mut words =
            Vec::from_iter(labels.iter().map(|(name, value)| format!("{name}={value}")));
        words.push(format!("--alertmanager.url={url}"));
        let is_plain = |it: char| it.is_ascii_alphanumeric() || "=_-.:/".contains(it);
        if !words.iter().all(|word| word.chars().all(is_plain)) {
            return None;
        }
        Some(format!("amtool alert add {}", words.join(" ")))
    })
}

fn test_labels(plan: &Plan, pager: &IntegrationId, now: Timestamp) -> Option<LabelSet> {
    let pages = |index: &usize| {
        plan.routes.get(*index).is_some_and(|route| route.options.receiver == pager.receiver)
            && muting_interval(plan, *index, now).is_none()
    };
    for index in (0..plan.routes.iter().count()).filter(pages) {
        for fixed in cases(&plan.matchers_to(index).cloned().collect()) {
            let mut labels = LabelSetBuilder::new(&fixed);
            labels.set("alertname", fixed.get("alertname").unwrap_or(TEST_ALERT));
            let labels = labels.build();
            if plan.routes.matching(&labels).iter().any(pages) {
                return Some(labels);
            }
        }
    }
    None
}

/// Such as `slack notifications to chat`.
fn notifications_of(series: &Series) -> String {
    match &series.receiver {
        Some(receiver) => format!("{} notifications to {receiver}", series.kind),
        None => format!("{} notifications", series.kind),
    }
}
