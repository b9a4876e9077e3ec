use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::time::Duration;

use listenfd::ListenFd;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::net::{TcpListener, TcpSocket, UnixListener};

use super::connection::{Connection, Peer, Stream};
use super::limit::{ConnectionLimit, ListenerShare};
use super::unix::{self, SocketFile};
use super::{ListenAddress, SocketOptions};
use crate::net::NetError;

/// The initial backoff after a failed accept. It doubles up to [`ACCEPT_BACKOFF_MAX`].
const ACCEPT_BACKOFF: Duration = Duration::from_millis(5);
const ACCEPT_BACKOFF_MAX: Duration = Duration::from_secs(1);

/// The listen backlog, capped by `net.core.somaxconn`. A connection that overflows it is delayed by
/// at least a second.
const BACKLOG: u32 = 4096;

/// A listening socket. Dropping it removes its socket file, unless systemd created that.
#[derive(Debug)]
pub struct Listener {
    socket: Socket,
    address: String,
    share: ListenerShare,
    /// An accepted connection that is waiting for a slot.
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
    /// Binds `address`. `options` apply only to Unix sockets.
    ///
    /// # Errors
    ///
    /// The address cannot be resolved or bound, the group does not exist, or the path is in use or
    /// not a socket.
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
                    // `::` accepts IPv4 too, but cannot be bound on a host without IPv6.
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

    /// The address for logs: `host:port` with the actual port, or `unix:PATH`.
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

    /// Returns true if a connection waits for [`Self::accept`].
    #[must_use]
    pub fn has_backlog(&self) -> bool {
        let descriptor = match &self.socket {
            Socket::Tcp(listener) => listener.as_fd(),
            Socket::Unix { listener, .. } => listener.as_fd(),
        };
        let mut wanted = [PollFd::new(&descriptor, PollFlags::IN)];
        self.accepted.is_some() || poll(&mut wanted, Some(&Timespec::default())) != Ok(0)
    }

    /// Accepts a connection and waits for its slot. Cancel-safe.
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

    /// Accepts a connection, logging and retrying errors.
    async fn next(&mut self) -> Accepted {
        loop {
            match self.socket.accept().await {
                Ok(accepted) => {
                    self.failures = 0;
                    return accepted;
                }
                // The client disconnected before the accept, which is not worth logging.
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
    let mut failure =
        io::Error::new(io::ErrorKind::InvalidInput, "the host name did not resolve to any address");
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
    // Connections of the previous process may still be in TIME_WAIT.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

impl Socket {
    async fn accept(&self) -> io::Result<Accepted> {
        match self {
            Self::Tcp(listener) => {
                let (stream, address) = listener.accept().await?;
                // Responses are small, so Nagle's algorithm would only delay them.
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

/// Takes over the sockets passed by systemd (sd_listen_fds(3)), in order. Empty without socket
/// activation. Call it at most once, early in startup.
///
/// # Errors
///
/// A descriptor is neither a TCP nor a Unix stream socket.
pub fn systemd_listeners(limit: &ConnectionLimit) -> Result<Vec<Listener>, NetError> {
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

    // A failed take does not consume the descriptor, so TCP can be tried next.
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
