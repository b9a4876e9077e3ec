//! Fallback: tocsin notifies the alerts that no Alertmanager has accepted, or that are overdue.
//!
//! Every alert is grouped all the time. `FallbackState` tracks which ones are *stranded*, from what
//! the Alertmanagers have accepted and what their logs show; `decider` has the rules. The
//! pipeline's `fallback` stage drops the others. Fallback notifications have group keys of their
//! own, so neither side can close the other's incident.
//!
//! | Question | Module |
//! |---|---|
//! | When is an Alertmanager down, and which alerts does it cover? | `coverage` |
//! | Which uncovered alerts page, and after which `group_wait`? | `decider` |
//! | How long is an alert spared that was already paged, or muted? | `paged_or_muted` |
//! | What is left to Prometheus while it restarts, or tocsin is locked out? | `direct` |
//! | When is an outage's page repeated? | `reminder` |
//! | Has an alert that timed out really ended? | `timeouts` |
//! | How long does an event without `endsAt` wait for the backup? | `awaited`, `event_review` |
//! | Which reason does a page give? | `reason` |
//! | What outlasts a restart? | `evidence`, `overdue`, `withheld` |

pub(in crate::engine) mod awaited;
pub(in crate::engine) mod decision;
mod direct;
mod event_review;
pub(in crate::engine) mod overdue;
mod paged_or_muted;
pub(in crate::engine) mod policy;
mod reads;
mod reason;
mod reminder;
pub(in crate::engine) mod state;
pub(in crate::engine) mod stored_evidence;
pub(in crate::engine) mod timeouts;
pub(in crate::engine) mod updates;
pub(in crate::engine) mod withheld;
