//! The answer for one rule. The field names are part of the JSON API.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::check::verdict::list;

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RuleAnswer {
    pub(crate) name: String,
    /// The labels that all its alerts have, after relabeling.
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) templated_labels: BTreeSet<String>,
    pub(crate) outcome: RuleOutcome,
    /// Where the known labels lead, in route order.
    pub(crate) receivers: Vec<Arc<Receiver>>,
    /// Where further labels could lead.
    pub(crate) other_receivers: Vec<Arc<OtherReceiver>>,
    /// The backup's receivers. `None` without a backup, and for a rule that cannot page.
    pub(crate) backups: Option<Vec<Arc<str>>>,
    pub(crate) problem: Option<RoutingProblem>,
    /// Why Prometheus's last evaluation failed.
    pub(crate) evaluation_error: Option<String>,
}

/// In the order in which the views list the rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum RuleOutcome {
    /// No value of its unknown labels reaches an integration, and that does not look deliberate.
    NoOne,
    /// It must page, and cannot reach a pager.
    NoPager,
    Pages,
    MayPage,
    /// It reaches an integration that is not a named pager.
    Notifies,
    /// Only with further labels does it reach an integration.
    MayNotify,
    /// It is discarded deliberately, or is not meant for a person.
    NotNotified,
    /// An Alertmanager's configuration has not been read.
    Unknown,
}

/// A receiver of an Alertmanager.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct Receiver {
    pub(crate) name: Arc<str>,
    /// Their types, such as `slack`.
    pub(crate) integrations: BTreeSet<String>,
}

#[derive(Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct OtherReceiver {
    #[serde(flatten)]
    pub(crate) receiver: Arc<Receiver>,
    /// Such as `if team="db"`.
    pub(crate) condition: String,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct RoutingProblem {
    pub(crate) level: Level,
    /// A sentence that does not name the rule, so that rules can share it.
    pub(crate) cause: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Level {
    /// The problem is certain.
    Error,
    Warning,
}

impl RuleAnswer {
    /// Returns true if its known labels reach an integration.
    pub(crate) fn notifies(&self) -> bool {
        self.receivers.iter().any(|receiver| receiver.notifies())
    }

    /// Rules often share a name and differ in their severity.
    pub(crate) fn title(&self) -> String {
        match self.labels.get("severity") {
            Some(severity) => format!("{} ({severity})", self.name),
            None => self.name.clone(),
        }
    }

    /// The answer in prose. Empty if no route applies.
    pub(crate) fn sentences(&self) -> Vec<String> {
        if self.receivers.is_empty() {
            return Vec::new();
        }
        let receivers = list(self.receivers.iter().map(ToString::to_string));
        let mut all = vec![format!("Alertmanager would route {} to {receivers}.", self.title())];
        if !self.other_receivers.is_empty() {
            let others = list(self.other_receivers.iter().map(ToString::to_string));
            all.push(format!("Other labels lead to {others}."));
        }
        all.extend(self.problem.iter().map(|problem| problem.cause.clone()));
        match self.backups.as_deref() {
            Some([]) => all.push("It has no backup.".to_owned()),
            Some(backups) => {
                all.push(format!("If a page is missed, tocsin pages {}.", backups.join(" and ")));
            }
            None => {}
        }
        all
    }

    /// Returns true if the table's row contains `word`, which is in lower case.
    pub(crate) fn mentions(&self, word: &str) -> bool {
        let has_word = |text: &str| text.to_lowercase().contains(word);
        has_word(&self.name)
            || has_word(self.outcome.as_str())
            || self.labels.iter().any(|(name, value)| has_word(&format!("{name}={value}")))
            || self.receivers.iter().any(|receiver| has_word(&receiver.to_string()))
            || self.other_receivers.iter().any(|other| has_word(&other.receiver.name))
            || self.backups.iter().flatten().any(|backup| has_word(backup))
    }
}

impl RuleOutcome {
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::NoOne => "reaches no one",
            Self::NoPager => "reaches no pager",
            Self::Pages => "pages",
            Self::MayPage => "may page",
            Self::Notifies => "notifies",
            Self::MayNotify => "may notify",
            Self::NotNotified => "not notified",
            Self::Unknown => "unknown",
        }
    }
}

impl Receiver {
    pub(crate) fn notifies(&self) -> bool {
        !self.integrations.is_empty()
    }
}

impl fmt::Display for Receiver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.notifies() {
            write!(f, "{} ({})", self.name, list(self.integrations.iter().cloned()))
        } else {
            write!(f, "{} (no integrations)", self.name)
        }
    }
}

impl fmt::Display for OtherReceiver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.receiver, self.condition)
    }
}
