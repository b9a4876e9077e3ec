//! The loaded web config.

use std::path::Path;

use http::HeaderMap;
use tokio::time::Instant;

use super::auth::WebAuth;
use super::headers::response_headers;
use super::rate_limit::RateLimiter;
use super::tls::TlsServer;
use crate::config::{ClientAuth, ConfigError, WebConfig};
use crate::net::NetError;

/// The settings from one version of the web config file.
#[derive(Debug)]
pub struct WebSettings {
    /// `None` serves plain HTTP.
    pub tls: Option<TlsServer>,
    /// `None` disables rate limiting.
    pub limiter: Option<RateLimiter>,
    /// Basic authentication.
    pub auth: WebAuth,
    client_auth: ClientAuth,
    /// Added to every response.
    pub headers: HeaderMap,
}

/// Why a web configuration cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum WebError {
    /// The file is unreadable or invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A certificate or key cannot be used.
    #[error(transparent)]
    Setup(#[from] NetError),
}

impl WebSettings {
    /// Loads the file and the certificates that it names. Without a file, there is no TLS or
    /// authentication.
    ///
    /// # Errors
    ///
    /// The file, a certificate or a key is invalid.
    pub fn read(file: Option<&Path>) -> Result<Self, WebError> {
        let config = file.map(WebConfig::load).transpose()?.unwrap_or_default();
        Ok(Self {
            tls: config.tls.as_ref().map(|tls| TlsServer::new(tls, config.http2)).transpose()?,
            limiter: config.rate_limit.map(|limit| RateLimiter::new(limit, Instant::now())),
            auth: WebAuth::new(&config),
            client_auth: config.tls.as_ref().map_or(ClientAuth::None, |tls| tls.client_auth),
            headers: response_headers(&config),
        })
    }

    /// Returns true if every client must prove who it is, with a password or a certificate.
    pub(crate) fn requires_login(&self) -> bool {
        self.auth.is_required() || self.client_auth == ClientAuth::RequireAndVerify
    }

    /// Returns true if these settings drop authentication, TLS or client certificates that `other`
    /// has.
    #[must_use]
    pub fn is_less_secure_than(&self, other: &Self) -> bool {
        (other.auth.is_required() && !self.auth.is_required())
            || (other.tls.is_some() && self.tls.is_none())
            || (other.client_auth != ClientAuth::None && self.client_auth == ClientAuth::None)
    }
}
