//! The notification pipeline, with one file per stage, in Alertmanager's order:
//!
//! ```text
//! once per flush:   settle → inhibit → time_active → time_mute → silence → firings → wait
//! after the wait:   backup → escalation
//! per integration:  dedup → retry → set_notifies
//! ```
//!
//! Integrations succeed and fail independently. No stage blocks: it stores the time that it waits
//! for in the flush, and the dispatcher's timer returns to `driver` with a `FlushInput`.
//!
//! To add a stage that drops alerts, write a `Stage` function in a file of its own and list it in
//! `BEFORE_WAIT` or `AFTER_WAIT` in `driver`. `silence` is the smallest example.

pub(super) mod context;
mod decisions;
mod dedup;
mod deduplicate;
pub(super) mod driver;
mod escalation;
mod fallback;
mod firings;
mod inhibit;
mod muting;
mod retry;
pub(super) mod set_notifies;
pub(super) mod settle;
mod silence;
mod time_active;
mod time_mute;
pub(crate) mod wait;
mod waiting;

#[cfg(test)]
mod tests;
