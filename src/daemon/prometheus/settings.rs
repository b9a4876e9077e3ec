//! Prometheus's external labels and alert relabeling.

use std::path::Path;

use serde_json::{Value, json};

use crate::config::PrometheusConfig;
use crate::config::yaml::reinterpret;
use crate::daemon::IntakeRules;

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
