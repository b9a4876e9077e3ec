//! Everything behind the HTTP server: startup and shutdown, the task that owns the engine, and
//! configuration reloads. The server reaches it through [`Handle`].

mod actor;
mod check;
pub mod clock;
mod cluster;
mod confirm;
mod features;
mod flag_parsers;
mod handle;
mod heartbeat;
mod host;
mod options;
mod prometheus;
mod receiver_tests;
mod reload;
mod start;
mod storage;
mod telemetry;
mod ui_folder;
mod upstream;

pub(crate) use self::prometheus::{PolledRules, Rule, RuleHealth, RuleState};
pub use check::{DrillError, DrillResult, LinkStatus, Verdict};
#[cfg(feature = "internals")]
pub use confirm::DeliveryStatus;
pub(crate) use confirm::Summary as ConfirmationSummary;
pub use features::{Features, matcher_mode};
pub use handle::{Handle, PushOutcome, SilenceEditError};
pub(crate) use heartbeat::monitor::Monitor as HeartbeatMonitor;
pub use host::systemd;
pub use options::{
    BOOLEAN_FLAGS, COMMAND_USER_AGENT, DeliveryMode, Options, SIDECAR_ADDRESS, UiMode,
};
pub use reload::check::{CheckedConfig, check};
pub(crate) use reload::delivery::ESCALATION_IN_FALLBACK;
pub use reload::intake_rules::IntakeRules;
#[cfg(test)]
pub use reload::template_files::TemplateFileError;
pub use reload::template_files::load_templates;
pub use start::Daemon;
pub use telemetry::log::{LogLevel, start as start_logging};
pub use telemetry::log_queue::flush as flush_log;
pub use telemetry::metrics::ALERTMANAGER_VERSION;
pub use ui_folder::read_ui_folder;
pub use upstream::{UpstreamSilences, UpstreamStatus};
#[cfg(feature = "internals")]
pub use {storage::recovery::recover, storage::set_aside::merge_set_aside};
