//! The I/O for paging a backup. `src/engine/backup` makes its decisions.
//!
//! `prometheus` and `alertmanagers` read those servers. The check and the audit use them too.

pub(super) mod alertmanagers;
mod exposition;
pub(super) mod prometheus;
pub(super) mod timers;
