//! The `alertmanager.yml` format, as of Alertmanager 0.34.
//!
//! Inheritance from `global` is resolved here, so each integration's settings are self-contained.
//! Receivers keep their file positions for errors that surface only when they are built. Deprecated
//! and removed keys (`match`, HipChat) are accepted too.

#[macro_use]
mod settings;

mod event_recorder;
mod file;
mod global;
mod inhibit;
mod integration;
pub(super) mod lint;
mod matchers;
mod outline;
mod receiver;
mod receiver_checks;
mod route;
mod route_checks;
mod time_interval;

#[cfg(test)]
mod tests;

pub use event_recorder::{EventRecorderConfig, WebhookOutputConfig};
pub use file::AlertmanagerFile;
pub use global::{GlobalConfig, HostPort};
pub use inhibit::InhibitRuleConfig;
pub use integration::*;
pub(super) use matchers::decode_matchers;
pub use outline::{Outline, RouteOutline};
pub use receiver::{IntegrationConfig, ReceiverConfig};
pub use route::{Intervals, Located, RouteConfig};
