//! Alertmanager's API v2. Responses and errors have the format that Alertmanager's clients expect.

mod alert_filter;
pub mod alerts;
pub mod groups;
pub mod intake;
mod listed_alert;
pub mod openapi;
pub mod push_api;
pub mod receivers;
mod rejections;
pub mod silences;
pub(super) mod spool;
pub mod status;
