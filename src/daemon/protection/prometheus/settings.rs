//! What Prometheus's configuration says about alerts.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Map, Value, json};

use super::rule_labels::RuleLabels;
use crate::config::PrometheusConfig;
use crate::config::yaml::reinterpret;
use crate::daemon::IntakeRules;
use crate::engine::EntryDefinition;

/// The keys of an entry that choose its targets and alerts, and not how to connect.
const NOT_CLIENT_KEYS: [&str; 6] = [
    "static_configs",
    "relabel_configs",
    "alert_relabel_configs",
    "api_version",
    "path_prefix",
    "timeout",
];

#[derive(Debug, Default)]
pub(crate) struct Settings {
    /// The external labels and all alert relabeling, as the text of a `prometheus.yml`.
    pub(super) text: String,
    /// Its `alertmanagers` are only the entries that have `alert_relabel_configs`.
    pub(crate) config: PrometheusConfig,
    /// A hash of each entry's HTTP client settings. Empty for settings that were restored.
    pub(super) clients: BTreeSet<String>,
    /// Whether an entry has no `alert_relabel_configs`. False for settings that were restored.
    has_plain_entry: bool,
}

impl Settings {
    /// Takes the data of `/api/v1/status/config`. Reads only what tocsin needs, because the rest
    /// may be huge and may use any kind of discovery.
    pub(super) fn from_status(status: Value) -> Result<Self, String> {
        let mut file =
            reinterpret(global_and_alerting(status["yaml"].as_str().unwrap_or_default()));
        if !file["global"].is_object() {
            return Err("not a Prometheus configuration".to_owned());
        }
        let mut labels = file["global"]["external_labels"].take();
        for (_, value) in labels.as_object_mut().into_iter().flatten() {
            // Prometheus has already expanded the variables.
            if let Value::String(text) = value {
                *text = text.replace('$', "$$");
            }
        }
        let alerting = &file["alerting"];
        let mut relabeling_entries = Vec::new();
        let mut has_plain_entry = false;
        let mut clients = BTreeSet::new();
        for entry in alerting["alertmanagers"].as_array().into_iter().flatten() {
            clients.insert(client_hash(entry));
            let rules = relabel_rules(entry);
            if rules.is_empty() {
                has_plain_entry = true;
            } else {
                relabeling_entries.push(json!({ "alert_relabel_configs": rules }));
            }
        }
        let text = json!({
            "global": { "external_labels": labels },
            "alerting": {
                "alert_relabel_configs": relabel_rules(alerting),
                "alertmanagers": relabeling_entries,
            },
        });
        Ok(Self { clients, has_plain_entry, ..Self::parse(text.to_string())? })
    }

    pub(super) fn parse(text: String) -> Result<Self, String> {
        let config = PrometheusConfig::parse(Path::new("prometheus.yml"), text.as_str(), &|_| None);
        let config = config.map_err(|error| error.to_string())?;
        Ok(Self { text, config, ..Self::default() })
    }

    pub(crate) fn relabels_per_entry(&self) -> bool {
        !self.config.alerting.alertmanagers.is_empty()
    }

    /// One entry for each distinct way in which the entries relabel alerts. Never empty.
    pub(crate) fn entries(&self) -> Vec<EntryDefinition> {
        let relabeling = self.config.alerting.alertmanagers.iter();
        let mut entries = Vec::from_iter(relabeling.map(EntryDefinition::from));
        if self.has_plain_entry || entries.is_empty() {
            entries.push(EntryDefinition::new([0; 16], &[], self.config.name_validation));
        }
        let mut seen = BTreeSet::new();
        entries.retain(|entry| seen.insert(entry.key()));
        entries
    }

    /// Returns true if every entry gets all alerts of a rule. `labels` are globally relabeled.
    pub(super) fn sends_all(&self, labels: &RuleLabels) -> bool {
        let mut entries = self.config.alerting.alertmanagers.iter();
        !labels.may_be_dropped && entries.all(|it| labels.is_kept_by(&it.alert_relabel_configs))
    }

    /// The rules that label an alert as Prometheus would.
    pub(super) fn intake_rules(&self) -> IntakeRules {
        IntakeRules {
            external_labels: self.config.external_labels.clone(),
            relabel: self.config.alerting.alert_relabel_configs.rules().to_vec(),
            ..IntakeRules::default()
        }
    }
}

/// Cuts two sections out of the file. Prometheus prints only the top-level keys, and the dashes of
/// their lists, without indentation.
fn global_and_alerting(yaml: &str) -> String {
    let mut sections = String::new();
    let mut is_wanted = false;
    for line in yaml.split_inclusive('\n') {
        if line.starts_with(char::is_alphabetic) {
            is_wanted = line.starts_with("global:") || line.starts_with("alerting:");
        }
        if is_wanted {
            sections.push_str(line);
        }
    }
    sections
}

/// Turns the `alert_relabel_configs` of a section, as Prometheus prints them, into rules that it
/// would load.
fn relabel_rules(section: &Value) -> Vec<Map<String, Value>> {
    let printed = section["alert_relabel_configs"].as_array().into_iter().flatten();
    let mut rules = Vec::new();
    for mut rule in printed.filter_map(Value::as_object).cloned() {
        if matches!(rule.get("action").and_then(Value::as_str), Some("keepequal" | "dropequal")) {
            // Prometheus 2 prints the default regex, which these actions do not accept.
            rule.remove("regex");
        }
        // Prometheus prints their defaults, and omits them if they are empty.
        rule.entry("separator").or_insert("".into());
        rule.entry("replacement").or_insert("".into());
        rules.push(rule);
    }
    rules
}

fn client_hash(entry: &Value) -> String {
    let mut keys = entry.as_object().cloned().unwrap_or_default();
    keys.retain(|key, _| !key.ends_with("_sd_configs") && !NOT_CLIENT_KEYS.contains(&key.as_str()));
    format!("{:x}", md5::compute(Value::Object(keys).to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(yaml: &str) -> Settings {
        Settings::from_status(json!({ "yaml": yaml })).unwrap()
    }

    fn with_entries(entries: &str) -> Settings {
        read(&format!("global: {{}}\nalerting: {{alertmanagers: [{entries}]}}"))
    }

    #[test]
    fn the_other_sections_are_not_parsed() {
        let settings = read(
            "global:\n  external_labels:\n    site: eu\nscrape_configs:\n- job_name: [&a\n\
             alerting:\n  alertmanagers:\n  - scheme: http\nremote_write:\n- url: ]\n",
        );
        assert_eq!(settings.config.external_labels.get("site"), Some("eu"));
        assert_eq!(settings.clients.len(), 1);
    }

    #[test]
    fn an_entrys_relabeling_is_stored_and_applied() {
        let rule = "{source_labels: [alertname], regex: Private, action: drop}";
        let read = with_entries(&format!("{{scheme: http}}, {{alert_relabel_configs: [{rule}]}}"));
        let restored = Settings::parse(read.text).unwrap();
        assert!(restored.relabels_per_entry());
        let is_sent = |name| restored.sends_all(&RuleLabels::written(name, [].into_iter()));
        assert_eq!([is_sent("Public"), is_sent("Private")], [true, false]);
        assert!(!with_entries("{alert_relabel_configs: []}").relabels_per_entry());
    }

    #[test]
    fn only_the_way_to_connect_changes_an_entrys_hash() {
        let usual = with_entries("{scheme: http, static_configs: [{targets: [a]}]}").clients;
        let moved = with_entries("{scheme: http, dns_sd_configs: [{names: [b]}], timeout: 5s}");
        assert_eq!(moved.clients, usual);
        assert_ne!(with_entries("{scheme: http, proxy_url: 'http://c'}").clients, usual);
    }
}
