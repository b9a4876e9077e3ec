//! The I/O for paging a backup. `src/engine/backup` makes its decisions.
//!
//! `prometheus` and `alertmanagers` poll those servers through `src/remote`.

pub(crate) mod alertmanagers;
pub(crate) mod prometheus;
