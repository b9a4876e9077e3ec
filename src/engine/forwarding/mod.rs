//! Decides what to forward to each Alertmanager, without I/O. `src/forward/` does the I/O: it queues alert
//! IDs, asks this module for their states, sends the requests, and reports how each one ended.
//!
//! | Module | Job |
//! |---|---|
//! | `ledger` | Records what is pending for each Alertmanager, until it is accepted |
//! | `late` | Follows an accepted firing or resolve until Alertmanager has had time to notify it |
//! | `routing` | Reads timers, groups and inhibitions from Alertmanager's configuration |
//! | `requests` | The calls that `src/forward/` makes |
//!
//! The glossaries in `docs/README.md` and `docs/dev/architecture.md` explain *entry*, *event*, *gate* and *hold*.

pub(super) mod late;
pub(super) mod ledger;
mod requests;
pub(super) mod routing;
