//! What the engine knows of each *entry*: one item of `alerting.alertmanagers`.
//!
//! An entry's `alert_relabel_configs` can change or drop an alert before its Alertmanagers get it.
//! tocsin applies the same rules to find out whether those Alertmanagers should page for the alert,
//! and whether their silences match it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::config::AlertmanagerConfig;
use crate::model::{
    LabelSet, NameValidation, Regex, RelabelConfig, RelabelError, RelabelRule, is_another_tenants,
    relabel_for_entry,
};

/// An entry of `alertmanagers`, as the journal stores it.
///
/// The engine relabels alerts itself: the forwarder only finds out that an entry drops an alert
/// when the alert reaches the front of a queue, which may never happen during an outage.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryDefinition {
    /// The entry's `ConfigHash`, as in [`Destination::set`](crate::model::Destination::set).
    set: [u8; 16],
    legacy_names: bool,
    alert_relabel_configs: Vec<RuleDefinition>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_unproven: bool,
    /// tocsin does not lend these to an anonymous client, whose silences therefore stay local.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_credentials: bool,
}

/// Identifies the entries that receive the same alerts: a hash of their `alert_relabel_configs`.
/// Unlike a `ConfigHash`, it survives a change of targets or credentials. It is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct EntryKey([u8; 16]);

impl EntryKey {
    /// Stands for any entry that is no longer configured.
    pub(in crate::engine) const REMOVED: Self = Self([0; 16]);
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
            is_unproven: false,
            has_credentials: false,
        }
    }

    /// Marks an entry from Prometheus's list that has never accepted an alert, perhaps for lack of
    /// credentials. Its rules pretend to drop alerts, so that those do not page the backup.
    /// Forwarding ignores the rules, and sends every alert.
    pub(crate) fn unproven(self) -> Self {
        Self { is_unproven: true, ..self }
    }

    pub(crate) fn key(&self) -> EntryKey {
        let rules = serde_json::to_vec(&self.alert_relabel_configs).unwrap_or_default();
        EntryKey(md5::compute(rules).0)
    }

    /// Compiles all entries of one configuration.
    pub(in crate::engine) fn compile_all(
        entries: &[Self],
    ) -> Result<Vec<AlertmanagerEntry>, RelabelError> {
        let all: Arc<[_]> = entries.iter().map(Self::rules).collect::<Result<_, _>>()?;
        let has_twin =
            |entry: &Self| entries.iter().any(|it| it.set != entry.set && it.key() == entry.key());
        let compiled = entries.iter().zip(all.iter()).map(|(entry, rules)| AlertmanagerEntry {
            set: entry.set,
            key: entry.key(),
            owner: if has_twin(entry) { EntryKey(entry.set) } else { entry.key() },
            is_unproven: entry.is_unproven,
            has_credentials: entry.has_credentials,
            rules: rules.clone(),
            all: Arc::clone(&all),
        });
        Ok(compiled.collect())
    }

    fn rules(&self) -> Result<Vec<RelabelRule>, RelabelError> {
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
        rules.collect()
    }
}

impl From<&AlertmanagerConfig> for EntryDefinition {
    fn from(config: &AlertmanagerConfig) -> Self {
        let (rules, names) = config.alert_relabel_configs.configured();
        let entry = Self::new(*config.hash().as_bytes(), rules, names);
        Self { has_credentials: config.has_credentials(), ..entry }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct AlertmanagerEntry {
    pub(crate) set: [u8; 16],
    pub(crate) key: EntryKey,
    /// Identifies it in each silence that was copied from it: `key`, or `set` if another entry has the same key.
    pub(crate) owner: EntryKey,
    /// See [`EntryDefinition::unproven`].
    pub(crate) is_unproven: bool,
    pub(crate) has_credentials: bool,
    rules: Vec<RelabelRule>,
    /// The rules of every entry. If all of them would drop one of tocsin's own alerts, all keep it.
    all: Arc<[Vec<RelabelRule>]>,
}

impl AlertmanagerEntry {
    pub(crate) fn has_rules(&self) -> bool {
        !self.rules.is_empty()
    }

    pub(crate) fn drops(&self, labels: &LabelSet) -> bool {
        self.has_rules() && self.relabel(labels).is_none()
    }

    /// Returns true if the alert has a tenant (`X-Scope-OrgID`) that no entry sends. No one has chosen
    /// to drop it.
    pub(crate) fn is_unlisted_tenants(&self, labels: &LabelSet) -> bool {
        self.all.iter().all(|rules| is_another_tenants(rules, labels))
    }

    /// Like [`Self::relabel`], but without the rules of an unproven entry, which forwarding ignores.
    pub(in crate::engine) fn receives(&self, labels: &LabelSet) -> Option<LabelSet> {
        if self.has_rules() && !self.is_unproven {
            self.relabel(labels)
        } else {
            Some(labels.clone())
        }
    }

    /// The labels that its Alertmanagers receive, unless it drops the alert.
    pub(crate) fn relabel(&self, labels: &LabelSet) -> Option<LabelSet> {
        relabel_for_entry(&self.rules, self.all.iter().map(Vec::as_slice), labels)
    }
}
