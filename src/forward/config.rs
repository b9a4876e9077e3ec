//! The settings of one Alertmanager set.

use std::time::Duration;

use crate::config::{AlertmanagerConfig, ConfigHash};
use crate::model::RelabelRule;

/// The settings that a set takes from `config::AlertmanagerConfig`.
#[derive(Debug, Clone)]
pub struct SetConfig {
    /// Identifies the entry across reloads.
    pub hash: ConfigHash,
    /// The entry's location, as `file:line:column`.
    pub position: String,
    /// Identifies the entry's service discovery sections.
    pub discovery: ConfigHash,
    /// `__scheme__` of each target.
    pub scheme: String,
    /// Goes into `__alerts_path__` of each target.
    pub path_prefix: String,
    /// Timeout of one request.
    pub timeout: Duration,
    /// Applied to targets.
    pub relabel_configs: Vec<RelabelRule>,
    /// Applied to alerts that go to this set.
    pub alert_relabel_configs: Vec<RelabelRule>,
    /// Whether its tenant is unknown. It then has no targets, so its alerts stay pending.
    pub is_held: bool,
}

impl From<&AlertmanagerConfig> for SetConfig {
    fn from(config: &AlertmanagerConfig) -> Self {
        Self {
            hash: config.hash(),
            position: config.position.to_string(),
            discovery: ConfigHash::of(&config.service_discovery),
            scheme: config.scheme.clone(),
            path_prefix: config.path_prefix.clone(),
            timeout: config.timeout,
            relabel_configs: config.relabel_configs.rules().to_vec(),
            alert_relabel_configs: config.alert_relabel_configs.rules().to_vec(),
            is_held: config.tenant_error.is_some(),
        }
    }
}
