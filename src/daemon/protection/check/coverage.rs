//! The Coverage link: whether each alert that pages would reach an integration of the fallback.

use std::cell::LazyCell;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use super::answers::{Outcome, Problems, Router, RoutingError};
use super::common;
use super::facts::{Facts, Rules};
use super::fate::{Fate, Judge, is_timed};
use super::routes::{Class, cases, describe};
use super::tally::Tally;
use super::verdict::{Finding, Risk, count, list};
use crate::engine::{PROTECTION_LOST, Pagers, Paging, Plan, RULE_ENGINE_SILENT};
use crate::model::{LabelSet, Matchers, format_label_set};

/// How many problems of rules get a finding of their own.
const MAX_PROBLEMS: usize = 5;
/// These report the check's own findings, and must not keep one alive.
const OWN_ALERTS: [&str; 3] = [PROTECTION_LOST, RULE_ENGINE_SILENT, "TocsinPagesAtRisk"];

/// The results for one version of the rules and routes. With 10,000 rules they take seconds.
pub(super) struct RuleCoverage {
    paging: Arc<Paging>,
    fallback: Arc<Plan>,
    rules_version: Option<u64>,
    pub(super) tally: Tally,
    /// The findings that do not depend on what is firing.
    standing: Vec<Finding>,
    /// The errors that the audit would report for the rules.
    problems: Problems,
    /// Of the alerts that were firing at the last check.
    fates: HashMap<LabelSet, (Fate, Option<RoutingError>)>,
}

impl RuleCoverage {
    /// Reuses `old` unless the rules or routes have changed. `relabels` is `--alerts.relabel`.
    pub(super) fn update(
        old: Option<Self>,
        facts: &Facts,
        fallback: &Arc<Plan>,
        relabels: bool,
    ) -> Self {
        let rules_version = facts.rules.known().map(|(version, _)| version);
        if let Some(old) = old
            && Arc::ptr_eq(&old.paging, &facts.paging)
            && Arc::ptr_eq(&old.fallback, fallback)
            && old.rules_version == rules_version
        {
            return old;
        }
        let judge = Judge { paging: &facts.paging, fallback };
        let selectors = &judge.paging.flags().must_page;
        let mut standing: Vec<_> = selectors.iter().filter_map(|it| gap(judge, it)).collect();
        let mut tally = Tally::default();
        let mut problems = Problems::default();
        if let Some((_, rules)) = facts.rules.known() {
            tally = Tally::new(judge, rules, &facts.prepared.config, relabels);
            let file = facts.prepared.config.prometheus.as_deref();
            let (router, relabeling) =
                (Router::new(judge.paging, file, None), file.filter(|_| relabels));
            for rule in rules {
                if let Some(error) =
                    rule.stored_labels(relabeling).and_then(|it| router.rule_error(&it.known))
                {
                    problems.add_lost_rule(&rule.name, &error);
                }
            }
            for (name, error) in &tally.failing {
                problems.add_failing_rule(name, error);
            }
            standing.extend(common::unmatched_selectors(judge.paging, rules, relabeling));
            standing.extend(rule_findings(&tally, judge.paging));
        }
        Self {
            paging: Arc::clone(&facts.paging),
            fallback: Arc::clone(fallback),
            rules_version,
            tally,
            standing,
            problems,
            fates: HashMap::new(),
        }
    }

    /// Adds the firing alerts to the results for the rules.
    fn alert_findings(&mut self, facts: &Facts) -> Vec<Finding> {
        let judge = Judge { paging: &self.paging, fallback: &self.fallback };
        let router = LazyCell::new(|| Router::new(judge.paging, None, None));
        let mut old = std::mem::take(&mut self.fates);
        let mut problems = self.problems.clone();
        let mut unprotected =
            BTreeSet::from_iter(self.tally.unprotected.iter().map(String::as_str));
        for labels in &facts.firing {
            let name = labels.get("alertname").unwrap_or("an unnamed alert");
            let (fate, error) = old
                .remove(labels)
                .unwrap_or_else(|| (judge.fate(labels), router.alert_error(labels)));
            if fate == Fate::Unprotected {
                unprotected.insert(name);
            }
            if let Some(error) = error.as_ref().filter(|_| !OWN_ALERTS.contains(&name)) {
                problems.add_lost_alert(labels, error);
            }
            self.fates.insert(labels.clone(), (fate, error));
        }
        let mut findings = Vec::from_iter(unprotected_finding(&unprotected, judge.paging));
        findings.extend(problem_findings(problems, judge.paging));
        findings
    }

    pub(super) fn findings(&mut self, facts: &Facts) -> Vec<Finding> {
        let mut findings = self.alert_findings(facts);
        let judge = Judge { paging: &self.paging, fallback: &self.fallback };
        findings.extend(self.standing.iter().cloned());
        if judge.in_fallback(&facts.silent) == Fate::Unprotected {
            let alert = format_label_set(&facts.silent);
            findings.push(Finding::failed(
                format!(
                    "the fallback does not route {alert}, so a dead Prometheus may page no one"
                ),
                &format!(
                    "Add a route for alertname=\"{RULE_ENGINE_SILENT}\" to the fallback's pager."
                ),
            ));
        }
        if let Some(summary) = &facts.confirmation
            && summary.counts.misrouted > 0
        {
            let count = summary.counts.misrouted;
            let message = format!("Alertmanager routes {count} of the firing alerts to no pager");
            findings.push(Finding::warning(message, "See `tocsin explain`."));
        }
        match &facts.rules {
            Rules::NotPolled => findings.push(Finding::warning(
                "the rules are unknown, so only firing alerts are checked",
                "Set --prometheus.url.",
            )),
            Rules::Unreadable(error) => {
                findings.push(Finding::unknown(format!("the rules are unknown: {error}"), ""));
            }
            Rules::Known { .. } => {}
        }
        findings
    }
}

fn unprotected_finding(names: &BTreeSet<&str>, paging: &Paging) -> Option<Finding> {
    if names.is_empty() {
        return None;
    }
    let names = list(names.iter().map(|name| (*name).to_owned()));
    let message = format!("Alertmanager pages for {names}, but the fallback would notify no one");
    Some(match paging.flags().pagers {
        Pagers::Followed(_) => Finding::failed(
            message,
            "Give the fallback's root route a receiver with an integration. With \
             --delivery.pagers, it gets only the alerts that page.",
        ),
        Pagers::ConfirmOnly(_) => Finding::failed(
            message,
            "Route these alerts in the fallback. Or replace --delivery.confirm-only with \
             --delivery.pagers, and route everything to the backup.",
        ),
        Pagers::All => Finding::warning(
            format!("Alertmanager notifies for {names}, but the fallback would notify no one"),
            "Name your pagers with --delivery.pagers, so that tocsin knows which alerts page.",
        ),
    })
}

/// Fails if some alert of this selector would reach no integration of the fallback.
fn gap(judge: Judge<'_>, selector: &Matchers) -> Option<Finding> {
    let (plan, cases) = (judge.fallback, cases(selector));
    let find_miss = |is_wanted: &dyn Fn(usize) -> bool| {
        let class = |known| Class { known, assumed: selector.as_slice() };
        cases.iter().find_map(|known| class(known).reach(plan, is_wanted).miss)
    };
    let Some(miss) = find_miss(&|route| judge.notifies(route)) else {
        find_miss(&|route| judge.notifies(route) && !is_timed(plan, route))?;
        let message = format!("time intervals can mute {selector} in the fallback");
        return Some(Finding::warning(message, ""));
    };
    let receiver = &plan.routes.get(miss)?.options.receiver;
    Some(Finding::failed(
        format!(
            "an alert with {selector} can end at the fallback's {}, whose receiver {receiver:?} \
             has no integrations",
            describe(plan, miss)
        ),
        "Give the fallback a first route with the same matchers as --delivery.must-page.",
    ))
}

fn rule_findings(tally: &Tally, paging: &Paging) -> Vec<Finding> {
    let mut findings = Vec::from_iter(misrouted_finding(tally, paging));
    if tally.users.protected > 0 && tally.users.working == 0 {
        findings.push(Finding::failed("Prometheus cannot evaluate any rule that pages", ""));
    }
    findings.extend(evidence_finding(tally));
    let mut warn = |names: &BTreeSet<String>, what: &str, fix: &str| {
        if !names.is_empty() {
            findings.push(Finding::warning(format!("{what} {}", list(names.clone())), fix));
        }
    };
    warn(
        &tally.doubtful,
        "depending on their series' labels, the fallback may notify no one of",
        "Give the fallback's root route a receiver with an integration. With --delivery.pagers, it \
         gets only the alerts that page.",
    );
    warn(&tally.timed, "the fallback's time intervals can mute", "");
    warn(
        &tally.dropped,
        "Prometheus's alert_relabel_configs drop",
        "Correct them, unless these alerts should reach no one.",
    );
    warn(
        &tally.miscased,
        "only a label value's case keeps these from paging:",
        "Write it as in --delivery.must-page.",
    );
    if paging.flags().pagers.flag().is_none() {
        let fix = "Name your pagers with --delivery.pagers, such as pagerduty.";
        warn(&tally.chats, "chat counts as a pager:", fix);
        warn(&tally.needless, "an outage would page for rules that Alertmanager discards:", fix);
    }
    let Tally { rules, paging: pages, undetermined, .. } = *tally;
    findings.push(Finding::ok(match (pages, undetermined) {
        (_, 0) => format!("{pages} of {rules} rules page"),
        (0, _) => {
            format!("{undetermined} of {rules} rules may page, depending on their alerts' labels")
        }
        _ => format!("{pages} of {rules} rules page, {undetermined} may page"),
    }));
    findings
}

fn misrouted_fix(paging: &Paging) -> String {
    let fix = match paging.flags().pagers.flag() {
        Some(flag) => format!("Route these rules to a pager, or add their receiver to {flag}."),
        None => "Route these rules to a pager.".to_owned(),
    };
    fix + " If one feeds a dead man's switch, name it in --alerts.dead-mans-switch."
}

fn misrouted_finding(tally: &Tally, paging: &Paging) -> Option<Finding> {
    // A flag that matches nothing is the cause, and has its own finding.
    (tally.users.must_page > 0 && tally.users.routed == 0 && !paging.matches_nothing())
        .then(|| Finding::failed("no must-page rule reaches a pager", &misrouted_fix(paging)))
}

/// They are only warnings here, because the other rules are still protected.
fn problem_findings(problems: Problems, paging: &Paging) -> Vec<Finding> {
    let is_risk = !problems.names(Outcome::NoOne).is_empty();
    let misrouted = problems.names(Outcome::NoPager);
    let all = problems.into_sorted();
    let mut findings = Vec::new();
    for problem in all.iter().take(MAX_PROBLEMS) {
        let is_misrouted = !problem.rules.is_disjoint(&misrouted);
        let fix = if is_misrouted { misrouted_fix(paging) } else { String::new() };
        let finding = Finding::warning(problem.message.trim_end_matches('.'), &fix);
        findings.push(if is_risk { finding.risking(Risk::NoReceiver) } else { finding });
    }
    if let more @ 1.. = all.len().saturating_sub(MAX_PROBLEMS) {
        findings.push(Finding::warning(count(more, "more problem"), "See `tocsin check --rules`."));
    }
    findings
}

/// Asks for at least one rule that the fallback would page for.
fn evidence_finding(tally: &Tally) -> Option<Finding> {
    let users = &tally.users;
    if users.protected > 0 {
        return None;
    }
    if tally.rules == 0 {
        return Some(common::no_rules());
    }
    if !users.undetermined.is_empty() {
        let names = list(users.undetermined.clone());
        return Some(Finding::warning(
            format!("no rule is known to page; these may page: {names}"),
            "See `tocsin check --rules`, and check that --delivery.pagers names every pager.",
        ));
    }
    Some(Finding::failed(
        "the fallback would page for none of your rules",
        "See `tocsin check --rules`. Check that --delivery.pagers names an integration that a rule \
         reaches, and that the fallback routes that rule too.",
    ))
}
