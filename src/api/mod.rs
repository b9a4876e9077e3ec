//! The HTTP server: alert intake, Alertmanager's API v2, tocsin's own API and the web UI.
//!
//! Handlers read and change state through the daemon's [`Handle`](crate::daemon::Handle).

pub mod http;
mod metrics;
mod server;
mod ui_files;
pub mod v1;
pub mod v2;

pub use self::http::access::Members;
pub use self::http::cors::Origins;
pub use self::http::get_limit::GetLimit;
pub use self::http::request_body::BodyLimits;
pub use self::http::web_config::WebConfig;
pub use metrics::ApiMetrics;
pub use server::{Api, ApiConfig, serve};
pub use ui_files::UiFiles;
pub use v2::intake::Intake;
pub(crate) use v2::spool::SpoolTask;
