//! The Coverage link: whether each alert that pages would reach an integration of the backup.

use std::cell::LazyCell;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use super::answers::{Kind, Level, Mutes, Problem, Problems, Router, RoutingError, RuleOutcome};
use super::common;
use super::facts::{Facts, Rules};
use super::protection::{Judge, Protection, is_timed};
use super::routes::{Class, cases, describe};
use super::rule_summary::RuleSummary;
use super::verdict::{Finding, PartId, Risk, Subject, count, list};
use crate::config::Config;
use crate::engine::{PROTECTION_LOST, Pagers, Paging, Plan, RULE_ENGINE_SILENT};
use crate::model::{LabelSet, Matchers, format_label_set};
use crate::remote::prometheus::Rule;

/// How many problems of rules get a finding of their own.
const MAX_PROBLEMS: usize = 5;
/// These report the check's own findings, and must not keep one alive.
const OWN_ALERTS: [&str; 3] = [PROTECTION_LOST, RULE_ENGINE_SILENT, "TocsinPagesAtRisk"];
const ROOT_FIX: &str = "Give the root route in fallback.yml a receiver with an integration. With \
                        --delivery.pagers, it gets only the alerts that page.";

/// The results for one version of the rules and routes. With 10,000 rules they take seconds.
pub(super) struct RuleCoverage {
    paging: Arc<Paging>,
    backup: Arc<Plan>,
    rules_version: Option<u64>,
    mutes: Mutes,
    pub(super) summary: RuleSummary,
    /// The findings that do not depend on what is firing.
    standing: Vec<Finding>,
    /// The problems that the audit would report for the rules.
    problems: Problems,
    /// Of the alerts that were firing at the last check.
    results: HashMap<LabelSet, AlertResult>,
}

struct AlertResult {
    protection: Protection,
    error: Option<RoutingError>,
    /// The dead man's switch that keeps it from paging.
    inhibitor: Option<String>,
}

impl RuleCoverage {
    /// Reuses `old` unless the rules, routes or mutes have changed. `relabels` is `--alerts.relabel`.
    pub(super) fn update(
        old: Option<Self>,
        facts: &Facts,
        backup: &Arc<Plan>,
        relabels: bool,
    ) -> Self {
        let rules_version = facts.rules.known().map(|(version, _)| version);
        let mutes = Mutes::new(&facts.paging, &facts.silences, &facts.firing, facts.now);
        if let Some(old) = old
            && Arc::ptr_eq(&old.paging, &facts.paging)
            && Arc::ptr_eq(&old.backup, backup)
            && old.rules_version == rules_version
            && old.mutes == mutes
        {
            return old;
        }

        let judge = Judge { paging: &facts.paging, backup };
        let selectors = &judge.paging.flags().must_page;
        let mut coverage = Self {
            paging: Arc::clone(&facts.paging),
            backup: Arc::clone(backup),
            rules_version,
            mutes,
            summary: RuleSummary::default(),
            standing: selectors.iter().filter_map(|it| gap(judge, it)).collect(),
            problems: Problems::default(),
            results: HashMap::new(),
        };
        if let Some((_, rules)) = facts.rules.known() {
            coverage.examine_rules(rules, &facts.prepared.config, relabels);
        }
        coverage
    }

    fn examine_rules(&mut self, rules: &[Rule], config: &Config, relabels: bool) {
        let paging = &*self.paging;
        self.summary =
            RuleSummary::new(Judge { paging, backup: &self.backup }, rules, config, relabels);

        let file = config.prometheus.as_deref();
        let (router, relabeling) = (Router::new(paging, file, None), file.filter(|_| relabels));
        let problems = &mut self.problems;
        for rule in rules {
            let Some(labels) = rule.stored_labels(relabeling) else { continue };
            router.check_rule(problems, &rule.name, &labels.known);
            router.check_value_labels(problems, rule, &labels);
            problems.check_lost_severity(paging, rule);
            if paging.of(&labels.known).may_page() {
                problems.check_mutes(&self.mutes, paging, &rule.name, &labels.known);
            }
        }
        for (name, error) in &self.summary.failing {
            problems.add_failing_rule(name, error);
        }

        self.standing.extend(common::unmatched_selectors(paging, rules, relabeling));
        self.standing.extend(rule_findings(&self.summary, paging));
    }

    /// Adds the firing alerts to the results for the rules.
    fn alert_findings(&mut self, facts: &Facts) -> Vec<Finding> {
        let judge = Judge { paging: &self.paging, backup: &self.backup };
        let router = LazyCell::new(|| Router::new(judge.paging, None, None));
        let mut old = std::mem::take(&mut self.results);
        let mut problems = self.problems.clone();
        let mut unprotected =
            BTreeSet::from_iter(self.summary.unprotected.iter().map(String::as_str));

        for labels in &facts.firing {
            let name = labels.get("alertname").unwrap_or("an unnamed alert");
            let result = old.remove(labels).unwrap_or_else(|| {
                let inhibitor = self.mutes.inhibitor_of_alert(judge.paging, labels);
                let inhibitor = inhibitor.filter(|_| judge.paging.of(labels).may_page());
                AlertResult {
                    protection: judge.protection(labels),
                    error: router.alert_error(labels),
                    inhibitor: inhibitor.map(str::to_owned),
                }
            });

            if result.protection == Protection::Unprotected {
                unprotected.insert(name);
            }
            if !OWN_ALERTS.contains(&name) {
                if let Some(error) = &result.error {
                    problems.add_lost_alert(labels, error);
                }
                if let Some(switch) = &result.inhibitor {
                    problems.add_inhibited(name, switch);
                }
            }
            self.results.insert(labels.clone(), result);
        }

        let mut findings = Vec::from_iter(unprotected_finding(&unprotected, judge.paging));
        findings.extend(problem_findings(problems, judge.paging));
        findings
    }

    pub(super) fn findings(&mut self, facts: &Facts) -> Vec<Finding> {
        let mut findings = self.alert_findings(facts);
        let judge = Judge { paging: &self.paging, backup: &self.backup };
        findings.extend(self.standing.iter().cloned());

        if judge.in_backup(&facts.silent) == Protection::Unprotected {
            let alert = format_label_set(&facts.silent);
            findings.push(Finding::failed(
                format!(
                    "no route leads {alert} to the backup, so a dead Prometheus may page no one"
                ),
                &format!("Add a route for alertname=\"{RULE_ENGINE_SILENT}\" to fallback.yml."),
            ));
        }

        if let Some(summary) = &facts.confirmation
            && summary.counts.misrouted > 0
        {
            let count = summary.counts.misrouted;
            let message = format!("Alertmanager routes {count} of the firing alerts to no pager");
            findings
                .push(Finding::warning(message, "See `tocsin explain`.").risking(Risk::NoPager));
        }

        match &facts.rules {
            Rules::NotPolled => findings.push(
                Finding::warning(
                    "the rules are unknown, so only firing alerts are checked",
                    "Set --prometheus.url.",
                )
                .about(Subject::Normal),
            ),
            Rules::Unreadable(error) => {
                findings.push(Finding::unknown(format!("the rules are unknown: {error}"), ""));
            }
            Rules::Known { .. } => {}
        }
        findings
    }
}

/// Warns if the local routes discard `RuleEngineSilent`. A slip such as `serverity!=critical` does
/// that to every alert, and would otherwise show only when Alertmanager is down.
pub(super) fn discarded_own_alert(facts: &Facts) -> Option<Finding> {
    // Routes that lead to no integration at all already fail the check.
    let routes = facts.prepared.plan.as_ref().filter(|_| !facts.integrations.is_empty())?;
    let judge = Judge { paging: &facts.paging, backup: routes };
    (judge.in_backup(&facts.silent) == Protection::Unprotected).then(|| {
        Finding::warning(
            format!("no route leads {} to an integration", format_label_set(&facts.silent)),
            &format!(
                "Check the routes' matchers. If they are right, add a route for \
                 alertname=\"{RULE_ENGINE_SILENT}\"."
            ),
        )
    })
}

fn unprotected_finding(names: &BTreeSet<&str>, paging: &Paging) -> Option<Finding> {
    if names.is_empty() {
        return None;
    }
    let names = list(names.iter().map(|name| (*name).to_owned()));
    let message = format!("Alertmanager pages for {names}, but no route leads them to the backup");
    Some(match paging.flags().pagers {
        Pagers::Followed(_) => Finding::failed(message, ROOT_FIX),
        Pagers::All => Finding::warning(
            format!("Alertmanager notifies for {names}, but no route leads them to the backup"),
            "Name your pagers with --delivery.pagers, so that tocsin knows which alerts page.",
        ),
    })
}

/// Fails if some alert of this selector would reach no integration of the backup.
fn gap(judge: Judge<'_>, selector: &Matchers) -> Option<Finding> {
    let (plan, cases) = (judge.backup, cases(selector));
    let find_miss = |is_wanted: &dyn Fn(usize) -> bool| {
        let class = |known| Class { known, assumed: selector.as_slice() };
        cases.iter().find_map(|known| class(known).possible_routes(plan, is_wanted).miss)
    };
    let Some(miss) = find_miss(&|route| judge.notifies(route)) else {
        find_miss(&|route| judge.notifies(route) && !is_timed(plan, route))?;
        let message = format!("time intervals can mute {selector} at the backup");
        return Some(Finding::warning(message, ""));
    };
    let receiver = &plan.routes.get(miss)?.options.receiver;
    Some(Finding::failed(
        format!(
            "an alert with {selector} can end at the backup's {}, whose receiver {receiver:?} \
             has no integrations",
            describe(plan, miss)
        ),
        "Give fallback.yml a first route with the same matchers as --delivery.must-page.",
    ))
}

fn rule_findings(summary: &RuleSummary, paging: &Paging) -> Vec<Finding> {
    let mut findings = Vec::from_iter(misrouted_finding(summary, paging));
    if summary.users.protected > 0 && summary.users.working == 0 {
        let finding = Finding::failed("Prometheus cannot evaluate any rule that pages", "");
        findings.push(finding.about(Subject::Part(PartId::Senders)));
    }
    findings.extend(evidence_finding(summary));

    let warning = |names: &BTreeSet<String>, what: &str, fix: &str| {
        (!names.is_empty())
            .then(|| Finding::warning(format!("{what} {}", list(names.clone())), fix))
    };
    let doubtful = "depending on their series' labels, the backup may not be paged for";
    findings.extend(
        warning(&summary.doubtful, doubtful, ROOT_FIX).map(|it| it.risking(Risk::NoBackup)),
    );
    findings.extend(warning(&summary.timed, "the backup's time intervals can mute", ""));
    findings.extend(warning(
        &summary.dropped,
        "Prometheus's alert_relabel_configs drop",
        "Correct them, unless these alerts should reach no one.",
    ));
    let miscased = warning(
        &summary.miscased,
        "only a label value's case keeps these from paging:",
        "Write it as in --delivery.must-page.",
    );
    findings.extend(miscased.map(|it| it.risking(Risk::NoPager)));

    if !paging.flags().pagers.are_followed() {
        let fix = "Name your pagers with --delivery.pagers, such as pagerduty.";
        findings.extend(warning(&summary.chats, "chat counts as a pager:", fix));
        let needless = "an outage would page for rules that Alertmanager discards:";
        findings.extend(warning(&summary.needless, needless, fix));
    }

    let RuleSummary { rules, paging: pages, undetermined, .. } = *summary;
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
    let fix = match paging.flags().pagers {
        Pagers::Followed(_) => {
            "Route these rules to a pager, or add their receiver to --delivery.pagers."
        }
        Pagers::All => "Route these rules to a pager.",
    };
    format!("{fix} If one feeds a dead man's switch, name it in --alerts.dead-mans-switch.")
}

fn misrouted_finding(summary: &RuleSummary, paging: &Paging) -> Option<Finding> {
    // A flag that matches nothing is the cause, and has its own finding.
    (summary.users.must_page > 0 && summary.users.routed == 0 && !paging.matches_nothing()).then(
        || {
            Finding::failed("no must-page rule reaches a pager", &misrouted_fix(paging))
                .about(Subject::Part(PartId::Pagers))
        },
    )
}

/// They are only warnings here, because the other rules are still protected.
fn problem_findings(problems: Problems, paging: &Paging) -> Vec<Finding> {
    let (lost, misrouted) =
        (problems.names(RuleOutcome::NoOne), problems.names(RuleOutcome::NoPager));
    let all = problems.into_sorted();
    let (shown, hidden) = all.split_at(all.len().min(MAX_PROBLEMS));
    let mut findings = Vec::new();
    for problem in shown {
        let is_misrouted = problem.level == Level::Error && !problem.rules.is_disjoint(&misrouted);
        let fix = if is_misrouted { misrouted_fix(paging) } else { String::new() };
        let finding = Finding::warning(problem.message.trim_end_matches('.'), &fix);
        findings.push(risk(problem, &lost).into_iter().fold(finding, Finding::risking));
    }
    if !hidden.is_empty() {
        let finding =
            Finding::warning(count(hidden.len(), "more problem"), "See `tocsin audit --rules`.");
        findings
            .push(hidden.iter().filter_map(|it| risk(it, &lost)).fold(finding, Finding::risking));
    }
    findings
}

/// `lost` are the rules that reach no one.
fn risk(problem: &Problem, lost: &BTreeSet<String>) -> Option<Risk> {
    match problem.kind {
        // A silence is the user's choice.
        Kind::Silence => None,
        Kind::Inhibition => Some(Risk::Inhibited),
        Kind::ValueInLabel => Some(Risk::NoBackup),
        Kind::Evaluation => Some(Risk::FailingRule),
        _ if problem.rules.is_disjoint(lost) => Some(Risk::NoPager),
        _ => Some(Risk::NoReceiver),
    }
}

/// Asks for at least one rule that the backup would page for.
fn evidence_finding(summary: &RuleSummary) -> Option<Finding> {
    let users = &summary.users;
    if users.protected > 0 {
        return None;
    }
    if summary.rules == 0 {
        return Some(common::no_rules().about(Subject::Part(PartId::Senders)));
    }
    if !users.undetermined.is_empty() {
        let names = list(users.undetermined.clone());
        return Some(Finding::warning(
            format!("no rule is known to page; these may page: {names}"),
            "See `tocsin check --rules`, and check that --delivery.pagers names every pager.",
        ));
    }
    if users.paging == 0 {
        let finding = Finding::failed(
            "Alertmanager routes none of your rules to a pager",
            "Run `tocsin audit`, which finds typos in its routes. If they are right, add your \
             pager to --delivery.pagers.",
        );
        return Some(finding.about(Subject::Part(PartId::Pagers)));
    }
    Some(Finding::failed(
        "the backup would be paged for none of your rules",
        "See `tocsin check --rules`, and route the rules that page in fallback.yml.",
    ))
}
