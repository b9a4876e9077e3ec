use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, client, server};

use super::NetError;
use super::client::TlsClient;
use super::web::TlsServer;
use crate::config::ClusterTls;

/// TLS between cluster peers, each of which is both server and client. Files are reread for every
/// connection, so renewed certificates apply immediately. While a file is missing or invalid, an
/// error is logged and the last valid config stays in use.
#[derive(Debug, Clone)]
pub struct PeerTls(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    server: TlsServer,
    client: TlsClient,
}

impl PeerTls {
    /// Reads and validates the files in `config`.
    ///
    /// # Errors
    ///
    /// A file is unreadable or invalid, or a version, cipher or curve is unsupported.
    pub fn new(config: &ClusterTls) -> Result<Self, NetError> {
        let server = TlsServer::with_protocols(&config.server, &[], "cluster")?;
        Ok(Self(Arc::new(Inner { server, client: TlsClient::new(&config.client)? })))
    }

    /// Performs the server handshake on an incoming connection. The caller sets the timeout.
    ///
    /// # Errors
    ///
    /// The handshake fails.
    pub async fn accept(&self, connection: TcpStream) -> io::Result<server::TlsStream<TcpStream>> {
        TlsAcceptor::from(self.0.server.current().await).accept(connection).await
    }

    /// Performs the client handshake with the peer at `ip`. Its certificate must contain
    /// `server_name`, or `ip` if that is unset.
    ///
    /// # Errors
    ///
    /// The handshake fails.
    pub async fn connect(
        &self,
        ip: IpAddr,
        connection: TcpStream,
    ) -> io::Result<client::TlsStream<TcpStream>> {
        self.0.client.connect(ip, connection).await
    }
}
