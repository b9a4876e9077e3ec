//! What runs behind the HTTP server: the parts that the configuration describes, wired together, and the handle by which
//! the server asks them.
//!
//! | file | what it owns |
//! |---|---|
//! | `start` | what is started, in which order, and why; stopping |
//! | `handle` | the daemon as the HTTP server sees it |
//! | `options` | the flags |
//! | `wiring` | how a configuration reaches the parts |
//! | `check` | a start that stops before anything runs |
//! | `engine_task`, `mailbox` | the engine, and the order of its records in the journal; what others ask of it |
//! | `recovery` | from the journal to the engine |
//! | `reload` | the coordinator, and when the configuration is read again |
//! | `intake_rules` | what the configuration says of alerts that come in |
//! | `delivery` | how an `alertmanager.yml` reaches the engine and the integrations |
//! | `template_files` | the files of templates that a configuration names |
//! | `cluster` | local delivery as a member of a cluster |
//! | `state_files`, `maintenance` | Alertmanager's own files of silences and notification log, and when they are written |
//! | `live` | who fires and who knows, for many readers at once |
//! | `store`, `queues` | the engine as the notifier manager needs it, and what it knows of the queues |
//! | `upstream` | copying the Alertmanagers' silences, and handing tocsin's over to them |
//! | `page_folder` | the files of the web page on disk, for whoever changes them |
//! | `figures`, `metrics`, `delivery_metrics` | what is counted, and how it is shown |
//! | `set_aside`, `unreadable` | recovering set-aside journals; reporting files that cannot be read |
//! | `open_files` | how many notifications may be on their way at once |
//! | `notices`, `log` | what the operator should know, and how it is written |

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

pub use check::{Checked, check};
pub use features::{Features, matcher_mode};
pub use handle::{Handle, Pushed, SilenceRefusal};
pub use intake_rules::IntakeRules;
pub use log::{LogLevel, start as start_logging};
pub use metrics::ALERTMANAGER_VERSION;
pub use options::{LocalDelivery, Options, PageMode, SIDECAR, SWITCHES};
pub use page_folder::page_folder;
pub use start::Daemon;
#[cfg(test)]
pub use template_files::TemplateFileError;
pub use template_files::load_templates;
pub use upstream::StatusThere;
#[cfg(feature = "internals")]
pub use {recovery::recover, set_aside::merge_set_aside};
