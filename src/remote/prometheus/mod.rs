//! Reads Prometheus's API: its Alertmanagers, configuration, flags, rules and metrics.

mod client;
pub(crate) mod metrics;
mod rule_labels;
mod rules;
pub(crate) mod server;
mod settings;
pub(crate) mod targets;

pub(crate) use self::client::{Client, FiringAlert, ReadError, ReadErrorKind};
pub(crate) use self::metrics::Metrics;
#[cfg(test)]
pub(crate) use self::metrics::Notifications as PushCounters;
pub(crate) use self::rule_labels::RuleLabels;
pub(crate) use self::rules::{PUSH_PERIOD, Rule, RuleHealth, RuleState};
pub(crate) use self::server::Server;
pub(crate) use self::settings::Settings;
pub(crate) use self::targets::{Identity, MAX_EMPTY_AT_STARTUP, OwnTarget};
