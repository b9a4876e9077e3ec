//! Fallback: tocsin notifies the alerts that no Alertmanager has accepted, or that are overdue.
//!
//! Every alert is grouped all the time. `Coverage` tracks which ones are *stranded*, from what the
//! Alertmanagers have accepted and never from what they may have notified. The pipeline's
//! `fallback` stage drops the others. Fallback notifications have group keys of their own, so
//! neither side can close the other's incident.

pub(super) mod coverage;
pub(super) mod events;
pub(super) mod overdue;
pub(super) mod policy;
mod reason;
pub(super) mod timeouts;
