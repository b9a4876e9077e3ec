//! The task that owns the engine, and the ways in which other tasks reach it.

pub(super) mod forward_store;
pub(super) mod live_cache;
pub(crate) mod mailbox;
mod stepped_clock;
pub(super) mod task;
