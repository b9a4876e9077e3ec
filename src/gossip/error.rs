//! Cluster errors.

use std::io;
use std::net::SocketAddr;

/// Why this node cannot take part in a cluster.
#[derive(Debug, thiserror::Error)]
pub enum GossipError {
    /// The address is in use or not local.
    #[error("cannot listen on cluster address {addr}: {source}")]
    Listen {
        /// `--cluster.listen-address`.
        addr: SocketAddr,
        source: io::Error,
    },
    /// No address to advertise was found.
    #[error(
        "no private IP address found, and explicit IP not provided: set --cluster.listen-address= to disable \
         clustering, or set --cluster.advertise-address or --cluster.allow-insecure-public-advertise-address-discovery"
    )]
    NoAdvertiseAddress,
    /// `--cluster.label` does not fit its one-byte length prefix.
    #[error("--cluster.label is {0} bytes long; the limit is 255")]
    LabelTooLong(usize),
    /// `--cluster.peer-name` is empty or longer than peers accept.
    #[error("--cluster.peer-name is {0} bytes long; it must be 1 to 512")]
    BadName(usize),
    /// A flag has an invalid address.
    #[error("{flag} {text:?} is not IP:PORT")]
    BadAddress { flag: &'static str, text: String },
    /// A `--cluster.peer` is not `host:port`.
    #[error("--cluster.peer {0:?} is not host:port")]
    BadPeer(String),
    /// The node has left or is leaving.
    #[error("this node has left the cluster")]
    Stopped,
}
