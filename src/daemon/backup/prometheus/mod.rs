//! `--prometheus.url`: reads Prometheus's API for its Alertmanagers, its labels and its rules, and
//! raises `RuleEngineSilent` when its alerts would go unnoticed.
//!
//! At each poll of `task`, `reader` updates the `observation`. Three parts then judge it: `proof`
//! (may the backup rely on the list?), `rule_engine_silent` (has a `fault` lasted long enough to
//! page?) and `timeouts` (has a timed-out alert really ended?). `direct` tells the engine what
//! Prometheus delivers without tocsin.

mod active_alerts;
mod denials;
mod direct;
mod fault;
mod grace;
mod implied;
mod lacking;
mod observation;
mod own_alert;
mod proof;
mod pushes;
mod queries;
mod reader;
mod rule_engine_silent;
#[cfg(test)]
mod simulated;
mod task;
mod timeouts;

pub(crate) use self::fault::error_of_all;
pub(crate) use self::implied::{implied_config, is_implied, unproven_entry};
pub(crate) use self::observation::{List, Listed, Observation};
pub(crate) use self::own_alert::{Raised, silent_labels};
pub(crate) use self::proof::needs_credentials;
pub(crate) use self::pushes::{Push, Pushes};
pub(crate) use self::queries::{PolledRules, own_labels};
#[cfg(test)]
pub(crate) use self::simulated::SimulatedPolls;
pub(crate) use self::task::{PrometheusHandle, PrometheusTask};
