//! Decides what to forward to each Alertmanager. `src/forward` queues and sends it.
//!
//! `ledger` knows what is pending, and when an event is resent or given up. `late` follows each change
//! beyond its acceptance. `requests` gives the sender its batches, and records their results.

pub(super) mod late;
pub(super) mod ledger;
mod requests;
pub(super) mod routing;
