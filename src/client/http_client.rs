//! The connection behind an `ApiV2`. A wrapper keeps the internal HTTP client and its configuration
//! out of the public API.

use super::Endpoint;
use crate::net::{self, ClientOptions, NetError};

/// The connection pool of an [`ApiV2`](super::ApiV2). Clones share their connections.
#[derive(Debug, Clone)]
pub struct HttpClient(pub(crate) net::HttpClient);

/// An error from building an [`HttpClient`].
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct HttpClientError(NetError);

impl HttpClient {
    /// A client that connects to `endpoint` without a proxy and trusts the system's certificates. A
    /// user and password in the endpoint's URL are sent as basic authentication.
    ///
    /// # Errors
    ///
    /// The system's certificates cannot be used.
    pub fn new(endpoint: &Endpoint) -> Result<Self, HttpClientError> {
        let options = ClientOptions {
            unix_socket: endpoint.unix_socket().map(Into::into),
            ..ClientOptions::default()
        };
        net::HttpClient::plain(options).map(Self).map_err(HttpClientError)
    }
}
