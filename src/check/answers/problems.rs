//! Words the problems of rules for both the audit and the check, and groups them by cause.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::answer::{Level, RuleOutcome};
use super::mutes::Mutes;
use super::router::RoutingError;
use crate::check::verdict::{Finding, LinkStatus};
use crate::engine::Paging;
use crate::model::{LabelSet, LabelSetBuilder, list_up_to, quote, truncate_for_display};
use crate::remote::prometheus::Rule;

/// How many rules or routes a message names.
pub(crate) const MAX_NAMED: usize = 3;
/// Prometheus's API has only the text of an evaluation's error.
const TIMEOUTS: [&str; 3] = ["query timed out", "deadline exceeded", "query was canceled"];

#[derive(Clone, Serialize)]
pub(crate) struct Problem {
    pub(crate) level: Level,
    pub(crate) kind: Kind,
    pub(crate) message: String,
    /// The names of all the rules that it affects.
    pub(crate) rules: BTreeSet<String>,
}

/// In the order in which problems of one level are listed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Kind {
    NoAlertmanagers,
    NoRules,
    NotArriving,
    Redirect,
    DroppedAlerts,
    NoIntegrations,
    FailedReload,
    /// The audit could not see everything.
    Incomplete,
    PagersFlag,
    MustPageFlag,
    FiringAlert,
    Inhibition,
    Routing,
    Evaluation,
    ValueInLabel,
    RecordingRule,
    UnreachableRoute,
    FailedNotifications,
    Silence,
}

/// What is said of one rule, and of several.
type Predicate = [&'static str; 2];

#[derive(Clone, Default)]
pub(crate) struct Problems {
    /// The rules and alerts that have a routing error.
    lost: BTreeMap<String, RuleOutcome>,
    general: Vec<Problem>,
    /// The names of rules, by their predicate and the rest of the message.
    of_rules: BTreeMap<(Level, Kind, Predicate, String), BTreeSet<String>>,
}

impl Problems {
    pub(crate) fn add(&mut self, level: Level, kind: Kind, message: impl Into<String>) {
        self.add_naming(level, kind, message.into(), BTreeSet::new());
    }

    pub(crate) fn add_naming(
        &mut self,
        level: Level,
        kind: Kind,
        message: String,
        rules: BTreeSet<String>,
    ) {
        self.general.push(Problem { level, kind, message, rules });
    }

    pub(crate) fn add_findings(&mut self, kind: Kind, findings: impl IntoIterator<Item = Finding>) {
        for finding in findings {
            let level = match finding.status {
                LinkStatus::Ok => continue,
                LinkStatus::Warning | LinkStatus::Unknown => Level::Warning,
                LinkStatus::Failed => Level::Error,
            };
            self.add(level, kind, finding.sentences());
        }
    }

    pub(crate) fn add_rule(
        &mut self,
        level: Level,
        kind: Kind,
        name: &str,
        what: Predicate,
        rest: &str,
    ) {
        self.of_rules.entry((level, kind, what, rest.to_owned())).or_default().insert(name.into());
    }

    pub(crate) fn add_lost_rule(&mut self, name: &str, (outcome, cause): &RoutingError) {
        let what = match outcome {
            RuleOutcome::NoPager => {
                ["must page, but reaches no pager.", "must page, but reach no pager."]
            }
            _ => ["reaches no one.", "reach no one."],
        };
        self.lost.insert(name.to_owned(), *outcome);
        self.add_rule(Level::Error, Kind::Routing, name, what, cause);
    }

    /// Does nothing if its name already has a routing error.
    pub(crate) fn add_lost_alert(&mut self, labels: &LabelSet, (outcome, cause): &RoutingError) {
        let name = labels.get("alertname").unwrap_or("An unnamed alert");
        let what = match outcome {
            _ if self.is_lost(name) => return,
            RuleOutcome::NoPager => {
                ["is firing, and reaches no pager.", "are firing, and reach no pager."]
            }
            _ => ["is firing, and reaches no one.", "are firing, and reach no one."],
        };
        self.lost.insert(name.to_owned(), *outcome);
        self.add_rule(Level::Error, Kind::FiringAlert, name, what, cause);
    }

    pub(crate) fn add_failing_rule(&mut self, name: &str, error: &str) {
        let (level, what) = if TIMEOUTS.iter().any(|timeout| error.contains(timeout)) {
            (Level::Warning, "timed out at the last evaluation.")
        } else {
            (Level::Error, "cannot fire.")
        };
        self.add_rule(level, Kind::Evaluation, name, [what; 2], &reported(error));
    }

    pub(crate) fn add_failing_recording(&mut self, name: &str, error: &str) {
        let what = [
            "is not recorded, so a rule that reads it may not fire.",
            "are not recorded, so a rule that reads them may not fire.",
        ];
        self.add_rule(Level::Warning, Kind::RecordingRule, name, what, &reported(error));
    }

    pub(crate) fn add_discarded_rule(&mut self, name: &str, cause: &str) {
        let what = ["is not notified.", "are not notified."];
        self.add_rule(Level::Warning, Kind::Routing, name, what, cause);
    }

    /// Warns if relabeling removes the rule's `severity`, and the routes would have read it.
    pub(crate) fn check_lost_severity(&mut self, paging: &Paging, rule: &Rule) {
        let (Some(sent), Some(severity)) = (&rule.labels, rule.written.get("severity")) else {
            return;
        };
        if sent.known.get("severity").is_some() || sent.templated.contains("severity") {
            return;
        }
        let mut restored = LabelSetBuilder::new(&sent.known);
        restored.set("severity", severity);
        let restored = restored.build();
        if paging.of(&restored).may_page()
            && !paging.receivers(&restored).is_subset(&paging.receivers(&sent.known))
        {
            let what = ["misses a receiver.", "miss a receiver."];
            let cause = "Prometheus's alert_relabel_configs remove the label severity.";
            self.add_rule(Level::Warning, Kind::Routing, &rule.name, what, cause);
        }
    }

    /// Without `for`, Alertmanager pages for such a rule's group, but none of its alerts lasts long
    /// enough to become overdue.
    pub(super) fn add_value_label(&mut self, rule: &Rule, label: &str) {
        let effect = if rule.hold.is_zero() {
            "starts a new alert, which ends before the backup would be paged"
        } else {
            "restarts the rule's for duration, so it never fires while the value keeps changing"
        };
        let rest = format!(
            "$value in the label {label}. Each new value {effect}. Move the value to an annotation."
        );
        self.add_rule(Level::Warning, Kind::ValueInLabel, &rule.name, ["has", "have"], &rest);
    }

    /// Warns if all alerts of a rule with these `known` labels are muted for a long time.
    pub(crate) fn check_mutes(
        &mut self,
        mutes: &Mutes,
        paging: &Paging,
        name: &str,
        known: &LabelSet,
    ) {
        if let Some(silence) = mutes.silence_of_rule(paging, known) {
            let comment = quote(&*truncate_for_display(&silence.comment));
            let rest = format!("until {:.10} ({comment}).", silence.ends_at.to_rfc3339_millis());
            self.add_rule(
                Level::Warning,
                Kind::Silence,
                name,
                ["is silenced", "are silenced"],
                &rest,
            );
        }
        if let Some(switch) = mutes.inhibitor_of_rule(paging, known) {
            self.add_inhibited(name, switch);
        }
    }

    pub(crate) fn add_inhibited(&mut self, name: &str, switch: &str) {
        let rest = format!(
            "by {switch}, which always fires. Correct Alertmanager's inhibit_rules. A label that \
             both alerts lack counts as equal."
        );
        self.add_rule(
            Level::Warning,
            Kind::Inhibition,
            name,
            ["is inhibited", "are inhibited"],
            &rest,
        );
    }

    pub(crate) fn is_lost(&self, name: &str) -> bool {
        self.lost.contains_key(name)
    }

    pub(crate) fn names(&self, outcome: RuleOutcome) -> BTreeSet<String> {
        self.lost.iter().filter(|(_, it)| **it == outcome).map(|(name, _)| name.clone()).collect()
    }

    pub(crate) fn into_sorted(self) -> Vec<Problem> {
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
}

fn reported(error: &str) -> String {
    // The series that follow differ from rule to rule.
    let summary = error.split(" {").next().unwrap_or(error).trim_end_matches([':', '.']);
    format!("Prometheus reports: {summary}.")
}
