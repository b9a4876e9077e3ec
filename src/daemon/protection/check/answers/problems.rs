//! Words the problems of rules for both the audit and the check, and groups them by cause.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::answer::{Level, Outcome};
use super::router::RoutingError;
use crate::daemon::protection::check::verdict::{Finding, LinkStatus, list_up_to};
use crate::model::LabelSet;

/// How many rules or routes a message names.
pub(crate) const MAX_NAMED: usize = 3;
/// Prometheus's API has only the text of an evaluation's error.
const TIMEOUTS: [&str; 3] = ["query timed out", "deadline exceeded", "query was canceled"];

#[derive(Clone, Serialize)]
pub(crate) struct Problem {
    pub(crate) level: Level,
    kind: Kind,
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
    NoIntegrations,
    FailedReload,
    /// The audit could not see everything.
    Incomplete,
    PagersFlag,
    MustPageFlag,
    FiringAlert,
    Routing,
    Evaluation,
    UnreachableRoute,
    FailedNotifications,
    Silence,
}

/// What is said of one rule, and of several.
type Predicate = [&'static str; 2];

#[derive(Clone, Default)]
pub(crate) struct Problems {
    /// The rules and alerts that have a routing error.
    lost: BTreeMap<String, Outcome>,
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
            Outcome::NoPager => {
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
            Outcome::NoPager => {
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
        // The series that follow differ from rule to rule.
        let summary = error.split(" {").next().unwrap_or(error).trim_end_matches([':', '.']);
        let rest = format!("Prometheus reports: {summary}.");
        self.add_rule(level, Kind::Evaluation, name, [what; 2], &rest);
    }

    pub(crate) fn is_lost(&self, name: &str) -> bool {
        self.lost.contains_key(name)
    }

    pub(crate) fn names(&self, outcome: Outcome) -> BTreeSet<String> {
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
