//! Reads an Alertmanager's API and counters, and decodes its notification log.

pub(crate) mod client;
pub(crate) mod counters;
pub(crate) mod decode;
mod offload;
pub(crate) mod status;

pub(crate) use self::client::{Client, MAX_RESPONSE_BYTES};
pub(crate) use self::counters::parse as parse_counters;
pub(crate) use self::offload::{blocking, internal_error};
pub use self::status::DeliveryStatus;
pub(crate) use self::status::compile as compile_config;
