//! Builds HTTP clients from an [`HttpClientConfig`](crate::config::HttpClientConfig). No other
//! module builds one.
//!
//! As in prometheus/common:
//!
//! - Password, token, header and certificate files are read for every request, so rotation needs no
//!   reload. A changed certificate, key or CA starts a new connection pool.
//! - Proxy environment variables apply only if the config asks for them.
//! - Credentials are dropped when a redirect leaves the host.
//!
//! Unlike prometheus/common:
//!
//! - A 301, 302 or 303 is followed only for GET and HEAD, so a POST never loses its body.
//! - Fetching an OAuth 2 token counts toward the request's timeout.
//!
//! Response size is limited by [`Request::max_response_bytes`].

mod connect_guard;
pub(super) mod credentials;
mod dns;
mod error;
mod http;
mod jwt;
mod lenient;
mod oauth2;
mod pool;
mod proxy;
mod redirect;
mod request;
#[cfg(test)]
mod tests;
mod tls;
mod tls_client;
mod tls_error;
mod transmit;
mod transport;
mod verify;

pub use self::error::SendError;
pub(super) use self::error::round_timeout;
pub use self::http::{ClientOptions, HttpClient, StreamedResponse};
pub(crate) use self::oauth2::TokenSource;
pub use self::redirect::Redirect;
pub(crate) use self::request::status_text;
pub use self::request::{Request, Response};
pub(super) use self::tls::{ReadError, TlsMaterial, client_config, read_source};
pub(super) use self::tls_client::TlsClient;
pub(super) use self::tls_error::describe_tls_error;
pub(super) use self::transmit::{read, transmit};
pub(crate) use self::transport::authority;
pub(super) use self::transport::{ConnectOptions, Transport};
pub(super) use self::verify::is_known_ca;
