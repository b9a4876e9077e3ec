//! What Prometheus reports about the rule of an alert that has not arrived.

use std::time::Duration;

use crate::check::{RuleAnswer, RuleTable};
use crate::daemon::{Handle, PolledRules};
use crate::model::{MatchType, Matchers, Timestamp};
use crate::remote::prometheus::{Rule, RuleHealth, RuleState};

/// How many rules of one name an explanation routes.
const MAX_ROUTED: usize = 3;

/// The rule that a question names, at the Prometheus of `--prometheus.url`.
#[derive(Debug)]
pub(crate) struct RuleEvidence {
    pub(crate) status: RuleStatus,
    /// How long ago the rules were read.
    pub(crate) age: Duration,
    /// True if Prometheus is known not to send alerts to tocsin.
    pub(crate) omits_tocsin: bool,
    /// Whom the rules that fit the question would notify.
    pub(crate) answers: Vec<RuleAnswer>,
}

/// Of several rules with one name, the one whose status comes first explains the most.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RuleStatus {
    /// The error of its last evaluation.
    Failing(String),
    /// Prometheus's `alert_relabel_configs` drop all its alerts.
    Dropped,
    Firing {
        /// True if the relabeling drops some of its alerts, depending on their labels.
        may_be_dropped: bool,
    },
    Pending {
        since: Option<Timestamp>,
        /// Its `for`.
        hold: Duration,
    },
    Unevaluated,
    Inactive,
    Missing,
    /// Why the rules cannot be read.
    Unreadable(String),
}

impl RuleEvidence {
    /// Returns the name of the one rule that `matchers` can be about.
    pub(crate) fn name(matchers: &Matchers) -> Option<&str> {
        let mut exact = matchers.iter().filter(|matcher| matcher.kind() == MatchType::Equal);
        exact.find(|matcher| matcher.name() == "alertname").map(|matcher| matcher.value())
    }

    /// `polled` has only the rules with the [`name`](Self::name) in `matchers`.
    pub(crate) fn new(polled: &PolledRules, matchers: &Matchers, now: Timestamp) -> Self {
        let status = match &polled.rules {
            Err(error) => RuleStatus::Unreadable(error.clone()),
            Ok(_) if !polled.is_ready => {
                RuleStatus::Unreadable("it is down or not ready".to_owned())
            }
            Ok(rules) => {
                let selected = rules.iter().filter(|rule| may_match(rule, matchers));
                let any = || rules.iter().map(status).min();
                selected.map(status).min().or_else(any).unwrap_or(RuleStatus::Missing)
            }
        };
        Self {
            status,
            age: polled.read_at.map(|at| now.since(at)).unwrap_or_default(),
            omits_tocsin: polled.lists_tocsin == Some(false),
            answers: Vec::new(),
        }
    }

    /// Like [`Self::new`], and takes the rules through the routes. This blocks.
    pub(crate) fn routed(
        daemon: &Handle,
        polled: &PolledRules,
        matchers: &Matchers,
        now: Timestamp,
    ) -> Self {
        let rules = polled.rules.as_deref().unwrap_or_default().iter();
        let selected = rules.filter(|rule| may_match(rule, matchers)).take(MAX_ROUTED);
        let answers = RuleTable::new(daemon, selected.cloned().collect()).answers().to_vec();
        Self { answers, ..Self::new(polled, matchers, now) }
    }
}

/// Rules often share a name and differ in a static label, such as `severity`.
fn may_match(rule: &Rule, matchers: &Matchers) -> bool {
    let labels = rule.labels.as_ref().map_or(&rule.written, |labels| &labels.known);
    matchers.iter().all(|matcher| labels.get(matcher.name()).is_none() || matcher.matches(labels))
}

fn status(rule: &Rule) -> RuleStatus {
    match (&rule.health, &rule.labels, rule.state) {
        (RuleHealth::Failing { error, .. }, ..) => RuleStatus::Failing(error.clone()),
        (_, None, _) => RuleStatus::Dropped,
        (_, Some(labels), RuleState::Firing) => {
            RuleStatus::Firing { may_be_dropped: labels.may_be_dropped }
        }
        (_, _, RuleState::Pending { since }) => RuleStatus::Pending { since, hold: rule.hold },
        (RuleHealth::Unknown, _, RuleState::Inactive) => RuleStatus::Unevaluated,
        (RuleHealth::Ok, _, RuleState::Inactive) => RuleStatus::Inactive,
    }
}
