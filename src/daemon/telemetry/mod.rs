//! Logs, metrics and status reports.

pub(super) mod debug_log;
pub(super) mod delivery_metrics;
pub(super) mod discovery_log;
mod last_delivered;
pub(super) mod late_resends;
pub(super) mod log;
pub(super) mod log_queue;
pub(super) mod metrics;
pub(super) mod notices;
pub(super) mod queues;
pub(super) mod stats;
