//! The keys that every HTTP client has.

use std::path::Path;

use serde::Serialize;

use super::authentication::Authentication;
use super::headers::{HttpHeader, serialize_headers};
use super::proxy::Proxy;
use super::tls::TlsConfig;
use crate::config::error::{ConfigError, read_file};
use crate::config::position::Position;
use crate::config::yaml::{Fields, always, read, to_yaml_without};

/// HTTP client settings: authentication, TLS, proxy and headers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct HttpClientConfig {
    /// `basic_auth`, `authorization` (also from `bearer_token` and `bearer_token_file`) or
    /// `oauth2`.
    #[serde(rename = "")]
    pub authentication: Option<Authentication>,
    /// `tls_config`.
    #[serde(skip_serializing_if = "TlsConfig::is_default")]
    pub tls_config: TlsConfig,
    /// `follow_redirects`, true by default. If false, a 3xx response is final.
    #[serde(serialize_with = "always")]
    pub follow_redirects: bool,
    /// `enable_http2`, true by default: offer HTTP/2 by ALPN.
    #[serde(serialize_with = "always")]
    pub enable_http2: bool,
    /// `proxy_url`, `no_proxy`, `proxy_from_environment` and `proxy_connect_header`. `None` means
    /// no proxy, regardless of the environment.
    #[serde(rename = "")]
    pub proxy: Option<Proxy>,
    /// `http_headers`, sorted by name. Each value is added to the request, in the order values,
    /// secrets, files.
    #[serde(serialize_with = "serialize_headers")]
    pub http_headers: Vec<HttpHeader>,
    /// Where the block that holds these keys begins.
    #[serde(skip)]
    pub position: Position,
}

impl Default for HttpClientConfig {
    fn default() -> Self {
        Self {
            authentication: None,
            tls_config: TlsConfig::default(),
            proxy: None,
            http_headers: Vec::new(),
            follow_redirects: true,
            enable_http2: true,
            position: Position::default(),
        }
    }
}

impl HttpClientConfig {
    /// Reads a file that contains only HTTP client settings (amtool's `--http.config.file`).
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        read(path, &read_file(path)?, |root| {
            root.resolving_paths(true).fields(|fields| match fields.non_null("http_config") {
                // It was copied from a receiver, with its heading.
                Some(block) => block.fields(Self::decode),
                None => Some(Self::decode(fields)),
            })?
        })
    }

    /// Returns true if requests carry a password, a token or a client certificate.
    pub(crate) fn has_credentials(&self) -> bool {
        self.authentication.is_some() || self.tls_config.certificate.is_some()
    }

    /// The content of a file for [`Self::load`] that logs in as this client does, with `<secret>` for
    /// each inline secret. `None` if it needs no credentials and no CA.
    pub(crate) fn login_file(&self) -> Option<String> {
        let defaults = ["follow_redirects", "enable_http2"].map(String::from);
        (self.has_credentials() || !self.tls_config.is_default())
            .then(|| to_yaml_without(self, &defaults))
    }

    /// Decodes the client settings from a mapping that may also have other keys.
    pub(crate) fn decode(fields: &mut Fields<'_>) -> Self {
        Self {
            authentication: Authentication::decode(fields),
            tls_config: TlsConfig::decode_at(fields, "tls_config"),
            proxy: Proxy::decode(fields),
            http_headers: HttpHeader::decode_all(fields),
            follow_redirects: fields.get_or("follow_redirects", true),
            enable_http2: fields.get_or("enable_http2", true),
            position: fields.position(),
        }
    }
}
