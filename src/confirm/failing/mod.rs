//! Finds out from Alertmanager's notification counters which of its pagers are failing.
//!
//! The notification log shows a lost page only once the alert's deadline has passed, after 7m30s by
//! default. The counters in `/metrics` show a failed request at once. At a pager that is known to
//! fail, the deadline is 1m15s.
//!
//! Alertmanager counts by integration type, such as `pagerduty`, or optionally by receiver and
//! type. The integrations that it counts together are a *series*.
//!
//! | Question | Module |
//! |---|---|
//! | What does Alertmanager count? | `counters` |
//! | What do its restarts and reloads do to that? | `history` |
//! | When is an increase of a counter a failure? | `series` |
//! | When do the counters belong to several processes? | `balancer` |
//! | What do the replicas show together? | `reads` |
//! | Which integrations share their counters? | `entry` |
//! | When does a pager start and stop failing? | `health` |
//! | What becomes of an alert if there is no notification log? | `without_log` |

pub(super) mod balancer;
pub(super) mod counters;
pub(super) mod entry;
pub(super) mod health;
pub(super) mod history;
pub(super) mod reads;
mod series;
mod without_log;
