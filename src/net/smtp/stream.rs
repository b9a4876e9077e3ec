//! A line-based connection that can be upgraded to TLS.

use std::io;
use std::sync::Arc;

use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader,
};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::error::SmtpError;
use super::types::SmtpServer;
use crate::net::client::{TlsMaterial, client_config};

/// Includes the line ending. RFC 5321 allows only 512 bytes.
const MAX_LINE_BYTES: u64 = 2048;

/// A bidirectional byte stream.
pub(super) trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// A connection to a mail server.
pub(super) struct Stream {
    bytes: BufReader<Box<dyn Duplex>>,
    pub(super) is_tls: bool,
}

impl Stream {
    pub(super) async fn connect(server: &SmtpServer) -> Result<Self, SmtpError> {
        let port = port(&server.port).ok_or_else(|| {
            let problem = format!("unknown port {:?}", server.port);
            SmtpError::Connect(io::Error::new(io::ErrorKind::InvalidInput, problem))
        })?;
        // As in Go, an empty host means localhost.
        let host = if server.host.is_empty() { "localhost" } else { &server.host };
        let tcp = TcpStream::connect((host, port)).await.map_err(SmtpError::Connect)?;
        Ok(Self::over(tcp))
    }

    /// Wraps an existing plaintext connection.
    pub(super) fn over(bytes: impl Duplex + 'static) -> Self {
        Self { bytes: BufReader::new(Box::new(bytes)), is_tls: false }
    }

    /// Upgrades to TLS. Data buffered before the handshake is an error, because an attacker could
    /// have injected it.
    pub(super) async fn encrypt(self, server: &SmtpServer) -> Result<Self, SmtpError> {
        if !self.bytes.buffer().is_empty() {
            let problem = "the server sent unexpected data before the TLS handshake";
            return Err(SmtpError::Protocol { command: "send STARTTLS command", problem });
        }
        let config = tls_config(server).await?;
        let name = server.tls.server_name.as_deref().unwrap_or(&server.host);
        let name = ServerName::try_from(name.to_owned()).map_err(|_error| {
            SmtpError::TlsConfig(format!("{name:?} is not a valid server name"))
        })?;
        let connector = TlsConnector::from(Arc::new(config));
        let tls = connector.connect(name, self.bytes.into_inner()).await;
        let tls = tls.map_err(|error| SmtpError::Handshake { host: server.host.clone(), error })?;
        Ok(Self { bytes: BufReader::new(Box::new(tls)), is_tls: true })
    }

    /// Reads a line and strips its ending.
    pub(super) async fn read_line(&mut self) -> io::Result<String> {
        let mut line = Vec::new();
        let read = (&mut self.bytes).take(MAX_LINE_BYTES).read_until(b'\n', &mut line).await?;
        if read == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if line.pop_if(|last| *last == b'\n').is_none() {
            let problem = if line.len() as u64 == MAX_LINE_BYTES {
                "line too long"
            } else {
                "unexpected end"
            };
            return Err(io::Error::new(io::ErrorKind::InvalidData, problem));
        }
        line.pop_if(|last| *last == b'\r');
        Ok(String::from_utf8_lossy(&line).into_owned())
    }

    pub(super) async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.bytes.write_all(bytes).await?;
        self.bytes.flush().await
    }
}

/// Builds the TLS config on a blocking thread, because it reads files.
async fn tls_config(server: &SmtpServer) -> Result<ClientConfig, SmtpError> {
    let tls = server.tls.clone();
    let built = tokio::task::spawn_blocking(move || {
        let material = TlsMaterial::read(&tls).map_err(|error| error.to_string())?;
        client_config(&tls, &material, false)
    });
    let built = built.await.map_err(|error| SmtpError::TlsConfig(error.to_string()))?;
    let mut config = built.map_err(SmtpError::TlsConfig)?;
    // The default ALPN protocols are for HTTP.
    config.alpn_protocols.clear();
    Ok(config)
}

fn port(text: &str) -> Option<u16> {
    match text {
        "smtp" => Some(25),
        "smtps" | "submissions" => Some(465),
        "submission" => Some(587),
        text => text.parse().ok(),
    }
}
