//! Fallback: tocsin notifies the alerts that no Alertmanager has accepted, or that are overdue.
//!
//! Every alert is grouped all the time. `FallbackState` tracks which ones are *stranded*, from what
//! the Alertmanagers have accepted and what their logs show; `stranding` has the rules. The
//! pipeline's `fallback` stage drops the others. Fallback notifications have group keys of their
//! own, so neither side can close the other's incident.

pub(in crate::engine) mod coverage;
mod direct;
pub(in crate::engine) mod events;
pub(in crate::engine) mod evidence;
mod following;
pub(in crate::engine) mod overdue;
pub(in crate::engine) mod policy;
mod reason;
pub(in crate::engine) mod spared;
pub(in crate::engine) mod stranding;
pub(in crate::engine) mod timeouts;
