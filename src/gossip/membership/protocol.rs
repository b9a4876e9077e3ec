//! The state machine: turns packets and timeouts into claims, and applies them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::claim::{Claim, Node, Precedence, State};
use super::config::Config;
use super::detector::{Context, Detector, sample};
use super::outbox::Outbox;
use super::output::{Counters, Event, Output};
use super::roster::Roster;
use super::ticker::Ticker;
use crate::gossip::wire::{
    Accusation, Alive, Message, NodeState, VERSIONS, WireError, addr_bytes, decode_packet,
};

/// With more peers than this, an announcement is only gossiped.
const MAX_ANNOUNCE_PEERS: usize = 64;
/// With this many payloads queued, an announcement is only gossiped, so that a burst is batched.
const MAX_ANNOUNCE_BACKLOG: usize = 32;

/// One node's view of the cluster.
///
/// It does no I/O and has no clock: `now` is the time since startup. After each input, call
/// [`Self::poll`] until it returns `None`. The same seed and inputs give the same outputs.
#[derive(Debug)]
pub struct Membership {
    config: Config,
    addr: SocketAddr,
    rng: fastrand::Rng,
    roster: Roster,
    detector: Detector,
    outbox: Outbox,
    gossip_ticker: Ticker,
    push_pull_ticker: Ticker,
}

impl Membership {
    /// Creates a cluster of one. Other nodes reach it at `addr`.
    #[must_use]
    pub fn new(
        config: Config,
        name: &str,
        addr: SocketAddr,
        mut rng: fastrand::Rng,
        now: Duration,
    ) -> Self {
        let node = Node {
            name: name.into(),
            addr,
            state: State::Alive,
            incarnation: 1,
            meta: Vec::new(),
            ip_bytes: addr_bytes(addr.ip()),
            versions: VERSIONS.to_vec(),
        };

        let mut membership = Self {
            roster: Roster::new(Arc::clone(&node.name)),
            detector: Detector::new(Ticker::new(now, config.probe_interval, &mut rng)),
            outbox: Outbox::default(),
            gossip_ticker: Ticker::new(now, config.gossip_interval, &mut rng),
            push_pull_ticker: Ticker::new(now, config.push_pull_interval, &mut rng),
            config,
            addr,
            rng,
        };

        membership.outbox.counters.alive_messages.insert(Arc::clone(&node.name), 1);
        membership.accept(now, Claim::alive(node));
        membership
    }

    /// Handles a UDP packet.
    pub fn handle_packet(&mut self, now: Duration, from: SocketAddr, packet: &[u8]) {
        let decoded = match decode_packet(packet, &self.config.label) {
            Ok(decoded) => decoded,
            Err(err) => return self.reject_packet(from, &err),
        };
        for err in &decoded.errors {
            self.reject_packet(from, err);
        }

        for message in decoded.messages {
            let (detector, mut cx) = self.detector(now);
            match message {
                Message::Ping(ping) => cx.respond_to_ping(from, &ping),
                Message::IndirectPing(request) => detector.relay(&mut cx, from, &request),
                Message::Ack(ack) => detector.handle_ack(&mut cx, ack.seq),
                Message::Nack(seq) => detector.handle_nack(seq),
                Message::Alive(alive) => self.handle_description(now, &alive, Some(State::Alive)),
                Message::Suspect(accusation) => {
                    self.handle_accusation(now, State::Suspect, &accusation)
                }
                Message::Dead(accusation) => {
                    // In memberlist, a node announces that it leaves by declaring itself dead.
                    let state =
                        if accusation.from == accusation.node { State::Left } else { State::Dead };
                    self.handle_accusation(now, state, &accusation);
                }
                Message::User(payload) => self.outbox.outputs.push_back(Output::User(payload)),
            }
        }
    }

    /// Merges the node list of a push/pull.
    pub fn merge(&mut self, now: Duration, nodes: &[NodeState]) {
        for node in nodes {
            self.handle_description(now, &node.alive, State::from_wire(node.state));
        }
    }

    /// Handles the response to an [`Output::TcpPing`].
    pub fn handle_tcp_ack(&mut self, seq: u32) {
        self.detector.handle_tcp_ack(seq);
    }

    /// Does all work that is due.
    pub fn handle_timeout(&mut self, now: Duration) {
        let (detector, mut cx) = self.detector(now);
        if let Some(suspicion) = detector.handle_timeout(&mut cx) {
            self.handle_accusation(now, State::Suspect, &suspicion);
        }

        while let Some(node) = self.roster.pop_expired(now) {
            if node.state == State::Suspect {
                self.accept(
                    now,
                    Claim::accusing(&node, State::Dead, node.incarnation, self.name()),
                );
            } else {
                self.roster.forget(&node.name);
                self.outbox.forget(&node.name);
            }
        }

        if self.gossip_ticker.tick(now, self.config.gossip_interval) && self.outbox.has_gossip() {
            let targets = self.roster.gossip_targets(now, &self.config);
            for target in sample(&mut self.rng, targets, self.config.gossip_nodes) {
                self.outbox.send(target.addr, &[], &self.roster, &self.config);
            }
        }

        if self.push_pull_ticker.tick(now, self.push_pull_interval()) && !self.is_leaving() {
            let peer = sample(&mut self.rng, self.roster.healthy_peers(), 1).pop();
            self.outbox.outputs.extend(peer.map(|peer| Output::PushPull { to: peer.addr }));
        }
    }

    /// When to call [`Self::handle_timeout`] next.
    #[must_use]
    pub fn next_timeout(&self) -> Option<Duration> {
        let timeouts = [
            self.detector.next_timeout(),
            self.roster.next_expiry(),
            self.gossip_ticker.next(),
            self.push_pull_ticker.next(),
        ];
        timeouts.into_iter().flatten().min()
    }

    /// Takes the next output.
    pub fn poll(&mut self) -> Option<Output> {
        self.outbox.outputs.pop_front()
    }

    /// Queues a payload for gossip. If the queue is full, the payload sent most often is dropped.
    pub fn broadcast(&mut self, payload: Bytes) {
        self.outbox.queue_payload(payload);
    }

    /// Like [`Self::broadcast`], but also sends the payload to every peer at once, unless the
    /// cluster or the queue is large.
    pub fn announce(&mut self, payload: Bytes) {
        if self.user_queue().0 < MAX_ANNOUNCE_BACKLOG
            && self.roster.other_members().count() <= MAX_ANNOUNCE_PEERS
        {
            for peer in self.roster.other_members() {
                self.outbox.send_payload(peer, payload.clone(), &self.config);
            }
        }
        self.broadcast(payload);
    }

    /// Discards the queued payloads.
    pub fn clear_broadcasts(&mut self) {
        self.outbox.clear_payloads();
    }

    /// Starts to tell the cluster that this node is leaving.
    pub fn leave(&mut self, now: Duration) {
        if let Some(own) = self.node(self.name()).filter(|own| own.state.is_member()) {
            self.accept(now, Claim::accusing(own, State::Left, own.incarnation, &own.name));
        }
    }

    /// Whether the departure has been gossiped in full, or there is no peer to tell.
    #[must_use]
    pub fn has_left(&self) -> bool {
        self.is_leaving() && (!self.outbox.has_claim_about(self.name()) || self.member_count() == 0)
    }

    /// The members in name order. Includes suspects, and this node until it leaves.
    pub fn members(&self) -> impl Iterator<Item = &Node> {
        self.roster.members()
    }

    /// The number of [`Self::members`].
    #[must_use]
    pub fn member_count(&self) -> usize {
        self.members().count()
    }

    /// Looks up a node, which may be dead or have left.
    #[must_use]
    pub fn node(&self, name: &str) -> Option<&Node> {
        self.roster.get(name)
    }

    /// Every remembered node, for a push/pull.
    #[must_use]
    pub fn node_states(&self) -> Vec<NodeState> {
        self.roster.nodes().map(Node::to_wire).collect()
    }

    /// This node's name.
    #[must_use]
    pub fn name(&self) -> &Arc<str> {
        self.roster.own_name()
    }

    /// This node's advertised address.
    #[must_use]
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// Lifeguard's local health score. 0 is healthy.
    #[must_use]
    pub fn health_score(&self) -> u32 {
        self.detector.health_score()
    }

    /// Totals since startup.
    #[must_use]
    pub fn counters(&self) -> &Counters {
        &self.outbox.counters
    }

    /// How many payloads are queued, and how many were dropped because the queue was full.
    #[must_use]
    pub fn user_queue(&self) -> (usize, u64) {
        self.outbox.payload_counts()
    }

    fn is_leaving(&self) -> bool {
        self.node(self.name()).is_some_and(|own| own.state == State::Left)
    }

    /// The full state grows with the cluster, so each doubling beyond 32 nodes adds an interval.
    fn push_pull_interval(&self) -> Duration {
        let doublings = self.roster.len().div_ceil(32).next_power_of_two().ilog2();
        self.config.push_pull_interval.saturating_mul(doublings + 1)
    }

    fn detector(&mut self, now: Duration) -> (&mut Detector, Context<'_>) {
        let Self { config, addr, rng, roster, detector, outbox, .. } = self;
        (detector, Context { now, own_addr: *addr, config, roster, outbox, rng })
    }

    fn reject_packet(&mut self, from: SocketAddr, err: &WireError) {
        self.outbox.counters.packets_rejected += 1;
        tracing::debug!(component = "cluster", %from, %err, "rejected a gossip packet");
    }

    /// Handles an alive message or an entry of a push/pull. `state` is `None` if it is unknown.
    fn handle_description(&mut self, now: Duration, alive: &Alive, state: Option<State>) {
        let has_space =
            self.roster.len() < self.config.max_nodes || self.node(&alive.node).is_some();
        let node = Node::from_wire(alive, self.addr.port()).filter(|_| has_space);
        let Some((node, state)) = node.zip(state) else {
            self.outbox.counters.nodes_rejected += 1;
            return;
        };
        let (state, from) = match state {
            State::Alive => {
                *self.outbox.counters.alive_messages.entry(Arc::clone(&node.name)).or_default() +=
                    1;
                return self.consider(now, Claim::alive(node));
            }
            // The peer may have been on the other side of a partition, so let the node refute.
            State::Suspect | State::Dead => (State::Suspect, self.name().to_string()),
            State::Left => (State::Left, alive.node.clone()),
        };
        let accusation =
            Accusation { from, incarnation: node.incarnation, node: alive.node.clone() };
        self.handle_accusation(now, state, &accusation);
    }

    fn handle_accusation(&mut self, now: Duration, state: State, accusation: &Accusation) {
        if let Some(known) = self.node(&accusation.node) {
            self.consider(
                now,
                Claim::accusing(known, state, accusation.incarnation, &accusation.from),
            );
        }
    }

    /// Decides what to do with a claim.
    fn consider(&mut self, now: Duration, claim: Claim) {
        let Some(known) = self.roster.get(&claim.node.name) else { return self.accept(now, claim) };
        let is_own = known.name == *self.name();
        match claim.precedence_over(known) {
            _ if is_own && self.is_leaving() => {}
            Precedence::Older => {}
            Precedence::Conflict => {
                self.outbox.counters.name_conflicts += 1;
                let Node { name, addr: other, .. } = claim.node;
                self.outbox.report(Event::Conflict { name, known: known.addr, other });
            }
            // Only this node knows the truth about itself.
            Precedence::Same | Precedence::Newer if is_own => {
                if claim.node.to_wire() != known.to_wire() {
                    // Only a higher incarnation overrides the claim on the other peers.
                    let incarnation = claim.node.incarnation.saturating_add(1);
                    self.accept(now, Claim::alive(Node { incarnation, ..known.clone() }));
                    self.detector.penalize(1, &self.config);
                    self.outbox
                        .report(Event::Refuted { accusation: claim.node.state, incarnation });
                }
            }
            Precedence::Same => {
                if self.roster.confirm(now, &claim) {
                    self.outbox.queue_claim(&claim);
                }
            }
            Precedence::Newer => self.accept(now, claim),
        }
    }

    /// Records a claim, gossips it, and reports what it changed.
    fn accept(&mut self, now: Duration, claim: Claim) {
        self.outbox.queue_claim(&claim);
        let previous = self.roster.insert(now, claim.clone(), &self.config);
        let Claim { node: Node { name, addr, state, meta, .. }, from } = claim;
        let event = match (state, previous) {
            (State::Alive, Some(previous)) if previous.state.is_member() => {
                (previous.meta != meta).then_some(Event::Updated { name })
            }
            (State::Alive, previous) => {
                Some(Event::Joined { name, addr, again: previous.is_some() })
            }
            (State::Suspect, _) => Some(Event::Suspected { name, from }),
            (State::Dead | State::Left, _) => {
                Some(Event::Left { name, addr, gracefully: state == State::Left })
            }
        };
        self.outbox.outputs.extend(event.map(Output::Event));
    }
}
