//! `--prometheus.url`: reads Prometheus's API for its Alertmanagers, its labels and its rules, and
//! raises `RuleEngineSilent` when it is down.

mod client;
mod own_alert;
mod pushes;
mod queries;
mod rule_labels;
mod rules;
mod settings;
mod targets;
mod task;

use std::path::Path;
use std::sync::Arc;

pub(crate) use self::own_alert::{Raised, SILENT_ALERT, silent_labels};
pub(crate) use self::pushes::Pushes;
pub(crate) use self::queries::{PolledRules, own_labels};
pub(crate) use self::rule_labels::RuleLabels;
pub(crate) use self::rules::{Rule, RuleHealth, RuleState};
pub(crate) use self::task::{Observation, PrometheusHandle, PrometheusTask};
use crate::config::{Config, ConfigError, FileKind, PrometheusConfig};
use crate::engine::EntryDefinition;
use crate::model::{NameValidation, Regex, RelabelAction, RelabelConfig};

/// What stands in for a missing `prometheus.yml`: one entry, whose targets [`PrometheusTask`]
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

/// The entry as the fallback sees it until forwarding has worked once. It is meant to receive only
/// the alerts that tocsin raises, so a wrong setup strands no others.
pub(crate) fn unproven_entry(set: [u8; 16]) -> EntryDefinition {
    let keep = RelabelConfig {
        source_labels: Some(vec!["alertname".into()]),
        regex: Regex::relabel(&format!("{SILENT_ALERT}|ExpectedAlertMissing")).ok(),
        action: Some(RelabelAction::Keep),
        ..RelabelConfig::default()
    };
    EntryDefinition::new(set, &[keep], NameValidation::Utf8)
}

/// Returns true for a forwarding error that a `prometheus.yml` with credentials or a CA would fix.
pub(crate) fn needs_credentials(error: &str) -> bool {
    ["status 401", "status 403", "TLS: "].iter().any(|part| error.contains(part))
}

/// The scheme and host of a URL, which name a rule engine. Empty if it has none, or credentials.
fn origin(url: &str) -> &str {
    let Some(host) = url.find("://").map(|at| at + 3) else { return "" };
    let origin = url[host..].find(['/', '?', '#']).map_or(url, |end| &url[..host + end]);
    if origin.len() > 256 || origin.contains('@') { "" } else { origin }
}
