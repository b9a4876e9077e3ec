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
//! An *entry* is one item of `alerting.alertmanagers`, whose Alertmanagers are replicas. An *event*
//! is an alert that no rule engine resends, such as a cron job's. The *gate* makes a resolve wait
//! while an Alertmanager may lack a firing alert of its group. A *hold* is the time within which
//! Alertmanager flushes any group: a little over `group_interval`.

pub(super) mod late;
pub(super) mod ledger;
mod requests;
pub(super) mod routing;
