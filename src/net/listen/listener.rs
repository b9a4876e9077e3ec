use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use listenfd::ListenFd;
use tokio::net::{TcpListener, TcpSocket, UnixListener};

use super::connection::{Connection, Peer, Stream};
use super::limit::{ConnectionLimit, ListenerShare};
use super::unix::{self, SocketFile};
use super::{ListenAddress, SocketOptions};
use crate::net::NetError;

/// The first pause after a failed accept; it doubles up to [`ACCEPT_BACKOFF_MAX`].
const ACCEPT_BACKOFF: Duration = Duration::from_millis(5);
const ACCEPT_BACKOFF_MAX: Duration = Duration::from_secs(1);

/// How many connections wait in the kernel until we come to them; it has a limit of its own (`net.core.somaxconn`). One
/// that does not fit is lost for a second at least.
const BACKLOG: u32 = 4096;

/// A bound socket that connections come from. Dropping it removes the socket file that it made; one that systemd
/// made stays.
#[derive(Debug)]
pub struct Listener {
    socket: Socket,
    address: String,
    share: ListenerShare,
    /// A connection that waits for its place.
    accepted: Option<Accepted>,
    failures: u32,
}

#[derive(Debug)]
enum Socket {
    Tcp(TcpListener),
    Unix { listener: UnixListener, _file: Option<SocketFile> },
}

type Accepted = (Stream, Peer);

impl Listener {
    /// Binds `address`. `options` matter for a Unix socket only.
    ///
    /// # Errors
    ///
    /// The address cannot be bound, its name has no address, the group does not exist, the path is a file that is no
    /// socket, or a process listens there.
    pub async fn bind(
        address: &ListenAddress,
        options: &SocketOptions,
        limit: &ConnectionLimit,
    ) -> Result<Self, NetError> {
        match address {
            ListenAddress::Unix(path) => {
                let (listener, file) = unix::bind(path, options).await?;
                let socket = Socket::Unix { listener, _file: Some(file) };
                Ok(Self::new(socket, address.to_string(), limit))
            }
            ListenAddress::Tcp { host, port } => {
                let bound = if host.is_empty() {
                    // `::` takes IPv4 as well; a machine without IPv6 refuses it.
                    match bind_tcp("::", *port).await {
                        Ok(listener) => Ok(listener),
                        Err(error) if error.kind() == io::ErrorKind::AddrInUse => Err(error),
                        Err(_) => bind_tcp("0.0.0.0", *port).await,
                    }
                } else {
                    bind_tcp(host, *port).await
                };
                let failed = |source| NetError::Listen { address: address.to_string(), source };
                let listener = bound.map_err(failed)?;
                let address = listener.local_addr().map_err(failed)?.to_string();
                Ok(Self::new(Socket::Tcp(listener), address, limit))
            }
        }
    }

    /// Where this listens, for logs: with the port that the kernel chose, or `unix:PATH`.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// The TCP address that it is bound to; `None` for a Unix socket.
    #[must_use]
    pub fn local_addr(&self) -> Option<SocketAddr> {
        match &self.socket {
            Socket::Tcp(listener) => listener.local_addr().ok(),
            Socket::Unix { .. } => None,
        }
    }

    fn new(socket: Socket, address: String, limit: &ConnectionLimit) -> Self {
        Self { socket, address, share: limit.share(), accepted: None, failures: 0 }
    }

    /// The next connection that has a place. May be cancelled without losing a connection.
    pub async fn accept(&mut self) -> Connection {
        loop {
            if self.accepted.is_some() {
                let slot = self.share.acquire(&self.address).await;
                if let Some((stream, peer)) = self.accepted.take() {
                    return Connection { stream, peer, slot };
                }
            }
            self.accepted = Some(self.next().await);
        }
    }

    /// The next connection. A failing accept is logged and tried again.
    async fn next(&mut self) -> Accepted {
        loop {
            match self.socket.accept().await {
                Ok(accepted) => {
                    self.failures = 0;
                    return accepted;
                }
                // The peer went away before we came: its own affair.
                Err(error)
                    if matches!(
                        error.kind(),
                        io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset
                    ) => {}
                Err(error) => {
                    let backoff = ACCEPT_BACKOFF
                        .saturating_mul(2_u32.saturating_pow(self.failures))
                        .min(ACCEPT_BACKOFF_MAX);
                    self.failures = self.failures.saturating_add(1);
                    tracing::warn!(address = %self.address, err = %error, retry_in = ?backoff, "Accept failed");
                    tokio::time::sleep(backoff).await;
                }
            }
        }
    }
}

/// Binds the first address of `host` that can be bound.
async fn bind_tcp(host: &str, port: u16) -> io::Result<TcpListener> {
    let mut failure = io::Error::new(io::ErrorKind::InvalidInput, "the name has no address");
    for address in tokio::net::lookup_host((host, port)).await? {
        match listen(address) {
            Ok(listener) => return Ok(listener),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    // Connections of the last run may linger on the port.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

impl Socket {
    async fn accept(&self) -> io::Result<Accepted> {
        match self {
            Self::Tcp(listener) => {
                let (stream, address) = listener.accept().await?;
                // Answers are small; waiting to fill a segment only delays them.
                stream.set_nodelay(true)?;
                Ok((Stream::Tcp(stream), Peer::Tcp(address)))
            }
            Self::Unix { listener, .. } => {
                let (stream, _unnamed) = listener.accept().await?;
                let credentials = stream.peer_cred()?;
                let peer = Peer::Unix {
                    pid: credentials.pid(),
                    uid: credentials.uid(),
                    gid: credentials.gid(),
                };
                Ok((Stream::Unix(stream), peer))
            }
        }
    }
}

/// The sockets that systemd has opened for this process (sd_listen_fds(3)), in its order; none if it was not
/// started that way. Must be called at most once, early: it takes the descriptors over.
///
/// # Errors
///
/// A descriptor is neither a TCP nor a Unix stream socket.
pub fn activated(limit: &ConnectionLimit) -> Result<Vec<Listener>, NetError> {
    let mut descriptors = ListenFd::from_env();
    (0..descriptors.len()).map(|index| take(&mut descriptors, index, limit)).collect()
}

fn take(
    descriptors: &mut ListenFd,
    index: usize,
    limit: &ConnectionLimit,
) -> Result<Listener, NetError> {
    let failed = |source| NetError::Activation { index, source };
    let missing = || failed(io::Error::other("already taken"));
    // A failed take leaves the descriptor where it was, so the other kind can be tried.
    if let Ok(unix) = descriptors.take_unix_listener(index) {
        let unix = unix.ok_or_else(missing)?;
        unix.set_nonblocking(true).map_err(failed)?;
        let path = unix
            .local_addr()
            .ok()
            .and_then(|address| address.as_pathname().map(|path| path.to_owned()));
        let address =
            path.map_or_else(|| "unix:@".to_owned(), |path| format!("unix:{}", path.display()));
        let socket =
            Socket::Unix { listener: UnixListener::from_std(unix).map_err(failed)?, _file: None };
        return Ok(Listener::new(socket, address, limit));
    }
    let tcp = descriptors.take_tcp_listener(index).map_err(failed)?.ok_or_else(missing)?;
    tcp.set_nonblocking(true).map_err(failed)?;
    let listener = TcpListener::from_std(tcp).map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?.to_string();
    Ok(Listener::new(Socket::Tcp(listener), address, limit))
}
