//! The event recorder: writes each engine decision as a JSON line to the outputs configured in
//! `event_recorder`. As in Alertmanager, it needs `--enable-feature=event-recorder`.
//!
//! A dedicated thread does the writing, and the engine never waits for it. Events that overflow the
//! queue are dropped and counted.

mod event;
mod metrics;
mod output;
mod recorder;
mod webhook;

pub use recorder::Recorder;
