//! The failure detector: probes of our own, and pings relayed for other nodes.

use std::collections::VecDeque;
use std::mem;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::claim::{Feature, Node, State};
use super::config::Config;
use super::outbox::Outbox;
use super::output::{Event, Output};
use super::roster::Roster;
use super::ticker::Ticker;
use crate::gossip::wire::{Accusation, Ack, IndirectPing, Message, Ping, addr_bytes, socket_addr};

/// How many pings are relayed at a time. Further requests are ignored.
pub(super) const MAX_RELAYS: usize = 1024;

/// What the detector borrows from the state machine for one call.
pub(super) struct Context<'a> {
    pub(super) now: Duration,
    pub(super) own_addr: SocketAddr,
    pub(super) config: &'a Config,
    pub(super) roster: &'a Roster,
    pub(super) outbox: &'a mut Outbox,
    pub(super) rng: &'a mut fastrand::Rng,
}

impl Context<'_> {
    fn send(&mut self, to: SocketAddr, messages: &[Message]) {
        self.outbox.send(to, messages, self.roster, self.config);
    }

    fn ping(&self, node: &str, seq: u32) -> Ping {
        Ping {
            node: node.to_owned(),
            seq,
            source_addr: addr_bytes(self.own_addr.ip()),
            source_port: self.own_addr.port(),
            source_node: self.roster.own_name().to_string(),
        }
    }

    pub(super) fn respond_to_ping(&mut self, from: SocketAddr, ping: &Ping) {
        // A ping for another name is meant for a previous owner of this address.
        if ping.node.is_empty() || *ping.node == **self.roster.own_name() {
            let ack = Ack { payload: Some(Vec::new()), seq: ping.seq };
            self.send(reply_addr(&ping.source_addr, ping.source_port, from), &[Message::Ack(ack)]);
        }
    }
}

/// The return address in a request, or else the source of its packet.
fn reply_addr(ip: &[u8], port: u16, source: SocketAddr) -> SocketAddr {
    socket_addr(ip, port).filter(|_| port != 0).unwrap_or(source)
}

/// Picks up to `count` of `nodes`, in random order.
pub(super) fn sample<'a>(
    rng: &mut fastrand::Rng,
    nodes: impl Iterator<Item = &'a Node>,
    count: usize,
) -> Vec<&'a Node> {
    let mut nodes: Vec<&Node> = nodes.collect();
    rng.shuffle(&mut nodes);
    nodes.truncate(count);
    nodes
}

#[derive(Debug)]
struct Probe {
    /// The target as it was when the probe began, so that a later refutation outranks a failure.
    target: Node,
    seq: u32,
    started: Duration,
    phase: Phase,
    /// When the phase ends.
    deadline: Duration,
    /// How much worse our health score gets if the probe fails. Each expected nack that arrives
    /// shows that our own network works.
    penalty: u32,
    acked_over_tcp: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Waiting for the ack of the direct ping.
    Direct,
    /// Waiting for an ack through other nodes or over TCP.
    Indirect,
    /// The process was paused past the deadline, so an ack may be waiting in the socket.
    Overtime,
}

/// A ping that was sent on behalf of another node.
#[derive(Debug)]
struct Relay {
    seq: u32,
    requester: SocketAddr,
    requester_seq: u32,
    wants_nack: bool,
    deadline: Duration,
}

#[derive(Debug)]
pub(super) struct Detector {
    ticker: Ticker,
    /// A tick has passed, and its probe waits for the running one to end.
    probe_is_due: bool,
    /// The members that have not been probed in this round.
    round: Vec<Arc<str>>,
    probe: Option<Probe>,
    /// In order of their deadlines.
    relays: VecDeque<Relay>,
    last_seq: u32,
    /// Lifeguard's local health. The higher it is, the more likely that a failed probe is this
    /// node's own fault, and the longer a probe may take.
    health_score: u32,
}

impl Detector {
    pub(super) fn new(ticker: Ticker) -> Self {
        Self {
            ticker,
            probe_is_due: false,
            round: Vec::new(),
            probe: None,
            relays: VecDeque::new(),
            last_seq: 0,
            health_score: 0,
        }
    }

    pub(super) fn health_score(&self) -> u32 {
        self.health_score
    }

    pub(super) fn penalize(&mut self, penalty: u32, config: &Config) {
        self.health_score = self.health_score.saturating_add(penalty).min(config.max_health_score);
    }

    fn reward(&mut self) {
        self.health_score = self.health_score.saturating_sub(1);
    }

    fn next_seq(&mut self) -> u32 {
        self.last_seq = self.last_seq.wrapping_add(1);
        self.last_seq
    }

    pub(super) fn next_timeout(&self) -> Option<Duration> {
        let probe = self.probe.as_ref().map(|probe| probe.deadline);
        let relay = self.relays.front().map(|relay| relay.deadline);
        [self.ticker.next(), probe, relay].into_iter().flatten().min()
    }

    /// Does the work that is due. Returns a suspicion if a probe has failed.
    pub(super) fn handle_timeout(&mut self, cx: &mut Context<'_>) -> Option<Accusation> {
        let now = cx.now;
        while let Some(relay) = self.relays.pop_front_if(|relay| relay.deadline <= now) {
            if relay.wants_nack {
                cx.send(relay.requester, &[Message::Nack(relay.requester_seq)]);
            }
        }
        let overdue = self.probe.take_if(|probe| probe.deadline <= now);
        let suspicion = overdue.and_then(|probe| self.advance(cx, probe));
        self.probe_is_due |= self.ticker.tick(now, cx.config.probe_interval);
        if self.probe.is_none() && mem::take(&mut self.probe_is_due) {
            self.probe = self.next_target(cx).map(|target| self.begin(cx, target));
        }
        suspicion
    }

    fn next_target(&mut self, cx: &mut Context<'_>) -> Option<Node> {
        let member = |name: &str| cx.roster.get(name).filter(|node| node.state.is_member());
        while self.round.pop_if(|name| member(name).is_none()).is_some() {}
        if self.round.is_empty() {
            self.round.extend(cx.roster.other_members().map(|node| Arc::clone(&node.name)));
            cx.rng.shuffle(&mut self.round);
        }
        member(&self.round.pop()?).cloned()
    }

    /// How long a whole probe may take.
    fn time_limit(&self, config: &Config) -> Duration {
        config.probe_interval.saturating_mul(self.health_score.saturating_add(1))
    }

    fn begin(&mut self, cx: &mut Context<'_>, target: Node) -> Probe {
        let seq = self.next_seq();
        let mut messages = vec![Message::Ping(cx.ping(&target.name, seq))];
        if target.state == State::Suspect {
            // Lifeguard's buddy system: a suspect can only refute what it has been told.
            messages.push(Message::Suspect(suspicion_of(&target, cx)));
        }
        cx.send(target.addr, &messages);
        Probe {
            target,
            seq,
            started: cx.now,
            phase: Phase::Direct,
            deadline: cx.now + cx.config.probe_timeout.min(self.time_limit(cx.config)),
            penalty: 1,
            acked_over_tcp: false,
        }
    }

    /// Moves a probe whose deadline has passed to its next phase, or ends it.
    fn advance(&mut self, cx: &mut Context<'_>, mut probe: Probe) -> Option<Accusation> {
        let remaining = self.time_limit(cx.config).saturating_sub(cx.config.probe_timeout);
        let was_paused = cx.now > probe.deadline + cx.config.probe_timeout;
        if probe.phase == Phase::Direct && !remaining.is_zero() {
            probe.penalty = ping_indirectly(cx, &probe, remaining).max(1);
            self.probe =
                Some(Probe { phase: Phase::Indirect, deadline: cx.now + remaining, ..probe });
        } else if probe.phase != Phase::Overtime && was_paused {
            let deadline = cx.now + cx.config.probe_timeout;
            self.probe = Some(Probe { phase: Phase::Overtime, deadline, ..probe });
        } else if probe.acked_over_tcp {
            self.reward();
            cx.outbox.report(Event::OnlyTcp { name: probe.target.name });
        } else {
            self.penalize(probe.penalty, cx.config);
            cx.outbox.counters.probes_failed += 1;
            return Some(suspicion_of(&probe.target, cx));
        }
        None
    }

    pub(super) fn handle_ack(&mut self, cx: &mut Context<'_>, seq: u32) {
        if let Some(probe) = self.probe.take_if(|probe| probe.seq == seq) {
            self.reward();
            if probe.phase == Phase::Direct && cx.now <= probe.deadline {
                let after = cx.now.saturating_sub(probe.started);
                cx.outbox.report(Event::Acked { name: probe.target.name, after });
            }
        } else if let Some(index) = self.relays.iter().position(|relay| relay.seq == seq)
            && let Some(relay) = self.relays.remove(index)
        {
            let ack = Ack { payload: None, seq: relay.requester_seq };
            cx.send(relay.requester, &[Message::Ack(ack)]);
        }
    }

    pub(super) fn handle_nack(&mut self, seq: u32) {
        if let Some(probe) = self.probe.as_mut().filter(|probe| probe.seq == seq) {
            probe.penalty = probe.penalty.saturating_sub(1);
        }
    }

    /// The probe keeps running, to find out whether UDP works too.
    pub(super) fn handle_tcp_ack(&mut self, seq: u32) {
        if let Some(probe) = self.probe.as_mut().filter(|probe| probe.seq == seq) {
            probe.acked_over_tcp = true;
        }
    }

    pub(super) fn relay(&mut self, cx: &mut Context<'_>, from: SocketAddr, request: &IndirectPing) {
        let port = if request.port == 0 { cx.own_addr.port() } else { request.port };
        if let Some(target) = socket_addr(&request.target, port)
            && self.relays.len() < MAX_RELAYS
        {
            let seq = self.next_seq();
            self.relays.push_back(Relay {
                seq,
                requester: reply_addr(&request.source_addr, request.source_port, from),
                requester_seq: request.seq,
                wants_nack: request.nack,
                deadline: cx.now + cx.config.probe_timeout,
            });
            cx.send(target, &[Message::Ping(cx.ping(&request.node, seq))]);
        }
    }
}

fn suspicion_of(target: &Node, cx: &Context<'_>) -> Accusation {
    let from = cx.roster.own_name().to_string();
    Accusation { from, incarnation: target.incarnation, node: target.name.to_string() }
}

/// Tries the other paths to the target. Returns how many nacks to expect if it is down.
fn ping_indirectly(cx: &mut Context<'_>, probe: &Probe, timeout: Duration) -> u32 {
    let target = &probe.target;
    let ping = cx.ping(&target.name, probe.seq);
    let candidates = cx.roster.healthy_peers().filter(|node| node.name != target.name);
    let mut nacks = 0;
    for relay in sample(cx.rng, candidates, cx.config.indirect_checks) {
        let Ping { node, seq, source_addr, source_port, source_node } = ping.clone();
        let request = IndirectPing {
            nack: relay.supports(Feature::Nack),
            node,
            port: target.addr.port(),
            seq,
            source_addr,
            source_port,
            source_node,
            target: target.ip_bytes.clone(),
        };
        nacks += u32::from(request.nack);
        cx.send(relay.addr, &[Message::IndirectPing(request)]);
    }
    if target.supports(Feature::TcpPing) {
        cx.outbox.outputs.push_back(Output::TcpPing { to: target.addr, ping, timeout });
    }
    nacks
}
