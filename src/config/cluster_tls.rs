//! The `--cluster.tls-config` file: mutual TLS between cluster peers.

use std::path::Path;

use super::error::{ConfigError, read_file};
use super::http::TlsConfig;
use super::web::ServerTls;
use super::yaml::{Fields, read};

/// The server and client TLS settings of a cluster peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterTls {
    /// `tls_server_config`: for connections that peers open.
    pub server: ServerTls,
    /// `tls_client_config`: for connections to peers. Trusts the system's root CAs by default.
    pub client: TlsConfig,
}

impl ClusterTls {
    /// Reads and parses a file. Relative paths are resolved against its directory.
    ///
    /// # Errors
    ///
    /// The file is unreadable or invalid.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        Self::parse(path, &read_file(path)?)
    }

    /// Parses `text`, the contents of `path`.
    ///
    /// # Errors
    ///
    /// The text is invalid or has no `tls_server_config`.
    pub fn parse(path: &Path, text: &str) -> Result<Self, ConfigError> {
        read(path, text, |root| root.fields(Self::decode)?)
    }

    fn decode(fields: &mut Fields<'_>) -> Option<Self> {
        let server = fields.block("tls_server_config", decode_server);
        if fields.non_null("tls_server_config").is_none() {
            fields.value().error("missing 'tls_server_config' entry in the TLS configuration");
        }
        if fields.value_of("tls_client_config").is_some_and(|client| client.is_null()) {
            fields.error_at_value(
                "tls_client_config",
                "missing 'tls_client_config' entry in the TLS configuration",
            );
        }
        let client = TlsConfig::decode_at(fields, "tls_client_config");
        Some(Self { server: server?, client })
    }
}

/// Unlike in the web config, this block must not be empty: TLS needs a certificate.
fn decode_server(fields: &mut Fields<'_>) -> Option<ServerTls> {
    let parts =
        ["cert_file", "cert", "key_file", "key", "client_ca_file", "client_ca", "client_auth_type"];
    if fields.present(&parts).is_empty() {
        fields.value().error("missing one of cert or cert_file");
    }
    ServerTls::decode(fields)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::tests::{cases, error_report};
    use crate::config::{ClientAuth, Source};

    fn parse(text: &str) -> Result<ClusterTls, ConfigError> {
        ClusterTls::parse(Path::new("/etc/tocsin/cluster.yml"), text)
    }

    #[test]
    fn parses_server_and_client_settings() {
        let text = "tls_server_config: {cert_file: node.crt, key_file: node.key, client_ca_file: ca.crt, \
                    client_auth_type: RequireAndVerifyClientCert}\ntls_client_config: {ca_file: ca.crt, \
                    server_name: peers}";
        let tls = parse(text).unwrap();
        assert_eq!(tls.server.cert, Source::File("/etc/tocsin/node.crt".into()));
        assert_eq!(tls.server.client_auth, ClientAuth::RequireAndVerify);
        assert_eq!(tls.client.ca, Some(Source::File("/etc/tocsin/ca.crt".into())));
        assert_eq!(tls.client.server_name.as_deref(), Some("peers"));
        let server_only = parse("tls_server_config: {cert_file: a, key_file: b}").unwrap();
        assert_eq!((server_only.client.ca, server_only.client.server_name), (None, None));
    }

    #[test]
    fn invalid_files_report_errors() {
        let errors = error_report(&cases(include_str!("testdata/cluster-tls-bad.txt")), |text| {
            parse(text).expect_err(text)
        });
        insta::assert_snapshot!("cluster_tls_bad", errors);
    }
}
