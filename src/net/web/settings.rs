//! The web configuration file, made ready.

use std::path::Path;

use http::HeaderMap;
use tokio::time::Instant;

use super::auth::WebAuth;
use super::headers::response_headers;
use super::rate_limit::RateLimiter;
use super::tls::TlsServer;
use crate::config::{ClientAuth, ConfigError, WebConfig};
use crate::net::NetError;

/// What one version of the file asks of connections and requests.
#[derive(Debug)]
pub struct WebSettings {
    /// How connections are encrypted.
    pub tls: Option<TlsServer>,
    /// How many requests are answered.
    pub limiter: Option<RateLimiter>,
    /// Who may ask.
    pub auth: WebAuth,
    /// Whether clients must show a certificate.
    requests_client_cert: bool,
    /// What every answer carries.
    pub headers: HeaderMap,
}

/// Why a web configuration cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum WebError {
    /// The file cannot be read, or says what it must not.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A certificate or key cannot be used.
    #[error(transparent)]
    Setup(#[from] NetError),
}

impl WebSettings {
    /// Reads the file and what it names; without one everybody may ask, without TLS.
    ///
    /// # Errors
    ///
    /// The file or something that it names cannot be used.
    pub fn read(file: Option<&Path>) -> Result<Self, WebError> {
        let config = file.map(WebConfig::load).transpose()?.unwrap_or_default();
        Ok(Self {
            tls: config.tls.as_ref().map(|tls| TlsServer::new(tls, config.http2)).transpose()?,
            limiter: config.rate_limit.map(|limit| RateLimiter::new(limit, Instant::now())),
            auth: WebAuth::new(&config),
            requests_client_cert: config
                .tls
                .as_ref()
                .is_some_and(|tls| tls.client_auth != ClientAuth::None),
            headers: response_headers(&config),
        })
    }

    /// Whether it opens what `other` kept closed.
    #[must_use]
    pub fn asks_for_less_than(&self, other: &Self) -> bool {
        (other.auth.is_required() && !self.auth.is_required())
            || (other.tls.is_some() && self.tls.is_none())
            || (other.requests_client_cert && !self.requests_client_cert)
    }
}
