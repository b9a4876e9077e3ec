//! HTTP client settings (`HTTPClientConfig` in prometheus/common). After decoding there is at most
//! one authentication method, each secret has one source, and paths are resolved.
//!
//! `net` builds clients from these values. This module neither parses certificates nor opens the
//! files that the settings name.

mod authentication;
mod client;
mod headers;
mod oauth2;
mod proxy;
mod sigv4;
mod source;
mod tls;

#[cfg(test)]
mod tests;

pub use authentication::{Authentication, Authorization, BasicAuth};
pub use client::HttpClientConfig;
pub use headers::{HeaderValue, HttpHeader};
pub use oauth2::{Grant, JwtBearer, OAuth2, SignatureAlgorithm};
pub use proxy::{Proxy, ProxyAddress};
#[cfg(test)]
pub use sigv4::AwsKeys;
pub use sigv4::SigV4Config;
pub use source::Source;
pub use tls::{ClientCertificate, TlsConfig, TlsVersion};
