//! Enforces the web config file (exporter-toolkit format): TLS, basic auth, rate limiting and
//! response headers. See [`WebSettings`].

mod auth;
mod client_auth;
mod headers;
mod rate_limit;
mod settings;
#[cfg(test)]
mod tests;
mod tls;
mod user;

pub use settings::{WebError, WebSettings};
pub use tls::{HandshakeError, TlsServer};
pub use user::UserSource;
