//! Escalation in virtual time. Groups wait 30s and flush every 5m, and the rule engine resends
//! every minute with a validity of 4m. `oncall` escalates to `sms` when undelivered for 2m, and to
//! `lead` when a critical alert is unacknowledged for 15m.

mod acknowledged;
mod cluster;
mod paging;
mod reload;
mod rotation;
mod scale;
mod scenarios;
mod simulation;

use std::collections::BTreeMap;
use std::sync::Arc;

use super::sim::{Answer, START, Sent, Sim, matcher, receiver, root, secs};
use super::stages::silence;
use crate::engine::{
    Action, DeliveryInput, EscalationDefinition, Input, PlanDefinition, RouteDefinition,
};
use crate::model::{
    ACKNOWLEDGEMENT, EscalateWhen, NamedTimeInterval, NotifiedBy, TimeInterval, TimeRange,
    Timestamp,
};

const STEP: u64 = 5;

/// Parses `minutes:seconds`.
pub(super) fn time(text: &str) -> u64 {
    let (minutes, seconds) = text.split_once(':').unwrap();
    minutes.parse::<u64>().unwrap() * 60 + seconds.parse::<u64>().unwrap()
}

fn rule(to: &str, when: EscalateWhen, after: u64) -> EscalationDefinition {
    EscalationDefinition {
        from: vec!["oncall".into()],
        to: to.into(),
        when,
        after: secs(after),
        matchers: Vec::new(),
        file: "tocsin.yml".into(),
        line: 1,
        active_time_intervals: Vec::new(),
        repeat_interval: None,
    }
}

pub(super) fn definition() -> PlanDefinition {
    let lead = EscalationDefinition {
        matchers: vec![matcher("severity!=warning")],
        ..rule("lead", EscalateWhen::Unacknowledged, 900)
    };
    PlanDefinition {
        routes: vec![RouteDefinition { receiver: Some("oncall".into()), ..root(&["group"]) }],
        receivers: ["oncall", "sms", "lead"].map(|name| receiver(name, &[true])).into(),
        escalations: vec![rule("sms", EscalateWhen::Undelivered, 120), lead],
        ..PlanDefinition::default()
    }
}

/// A time interval of these ranges of minutes since `START`, which is noon.
fn shift(name: &str, minutes: &[(u16, u16)]) -> NamedTimeInterval {
    let times = minutes.iter().map(|(start, end)| TimeRange { start: 720 + start, end: 720 + end });
    let interval = TimeInterval { times: Some(times.collect()), ..TimeInterval::default() };
    NamedTimeInterval { name: name.into(), intervals: vec![interval] }
}

/// One line per notification, such as `15:30 lead a -b`, in order of time and receiver.
pub(super) fn transcript<'a>(sent: impl IntoIterator<Item = &'a Sent>) -> Vec<String> {
    let mut sent: Vec<(u64, String)> = sent
        .into_iter()
        .map(|sent| {
            let receiver = &sent.notification.integration.receiver;
            (sent.at.since(START).as_secs(), format!("{receiver} {}", sent.names().join(" ")))
        })
        .collect();
    sent.sort();
    sent.into_iter().map(|(at, text)| format!("{}:{:02} {text}", at / 60, at % 60)).collect()
}

/// A silence or an acknowledgement of the alert called `name`, as it arrives from a peer.
fn mute_event(name: &str, from: Timestamp, until: u64, is_acknowledgement: bool) -> DeliveryInput {
    let mut silence = Box::new(silence(&[&format!("name={name}")], until));
    silence.id = format!("{name}-{}", from.unix_seconds()).into();
    silence.starts_at = from;
    silence.updated_at = from;
    if is_acknowledgement {
        silence.annotations.insert(ACKNOWLEDGEMENT.to_owned(), "true".to_owned());
    }
    DeliveryInput::PeerSilence { silence, expires_at: Timestamp::MAX }
}

/// Passes the log entries that peers have written to the other peers that are up.
fn gossip(peers: &mut [Sim], is_up: &[bool]) {
    for from in 0..peers.len() {
        for action in std::mem::take(&mut peers[from].gossip) {
            let Action::GossipEntry(key, mut entry) = action else { continue };
            entry.by = NotifiedBy::Peer;
            let event = DeliveryInput::PeerEntry { key, entry };
            for to in (0..peers.len()).filter(|to| *to != from && is_up[*to]) {
                peers[to].handle(Input::Delivery(event.clone()));
            }
        }
    }
}

#[track_caller]
fn assert_journal_restores(sim: &Sim) {
    let mut recovered = sim.recovered();
    recovered.poll(sim.now);
    let is_same = recovered.snapshot().into_bytes() == sim.engine.snapshot().into_bytes();
    assert!(is_same, "the journal restores another state at {:?}", sim.now.since(START));
}

/// A rule engine that pushes to one instance, or to every peer of a cluster.
struct World {
    peers: Vec<Sim>,
    is_up: Vec<bool>,
    elapsed: u64,
    /// Since when each alert fires.
    firing: BTreeMap<&'static str, Timestamp>,
}

impl World {
    /// One instance, at which `a` has just fired.
    fn new(definition: PlanDefinition) -> Self {
        let mut world = Self::cluster(vec![definition]);
        world.fire("a");
        world
    }

    fn cluster(definitions: Vec<PlanDefinition>) -> Self {
        let mut peers: Vec<Sim> = definitions.into_iter().map(Sim::new).collect();
        for (position, peer) in (0..).zip(&mut peers) {
            peer.cluster.position = position;
            peer.handle(Input::Delivery(DeliveryInput::ClusterChanged(peer.cluster)));
        }
        Self { is_up: vec![true; peers.len()], peers, elapsed: 0, firing: BTreeMap::new() }
    }

    fn now(&self) -> Timestamp {
        START + secs(self.elapsed)
    }

    fn running(&mut self) -> impl Iterator<Item = &mut Sim> {
        self.peers.iter_mut().zip(&self.is_up).filter_map(|(peer, is_up)| is_up.then_some(peer))
    }

    fn fire(&mut self, name: &'static str) {
        let now = self.now();
        let starts_at = *self.firing.entry(name).or_insert(now);
        self.running()
            .for_each(|peer| drop(peer.push(&[("name", name)], starts_at, now + secs(240))));
    }

    fn resolve(&mut self, name: &'static str) {
        let now = self.now();
        let starts_at = self.firing.remove(name).unwrap();
        self.running().for_each(|peer| drop(peer.push(&[("name", name)], starts_at, now)));
    }

    fn acknowledge(&mut self, name: &str, until: &str) {
        self.send(&mute_event(name, self.now(), time(until), true));
    }

    fn silence(&mut self, name: &str, until: &str) {
        self.send(&mute_event(name, self.now(), time(until), false));
    }

    fn send(&mut self, event: &DeliveryInput) {
        self.running().for_each(|peer| drop(peer.handle(Input::Delivery(event.clone()))));
    }

    fn respond(&mut self, receiver: &str, answer: Answer) {
        for peer in &mut self.peers {
            peer.answers.insert(receiver.to_owned(), answer);
        }
    }

    /// Runs until `minutes:seconds`.
    #[track_caller]
    fn at(&mut self, until: &str) -> &mut Self {
        while self.elapsed < time(until) {
            self.elapsed += STEP;
            self.running().for_each(|peer| peer.advance(secs(STEP)));
            gossip(&mut self.peers, &self.is_up);
            if self.elapsed.is_multiple_of(60) {
                self.firing.clone().into_keys().for_each(|name| self.fire(name));
            }
        }
        for peer in self.running() {
            assert_journal_restores(peer);
        }
        self
    }

    fn kill(&mut self, index: usize) {
        self.is_up[index] = false;
    }

    fn restart(&mut self, index: usize) {
        self.peers[index].now = self.now();
        self.peers[index].kill();
        self.is_up[index] = true;
    }

    /// The notifications up to `minutes:seconds`.
    #[track_caller]
    fn sent_by(&mut self, until: &str) -> Vec<String> {
        transcript(self.at(until).peers.iter().flat_map(|peer| &peer.sent))
    }

    /// The same, for one receiver.
    #[track_caller]
    fn sent_to(&mut self, receiver: &str, until: &str) -> Vec<String> {
        let mut sent = self.sent_by(until);
        sent.retain(|line| line.split(' ').nth(1) == Some(receiver));
        sent
    }

    /// The first notification that the first instance sent to `receiver`.
    fn first_to(&self, receiver: &str) -> &crate::model::Notification {
        let mut sent = self.peers[0].sent.iter().map(|sent| &sent.notification);
        sent.find(|sent| sent.integration.receiver == Arc::from(receiver)).unwrap()
    }
}

const NOTHING: [&str; 0] = [];
