use std::io;
use std::path::PathBuf;

use crate::config::Position;

/// Setting up a socket, a client or server TLS failed. Per-request errors are
/// [`SendError`](crate::net::SendError).
#[derive(Debug, thiserror::Error)]
pub enum NetError {
    /// The listen address is invalid.
    #[error("listen address {address:?}: {reason}")]
    ListenAddress {
        /// The address as given.
        address: String,
        /// What is wrong and how to fix it.
        reason: &'static str,
    },
    /// The socket cannot be bound.
    #[error("cannot listen on {address}: {source}")]
    Listen { address: String, source: io::Error },
    /// Another process is listening on the Unix socket.
    #[error("cannot listen on unix:{}: another process is listening there", path.display())]
    SocketInUse { path: PathBuf },
    /// The socket path exists and is not a socket.
    #[error("cannot listen on unix:{}: the file exists and is not a socket", path.display())]
    NotASocket { path: PathBuf },
    /// The group that should own a socket does not exist.
    #[error("group {group:?} of the socket is not in /etc/group")]
    UnknownGroup { group: String },
    /// A descriptor that systemd passed cannot be used.
    #[error("socket {index} passed by systemd: {source}")]
    Activation {
        /// Zero-based.
        index: usize,
        source: io::Error,
    },
    /// A file that a client or server needs cannot be read.
    #[error("{position}: unable to read {what} {}: {source}", path.display())]
    File {
        /// The location in the config file.
        position: Position,
        /// What the file is for, such as "CA cert".
        what: &'static str,
        path: PathBuf,
        /// Why it cannot be read.
        source: io::Error,
    },
    /// No AWS region or credentials were found.
    #[error("{position}: {message}")]
    Aws {
        /// The location of the `sigv4` block.
        position: Position,
        /// What is missing.
        message: String,
    },
    /// A setting, such as a certificate, key or TLS version, turned out to be invalid during setup.
    #[error("{position}: {message}")]
    Setup {
        /// The location in the config file.
        position: Position,
        message: String,
    },
}
