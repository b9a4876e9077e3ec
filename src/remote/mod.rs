//! Reads the APIs of Prometheus and Alertmanager, for the backup, the check and the audit.
//!
//! This module sends requests and decodes responses. `src/daemon/backup` decides when to poll.

pub(crate) mod alertmanager;
pub(crate) mod denials;
mod exposition;
pub(crate) mod prometheus;
pub(crate) mod timers;
