//! What the state machine reports to its driver.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::claim::State;
use crate::gossip::wire::Ping;

/// An action for the driver to take, or something for it to know.
#[derive(Debug, Clone, PartialEq)]
pub enum Output {
    /// Send a UDP packet.
    Packet {
        /// The recipient.
        to: SocketAddr,
        /// The whole datagram, including the label.
        packet: Vec<u8>,
    },
    /// Ping a node over TCP, and pass its ack to [`super::Membership::handle_tcp_ack`].
    TcpPing {
        /// The recipient.
        to: SocketAddr,
        /// The request.
        ping: Ping,
        /// How long to wait for the ack.
        timeout: Duration,
    },
    /// Exchange the full state with a node.
    PushPull {
        /// The node's address.
        to: SocketAddr,
    },
    /// A payload has arrived: one `Part` of Alertmanager's state.
    User(Bytes),
    /// Something happened to a node.
    Event(Event),
}

/// Something that happened to a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A node became a member. The first such event is about this node.
    Joined {
        /// Its name.
        name: Arc<str>,
        /// Its address.
        addr: SocketAddr,
        /// Whether it had been a member before, and so may have missed updates.
        again: bool,
    },
    /// A node stopped being a member.
    Left {
        /// Its name.
        name: Arc<str>,
        /// Its address.
        addr: SocketAddr,
        /// Whether it announced that itself. Otherwise it was declared dead.
        gracefully: bool,
    },
    /// A node's metadata changed.
    Updated {
        /// Its name.
        name: Arc<str>,
    },
    /// A node came under suspicion.
    Suspected {
        /// Its name.
        name: Arc<str>,
        /// The accuser's name.
        from: String,
    },
    /// Two nodes have the same name.
    Conflict {
        /// The name.
        name: Arc<str>,
        /// The address that keeps the name.
        known: SocketAddr,
        /// The address that is ignored.
        other: SocketAddr,
    },
    /// A node responded to a direct ping in time.
    Acked {
        /// Its name.
        name: Arc<str>,
        /// The round-trip time.
        after: Duration,
    },
    /// A node responds over TCP but not over UDP.
    OnlyTcp {
        /// Its name.
        name: Arc<str>,
    },
    /// This node refuted a claim about itself.
    Refuted {
        /// The state that was claimed.
        accusation: State,
        /// This node's new incarnation.
        incarnation: u32,
    },
}

/// Totals since startup.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Counters {
    /// Packets, or messages in them, that were malformed or had another cluster's label.
    pub packets_rejected: u64,
    /// Alive messages by their subject, for the nodes that are remembered.
    pub alive_messages: BTreeMap<Arc<str>, u64>,
    /// Node descriptions that were invalid, incompatible or beyond `max_nodes`.
    pub nodes_rejected: u64,
    /// Alive messages that gave a known name another address.
    pub name_conflicts: u64,
    /// Payloads sent, counted once per packet.
    pub user_sent: u64,
    /// The size of those payloads.
    pub user_sent_bytes: u64,
    /// Probes that got no ack.
    pub probes_failed: u64,
}
