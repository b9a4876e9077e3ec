//! The I/O for paging a backup. `src/engine/backup` makes its decisions.
//!
//! `prometheus` and `alertmanagers` read those servers. `check` reports whether a page would
//! arrive, and sends the heartbeat. `audit` reads the same servers once, for `tocsin audit`.

pub(super) mod alertmanagers;
pub(super) mod audit;
pub(super) mod check;
pub(super) mod prometheus;
mod timers;
