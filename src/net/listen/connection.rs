use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, OwnedFd};
use std::pin::Pin;
use std::task::{Context, Poll};

use rustix::io::Errno;
use rustix::net::RecvFlags;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::server::TlsStream;

use super::limit::{Activity, Slot};

/// The remote end of a [`Connection`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Peer {
    /// A TCP peer's address.
    Tcp(SocketAddr),
    /// A Unix peer's credentials, as reported by the kernel.
    Unix {
        /// The process that connected; not known on every platform.
        pid: Option<i32>,
        uid: u32,
        gid: u32,
    },
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => address.fmt(f),
            Self::Unix { pid: Some(pid), uid, gid } => {
                write!(f, "unix:pid={pid},uid={uid},gid={gid}")
            }
            Self::Unix { pid: None, uid, gid } => write!(f, "unix:uid={uid},gid={gid}"),
        }
    }
}

/// An accepted connection. It holds a slot of the [`ConnectionLimit`](super::ConnectionLimit) until
/// it is dropped.
#[derive(Debug)]
pub struct Connection {
    pub(in crate::net) stream: Stream,
    pub(in crate::net) peer: Peer,
    pub(in crate::net) slot: Slot,
}

/// A second handle to a [`Connection`]'s socket, to see what the client has sent without consuming it.
#[derive(Debug)]
pub struct ClientSocket(OwnedFd);

impl ClientSocket {
    /// Returns true if unread bytes wait.
    #[must_use]
    pub fn has_data(&self) -> bool {
        self.peek().is_ok_and(|count| count > 0)
    }

    /// Returns true if everything has been read, and the client has closed its side.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        matches!(self.peek(), Ok(0) | Err(Errno::CONNRESET))
    }

    fn peek(&self) -> Result<usize, Errno> {
        let flags = RecvFlags::PEEK | RecvFlags::DONTWAIT;
        rustix::net::recv(&self.0, &mut [0_u8; 1], flags).map(|(count, _)| count)
    }
}

/// The transports below HTTP.
#[derive(Debug)]
pub(in crate::net) enum Stream {
    Tcp(TcpStream),
    Unix(UnixStream),
    Tls(Box<TlsStream<Box<dyn Io>>>),
}

pub(in crate::net) trait Io:
    AsyncRead + AsyncWrite + fmt::Debug + Send + Sync + Unpin
{
}

impl<T: AsyncRead + AsyncWrite + fmt::Debug + Send + Sync + Unpin> Io for T {}

impl Stream {
    fn io(&mut self) -> Pin<&mut dyn Io> {
        match self {
            Self::Tcp(stream) => Pin::new(stream),
            Self::Unix(stream) => Pin::new(stream),
            Self::Tls(stream) => Pin::new(stream),
        }
    }

    pub(in crate::net) fn into_io(self) -> Box<dyn Io> {
        match self {
            Self::Tcp(stream) => Box::new(stream),
            Self::Unix(stream) => Box::new(stream),
            Self::Tls(stream) => stream,
        }
    }
}

impl Connection {
    /// The remote end.
    #[must_use]
    pub fn peer(&self) -> Peer {
        self.peer
    }

    /// A handle for reporting requests on this connection to the limit.
    #[must_use]
    pub fn activity(&self) -> Activity {
        self.slot.activity()
    }

    /// Returns `None` after a TLS handshake, or if the process has run out of file descriptors.
    #[must_use]
    pub fn client_socket(&self) -> Option<ClientSocket> {
        let descriptor = match &self.stream {
            Stream::Tcp(stream) => stream.as_fd(),
            Stream::Unix(stream) => stream.as_fd(),
            Stream::Tls(_) => return None,
        };
        descriptor.try_clone_to_owned().ok().map(ClientSocket)
    }

    /// Waits until the client sends data. Until then, the connection has the shortest grace period.
    pub async fn first_bytes(&self) -> io::Result<()> {
        match &self.stream {
            Stream::Tcp(stream) => stream.readable().await?,
            Stream::Unix(stream) => stream.readable().await?,
            Stream::Tls(_) => {}
        }
        self.slot.first_bytes();
        Ok(())
    }

    /// Returns true if the connection uses TLS.
    #[cfg(test)]
    #[must_use]
    pub fn is_tls(&self) -> bool {
        matches!(self.stream, Stream::Tls(_))
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.stream.io().poll_read(cx, buf)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.stream.io().poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.stream.io().poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        match &self.stream {
            Stream::Tcp(stream) => stream.is_write_vectored(),
            Stream::Unix(stream) => stream.is_write_vectored(),
            Stream::Tls(stream) => stream.is_write_vectored(),
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream.io().poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream.io().poll_shutdown(cx)
    }
}
