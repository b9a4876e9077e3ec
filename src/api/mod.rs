//! The HTTP server: intake of alerts, Alertmanager's API v2, the part of Prometheus's API that
//! concerns a forwarder, and the pages for operators. One file a resource.
//!
//! Handlers hold no state of their own. What they need they ask of the daemon's
//! [`Handle`](crate::daemon::Handle). Every error has the shape that clients of the original know.

mod alert_filter;
pub mod alerts;
pub mod answer;
mod compress;
mod cors;
mod get_limit;
pub mod groups;
pub mod intake;
mod kept;
mod metrics;
mod openapi;
pub mod operations;
mod pace;
mod page;
mod past;
mod pieces;
mod query;
pub mod receivers;
mod request_body;
mod route;
mod server;
mod silence;
pub mod silences;
mod status;
mod web;

pub use cors::Origins;
pub use get_limit::GetLimit;
pub use intake::{Intake, RelabelDrops};
pub use metrics::ApiMetrics;
pub use page::Files as PageFiles;
pub use request_body::BodyLimits;
pub use route::{NoRoute, Route, below_prefix, route};
pub use server::{Api, ApiConfig, serve};
pub use web::Web;
