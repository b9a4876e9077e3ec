//! The `prometheus.yml` that `--prometheus.url` implies if there is none.

use std::path::Path;
use std::sync::Arc;

use crate::config::{Config, ConfigError, FileKind, PrometheusConfig};
use crate::engine::{EntryDefinition, PROTECTION_LOST, RULE_ENGINE_SILENT};
use crate::model::{NameValidation, Regex, RelabelAction, RelabelConfig};

/// What stands in for a missing `prometheus.yml`: one entry, whose targets the polling task
/// supplies. It is constant, so the entry keeps its identity.
pub(crate) fn implied_config() -> Result<Arc<PrometheusConfig>, ConfigError> {
    let text = "alerting: {alertmanagers: [{scheme: http}]}";
    let parsed = PrometheusConfig::parse(Path::new("--prometheus.url"), text, &|_name| None)?;
    Ok(Arc::new(PrometheusConfig { alerting: parsed.alerting, ..PrometheusConfig::default() }))
}

/// Returns true if the Alertmanagers are those that Prometheus lists.
pub(crate) fn is_implied(config: &Config) -> bool {
    config.prometheus.is_some()
        && config.files.iter().all(|(kind, ..)| *kind != FileKind::Prometheus)
}

/// The entry as the backup sees it until forwarding has worked once. It is meant to receive only
/// the alerts that tocsin raises, so a wrong setup strands no others.
pub(crate) fn unproven_entry(set: [u8; 16]) -> EntryDefinition {
    let names = format!("{RULE_ENGINE_SILENT}|{PROTECTION_LOST}|ExpectedAlertMissing");
    let keep = RelabelConfig {
        source_labels: Some(vec!["alertname".into()]),
        regex: Regex::relabel(&names).ok(),
        action: Some(RelabelAction::Keep),
        ..RelabelConfig::default()
    };
    EntryDefinition::new(set, &[keep], NameValidation::Utf8).unproven()
}
