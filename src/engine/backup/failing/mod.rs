//! Which of Alertmanager's pagers are failing, from its notification counters.
//!
//! | Question | Module |
//! |---|---|
//! | When is an increase of a counter a failure? | `counters` |
//! | When do the counters belong to several processes? | `balancer` |
//! | When does a pager start and stop failing? | `health` |
//! | What becomes of an alert if there is no notification log? | `without_log` |
//! | What is stored, and what do the check and the views get? | `summary` |

pub(super) mod balancer;
pub(in crate::engine) mod counters;
pub(super) mod health;
pub(in crate::engine) mod summary;
pub(in crate::engine) mod without_log;
