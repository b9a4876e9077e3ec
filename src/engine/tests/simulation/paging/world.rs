//! One random run: a rule engine, up to three peers, their network, users and receivers.

use std::collections::BTreeMap;

use super::super::alertmanager::Alertmanager;
use super::super::notifier::{Downtime, Notifier, name};
use super::super::rule_engine::{RuleEngine, alert};
use super::super::{ALERTS, NAMES};
use super::observation::{Message, Mute, Observation, Recording};
use super::setup::{
    INHIBITIONS, RECEIVERS, ROUTES, STEP, alert_index, definition, integration_index, selector,
};
use crate::engine::tests::sim::{Answer, START, Sim, secs};
use crate::engine::tests::stages::silence;
use crate::engine::{Cluster, DeliveryInput, Input, alert_hash};
use crate::model::{ACKNOWLEDGEMENT, LogEntry, LogKey, NotifiedBy, Silence, Timestamp};

const CHAOS_SECONDS: u64 = 55 * 60;
const CALM_SECONDS: u64 = 12 * 60;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Setup {
    Standalone,
    ClusterOfThree,
    /// One of three peers is an Alertmanager.
    MixedCluster,
}

enum Program {
    Tocsin(Box<Sim>),
    Alertmanager(Box<Alertmanager>),
}

struct Node {
    program: Program,
    down: Option<(Downtime, Timestamp)>,
    /// When a tocsin replaces it and reads its state files.
    cutover_at: Option<Timestamp>,
    /// When it last got a plan or a mute.
    stored_at: Timestamp,
    /// What it has been sent, so that a full exchange of state costs little.
    mutes: BTreeMap<usize, Mute>,
    entries: BTreeMap<LogKey, Timestamp>,
}

impl Node {
    fn new(program: Program) -> Self {
        Self {
            program,
            down: None,
            cutover_at: None,
            stored_at: START,
            mutes: BTreeMap::new(),
            entries: BTreeMap::new(),
        }
    }

    fn notifier(&mut self) -> &mut dyn Notifier {
        match &mut self.program {
            Program::Tocsin(sim) => &mut **sim,
            Program::Alertmanager(alertmanager) => &mut **alertmanager,
        }
    }

    fn is_tocsin(&self) -> bool {
        matches!(self.program, Program::Tocsin(_))
    }

    fn state(&mut self) -> Vec<Gossip> {
        let entries =
            self.notifier().log().into_iter().map(|(key, entry)| Gossip::Entry(key, entry));
        entries.chain(self.mutes.values().cloned().map(Gossip::Mute)).collect()
    }
}

#[derive(Clone)]
enum Gossip {
    Entry(LogKey, LogEntry),
    Mute(Mute),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Network {
    Whole,
    /// Loses a third of the messages and delays the others by up to a minute.
    Lossy,
    /// Cuts this peer off.
    Partitioned(usize),
}

pub(super) struct World {
    rng: fastrand::Rng,
    now: Timestamp,
    nodes: Vec<Node>,
    network: Network,
    /// Gossip on its way, with its arrival time and its recipient.
    in_transit: Vec<(Timestamp, usize, Gossip)>,
    rule_engine: RuleEngine,
    fires: [bool; ALERTS],
    /// When each flapping alert changes back.
    flaps: [Option<Timestamp>; ALERTS],
    answers: BTreeMap<&'static str, Answer>,
    mutes: usize,
    hashes: [u64; ALERTS],
    recording: Recording,
}

impl World {
    /// Returns the recording of a run, and its end.
    pub(super) fn run(setup: Setup, seed: u64) -> (Recording, Timestamp) {
        let mut world = Self::new(setup, seed);
        while world.now < START + secs(CHAOS_SECONDS) {
            world.disturb();
            world.step();
        }
        world.network = Network::Whole;
        RECEIVERS.into_iter().for_each(|name| world.respond(name, Answer::Ok));
        (0..CALM_SECONDS / STEP).for_each(|_| world.step());
        (world.recording, world.now)
    }

    fn new(setup: Setup, seed: u64) -> Self {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut world = Self {
            fires: std::array::from_fn(|_| rng.bool()),
            rng,
            now: START,
            nodes: Vec::new(),
            network: Network::Whole,
            in_transit: Vec::new(),
            rule_engine: RuleEngine::default(),
            flaps: [None; ALERTS],
            answers: BTreeMap::new(),
            mutes: 0,
            hashes: std::array::from_fn(|index| {
                alert_hash(&alert(index, START, START, START).labels)
            }),
            recording: Vec::new(),
        };
        let is_migrated = world.rng.u8(..3) == 0;
        let stays = (setup == Setup::MixedCluster).then(|| world.rng.usize(..3));
        for index in 0..if setup == Setup::Standalone { 1 } else { 3 } {
            let alertmanager = Alertmanager::new(START, definition(), index as u32);
            let mut node = Node::new(Program::Alertmanager(Box::new(alertmanager)));
            let delay = if is_migrated { world.seconds(200..1200) } else { 0 };
            node.cutover_at = (stays != Some(index)).then_some(START + secs(delay));
            world.nodes.push(node);
        }
        world.recover();
        world
    }

    /// A random number of seconds that is a whole number of steps.
    fn seconds(&mut self, range: std::ops::Range<u64>) -> u64 {
        self.rng.u64(range) / STEP * STEP
    }

    fn later(&mut self, range: std::ops::Range<u64>) -> Timestamp {
        self.now + secs(self.seconds(range))
    }

    fn observe(&mut self, observation: Observation) {
        self.recording.push((self.now, observation));
    }

    fn running(&self) -> Vec<usize> {
        (0..self.nodes.len()).filter(|index| self.nodes[*index].down.is_none()).collect()
    }

    /// Does at most one random thing.
    fn disturb(&mut self) {
        let (alert, peer) = (self.rng.usize(..ALERTS), self.rng.usize(..self.nodes.len()));
        let receiver = RECEIVERS[[1, 1, 1, 0, 2, 3, 4, 5][self.rng.usize(..8)]];
        match self.rng.u32(..400) {
            0..22 => self.fires[alert] ^= true,
            22..30 => {
                self.fires[alert] ^= true;
                self.flaps[alert] = Some(self.later(30..130));
            }
            30..37 => self.mute(peer, alert, false),
            37..46 => self.mute(peer, alert, true),
            46..52 => self.expire(peer),
            52..56 => {
                let answers = [Answer::Retry, Answer::Refuse, Answer::Lost, Answer::Never];
                let answer = answers[self.rng.usize(..4)];
                self.respond(receiver, answer);
            }
            56..66 => self.respond(receiver, Answer::Ok),
            66..69 => {
                let how = [Downtime::Stop, Downtime::Kill, Downtime::Frozen][self.rng.usize(..3)];
                let range = if self.rng.u8(..4) == 0 { 600..1800 } else { 20..300 };
                let until = self.later(range);
                self.stop(peer, how, until);
            }
            69 if self.nodes.len() > 1 && self.nodes[peer].is_tocsin() => self.start_empty(peer),
            70 => self.rule_engine = RuleEngine::starting(self.later(20..600)),
            71 => self.rule_engine.down_until = Some(self.later(20..600)),
            72..74 => self.network = Network::Lossy,
            74..76 => self.network = Network::Partitioned(peer),
            76..83 => self.network = Network::Whole,
            _ => {}
        }
    }

    fn mute(&mut self, peer: usize, alert: usize, is_acknowledgement: bool) {
        let node = &self.nodes[peer];
        if node.down.is_some() || (is_acknowledgement && !node.is_tocsin()) {
            return;
        }
        let alerts =
            if self.rng.u8(..4) == 0 { ROUTES[alert % 3].alerts.to_vec() } else { vec![alert] };
        self.mutes += 1;
        let (id, starts_at, ends_at) = (self.mutes, self.now, self.later(30..1200));
        self.publish(peer, Mute { id, alerts, starts_at, ends_at, is_acknowledgement });
    }

    fn expire(&mut self, peer: usize) {
        let node = &self.nodes[peer];
        let mut mutes = node.mutes.values().filter(|_| node.down.is_none());
        if let Some(mute) = mutes.rfind(|mute| mute.starts_at < self.now && self.now < mute.ends_at)
        {
            self.publish(peer, Mute { ends_at: self.now, ..mute.clone() });
        }
    }

    fn publish(&mut self, peer: usize, mute: Mute) {
        self.receive(peer, Gossip::Mute(mute.clone()));
        self.broadcast(peer, &Gossip::Mute(mute));
    }

    fn respond(&mut self, name: &'static str, answer: Answer) {
        self.answers.insert(name, answer);
        self.nodes.iter_mut().for_each(|node| node.notifier().set_response(name, answer));
        self.observe(Observation::Receiver { name, works: answer == Answer::Ok });
    }

    fn stop(&mut self, peer: usize, how: Downtime, until: Timestamp) {
        let node = &mut self.nodes[peer];
        if node.down.is_none() {
            // The server waits until these are durable, and the simulated journal does not.
            if let Program::Tocsin(sim) = &mut node.program
                && node.stored_at == self.now
            {
                sim.checkpoint();
            }
            node.notifier().go_down(how);
            node.down = Some((how, until));
            self.observe(Observation::Stopped { peer });
        }
    }

    /// Replaces a peer with a tocsin that has no data, apart from an Alertmanager's state files.
    fn start_empty(&mut self, peer: usize) {
        let node = &mut self.nodes[peer];
        let files = if node.is_tocsin() { Vec::new() } else { node.state() };
        let cluster = Cluster { position: peer as u32, settled: false };
        let mut sim = Sim::starting(definition(), cluster, self.now);
        self.answers.iter().for_each(|(name, answer)| sim.set_response(name, *answer));
        self.nodes[peer] =
            Node { stored_at: self.now, ..Node::new(Program::Tocsin(Box::new(sim))) };
        self.observe(Observation::Started { peer, is_empty: true });
        files.into_iter().for_each(|gossip| self.receive(peer, gossip));
        self.join(peer);
    }

    fn recover(&mut self) {
        for peer in 0..self.nodes.len() {
            let (node, now) = (&mut self.nodes[peer], self.now);
            if node.cutover_at.is_some_and(|at| at <= now) {
                self.start_empty(peer);
            } else if let Some((how, _)) = node.down.take_if(|(_, until)| *until <= now) {
                node.notifier().come_up(how, now);
                node.entries.clear();
                if node.is_tocsin() {
                    self.observe(Observation::Started { peer, is_empty: false });
                }
                self.join(peer);
            }
        }
    }

    fn join(&mut self, peer: usize) {
        self.running().into_iter().for_each(|other| self.exchange(peer, other));
        self.nodes[peer].notifier().settle();
    }

    fn is_connected(&self, one: usize, other: usize) -> bool {
        one != other && ![one, other].map(Network::Partitioned).contains(&self.network)
    }

    /// A push/pull, which uses TCP and loses nothing.
    fn exchange(&mut self, one: usize, other: usize) {
        if self.is_connected(one, other) {
            for (from, to) in [(other, one), (one, other)] {
                self.nodes[from].state().into_iter().for_each(|gossip| self.receive(to, gossip));
            }
        }
    }

    fn broadcast(&mut self, from: usize, gossip: &Gossip) {
        for to in 0..self.nodes.len() {
            let is_lossy = self.network == Network::Lossy;
            if self.is_connected(from, to) && !(is_lossy && self.rng.u8(..3) == 0) {
                let at = if is_lossy { self.later(0..70) } else { self.now };
                self.in_transit.push((at, to, gossip.clone()));
            }
        }
    }

    fn receive(&mut self, peer: usize, gossip: Gossip) {
        let node = &mut self.nodes[peer];
        let observation = match gossip {
            // A later version of a mute only ever ends earlier.
            Gossip::Mute(mute) => {
                if node.mutes.get(&mute.id).is_some_and(|known| known.ends_at <= mute.ends_at) {
                    return;
                }
                node.mutes.insert(mute.id, mute.clone());
                node.stored_at = self.now;
                if let Program::Tocsin(sim) = &mut node.program {
                    let silence = Box::new(as_silence(&mute));
                    let event = DeliveryInput::PeerSilence { silence, expires_at: Timestamp::MAX };
                    sim.handle(Input::Delivery(event));
                }
                Observation::Muted { peer, mute }
            }
            Gossip::Entry(key, entry) => {
                let known_at = node.entries.entry(key.clone()).or_default();
                if *known_at >= entry.timestamp {
                    return;
                }
                *known_at = entry.timestamp;
                let listed = |hashes: &[u64]| {
                    (0..ALERTS).filter(|alert| hashes.contains(&self.hashes[*alert])).collect()
                };
                let message = Message {
                    at: entry.timestamp,
                    integration: integration_index(&key.integration.to_string()),
                    firing: listed(&entry.firing),
                    resolved: listed(&entry.resolved),
                };
                node.notifier().merge_entry(key, LogEntry { by: NotifiedBy::Peer, ..entry });
                Observation::Logged { peer, entry: message }
            }
        };
        self.observe(observation);
        self.collect();
    }

    fn step(&mut self) {
        self.evaluate();
        self.deliver_gossip();
        self.now = self.now + secs(STEP);
        for peer in self.running() {
            let node = &mut self.nodes[peer];
            if let Program::Alertmanager(alertmanager) = &mut node.program {
                alertmanager.muted = muted_at(alertmanager, &node.mutes, self.now - secs(STEP));
            }
            node.notifier().advance(self.now);
        }
        self.collect();
        self.deliver_gossip();
        self.recover();
        let running = self.running();
        if self.now.since(START).as_secs().is_multiple_of(60) && running.len() > 1 {
            let one = self.rng.usize(..running.len());
            self.exchange(running[one], running[(one + 1) % running.len()]);
        }
    }

    /// Observes the notifications that were sent, and broadcasts their log entries.
    fn collect(&mut self) {
        let first = self.recording.len();
        for peer in 0..self.nodes.len() {
            for sent in self.nodes[peer].notifier().messages() {
                let listed = |fires: bool| {
                    let names = sent.alerts.iter().filter(|(_, state)| *state == fires);
                    let mut alerts: Vec<usize> = names.map(|(name, _)| alert_index(name)).collect();
                    alerts.sort_unstable();
                    alerts
                };
                let (at, integration) = (sent.at, integration_index(&sent.to));
                let message =
                    Message { at, integration, firing: listed(true), resolved: listed(false) };
                let is_confirmed = sent.is_confirmed;
                self.recording.push((at, Observation::Notified { peer, message, is_confirmed }));
            }
            for (key, entry) in self.nodes[peer].notifier().gossip() {
                self.nodes[peer].entries.insert(key.clone(), entry.timestamp);
                self.broadcast(peer, &Gossip::Entry(key, entry));
            }
        }
        self.recording[first..].sort_by_key(|(at, _)| *at);
    }

    fn deliver_gossip(&mut self) {
        let now = self.now;
        let arrived: Vec<_> = self.in_transit.extract_if(.., |(at, ..)| *at <= now).collect();
        for (_, peer, gossip) in arrived {
            if self.nodes[peer].down.is_none() {
                self.receive(peer, gossip);
            }
        }
    }

    /// The rule engine evaluates its two groups alternately, each once a minute.
    fn evaluate(&mut self) {
        let now = self.now;
        for (fires, flap) in self.fires.iter_mut().zip(&mut self.flaps) {
            *fires ^= flap.take_if(|at| *at <= now).is_some();
        }
        let group = match now.since(START).as_secs() % 60 {
            0 => 0,
            40 => 1,
            _ => return,
        };
        if self.rule_engine.down_until.is_some_and(|until| until > now) {
            return;
        }
        let batch = self.rule_engine.evaluate(group, &self.fires, secs(240), now);
        for peer in self.running() {
            for pushed in &batch {
                let (alert, starts_at, ends_at) =
                    (alert_index(&name(pushed)), pushed.starts_at, pushed.ends_at);
                self.observe(Observation::Pushed { peer, alert, starts_at, ends_at });
            }
            self.nodes[peer].notifier().push(batch.clone());
            self.collect();
        }
    }
}

fn as_silence(mute: &Mute) -> Silence {
    let annotation = (ACKNOWLEDGEMENT.to_owned(), mute.is_acknowledgement.to_string());
    Silence {
        id: mute.id.to_string().into(),
        starts_at: mute.starts_at,
        ends_at: mute.ends_at,
        // The version that ends earlier wins.
        updated_at: START - mute.ends_at.since(mute.starts_at),
        annotations: [annotation].into(),
        ..silence(&[&selector(&mute.alerts)], 0)
    }
}

/// What an Alertmanager mutes. It ignores acknowledgements.
fn muted_at(
    alertmanager: &Alertmanager,
    mutes: &BTreeMap<usize, Mute>,
    now: Timestamp,
) -> Vec<(&'static str, &'static str)> {
    let fires = |alert: usize| alertmanager.active().any(|active| name(active) == NAMES[alert]);
    let is_muted = |alert: usize| {
        let mut silences = mutes.values().filter(|mute| !mute.is_acknowledgement);
        silences.any(|mute| now < mute.ends_at && mute.alerts.contains(&alert))
            || INHIBITIONS.iter().any(|(source, target)| *target == alert && fires(*source))
    };
    let mut muted = Vec::new();
    for route in &ROUTES {
        let alerts =
            route.alerts.iter().filter(|alert| route.is_muted_at(now) || is_muted(**alert));
        muted.extend(alerts.map(|alert| (route.receiver, NAMES[*alert])));
    }
    muted
}
