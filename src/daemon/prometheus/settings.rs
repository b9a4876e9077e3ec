//! Prometheus's external labels, alert relabeling and rules, and the labels that they give an alert.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::config::PrometheusConfig;
use crate::config::yaml::reinterpret;
use crate::daemon::IntakeRules;
use crate::model::{LabelSet, LabelSetBuilder, RelabelAction, relabel_builder};

/// What `/api/v1/status/config` says about alerts.
#[derive(Debug, Default)]
pub(crate) struct Settings {
    /// The external labels and the global relabeling, as the text of a `prometheus.yml`.
    pub(super) text: String,
    pub(crate) config: PrometheusConfig,
    /// Whether an entry of `alertmanagers` has `alert_relabel_configs` of its own.
    pub(crate) relabels_per_entry: bool,
}

impl Settings {
    /// Reads only what tocsin needs, because the rest may use any kind of discovery.
    pub(super) fn from_status(status: Value) -> Result<Self, String> {
        let mut file = reinterpret(status["yaml"].as_str().unwrap_or_default().to_owned());
        if !file["global"].is_object() {
            return Err("not a Prometheus configuration".to_owned());
        }
        let entries = file["alerting"]["alertmanagers"].as_array().into_iter().flatten();
        let mut lists = entries.filter_map(|entry| entry["alert_relabel_configs"].as_array());
        let relabels_per_entry = lists.any(|rules| !rules.is_empty());

        let mut rules = file["alerting"]["alert_relabel_configs"].clone();
        for rule in rules.as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut) {
            // Prometheus prints their defaults, and omits them if they are empty.
            rule.entry("separator").or_insert("".into());
            rule.entry("replacement").or_insert("".into());
        }
        let mut labels = file["global"]["external_labels"].take();
        for (_, value) in labels.as_object_mut().into_iter().flatten() {
            // Prometheus has already expanded the variables.
            if let Value::String(text) = value {
                *text = text.replace('$', "$$");
            }
        }
        let text = json!({
            "global": { "external_labels": labels },
            "alerting": { "alert_relabel_configs": rules },
        });
        Ok(Self { relabels_per_entry, ..Self::parse(text.to_string())? })
    }

    pub(super) fn parse(text: String) -> Result<Self, String> {
        let config = PrometheusConfig::parse(Path::new("prometheus.yml"), text.as_str(), &|_| None);
        let config = config.map_err(|error| error.to_string())?;
        Ok(Self { text, config, relabels_per_entry: false })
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

/// The labels that all alerts of a rule have. The value of any other label is unknown, because it
/// comes from a series or a template.
#[derive(Debug, Clone)]
pub(crate) struct RuleLabels {
    pub(crate) known: LabelSet,
    /// Whether relabeling drops some of the alerts, depending on unknown labels.
    pub(crate) may_be_dropped: bool,
}

impl RuleLabels {
    /// Applies the external labels and the global relabeling. `None` if that drops all the alerts.
    pub(crate) fn relabel(mut self, config: &PrometheusConfig) -> Option<Self> {
        let mut labels = LabelSetBuilder::new(&config.external_labels);
        self.known.iter().for_each(|(name, value)| labels.set(name, value));
        let configs = &config.alerting.alert_relabel_configs;
        for (written, rule) in configs.configured().0.iter().zip(configs.rules()) {
            use RelabelAction::{Drop, DropEqual, Keep, KeepEqual, LabelMap};
            let is_known = |name: &str| labels.get(name).is_some();
            let compares = matches!(written.action, Some(KeepEqual | DropEqual));
            let is_determined = written.source_labels.iter().flatten().all(|name| is_known(name))
                && (!compares || is_known(&written.target_label));
            match written.action {
                // An unknown label could overwrite any other.
                Some(LabelMap) => labels = LabelSetBuilder::new(&LabelSet::default()),
                _ if is_determined => {
                    if relabel_builder(std::slice::from_ref(rule), &mut labels).is_some() {
                        return None;
                    }
                }
                Some(Keep | Drop | KeepEqual | DropEqual) => self.may_be_dropped = true,
                _ => labels.remove(&written.target_label),
            }
        }
        Some(Self { known: labels.build(), ..self })
    }
}

/// An alerting rule.
#[derive(Debug)]
pub(crate) struct Rule {
    pub(crate) name: String,
    /// Its name and static labels, before relabeling.
    pub(crate) written: LabelSet,
    /// As Prometheus sends them. `None` if it drops the rule's alerts.
    pub(crate) labels: Option<RuleLabels>,
    /// How often it is evaluated, if it is firing.
    pub(super) firing_every: Option<Duration>,
}

/// The data of `/api/v1/rules`.
#[derive(Deserialize)]
pub(super) struct RuleGroups {
    groups: Vec<Group>,
}

#[derive(Deserialize)]
struct Group {
    #[serde(default)]
    interval: f64,
    rules: Vec<ListedRule>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ListedRule {
    r#type: String,
    name: String,
    state: String,
    labels: Option<BTreeMap<String, String>>,
}

impl RuleGroups {
    pub(super) fn into_rules(self, settings: &Settings) -> Vec<Rule> {
        let mut all = Vec::new();
        for group in self.groups {
            let every = Duration::try_from_secs_f64(group.interval).unwrap_or(Duration::MAX);
            for rule in group.rules.into_iter().filter(|rule| rule.r#type == "alerting") {
                let mut labels = rule.labels.unwrap_or_default();
                labels.retain(|_, value| !value.contains("{{"));
                labels.insert("alertname".to_owned(), rule.name.clone());
                let labels = RuleLabels { known: labels.iter().collect(), may_be_dropped: false };
                all.push(Rule {
                    written: labels.known.clone(),
                    labels: labels.relabel(&settings.config),
                    firing_every: (rule.state == "firing").then_some(every),
                    name: rule.name,
                });
            }
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::format_label_set;

    /// The labels of a rule with `severity: warning` and a templated `team`, after `relabeling`.
    fn relabeled(relabeling: &str) -> String {
        let yaml = format!(
            "global: {{external_labels: {{site: $eu}}}}\n\
             alerting: {{alert_relabel_configs: [{{separator: ';', {relabeling}}}]}}"
        );
        let settings = Settings::from_status(json!({ "yaml": yaml })).unwrap();
        let labels = json!({ "severity": "warning", "team": "{{ $labels.owner }}" });
        let rules = json!([{ "type": "alerting", "name": "A", "labels": labels }]);
        let groups: RuleGroups =
            serde_json::from_value(json!({ "groups": [{ "rules": rules }] })).unwrap();
        groups.into_rules(&settings).remove(0).labels.map_or_else(
            || "dropped".to_owned(),
            |labels| {
                let mark = if labels.may_be_dropped { "?" } else { "" };
                format!("{}{mark}", format_label_set(&labels.known))
            },
        )
    }

    #[test]
    fn relabeling_makes_unknown_what_depends_on_an_unknown_label() {
        let cases = [
            "source_labels: [site], target_label: severity, replacement: critical",
            "source_labels: [team], target_label: severity, replacement: critical",
            "source_labels: [site], target_label: site",
            "source_labels: [severity], regex: warning, action: drop",
            "source_labels: [team], regex: db, action: drop",
            "regex: 'x_(.*)', replacement: $1, action: labelmap",
        ];
        let expected = [
            r#"{alertname="A", severity="critical", site="$eu"}"#,
            r#"{alertname="A", site="$eu"}"#,
            r#"{alertname="A", severity="warning"}"#,
            "dropped",
            r#"{alertname="A", severity="warning", site="$eu"}?"#,
            "{}",
        ];
        assert_eq!(cases.map(relabeled), expected);
    }
}
