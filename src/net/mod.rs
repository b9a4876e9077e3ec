//! Networking: listeners, TLS, SMTP, enforcement of the web config file, and the HTTP client.
//!
//! This module knows nothing about alerts. All input from peers is limited in size, files are
//! reread because they can change at runtime, and secrets appear only in requests.

mod certificate;
mod client;
mod clock;
mod error;
mod handshake_signature;
mod host;
pub(crate) mod internal;
mod listen;
mod peer_tls;
mod pem;
mod redact;
mod reread;
mod sigv4;
mod smtp;
#[cfg(test)]
pub(crate) mod testing;
mod token_cache;
#[cfg(test)]
pub(crate) use smtp::mock as smtp_mock;
mod tls_versions;
mod web;

// Released programs import this path. New programs import from `client`.
pub use crate::model::internal::Endpoint;

#[cfg(feature = "internals")]
#[doc(hidden)]
pub use internal::*;
#[cfg(not(feature = "internals"))]
pub(crate) use internal::*;
