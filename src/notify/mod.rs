//! How people are notified: one file for each kind of integration, and what they share. `docs/notify.md` says how one is
//! added and tested.
//!
//! The engine decides when whom to notify and asks the [`Runner`] for one attempt at a time; when an attempt failed,
//! the engine decides whether and when there is another. An [`Integration`] is built once for each configuration. For
//! an attempt it makes the data that templates see, and hands it to its `Notifier`, which renders the texts, sends
//! the request and judges the answer.
//!
//! What holds for all of them:
//!
//! - No attempt waits for another, but for open files: a quarter of them is for notifications.
//! - An attempt ends by its notification's deadline.
//! - A template that fails loses no page: the message goes out in plain words and says what failed. Only where
//!   there is no knowing where to send it, the attempt fails for good.
//! - What a failure says holds no secret: URLs are not repeated, and secrets that an attempt used are taken out of
//!   whatever a service answers.
//! - An answer is read up to 64 KiB more than four times the request, and an error repeats at most 1,024 characters of it.

mod attempt;
mod context;
mod data;
mod failure;
mod field;
mod integration;
mod integrations;
mod metrics;
mod notifier;
mod plain;
mod runner;
mod sample;
mod service;
mod start_limiter;
mod structured;
#[cfg(test)]
mod testing;
mod truncate;
mod webhook_message;

pub use context::Context;
pub use data::{GroupRoute, key_hash, rendered_route_labels};
pub use failure::Failure;
pub use integration::{Integration, build_receiver_integrations};
pub use integrations::KINDS;
pub use metrics::{Metrics, SeriesLabels};
pub use notifier::Delivered;
pub use runner::{Ended, Runner};
pub use sample::Sample;
