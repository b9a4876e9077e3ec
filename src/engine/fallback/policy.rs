//! What the flags and `prometheus.yml` say about the fallback.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::config::AlertmanagerConfig;
use crate::engine::plan::{PlanDefinition, PlanError, compile};
use crate::engine::route::matches_all;
use crate::model::{
    LabelSet, Matcher, NameValidation, Regex, RelabelConfig, RelabelError, RelabelRule, Relabelled,
    relabel,
};

/// An entry of `alertmanagers`, as the journal stores it.
///
/// The engine relabels alerts itself: the forwarder only finds out that an entry drops an alert when
/// the alert reaches the front of a queue, which may never happen during an outage.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryDefinition {
    /// The entry's `ConfigHash`, as in [`Destination::set`](crate::model::Destination::set).
    set: [u8; 16],
    legacy_names: bool,
    alert_relabel_configs: Vec<RuleDefinition>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct RuleDefinition {
    source_labels: Option<Vec<SmolStr>>,
    separator: String,
    regex: Option<String>,
    modulus: u64,
    target_label: String,
    replacement: String,
    action: Option<String>,
}

impl EntryDefinition {
    /// The entry with the hash `set` and these `alert_relabel_configs`.
    #[must_use]
    pub fn new(set: [u8; 16], rules: &[RelabelConfig], names: NameValidation) -> Self {
        let rules = rules.iter().map(|rule| RuleDefinition {
            source_labels: rule.source_labels.clone(),
            separator: rule.separator.clone(),
            regex: rule.regex.as_ref().map(|regex| regex.source().to_owned()),
            modulus: rule.modulus,
            target_label: rule.target_label.clone(),
            replacement: rule.replacement.clone(),
            action: rule.action.map(|action| action.to_string()),
        });
        Self {
            set,
            legacy_names: names == NameValidation::Legacy,
            alert_relabel_configs: rules.collect(),
        }
    }

    fn compile(&self) -> Result<Entry, RelabelError> {
        let names = if self.legacy_names { NameValidation::Legacy } else { NameValidation::Utf8 };
        let rules = self.alert_relabel_configs.iter().cloned().map(|rule| {
            let config = RelabelConfig {
                source_labels: rule.source_labels,
                separator: rule.separator,
                regex: rule.regex.as_deref().map(Regex::relabel).transpose()?,
                modulus: rule.modulus,
                target_label: rule.target_label,
                replacement: rule.replacement,
                action: rule.action.as_deref().map(str::parse).transpose()?,
            };
            config.compile(names)
        });
        Ok(Entry { set: self.set, rules: rules.collect::<Result<_, _>>()? })
    }
}

impl From<&AlertmanagerConfig> for EntryDefinition {
    fn from(config: &AlertmanagerConfig) -> Self {
        let (rules, names) = config.alert_relabel_configs.written();
        Self::new(*config.hash().as_bytes(), rules, names)
    }
}

#[derive(Debug)]
struct Entry {
    set: [u8; 16],
    rules: Vec<RelabelRule>,
}

impl Entry {
    fn drops(&self, labels: &LabelSet) -> bool {
        !self.rules.is_empty()
            && !matches!(relabel(&self.rules, labels), Relabelled::Kept(labels) if !labels.is_empty())
    }
}

/// The fallback settings of a plan, compiled.
#[derive(Debug)]
pub(crate) struct Policy {
    /// `--delivery.fallback-after`
    pub(crate) after: Duration,
    /// `--delivery.fallback-on`: one list of matchers per flag.
    triggers: Vec<Vec<Matcher>>,
    entries: Vec<Entry>,
}

impl Policy {
    /// Returns `None` if the plan is not a fallback.
    pub(crate) fn new(definition: &PlanDefinition) -> Result<Option<Self>, PlanError> {
        let options = &definition.options;
        let (Some(after), Some(_)) = (options.fallback_after, &options.fallback_name) else {
            return Ok(None);
        };
        Ok(Some(Self {
            after,
            triggers: options
                .fallback_on
                .iter()
                .map(|matchers| compile(matchers))
                .collect::<Result<_, _>>()?,
            entries: definition
                .entries
                .iter()
                .map(EntryDefinition::compile)
                .collect::<Result<_, _>>()?,
        }))
    }

    /// Returns true if the alert strands all alerts while it fires.
    pub(super) fn is_trigger(&self, labels: &LabelSet) -> bool {
        self.triggers.iter().any(|matchers| matches_all(matchers, labels))
    }

    /// Returns true if no Alertmanager is meant to receive the alert.
    pub(super) fn is_dropped_everywhere(&self, labels: &LabelSet) -> bool {
        !self.entries.is_empty() && self.entries.iter().all(|entry| entry.drops(labels))
    }

    pub(super) fn is_dropped_by(&self, set: [u8; 16], labels: &LabelSet) -> bool {
        self.entries.iter().any(|entry| entry.set == set && entry.drops(labels))
    }
}
