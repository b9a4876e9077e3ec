//! Alertmanager's cluster layer on top of membership: state replication, reconnects, settling and
//! peer position.
//!
//! It is a pure state machine. Packets, stream messages, resolved addresses and the time go in. The
//! driver (real sockets or a simulation) performs each output of [`Cluster::poll`] and reports the
//! result.
//!
//! It differs from Alertmanager in these ways:
//!
//! - Entries from peers are validated and rejected individually.
//! - A node without peers does not queue changes.
//! - A state over 16 MiB is sent in chunks that every version accepts.
//! - A node that was disconnected for longer than the retention merges a peer's state before it
//!   sends its own.
//! - An older version of an expired silence cannot reappear.

mod exchange;
mod oversize;
mod peers;
mod settle;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::gossip::membership::{self, Membership};
use crate::gossip::state::{Entry, Merged, Replica, StateKey};
use crate::gossip::wire::StreamMessage;
use crate::model::Timestamp;
use oversize::Oversize;
use peers::FailedPeers;
pub use peers::JoinReason;
use settle::Settling;
pub use settle::Status;

/// The largest `Part` sent by UDP gossip. Larger ones go to every peer over TCP, and their
/// receivers do not relay them.
pub const MAX_GOSSIP_BYTES: usize = 700;
/// The part of a full state beyond this size is sent in chunks, because Alertmanager rejects 20
/// MiB.
pub const MAX_FULL_STATE_BYTES: usize = 16 << 20;

/// The current time on both clocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Now {
    /// Monotonic time since the node started. Drives probes, suspicions and intervals.
    pub elapsed: Duration,
    /// Wall-clock time. Decides what has expired.
    pub wall: Timestamp,
}

/// Cluster settings. The defaults are those of Alertmanager's flags.
#[derive(Debug, Clone)]
pub struct Options {
    pub membership: membership::Config,
    pub name: String,
    /// The address at which peers reach this node.
    pub advertise: SocketAddr,
    /// Names or addresses of peers, `host:port` (`--cluster.peer`).
    pub peers: Vec<String>,
    /// How often failed peers are redialed (`--cluster.reconnect-interval`). Zero is never.
    pub reconnect_interval: Duration,
    /// How long failed peers are redialed (`--cluster.reconnect-timeout`). Zero is forever.
    pub reconnect_timeout: Duration,
    /// How often [`Self::peers`] are resolved again.
    pub refresh_interval: Duration,
    /// How long expired silences are kept (`--data.retention`).
    pub retention: Duration,
    /// Size limit of each state, in bytes of encoded entries.
    pub max_state: usize,
    /// Size limit of the state in one push/pull. Defaults to [`MAX_FULL_STATE_BYTES`].
    pub max_full_state: usize,
    /// When this node last completed a push/pull before startup, if known.
    pub last_contact: Option<Timestamp>,
}

impl Options {
    /// Alertmanager's defaults for a node called `name`, reached at `advertise`.
    #[must_use]
    pub fn new(name: &str, advertise: SocketAddr) -> Self {
        Self {
            membership: membership::Config::default(),
            name: name.to_owned(),
            advertise,
            peers: Vec::new(),
            reconnect_interval: Duration::from_secs(10),
            reconnect_timeout: Duration::from_hours(6),
            refresh_interval: Duration::from_secs(15),
            retention: Duration::from_hours(120),
            max_state: 256 << 20,
            max_full_state: MAX_FULL_STATE_BYTES,
            last_contact: None,
        }
    }
}

/// Identifies a dial when its result is reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DialId(u64);

/// An action or event for the driver.
#[derive(Debug, Clone, PartialEq)]
pub enum Output {
    Packet {
        to: SocketAddr,
        packet: Vec<u8>,
    },
    /// Connect, send `request`, read the response if `reply` is set, and report the result to
    /// [`Cluster::handle_dialled`].
    Dial {
        id: DialId,
        to: SocketAddr,
        request: StreamMessage,
        /// Whether a response is expected.
        reply: bool,
        /// Covers the whole exchange.
        timeout: Duration,
    },
    /// Resolve [`Options::peers`] and report to [`Cluster::handle_resolved`].
    Resolve,
    /// A peer's entry replaced an older local version, or is new.
    Changed(Entry),
    /// A membership event.
    Event(membership::Event),
    /// All attempts to send an oversized change have finished.
    OversizeSent {
        key: StateKey,
        /// How long they took.
        after: Duration,
    },
}

/// Counters since startup, in addition to [`membership::Counters`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Counters {
    pub full_states_received: u64,
    pub full_state_bytes_received: u64,
    pub full_states_sent: u64,
    pub full_state_bytes_sent: u64,
    pub updates_received: u64,
    pub update_bytes_received: u64,
    pub oversize_updates_sent: u64,
    pub oversize_update_bytes_sent: u64,
    pub peers_joined: u64,
    pub peers_left: u64,
    pub peers_updated: u64,
    pub reconnections: u64,
    pub reconnections_failed: u64,
    pub refresh_joins: u64,
    pub refresh_joins_failed: u64,
    pub states: BTreeMap<StateKey, StateCounters>,
}

/// Counters of one state.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StateCounters {
    /// Changes from peers that were relayed.
    pub propagated: u64,
    /// Entries from peers that were rejected.
    pub rejected: u64,
    /// Sends of oversized changes, one per peer.
    pub oversize_sent: u64,
    /// Sends of oversized changes that failed.
    pub oversize_failed: u64,
    /// Oversized changes dropped because the queue was full.
    pub oversize_dropped: u64,
}

/// Where a broadcast change originated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Origin {
    Local,
    Remote,
}

/// Why a dial was made.
#[derive(Debug)]
enum Purpose {
    TcpPing { seq: u32 },
    Exchange { to: SocketAddr, join: Option<JoinReason> },
    Oversize { key: StateKey },
    Chunk,
}

/// This node's view of the cluster, and its copy of the shared states.
#[derive(Debug)]
pub struct Cluster {
    options: Options,
    members: Membership,
    states: BTreeMap<StateKey, Replica>,
    oversize: BTreeMap<StateKey, Oversize>,
    /// Chunks of a state that did not fit in one push/pull. They are sent one at a time.
    chunks: VecDeque<(SocketAddr, Bytes)>,
    chunk_in_flight: bool,
    failed: FailedPeers,
    settling: Settling,
    last_contact: Option<Timestamp>,
    /// Set after a disconnection longer than the retention: merge a peer's state before sending
    /// ours.
    merge_first: bool,
    next_reconnect: Option<Duration>,
    next_refresh: Duration,
    next_gc: Duration,
    dials: BTreeMap<DialId, Purpose>,
    next_dial: u64,
    outputs: VecDeque<Output>,
    counters: Counters,
}

/// A rejoining peer gets an immediate push/pull, unless this many are already running.
const MAX_REJOIN_EXCHANGES: usize = 3;
/// How often expired entries are removed.
const GC_INTERVAL: Duration = Duration::from_mins(1);

impl Cluster {
    /// Creates a node without peers. `rng` picks the targets of probes and gossip.
    #[must_use]
    pub fn new(options: Options, rng: fastrand::Rng, now: Now) -> Self {
        let config = options.membership.clone().for_peers(options.peers.len());
        let members = Membership::new(config, &options.name, options.advertise, rng, now.elapsed);
        let states =
            StateKey::ALL.map(|key| (key, Replica::new(key, options.retention, options.max_state)));
        let disconnected_for =
            options.last_contact.map_or(Duration::ZERO, |contact| now.wall.since(contact));

        let mut cluster = Self {
            states: states.into(),
            oversize: StateKey::ALL.map(|key| (key, Oversize::default())).into(),
            chunks: VecDeque::new(),
            chunk_in_flight: false,
            failed: FailedPeers::default(),
            settling: Settling::default(),
            last_contact: options.last_contact,
            merge_first: disconnected_for > options.retention,
            next_reconnect: (!options.reconnect_interval.is_zero())
                .then(|| now.elapsed + options.reconnect_interval),
            next_refresh: now.elapsed + options.refresh_interval,
            next_gc: now.elapsed + GC_INTERVAL,
            dials: BTreeMap::new(),
            next_dial: 0,
            outputs: VecDeque::new(),
            counters: Counters {
                states: StateKey::ALL.map(|key| (key, StateCounters::default())).into(),
                ..Default::default()
            },
            members,
            options,
        };

        cluster.drain_membership(now);
        cluster
    }

    /// Loads an entry from before startup without broadcasting it. An expired silence leaves a
    /// tombstone.
    pub fn restore(&mut self, now: Timestamp, entry: Entry) -> Merged {
        self.replica(entry.key).restore(now, entry)
    }

    /// Merges a local change, and broadcasts it if the result is [`Merged::Changed`].
    pub fn set(&mut self, now: Now, entry: Entry) -> Merged {
        let merged = self.replica(entry.key).merge(now.wall, entry.clone());
        if merged == Merged::Changed {
            self.broadcast(now, &entry, Origin::Local);
            self.drain_membership(now);
        }
        merged
    }

    /// Handles a datagram.
    pub fn handle_packet(&mut self, now: Now, from: SocketAddr, packet: &[u8]) {
        self.members.handle_packet(now.elapsed, from, packet);
        self.drain_membership(now);
    }

    /// Runs all timers that are due.
    pub fn handle_timeout(&mut self, now: Now) {
        // A long partition makes the local state as stale as a long downtime does.
        let disconnected_for =
            self.last_contact.map_or(Duration::ZERO, |contact| now.wall.since(contact));
        self.merge_first |= disconnected_for > self.options.retention;

        self.members.handle_timeout(now.elapsed);
        self.drain_membership(now);

        if self.next_gc <= now.elapsed {
            self.next_gc = now.elapsed + GC_INTERVAL;
            for replica in self.states.values_mut() {
                replica.collect_garbage(now.wall);
            }
            self.forget_failed_peers(now);
        }

        if self.next_reconnect.is_some_and(|due| due <= now.elapsed) {
            self.next_reconnect = Some(now.elapsed + self.options.reconnect_interval);
            self.reconnect(now);
        }

        if self.next_refresh <= now.elapsed {
            self.next_refresh = now.elapsed + self.options.refresh_interval;
            if !self.options.peers.is_empty() {
                self.outputs.push_back(Output::Resolve);
            }
        }

        let members = self.members.member_count();
        self.settling.handle_timeout(now.elapsed, members);
        self.drain_membership(now);
    }

    /// When to call [`Self::handle_timeout`] next.
    #[must_use]
    pub fn next_timeout(&self) -> Duration {
        let own = self.next_gc.min(self.next_refresh);
        [self.members.next_timeout(), self.settling.next_timeout(), self.next_reconnect]
            .into_iter()
            .flatten()
            .fold(own, Duration::min)
    }

    /// Returns the next output. After every input, call this until it returns `None`.
    pub fn poll(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// Starts waiting for the number of peers to stabilize, for at most `timeout`
    /// (`--cluster.settle-timeout`). Zero settles immediately.
    pub fn settle(&mut self, now: Now, timeout: Duration) {
        self.settling.start(now.elapsed, timeout, self.options.membership.gossip_interval);
    }

    /// Whether the cluster has settled.
    #[must_use]
    pub fn status(&self) -> Status {
        self.settling.status()
    }

    /// Announces that this node is leaving. See [`Self::has_left`].
    pub fn leave(&mut self, now: Now) {
        self.members.leave(now.elapsed);
        self.drain_membership(now);
    }

    /// Whether the leave announcement has been sent.
    #[must_use]
    pub fn has_left(&self) -> bool {
        self.members.has_left()
    }

    /// The number of peers whose names sort before ours. A notification waits one peer timeout for
    /// each.
    #[must_use]
    pub fn position(&self) -> usize {
        self.members.members().take_while(|node| node.name != *self.members.name()).count()
    }

    #[must_use]
    pub fn members(&self) -> &Membership {
        &self.members
    }

    #[cfg(feature = "internals")]
    #[must_use]
    pub fn state(&self, key: StateKey) -> Option<&Replica> {
        self.states.get(&key)
    }

    /// The time of the last push/pull. Persist it for [`Options::last_contact`].
    #[must_use]
    pub fn last_contact(&self) -> Option<Timestamp> {
        self.last_contact
    }

    /// The number of unreachable peers that are being redialed.
    #[must_use]
    pub fn failed_peers(&self) -> usize {
        self.failed.len()
    }

    #[must_use]
    pub fn counters(&self) -> &Counters {
        &self.counters
    }

    fn replica(&mut self, key: StateKey) -> &mut Replica {
        let (retention, max_state) = (self.options.retention, self.options.max_state);
        self.states.entry(key).or_insert_with(|| Replica::new(key, retention, max_state))
    }

    fn state_counters(&mut self, key: StateKey) -> &mut StateCounters {
        self.counters.states.entry(key).or_default()
    }

    fn dial(&mut self, to: SocketAddr, request: StreamMessage, purpose: Purpose) -> DialId {
        let timeout = self.options.membership.tcp_timeout;
        self.dial_within(to, request, purpose, timeout)
    }

    fn dial_within(
        &mut self,
        to: SocketAddr,
        request: StreamMessage,
        purpose: Purpose,
        timeout: Duration,
    ) -> DialId {
        self.next_dial += 1;
        let id = DialId(self.next_dial);
        let reply = matches!(purpose, Purpose::TcpPing { .. } | Purpose::Exchange { .. });
        self.dials.insert(id, purpose);
        self.outputs.push_back(Output::Dial { id, to, request, reply, timeout });
        id
    }

    /// Processes all outputs of the membership layer.
    fn drain_membership(&mut self, now: Now) {
        while let Some(output) = self.members.poll() {
            match output {
                membership::Output::Packet { to, packet } => {
                    self.outputs.push_back(Output::Packet { to, packet });
                }
                membership::Output::TcpPing { to, ping, timeout } => {
                    let purpose = Purpose::TcpPing { seq: ping.seq };
                    self.dial_within(to, StreamMessage::Ping(ping), purpose, timeout);
                }
                membership::Output::PushPull { to } => self.exchange(to, None),
                membership::Output::User(payload) => self.handle_update(now, payload),
                membership::Output::Event(event) => self.handle_event(now, event),
            }
        }
    }

    fn handle_event(&mut self, now: Now, event: membership::Event) {
        match &event {
            membership::Event::Joined { addr, again, .. } => {
                self.counters.peers_joined += 1;
                self.failed.joined(*addr);
                if *again && self.exchanges_in_flight() < MAX_REJOIN_EXCHANGES {
                    self.exchange(*addr, None);
                }
            }
            membership::Event::Left { name, addr, .. } => {
                self.counters.peers_left += 1;
                if name != self.members.name() {
                    self.failed.failed(*addr, now.elapsed);
                }
                if self.is_alone() {
                    self.members.clear_broadcasts();
                }
            }
            membership::Event::Updated { .. } => self.counters.peers_updated += 1,
            _ => {}
        }
        self.outputs.push_back(Output::Event(event));
    }

    fn exchanges_in_flight(&self) -> usize {
        self.dials.values().filter(|purpose| matches!(purpose, Purpose::Exchange { .. })).count()
    }

    fn is_alone(&self) -> bool {
        self.members.members().all(|node| node.name == *self.members.name())
    }

    fn peer_addrs(&self) -> Vec<SocketAddr> {
        let name: &Arc<str> = self.members.name();
        self.members.members().filter(|node| node.name != *name).map(|node| node.addr).collect()
    }
}
