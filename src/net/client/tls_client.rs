use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};

use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::tls::{self, TlsMaterial};
use crate::config::TlsConfig;
use crate::net::NetError;

/// A TLS client for protocols other than HTTP. It rereads its files for every connection, so a
/// renewed certificate applies immediately. While a file is missing or invalid, the last valid
/// config stays in use.
#[derive(Debug)]
pub(in crate::net) struct TlsClient {
    config: TlsConfig,
    server_name: Option<ServerName<'static>>,
    /// Never held across an await.
    current: Mutex<Current>,
}

#[derive(Debug)]
struct Current {
    material: TlsMaterial,
    client: Arc<ClientConfig>,
    /// Kept so that a file error is logged once, not for every connection.
    last_error: Option<String>,
}

impl TlsClient {
    pub(in crate::net) fn new(config: &TlsConfig) -> Result<Self, NetError> {
        let setup = |message| NetError::Setup { position: config.position.clone(), message };
        let material =
            TlsMaterial::read(config).map_err(|unreadable| unreadable.at(&config.position))?;
        let client = client_config(config, &material).map_err(setup)?;
        let server_name =
            config.server_name.as_deref().map(tls::server_name).transpose().map_err(setup)?;
        let current = Mutex::new(Current { material, client, last_error: None });
        Ok(Self { config: config.clone(), server_name, current })
    }

    /// Performs the handshake with the peer at `ip`. Its certificate must contain `server_name`, or
    /// `ip` if that is unset.
    pub(in crate::net) async fn connect(
        &self,
        ip: IpAddr,
        connection: TcpStream,
    ) -> io::Result<TlsStream<TcpStream>> {
        let client = self.current().await;
        let name = self.server_name.clone().unwrap_or_else(|| ServerName::IpAddress(ip.into()));
        TlsConnector::from(client).connect(name, connection).await
    }

    async fn current(&self) -> Arc<ClientConfig> {
        let config = self.config.clone();
        let read = tokio::task::spawn_blocking(move || TlsMaterial::read(&config)).await;

        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        let last_error = match read {
            Ok(Ok(material)) if material == current.material => None,
            Ok(Ok(material)) => match client_config(&self.config, &material) {
                Ok(client) => {
                    tracing::info!(
                        component = "tls",
                        "TLS files changed; reloaded them for new connections"
                    );
                    *current = Current { material, client, last_error: None };
                    None
                }
                Err(error) => Some(error),
            },
            Ok(Err(unreadable)) => Some(unreadable.at(&self.config.position).to_string()),
            Err(error) => Some(error.to_string()),
        };

        // Log each error once, not for every connection.
        if current.last_error != last_error {
            if let Some(error) = &last_error {
                tracing::error!(component = "tls", err = %error, "Failed to reload TLS files; keeping the previous ones");
            }
            current.last_error = last_error;
        }
        Arc::clone(&current.client)
    }
}

fn client_config(config: &TlsConfig, material: &TlsMaterial) -> Result<Arc<ClientConfig>, String> {
    let mut client = tls::client_config(config, material, false)?;
    client.alpn_protocols.clear();
    Ok(Arc::new(client))
}
