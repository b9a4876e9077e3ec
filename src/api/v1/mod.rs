//! tocsin's own API: operations, history, explain and the web UI's data.
//!
//! The server filters, groups, counts and pages alerts, so a browser never holds all of them. The
//! UI's responses are built once for all viewers and cached until the state changes.

mod ack_matchers;
pub mod acknowledgements;
pub mod alert_table;
pub mod check;
pub mod compare;
mod error;
pub mod explain;
mod facets;
pub mod groups;
pub mod history;
pub mod history_copy;
pub mod history_notification;
pub mod matchers;
mod notifications;
pub mod openapi;
pub mod operations;
mod params;
pub mod report;
pub mod routes;
mod selection;
pub mod silences;
#[cfg(test)]
pub(crate) mod testing;
pub mod timeline;
