//! Fallback: tocsin notifies the alerts that no Alertmanager has accepted, or that are overdue.
//!
//! Every alert is grouped all the time. `Coverage` tracks which ones are *stranded*, from what the
//! Alertmanagers have accepted and what their logs show; `stranding` has the rules. The pipeline's
//! `fallback` stage drops the others. Fallback notifications have group keys of their own, so
//! neither side can close the other's incident.

pub(super) mod coverage;
pub(super) mod events;
pub(super) mod evidence;
mod following;
pub(super) mod overdue;
pub(super) mod policy;
mod reason;
pub(super) mod spared;
pub(super) mod stranding;
pub(super) mod timeouts;
