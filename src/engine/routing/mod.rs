//! The configuration as the engine uses it: the plan, its route tree, receivers, inhibition rules
//! and time intervals.

pub(crate) mod alertmanager_entry;
pub(super) mod definition;
pub(super) mod escalation;
pub(super) mod from_config;
pub(super) mod inhibit_rule;
pub(super) mod integration_set;
pub(super) mod matcher_index;
pub(super) mod mode;
pub(super) mod plan;
pub(super) mod receiver;
pub(super) mod role;
pub(super) mod root;
pub(crate) mod route;
pub(super) mod time_interval;
