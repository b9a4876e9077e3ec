//! Client TLS settings.

use serde::Serialize;

use super::source::Source;
use crate::config::position::Position;
use crate::config::secret::Secret;
use crate::config::yaml::{Decode, Fields, Value, always};

/// `tls_config` of a client. The default verifies the server against the system's roots.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
pub struct TlsConfig {
    /// `ca` or `ca_file`: PEM certificates that replace the system's roots.
    pub ca: Option<Source<String>>,
    /// The client's certificate with its key.
    #[serde(rename = "")]
    pub certificate: Option<ClientCertificate>,
    /// `server_name` to verify, and for SNI, instead of the host of the URL.
    pub server_name: Option<String>,
    /// `insecure_skip_verify`.
    #[serde(serialize_with = "always")]
    pub insecure_skip_verify: bool,
    /// `min_version`; TLS 1.2 if unset.
    pub min_version: Option<TlsVersion>,
    /// `max_version`, not below the minimum.
    pub max_version: Option<TlsVersion>,
    #[serde(skip)]
    pub position: Position,
}

/// A certificate and its private key, both in PEM.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ClientCertificate {
    /// `cert` or `cert_file`: the chain, the leaf first.
    pub cert: Source<String>,
    /// `key` or `key_file`.
    pub key: Source<Secret>,
}

/// A version of TLS, in ascending order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum TlsVersion {
    /// `TLS10`.
    #[serde(rename = "TLS10")]
    Tls10,
    /// `TLS11`.
    #[serde(rename = "TLS11")]
    Tls11,
    /// `TLS12`.
    #[serde(rename = "TLS12")]
    Tls12,
    /// `TLS13`.
    #[serde(rename = "TLS13")]
    Tls13,
}

impl TlsConfig {
    /// Returns true if nothing is configured.
    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Decodes the block at `key`, or returns the defaults if it is missing.
    pub(crate) fn decode_at(fields: &mut Fields<'_>, key: &'static str) -> Self {
        let position = fields.position();
        fields.block(key, Self::decode).unwrap_or_else(|| Self { position, ..Self::default() })
    }

    fn decode(fields: &mut Fields<'_>) -> Self {
        let ca = Source::decode(fields, "ca", "ca_file", "ca_ref");
        let cert = Source::decode(fields, "cert", "cert_file", "cert_ref");
        let key = Source::decode(fields, "key", "key_file", "key_ref");
        let certificate = match (cert, key) {
            (Some(cert), Some(key)) => Some(ClientCertificate { cert, key }),
            (None, None) => None,
            (Some(_), None) => {
                fields.error_at_keys(
                    &["cert", "cert_file"],
                    "the client certificate has no key: set key or key_file",
                );
                None
            }
            (None, Some(_)) => {
                fields.error_at_keys(
                    &["key", "key_file"],
                    "the client key has no certificate: set cert or cert_file",
                );
                None
            }
        };

        let config = Self {
            ca,
            certificate,
            server_name: fields.text("server_name"),
            insecure_skip_verify: fields.get_or_default("insecure_skip_verify"),
            min_version: fields.get("min_version"),
            max_version: fields.get("max_version"),
            position: fields.position(),
        };
        config.check_versions(fields);
        config
    }

    fn check_versions(&self, fields: &Fields<'_>) {
        let Some(max) = self.max_version else { return };
        if self.min_version.is_some_and(|min| max < min) {
            let message = "tls_config.max_version is lower than min_version";
            fields.error_at_keys(&["max_version"], message);
        } else if max < TlsVersion::Tls12 {
            fields.error_at_keys(
                &["max_version"],
                "TLS 1.0 and 1.1 are not supported: use TLS12 or TLS13",
            );
        }
    }
}

impl Decode for TlsVersion {
    fn decode(value: &Value<'_>) -> Option<Self> {
        let text = String::decode(value)?;
        let versions = [
            ("TLS10", Self::Tls10),
            ("TLS11", Self::Tls11),
            ("TLS12", Self::Tls12),
            ("TLS13", Self::Tls13),
        ];
        value.choose(&text, &versions, format!("unknown TLS version: {text}"))
    }
}
