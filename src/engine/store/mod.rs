//! The alert store: every alert's latest state, and its limits.

pub(super) mod alertname_limit;
pub(super) mod alerts;
mod capacity;
pub(super) mod claim;
pub(crate) mod constant_rules;
pub(super) mod direct_path;
pub(super) mod disagreements;
pub(super) mod ends;
pub(super) mod eviction;
pub(super) mod inhibitor_grace;
pub(super) mod limits;
pub(super) mod origin;
pub(crate) mod restart_grace;
pub(super) mod rule_engines;
mod screening;
mod shares;
pub(super) mod timeout_grace;
