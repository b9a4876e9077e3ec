//! Everything behind the HTTP server: startup and shutdown, the task that owns the engine, and
//! configuration reloads. The server reaches it through [`Handle`].

mod check;
pub mod clock;
mod cluster;
mod debug_log;
mod delivery;
mod delivery_metrics;
mod engine_task;
mod fallback_name;
mod features;
mod figures;
mod handle;
mod intake_rules;
mod live;
mod log;
mod mailbox;
mod maintenance;
mod memory;
mod metrics;
mod notices;
mod open_files;
mod options;
mod page_folder;
mod queues;
mod recovery;
mod reload;
mod set_aside;
mod start;
mod state_files;
mod store;
pub mod systemd;
mod template_files;
mod undiscovered;
mod unreadable;
mod upstream;
mod wiring;

pub use check::{CheckedConfig, check};
pub use features::{Features, matcher_mode};
pub use handle::{Handle, Pushed, SilenceRefusal};
pub use intake_rules::IntakeRules;
pub use log::{LogLevel, start as start_logging};
pub use metrics::ALERTMANAGER_VERSION;
pub use options::{BOOLEAN_FLAGS, DeliveryMode, Options, PageMode, SIDECAR_ADDRESS};
pub use page_folder::page_folder;
pub use start::Daemon;
#[cfg(test)]
pub use template_files::TemplateFileError;
pub use template_files::load_templates;
pub use upstream::StatusThere;
#[cfg(feature = "internals")]
pub use {recovery::recover, set_aside::merge_set_aside};
