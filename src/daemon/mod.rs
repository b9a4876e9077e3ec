//! Everything behind the HTTP server: startup and shutdown, the task that owns the engine, and
//! configuration reloads. The server reaches it through [`Handle`].

pub(crate) mod actor;
pub(crate) mod backup;
mod cluster;
mod event_recorder;
mod expected_alerts;
mod handle;
mod host;
mod part_options;
pub(crate) mod receiver_tests;
pub(crate) mod reload;
mod routing;
mod start;
pub(crate) mod storage;
mod telemetry;
mod ui_folder;
mod user_agent;
pub(crate) mod watchdogs;

pub(crate) use crate::history::PushKind;
pub use crate::net::clock;
pub(crate) use backup::alertmanagers::logs::Summary as ConfirmationSummary;
pub use backup::alertmanagers::{Caller, UpstreamSilences, UpstreamStatus};
pub(crate) use backup::prometheus::PolledRules;
#[cfg(test)]
pub(crate) use backup::prometheus::{SimulatedPolls, unproven_entry};
pub(crate) use expected_alerts::monitor::{JobStatus, Monitor as ExpectedAlertMonitor};
pub use handle::{Handle, PushOutcome, SilenceEditError};
pub use host::systemd;
pub use reload::check::{CheckedConfig, check, check_alone};
pub(crate) use reload::delivery::ESCALATION_IN_BACKUP;
#[cfg(test)]
pub use reload::template_files::TemplateFileError;
pub use reload::template_files::load_templates;
pub use start::Daemon;
pub use telemetry::log::start as start_logging;
pub use telemetry::log_queue::flush as flush_log;
pub use telemetry::metrics::ALERTMANAGER_VERSION;
pub(crate) use telemetry::queues::{AlertmanagerView, ConfirmationView, Queues, RejectedView};
pub use ui_folder::read_ui_folder;
pub use user_agent::{COMMAND_USER_AGENT, JOB_USER_AGENT};
pub(crate) use user_agent::{EXPIRE_USER_AGENT, push_kind};
#[cfg(feature = "internals")]
pub use {storage::recovery::recover, storage::set_aside::merge_set_aside};
