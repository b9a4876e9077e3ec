//! Decides which firing alerts need the backup. Flags and metrics call this the *fallback*.
//!
//! Paging the backup whenever Alertmanager falters would wake someone for every restart, and for
//! alerts that Alertmanager sends only to chat. So each firing alert is in one of three states:
//!
//! | State | Meaning |
//! |---|---|
//! | Left to Alertmanager | An Alertmanager that is up has the alert, or still has time to accept it, and it is not overdue |
//! | Withheld | It is not left to Alertmanager, but a reason such as a mute keeps it from the backup |
//! | Needs the backup | Neither of those |
//!
//! Every alert is in tocsin's own groups all the time, and the pipeline's `fallback` stage drops
//! those that do not need the backup. The groups have keys of their own, so neither tocsin nor
//! Alertmanager can close the other's incident.
//!
//! | Question | Module |
//! |---|---|
//! | Which state is each alert in? | `state` |
//! | When is an Alertmanager down, and when is a push too old? | `alertmanagers`, `pushes` |
//! | Which alerts are left to Alertmanager? | `at_alertmanager` |
//! | Which of the other alerts are withheld? | `decision`, `withheld` |
//! | How long is an alert withheld that was already paged, or muted? | `paged_or_muted` |
//! | What is left to Prometheus while it restarts, or tocsin is locked out? | `direct` |
//! | What makes tocsin decide again? | `updates`, `responses`, `reads` |
//! | When is an outage's page repeated? | `reminder` |
//! | Has an alert that timed out really ended? | `timeouts` |
//! | How long does an event without `endsAt` wait for the backup? | `awaited`, `event_review`, `event_page` |
//! | Which reason does a page give? | `reason` |
//! | What is kept of what was read from the Alertmanagers? | `stored_evidence`, `overdue` |
//! | What do the flags say? | `policy` |

mod alertmanagers;
mod at_alertmanager;
pub(in crate::engine) mod awaited;
mod decision;
mod direct;
mod event_page;
mod event_review;
pub(crate) mod overdue;
mod paged_or_muted;
pub(in crate::engine) mod policy;
mod pushes;
mod reads;
mod reason;
mod reminder;
mod responses;
pub(in crate::engine) mod state;
pub(crate) mod stored_evidence;
pub(in crate::engine) mod timeouts;
pub(in crate::engine) mod updates;
pub(in crate::engine) mod withheld;
