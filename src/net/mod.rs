//! Bytes, never alerts: listening sockets (TCP, Unix, systemd's), TLS on both sides, the SMTP dialogue, the checks of a web
//! configuration file, and the only place that builds an HTTP client from an `http_config`.
//!
//! Nothing here knows what it carries. Whatever a peer sends is bounded, whatever a file holds may change while we
//! run and is read again, and a secret goes into a request and nowhere else.

mod client;
mod clock;
mod error;
mod host;
pub(crate) mod internal;
mod listen;
mod peer_tls;
mod pem;
mod redact;
mod sigv4;
mod smtp;
#[cfg(test)]
pub(crate) mod testing;
mod token_cache;
#[cfg(test)]
pub(crate) use smtp::mock as smtp_mock;
mod tls_versions;
mod web;

// The library's API: a path that released programs use. New programs import from `client`.
pub use crate::model::internal::Endpoint;

#[cfg(feature = "internals")]
pub use internal::*;
#[cfg(not(feature = "internals"))]
pub(crate) use internal::*;
