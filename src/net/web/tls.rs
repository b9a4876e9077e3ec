//! Server-side TLS with certificate rotation.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rustls::ServerConfig;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio_rustls::TlsAcceptor;

use super::client_auth;
use crate::config::{ClientAuth, ServerTls, TlsVersion};
use crate::net::client::{ReadError, read_source};
use crate::net::listen::{Connection, Stream};
use crate::net::tls_versions::{self, VersionError};
use crate::net::{NetError, Rereader, pem};

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
const PLAIN_HTTP_RESPONSE: &[u8] = b"HTTP/1.0 400 Bad Request\r\n\r\nThis tocsin requires HTTPS.\n";
/// How much of a plain HTTP request is read and discarded.
const MAX_DISCARDED_BYTES: u64 = 1 << 20;

/// Server-side TLS. Files are reread for every handshake, so a renewed certificate applies
/// immediately. While a file is missing or invalid, an error is logged and the last valid
/// certificate stays in use.
#[derive(Debug, Clone)]
pub struct TlsServer(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    config: ServerTls,
    protocols: &'static [&'static [u8]],
    /// The `component` field in logs.
    component: &'static str,
    /// Never held across an await.
    current: Mutex<Current>,
    rereader: Rereader,
}

struct Current {
    material: TlsMaterial,
    server: Arc<ServerConfig>,
    /// Kept so that a file error is logged once, not for every handshake.
    last_error: Option<String>,
}

/// The contents of the certificate, key and client CA.
#[derive(Clone, PartialEq, Eq)]
struct TlsMaterial {
    cert: Vec<u8>,
    key: Vec<u8>,
    client_ca: Option<Vec<u8>>,
}

/// Why a TLS handshake failed.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    /// The client took over 10 seconds.
    #[error("TLS handshake not finished within 10s")]
    Timeout,
    /// The client has been told so.
    #[error("the client sent plain HTTP; set its scheme to https")]
    PlainHttp,
    /// The client left without sending anything, as a TCP health check does.
    #[error("closed before the TLS handshake")]
    Unused,
    /// The client does not speak a supported TLS version, or its certificate was rejected.
    #[error("TLS handshake: {0}")]
    Failed(#[from] io::Error),
}

impl TlsServer {
    /// Reads and validates the files in `config`. `http2` offers HTTP/2 through ALPN.
    ///
    /// # Errors
    ///
    /// A file is unreadable or invalid, a version, cipher or curve is unsupported, or a client CA
    /// is set without `client_auth_type`.
    pub fn new(config: &ServerTls, http2: bool) -> Result<Self, NetError> {
        Self::with_protocols(
            config,
            if http2 { &[b"h2", b"http/1.1"] } else { &[b"http/1.1"] },
            "web",
        )
    }

    /// Like [`Self::new`], with custom ALPN `protocols` and log `component`.
    pub(in crate::net) fn with_protocols(
        config: &ServerTls,
        protocols: &'static [&'static [u8]],
        component: &'static str,
    ) -> Result<Self, NetError> {
        let material = TlsMaterial::read(config)?;
        let server = server_config(config, &material, protocols)
            .map_err(|message| NetError::Setup { position: config.position.clone(), message })?;
        let current = Mutex::new(Current { material, server, last_error: None });
        let config = config.clone();
        let rereader = Rereader::default();
        Ok(Self(Arc::new(Inner { config, protocols, component, current, rereader })))
    }

    /// Performs the handshake. It waits for the client, so run it in the connection's own task.
    ///
    /// # Errors
    ///
    /// The handshake fails or times out.
    pub async fn handshake(&self, connection: Connection) -> Result<Connection, HandshakeError> {
        let server = self.current().await;
        let Connection { mut stream, peer, slot } = connection;
        let handshake = async {
            expect_tls(&mut stream).await?;
            Ok::<_, HandshakeError>(TlsAcceptor::from(server).accept(stream.into_io()).await?)
        };
        let handshake = tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await;
        let stream = handshake.map_err(|_elapsed| HandshakeError::Timeout)??;
        Ok(Connection { stream: Stream::Tls(Box::new(stream)), peer, slot })
    }

    /// Rereads the files and returns the config for a new connection.
    pub(in crate::net) async fn current(&self) -> Arc<ServerConfig> {
        let inner = Arc::clone(&self.0);
        let read =
            self.0.rereader.run("the TLS files", move || TlsMaterial::read(&inner.config)).await;

        let mut current = self.0.current.lock().unwrap_or_else(PoisonError::into_inner);
        let last_error = match read {
            Some(Ok(material)) if material == current.material => None,
            Some(Ok(material)) => {
                match server_config(&self.0.config, &material, self.0.protocols) {
                    Ok(server) => {
                        tracing::info!(component = self.0.component, "TLS certificate changed");
                        *current = Current { material, server, last_error: None };
                        None
                    }
                    Err(error) => Some(error),
                }
            }
            Some(Err(error)) => Some(error.to_string()),
            None => return Arc::clone(&current.server),
        };

        // Log each error once, not for every connection.
        if current.last_error != last_error {
            if let Some(error) = &last_error {
                tracing::error!(component = self.0.component, err = %error, "Failed to reload TLS files; keeping the previous ones");
            }
            current.last_error = last_error;
        }
        Arc::clone(&current.server)
    }
}

/// Responds in HTTP to a client that starts with a method. It could not read a TLS alert.
async fn expect_tls(stream: &mut Stream) -> Result<(), HandshakeError> {
    let Stream::Tcp(stream) = stream else { return Ok(()) };
    let mut first = [0];
    if stream.peek(&mut first).await.unwrap_or(0) == 0 {
        return Err(HandshakeError::Unused);
    }
    if !first[0].is_ascii_alphabetic() {
        return Ok(());
    }
    if stream.write_all(PLAIN_HTTP_RESPONSE).await.is_ok() && stream.shutdown().await.is_ok() {
        // Closing with unread data would reset the connection, and could discard the response.
        drop(tokio::io::copy(&mut stream.take(MAX_DISCARDED_BYTES), &mut tokio::io::sink()).await);
    }
    Err(HandshakeError::PlainHttp)
}

impl std::fmt::Debug for Current {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Current").field("last_error", &self.last_error).finish_non_exhaustive()
    }
}

impl TlsMaterial {
    fn read(config: &ServerTls) -> Result<Self, NetError> {
        let at = |error: ReadError| error.at(&config.position);
        let text = |what, source| read_source(what, source, String::as_bytes).map_err(at);
        Ok(Self {
            cert: text("certificate", &config.cert)?,
            key: read_source("key", &config.key, |key| key.expose().as_bytes()).map_err(at)?,
            client_ca: config.client_ca.as_ref().map(|ca| text("client CA", ca)).transpose()?,
        })
    }
}

fn server_config(
    config: &ServerTls,
    material: &TlsMaterial,
    protocols: &[&[u8]],
) -> Result<Arc<ServerConfig>, String> {
    let provider = Arc::new(provider(config)?);
    let versions = tls_versions::range(Some(config.min_version), Some(config.max_version))
        .map_err(|error| match error {
            VersionError::TooOld(key, version) => {
                format!("tls_server_config: {key} {version} is not supported: use TLS12 or TLS13")
            }
            VersionError::MaxBelowMin => {
                "tls_server_config: max_version is below min_version".to_owned()
            }
        })?;

    let needs_ca =
        matches!(config.client_auth, ClientAuth::VerifyIfGiven | ClientAuth::RequireAndVerify);
    let roots = match &material.client_ca {
        Some(_) if config.client_auth == ClientAuth::None => {
            return Err("a client CA has no effect without client_auth_type".to_owned());
        }
        Some(pem) => pem::certificates(pem).map_err(|error| format!("client CA: {error}"))?,
        None if needs_ca => {
            return Err("this client_auth_type requires client_ca_file".to_owned());
        }
        None => Vec::new(),
    };
    let verifier = client_auth::verifier(
        config.client_auth,
        roots,
        config.client_allowed_sans.as_deref(),
        &provider,
    )
    .map_err(|error| format!("client CA: {error}"))?;

    let chain =
        pem::certificates(&material.cert).map_err(|error| format!("certificate: {error}"))?;
    let key = pem::private_key(&material.key).map_err(|error| format!("key: {error}"))?;

    let builder = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&versions)
        .map_err(|error| error.to_string())?;
    let builder = match verifier {
        Some(verifier) => builder.with_client_cert_verifier(verifier),
        None => builder.with_no_client_auth(),
    };
    let mut server = builder
        .with_single_cert(chain, key)
        .map_err(|error| format!("certificate and key: {error}"))?;
    server.ignore_client_order = config.prefer_server_cipher_suites;
    server.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
    Ok(Arc::new(server))
}

/// A provider restricted to the configured ciphers and curves. Those that Go supports and rustls
/// does not are ignored, unless none is left.
fn provider(config: &ServerTls) -> Result<CryptoProvider, String> {
    let mut provider = aws_lc_rs::default_provider();
    if !config.cipher_suites.is_empty() {
        // As in Go, TLS 1.3 cipher suites are not configurable.
        provider.cipher_suites.retain(|suite| {
            suite.tls13().is_some() || config.cipher_suites.contains(&u16::from(suite.suite()))
        });
        if config.max_version == TlsVersion::Tls12
            && provider.cipher_suites.iter().all(|suite| suite.tls13().is_some())
        {
            return Err(
                "none of the cipher_suites is supported: TLS 1.2 needs an ECDHE suite with AES-GCM or ChaCha20"
                    .to_owned(),
            );
        }
    }

    if !config.curve_preferences.is_empty() {
        let known = aws_lc_rs::ALL_KX_GROUPS;
        let find =
            |curve: &u16| known.iter().copied().find(|group| u16::from(group.name()) == *curve);
        provider.kx_groups = config.curve_preferences.iter().filter_map(find).collect();
        if provider.kx_groups.is_empty() {
            return Err(
                "none of the curve_preferences is supported: use CurveP256, CurveP384 or X25519"
                    .to_owned(),
            );
        }
    }
    Ok(provider)
}
