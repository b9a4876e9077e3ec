//! Follows each firing and each resolve until an Alertmanager has had the chance to notify it.
//!
//! That an Alertmanager has accepted a change does not mean that it has notified anyone. It may stop
//! before the group's next flush, or the alert may end before then. So tocsin tracks a change until
//! one process has had it for a *hold*: 1.1 times `group_interval`, within which any group is flushed.
//!
//! A *review* applies these rules to one Alertmanager. It runs whenever the forwarder asks for the pending
//! alerts, which is at least every 30s.
//!
//! | Question | Module |
//! |---|---|
//! | Which states are there? | `state`, `ends` |
//! | Which firings are followed? | `tracking` |
//! | Which resolve stands for a firing that tocsin has missed? | `missed`, `only_paths` |
//! | What has Prometheus delivered itself? | `direct` |
//! | What do pushes, responses and restarts do to a firing? | `firings` |
//! | Is a firing that has ended still worth a page? | `review`, `inhibitions` |
//! | What is sent for it, and when? | `sending` |
//! | When is a resolve repeated, resent or invented? | `resolves` |
//! | What if the alert fires again before that? | `earlier` |
//! | What if a restart would go unnoticed? | `no_status` |
//! | What is left of a firing after its resolve? | `ended` |

mod direct;
mod earlier;
pub(crate) mod ended;
pub(super) mod ends;
mod firings;
mod inhibitions;
mod missed;
mod no_status;
pub(crate) mod only_paths;
pub(super) mod resolves;
mod review;
pub(super) mod sending;
pub(crate) mod state;
mod tracking;
