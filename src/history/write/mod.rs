//! The write path: events pass through a queue to the writer thread, which turns them into rows.

mod batch;
mod cache;
mod clock_steps;
mod configs;
mod forwarded;
mod insert;
mod known_alerts;
pub(super) mod muted;
mod peers;
pub(super) mod queue;
pub(super) mod receiver_tests;
pub(super) mod retention;
mod room;
mod row;
mod upstream;
mod upstream_log;
pub(super) mod writer;
