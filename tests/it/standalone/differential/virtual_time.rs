//! Runs a script against tocsin's engine in virtual time.
//!
//! This module replaces the daemon only: it owns the clock, passes events to each engine and
//! carries out its actions. Configuration, decisions, webhook requests and API responses come from
//! the product's code. Webhook requests reach the sink over loopback while the clock stands still,
//! so the result does not depend on the machine's speed.

mod instance;

use std::collections::BTreeSet;
use std::sync::mpsc;
use std::task::{Context, Waker};
use std::time::Duration;

use http::Method;
use http_body_util::BodyExt as _;
use tocsin::engine::{Action, Cluster, DeliveryInput, Input};
use tocsin::model::{DeliveryId, Notification, Timestamp};
use tokio::task::yield_now;

use super::player::{System, play};
use super::script::Script;
use super::transcript::Transcript;
use crate::harness::{DEADLINE, Reply, Sink};
use instance::Instance;

/// 2026-06-01T12:00:00Z
const START: Timestamp = Timestamp::from_unix(1_780_315_200, 0);
/// The clock advances in steps of this length. A command takes one step.
const STEP: Duration = Duration::from_millis(10);

/// Needs a runtime whose clock is paused.
pub(super) async fn run(script: &Script) -> Transcript {
    // While a blocking task runs, Tokio does not auto-advance the clock, so waiting for a socket
    // fires no timeout.
    let (_running, finished) = mpsc::channel::<()>();
    tokio::task::spawn_blocking(move || finished.recv());

    let sink = Sink::start().await;
    let config = script.config_for(&sink);
    let positions = 0..u32::try_from(script.members).expect("a small cluster");
    let clusters = positions.map(|position| Cluster { position, settled: true });
    let peers =
        clusters.map(|cluster| Instance::start(&script.flags, &config, cluster, START)).collect();
    let mut simulation = Simulation { peers, sink, now: START, hanging_paths: BTreeSet::new() };
    let transcript = play(&mut simulation, script).await;
    for peer in &simulation.peers {
        assert!(
            peer.engine.delivery().balance().is_balanced(),
            "{}: a change is not accounted for",
            script.name
        );
    }
    transcript
}

struct Simulation {
    peers: Vec<Instance>,
    sink: Sink,
    now: Timestamp,
    /// The paths at which the sink never responds.
    hanging_paths: BTreeSet<String>,
}

impl Simulation {
    async fn step(&mut self) {
        self.settle().await;
        self.now = self.now + STEP;
        tokio::time::advance(STEP).await;
        for peer in &mut self.peers {
            peer.engine.poll(self.now);
        }
        self.settle().await;
    }

    /// Carries out everything that needs no time to pass.
    async fn settle(&mut self) {
        for peer in 0..self.peers.len() {
            self.collect_outcomes(peer);
            while self.peers[peer].engine.is_behind() {
                self.peers[peer].engine.compare_silences();
            }
            while let Some(action) = self.peers[peer].engine.next_action() {
                self.act(peer, action).await;
            }
        }
    }

    async fn act(&mut self, peer: usize, action: Action) {
        match action {
            Action::Deliver(notification) => self.deliver(peer, *notification).await,
            Action::Cancel(delivery) => self.peers[peer].runner.cancel(delivery),
            Action::GossipEntry(key, entry) => {
                self.gossip(peer, &DeliveryInput::PeerEntry { key, entry })
            }
            Action::GossipSilence(silence, expires_at) => {
                let silence = Box::new((*silence).clone());
                self.gossip(peer, &DeliveryInput::PeerSilence { silence, expires_at });
            }
            Action::Raise(alert) => {
                let engine = &mut self.peers[peer].engine;
                if let Some(alert) = engine.raised(self.now, *alert) {
                    engine.handle(self.now, Input::Alerts { alerts: vec![alert], path: None });
                }
            }
            Action::Render(_) | Action::Notice(_) | Action::LogMissed(..) => {}
        }
    }

    fn gossip(&mut self, sender: usize, event: &DeliveryInput) {
        for (_, peer) in self.peers.iter_mut().enumerate().filter(|(peer, _)| *peer != sender) {
            peer.engine.handle(self.now, Input::Delivery(event.clone()));
        }
    }

    /// Starts an attempt and waits until it has ended or hangs at the sink.
    async fn deliver(&mut self, peer: usize, notification: Notification) {
        let delivery = notification.delivery;
        let received_before = self.sink.count();
        self.peers[peer].runner.deliver(Box::new(notification), std::future::ready(()));
        let deadline = jiff::Timestamp::now() + DEADLINE;
        while !self.collect_outcomes(peer).contains(&delivery) {
            assert!(
                jiff::Timestamp::now() < deadline,
                "an attempt neither ended nor reached the sink"
            );
            let received = self.sink.received().into_iter().nth(received_before);
            if received.is_some_and(|request| self.hanging_paths.contains(&request.path)) {
                return;
            }
            yield_now().await;
        }
    }

    /// Starts the queued attempts. Reports those that have ended to the engine, and returns them.
    fn collect_outcomes(&mut self, peer: usize) -> Vec<DeliveryId> {
        let Instance { engine, runner, .. } = &mut self.peers[peer];
        runner.start(&mut Context::from_waker(Waker::noop()));
        let mut ended = Vec::new();
        while let Some((delivery, outcome, _receipt)) = runner.try_next() {
            engine.handle(self.now, Input::Delivery(DeliveryInput::Finished { delivery, outcome }));
            ended.push(delivery);
        }
        ended
    }
}

impl System for Simulation {
    fn sink(&self) -> &Sink {
        &self.sink
    }

    fn now(&self) -> jiff::Timestamp {
        jiff::Timestamp::from_millisecond(self.now.unix_millis()).expect("a time")
    }

    async fn pass(&mut self, duration: Duration) {
        let end = self.now + duration;
        while self.now < end {
            self.step().await;
        }
    }

    async fn request(
        &mut self,
        peer: usize,
        method: Method,
        path: &str,
        body: String,
    ) -> (u16, String) {
        self.step().await;
        let response = self.peers[peer].respond(self.now, &method, path, body.as_bytes()).await;
        let status = response.status().as_u16();
        let body = response.into_body().collect().await.expect("a body").to_bytes();
        (status, String::from_utf8(body.to_vec()).expect("UTF-8"))
    }

    async fn reload(&mut self, config: &str) -> Result<(), String> {
        self.step().await;
        self.peers.iter_mut().try_for_each(|peer| peer.reload(config, self.now))
    }

    async fn restart(&mut self) {
        self.step().await;
        for peer in &mut self.peers {
            peer.restart(self.now);
        }
    }

    fn set_reply(&mut self, path: &str, reply: Reply) {
        if matches!(reply, Reply::Never) {
            self.hanging_paths.insert(path.to_owned());
        } else {
            self.hanging_paths.remove(path);
        }
        self.sink.set_reply_at(path, reply);
    }
}
