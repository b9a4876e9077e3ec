//! Sends notifications to receivers. Each service has a module in `integrations`.
//!
//! The engine decides when to notify and when to retry, and asks the [`Runner`] for one attempt at
//! a time. An [`Integration`] is built once per config. For each attempt it builds the template
//! data and calls its `Notifier`, which renders the message, sends it and checks the response.
//!
//! For every integration:
//!
//! - A slow service does not block others. Notifications share a quarter of the file descriptor
//!   limit.
//! - An attempt ends by its notification's deadline.
//! - If a template fails, a plain-text message goes out with the error. The attempt fails only if
//!   the destination or a credential cannot be rendered.
//! - A message is made to fit the service's limits, and an invalid field is repaired. If the service
//!   still rejects the content, the fields that it names are omitted, or else a minimal message
//!   follows. Each such change is a warning.
//! - Errors contain no secrets: URLs are omitted and responses are redacted.
//! - A response is read up to 64 KiB plus four times the request size. An error is truncated to
//!   1,024 characters.

mod attempt;
mod context;
mod data;
mod failure;
mod field;
mod integration;
mod integrations;
mod limit;
mod markup;
mod metrics;
mod notifier;
mod offload;
mod plain;
mod ranking;
mod response;
mod runner;
mod sample;
mod service;
mod sms;
mod start_queue;
mod structured;
#[cfg(test)]
mod testing;
mod truncate;
mod warning;
mod webhook_message;

pub use context::NotifyContext;
pub use data::{GroupRoute, key_hash, rendered_route_labels};
pub use failure::Failure;
pub use integration::{Integration, build_receiver_integrations, build_with_misses};
pub use integrations::check_email_addresses;
pub use metrics::{Metrics, SeriesLabels};
pub use notifier::Delivered;
pub use runner::{AttemptResult, Runner};
pub use sample::Sample;
pub use warning::WarningKind;

pub use crate::config::alertmanager::KINDS;
