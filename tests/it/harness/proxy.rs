//! A TCP proxy on loopback that a test can break.

use std::io;
use std::net::SocketAddr;

use tokio::io::{
    AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, copy_bidirectional,
};
use tokio::net::TcpStream;
use tokio::sync::watch;

use super::listener::{ANY_PORT, Listener};

/// What the proxy does with a connection. A mode that blocks a client also ends its open connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProxyMode {
    Pass,
    /// Passes one HTTP request per connection, so that each request can reach another server.
    PassOneRequest,
    /// Closes the connections of every client but Prometheus.
    PassOnlyPrometheus,
    Close,
    /// Drops traffic silently, so requests time out. The next mode closes those connections.
    Hang,
    /// Responds to each request with this status.
    Status(u16),
}

/// Stops when it is dropped.
pub(crate) struct Proxy {
    listener: Listener,
    mode: watch::Sender<ProxyMode>,
}

impl Proxy {
    pub(crate) async fn to(server: String) -> Self {
        Self::start_at(ANY_PORT, move || server.clone()).await
    }

    /// `choose_server` is called for each connection.
    pub(crate) async fn start_at(
        address: SocketAddr,
        mut choose_server: impl FnMut() -> String + Send + 'static,
    ) -> Self {
        let (mode, modes) = watch::channel(ProxyMode::Pass);
        let accept = move |client| serve(BufReader::new(client), choose_server(), modes.clone());
        Self { listener: Listener::start(address, accept).await, mode }
    }

    /// `127.0.0.1:PORT`
    pub(crate) fn address(&self) -> String {
        self.listener.address.to_string()
    }

    pub(crate) fn set_mode(&self, mode: ProxyMode) {
        self.mode.send_replace(mode);
    }
}

async fn serve(
    mut client: BufReader<TcpStream>,
    server: String,
    mut modes: watch::Receiver<ProxyMode>,
) -> io::Result<()> {
    let is_prometheus =
        String::from_utf8_lossy(client.fill_buf().await?).contains("User-Agent: Prometheus/");
    let mode = *modes.borrow();
    if let ProxyMode::Status(status) = mode {
        let response =
            format!("HTTP/1.1 {status} No\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
        client.write_all(response.as_bytes()).await?;
        // Closing with unread input would reset the connection.
        return client.read_to_end(&mut Vec::new()).await.map(drop);
    }
    let is_blocked = |mode: &ProxyMode| match mode {
        ProxyMode::Pass | ProxyMode::PassOneRequest => false,
        ProxyMode::PassOnlyPrometheus => !is_prometheus,
        ProxyMode::Close | ProxyMode::Hang | ProxyMode::Status(_) => true,
    };
    tokio::select! {
        biased;
        _ = modes.wait_for(is_blocked) => {}
        result = pass(&mut client, server, mode) => return result,
    }
    modes.wait_for(|mode| *mode != ProxyMode::Hang).await.ok();
    Ok(())
}

async fn pass(
    client: &mut BufReader<TcpStream>,
    server: String,
    mode: ProxyMode,
) -> io::Result<()> {
    let mut server = TcpStream::connect(server).await?;
    if mode == ProxyMode::PassOneRequest {
        let mut line = String::new();
        client.read_line(&mut line).await?;
        server.write_all(format!("{line}Connection: close\r\n").as_bytes()).await?;
    }
    copy_bidirectional(client, &mut server).await.map(drop)
}
