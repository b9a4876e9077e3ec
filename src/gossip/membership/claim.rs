//! Claims about a node, and which of two claims takes precedence.

use std::cmp::Ordering;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::gossip::wire::{Accusation, Alive, Message, NodeState, VERSIONS, socket_addr};

/// A node's state, with its number on the wire.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// Responding to probes.
    Alive = 0,
    /// Failed a probe, and has not refuted that yet.
    Suspect = 1,
    /// Did not refute a suspicion in time.
    Dead = 2,
    /// Announced its own departure.
    Left = 3,
}

impl State {
    /// Whether a node in this state counts as part of the cluster.
    #[must_use]
    pub fn is_member(self) -> bool {
        matches!(self, Self::Alive | Self::Suspect)
    }

    pub(super) fn from_wire(number: u8) -> Option<Self> {
        [Self::Alive, Self::Suspect, Self::Dead, Self::Left].get(usize::from(number)).copied()
    }
}

/// An optional part of the protocol, by the version that introduced it.
#[derive(Debug, Clone, Copy)]
pub(super) enum Feature {
    TcpPing = 3,
    Nack = 4,
    Crc = 5,
}

/// What is known about a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    /// Its name, which is unique in the cluster.
    pub name: Arc<str>,
    /// Its gossip address.
    pub addr: SocketAddr,
    /// Its state.
    pub state: State,
    /// Orders the claims about the node. Only the node itself increases it.
    pub incarnation: u32,
    /// Its metadata, which is empty for Alertmanager and tocsin.
    pub meta: Vec<u8>,
    /// Passed on as received, because peers treat the 4-byte and 16-byte forms as different.
    pub(super) ip_bytes: Vec<u8>,
    pub(super) versions: Vec<u8>,
}

impl Node {
    /// Validates a peer's description of a node. Port 0 stands for `default_port`.
    pub(super) fn from_wire(alive: &Alive, default_port: u16) -> Option<Self> {
        let port = if alive.port == 0 { default_port } else { alive.port };
        let addr = socket_addr(&alive.addr, port)?;
        let is_valid =
            !alive.node.is_empty() && alive.incarnation > 0 && is_compatible(&alive.versions);
        is_valid.then(|| Self {
            name: alive.node.as_str().into(),
            addr,
            state: State::Alive,
            incarnation: alive.incarnation,
            meta: alive.meta.clone().unwrap_or_default(),
            ip_bytes: alive.addr.clone(),
            versions: alive.versions.clone(),
        })
    }

    pub(super) fn to_wire(&self) -> NodeState {
        let alive = Alive {
            addr: self.ip_bytes.clone(),
            incarnation: self.incarnation,
            meta: Some(self.meta.clone()),
            node: self.name.to_string(),
            port: self.addr.port(),
            versions: self.versions.clone(),
        };
        NodeState { alive, state: self.state as u8 }
    }

    pub(super) fn supports(&self, feature: Feature) -> bool {
        self.versions.get(1).is_some_and(|highest| *highest >= feature as u8)
    }
}

/// Whether each side understands the version that the other speaks, for the membership protocol and
/// for payloads. Passing on an incompatible node would make peers reject our state.
fn is_compatible(versions: &[u8]) -> bool {
    let understands =
        |listener: &[u8], speaker: &[u8]| (listener[0]..=listener[1]).contains(&speaker[2]);
    versions.len() >= VERSIONS.len()
        && versions[0] > 0
        && versions.chunks(3).zip(VERSIONS.chunks(3)).all(|(theirs, ours)| {
            understands(theirs, theirs) && understands(theirs, ours) && understands(ours, theirs)
        })
}

/// A statement about a node, by a peer or by this node.
#[derive(Debug, Clone)]
pub(super) struct Claim {
    /// The node as it would be if the claim were accepted.
    pub(super) node: Node,
    /// The accuser's name. Empty if the node is claimed to be alive.
    pub(super) from: String,
}

/// How a claim relates to what is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Precedence {
    Older,
    Same,
    Newer,
    /// The claim is about another node with the same name.
    Conflict,
}

impl Claim {
    pub(super) fn alive(node: Node) -> Self {
        Self { node, from: String::new() }
    }

    pub(super) fn accusing(known: &Node, state: State, incarnation: u32, from: &str) -> Self {
        Self { node: Node { state, incarnation, ..known.clone() }, from: from.to_owned() }
    }

    /// The higher incarnation wins, and within an incarnation the worse state. A node that is gone
    /// can only come back, and a node that left frees its name for any address.
    pub(super) fn precedence_over(&self, known: &Node) -> Precedence {
        let claimed = &self.node;
        if (&claimed.ip_bytes, claimed.addr.port()) != (&known.ip_bytes, known.addr.port()) {
            return if known.state == State::Left {
                Precedence::Newer
            } else {
                Precedence::Conflict
            };
        }
        if !known.state.is_member() && claimed.state != State::Alive {
            return Precedence::Older;
        }
        match (claimed.incarnation, claimed.state).cmp(&(known.incarnation, known.state)) {
            Ordering::Less => Precedence::Older,
            Ordering::Equal => Precedence::Same,
            Ordering::Greater => Precedence::Newer,
        }
    }

    pub(super) fn to_message(&self) -> Message {
        let accusation = || Accusation {
            from: self.from.clone(),
            incarnation: self.node.incarnation,
            node: self.node.name.to_string(),
        };
        match self.node.state {
            State::Alive => Message::Alive(self.node.to_wire().alive),
            State::Suspect => Message::Suspect(accusation()),
            State::Dead | State::Left => Message::Dead(accusation()),
        }
    }
}
