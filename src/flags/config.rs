//! The flags that name the configuration files, and the Prometheus to poll.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::builder::ArgPredicate;
use url::Url;

use super::features::Features;
use super::parsers::{ServerUrl, parse_poll_interval};
use crate::model::PathFlag;

const HEADING: &str = "Configuration";

#[derive(Debug, Clone, Args)]
pub struct ConfigFlags {
    /// Configuration file: a prometheus.yml (forward to the Alertmanagers in its `alerting`
    /// section), an alertmanager.yml (its receivers are the backup, or get every alert if tocsin
    /// does not forward) or a tocsin.yml (flags, expected alerts, receiver tests and escalations). Pass
    /// the flag once for each file.
    #[arg(id = "config_files", long = "config.file", help_heading = HEADING,
        value_name = "FILE", default_value = "prometheus.yml",
        default_value_if("prometheus_url", ArgPredicate::IsPresent, None),
        value_parser = PathFlag::NonEmpty)]
    pub files: Vec<PathBuf>,

    /// File with local routes, in the format of alertmanager.yml. They get every alert, beside the
    /// Alertmanagers and a backup.
    #[arg(long = "delivery.local-routes", help_heading = HEADING, value_name = "FILE",
        value_parser = PathFlag::NonEmpty)]
    pub local_routes: Option<PathBuf>,

    /// When tocsin notifies the receivers of its alertmanager.yml. fallback: only for alerts that no
    /// Alertmanager accepts or delivers, or for all if tocsin does not forward. always: for all alerts.
    /// shadow: never, but `tocsin history` shows what it would have sent.
    #[arg(long = "delivery.local", help_heading = HEADING, value_name = "WHEN",
        default_value = "fallback")]
    pub local: DeliveryMode,

    /// URL of the Prometheus to protect. tocsin pages when it is down, and turns on
    /// --delivery.confirm. Without a prometheus.yml, tocsin forwards to its Alertmanagers.
    #[arg(long = "prometheus.url", help_heading = HEADING, value_name = "URL",
        value_parser = ServerUrl::PROMETHEUS)]
    pub prometheus_url: Option<Url>,

    /// File with the CA and the credentials for --prometheus.url, in http_config format.
    #[arg(long = "prometheus.http.config.file", help_heading = HEADING, value_name = "FILE",
        value_parser = PathFlag::NonEmpty)]
    pub prometheus_http_config: Option<PathBuf>,

    /// Interval between polls of --prometheus.url, for tests. Other timers scale with it.
    #[arg(long = "prometheus.poll-interval", help_heading = HEADING, value_name = "DURATION",
        default_value = "15s", value_parser = parse_poll_interval, hide = true)]
    pub prometheus_interval: Duration,

    /// Reload automatically when a config or template file changes, after 2s without further writes.
    #[arg(long = "config.auto-reload", help_heading = HEADING, num_args = 0..=1,
        require_equals = true, default_missing_value = "true", default_value_t = true,
        action = clap::ArgAction::Set, value_name = "BOOL")]
    pub auto_reload: bool,

    /// Replace `${NAME}` in configuration values with that environment variable.
    #[arg(long = "config.expand-env", help_heading = HEADING, num_args = 0..=1,
        require_equals = true, default_missing_value = "true", default_value_t = false,
        action = clap::ArgAction::Set, value_name = "BOOL")]
    pub expand_env: bool,

    /// Comma-separated Alertmanager features. classic-mode and utf8-strict-mode select the syntax
    /// of matchers and label names. receiver-name-in-metrics adds a receiver label to notification
    /// metrics. event-recorder enables the event_recorder section. Alertmanager's other features
    /// are accepted and ignored.
    #[arg(long = "enable-feature", help_heading = HEADING, value_name = "FEATURES",
        default_value = "", hide_default_value = true, value_parser = Features::parse)]
    pub features: Features,
}

/// `--delivery.local`: when tocsin notifies receivers itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeliveryMode {
    /// For all alerts.
    Always,
    /// For alerts that no Alertmanager accepts.
    Fallback,
    /// Never, but the history records what would have been sent.
    Shadow,
}

impl std::str::FromStr for DeliveryMode {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "always" => Ok(Self::Always),
            "fallback" => Ok(Self::Fallback),
            "shadow" => Ok(Self::Shadow),
            _ => {
                Err(format!("unknown delivery mode {text:?}: expected always, fallback or shadow"))
            }
        }
    }
}
