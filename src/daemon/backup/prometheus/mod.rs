//! `--prometheus.url`: reads Prometheus's API for its Alertmanagers, its labels and its rules, and
//! raises `RuleEngineSilent` when its alerts would go unnoticed.
//!
//! At each poll of `task`, `reader` updates the `observation`. Three parts then judge it: `proof`
//! (may the backup rely on the list?), `rule_engine_silent` (has a `fault` lasted long enough to
//! page?) and `timeouts` (has a timed-out alert really ended?). `direct` tells the engine what
//! Prometheus delivers without tocsin.

mod client;
mod direct;
mod fault;
mod implied;
mod lacking;
mod metrics;
mod observation;
mod own_alert;
mod proof;
mod pushes;
mod queries;
mod reader;
mod rule_engine_silent;
mod rule_labels;
mod rules;
mod server;
mod settings;
#[cfg(test)]
mod simulated;
mod targets;
mod task;
mod timeouts;

pub(crate) use self::client::{Client, FiringAlert, ReadError, ReadErrorKind};
pub(crate) use self::fault::error_of_all;
pub(crate) use self::implied::{implied_config, is_implied, unproven_entry};
pub(crate) use self::metrics::Metrics;
pub(crate) use self::observation::{List, Listed, Observation};
pub(crate) use self::own_alert::{Raised, silent_labels};
pub(crate) use self::proof::needs_credentials;
pub(crate) use self::pushes::{Push, Pushes};
pub(crate) use self::queries::{PolledRules, own_labels};
pub(crate) use self::rule_labels::RuleLabels;
pub(crate) use self::rules::{PUSH_PERIOD, Rule, RuleHealth, RuleState};
pub(crate) use self::server::Server;
pub(crate) use self::settings::Settings;
pub(crate) use self::targets::{Identity, MAX_EMPTY_AT_STARTUP, OwnTarget};
pub(crate) use self::task::{PrometheusHandle, PrometheusTask};
#[cfg(test)]
pub(crate) use self::{metrics::Notifications as PushCounters, simulated::SimulatedPolls};
