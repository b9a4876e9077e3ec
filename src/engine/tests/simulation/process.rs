//! A tocsin process in virtual time: the engine with its journal, and the real forwarder.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use prometheus::Registry;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

use super::super::sim::{START, Sim, secs};
use super::notifier::{Downtime, Notifier};
use crate::config::ConfigHash;
use crate::discovery::{TargetGroup, TargetSets};
use crate::engine::{Input, probe_interval};
use crate::forward::{
    BoxFuture, KnownTargets, Manager, Metrics, Options, Post, Prepared, QueueView, SetConfig, Store,
};
use crate::model::{
    Accepted, Alert, AlertId, Contact, Destination, DueStates, Fetch, ForwardOutcome, LabelSet,
    PendingAlerts, RemovedOutcome, Sequence, Timestamp,
};

/// The virtual time in which the forwarders run.
pub(crate) struct Time {
    runtime: Runtime,
    origin: Instant,
}

impl Time {
    pub(crate) fn new() -> Self {
        let mut builder = Builder::new_current_thread();
        // A task that yields then waits until all others are idle.
        builder.event_interval(u32::MAX);
        let runtime = builder.enable_time().start_paused(true).build().unwrap();
        let origin = runtime.block_on(async { Instant::now() });
        Self { runtime, origin }
    }

    /// Runs all tasks up to `until`.
    pub(super) fn pass(&self, until: Timestamp) {
        let until = self.origin + until.since(START);
        self.runtime.block_on(async { sleep_until(until).await });
    }

    /// Likewise, and also runs all that is due at `until` itself.
    pub(crate) fn pass_through(&self, until: Timestamp) {
        self.runtime.block_on(async {
            sleep_until(self.origin + until.since(START)).await;
            tokio::task::yield_now().await;
        });
    }
}

/// Whether a process is running. Not a `watch` channel, which wakes its waiters in random order.
struct RunningFlag {
    is_running: Mutex<bool>,
    changed: Notify,
}

impl RunningFlag {
    fn set(&self, is_running: bool) {
        *self.is_running.lock().unwrap() = is_running;
        self.changed.notify_waiters();
    }
}

/// One process, from its startup to its exit, as its forwarder sees it.
#[derive(Clone)]
pub(crate) struct Process {
    sim: Arc<Mutex<Sim>>,
    known_targets: watch::Sender<KnownTargets>,
    origin: Instant,
    /// How far its clock is behind [`Self::now`].
    clock_offset: Arc<Mutex<Duration>>,
    flag: Arc<RunningFlag>,
}

impl Process {
    pub(crate) fn now(&self) -> Timestamp {
        START + self.origin.elapsed()
    }

    fn clock(&self) -> Timestamp {
        self.now() - *self.clock_offset.lock().unwrap()
    }

    /// Waits while the process is suspended, and forever once it has exited.
    pub(crate) async fn runs(&self) {
        while !*self.flag.is_running.lock().unwrap() {
            self.flag.changed.notified().await;
        }
    }

    /// Calls the engine, once it has done what is due.
    fn call<T: 'static>(&self, call: impl FnOnce(&mut Sim) -> T + Send + 'static) -> BoxFuture<T> {
        let this = self.clone();
        Box::pin(async move {
            this.runs().await;
            let mut sim = this.sim.lock().unwrap();
            advance(&mut sim, this.clock());
            call(&mut sim)
        })
    }

    pub(crate) fn handle(&self, event: Input) -> BoxFuture<()> {
        self.call(|sim| drop(sim.handle(event)))
    }
}

fn advance(sim: &mut Sim, to: Timestamp) {
    if to > sim.now {
        sim.advance(to.since(sim.now));
    }
}

impl Store for Process {
    fn known_targets(&self) -> BoxFuture<watch::Sender<KnownTargets>> {
        Box::pin(std::future::ready(self.known_targets.clone()))
    }

    fn destinations(&self, active: Vec<Destination>) -> BoxFuture<()> {
        self.handle(Input::Destinations(active))
    }

    fn restarted(&self, destination: Destination, started_at: Timestamp) -> BoxFuture<()> {
        self.handle(Input::Restarted { destination, started_at })
    }

    fn backlog(&self, to: Contact, fetch: Fetch) -> BoxFuture<PendingAlerts> {
        self.call(move |sim| sim.engine.backlog(sim.now, &to, fetch))
    }

    fn batch(&self, to: Contact, ids: Vec<AlertId>) -> BoxFuture<DueStates> {
        self.call(move |sim| sim.engine.batch(sim.now, &to, &ids))
    }

    fn removed(&self) -> BoxFuture<Vec<(Destination, Vec<Accepted>)>> {
        self.call(|sim| sim.engine.last_states(sim.now))
    }

    fn report_removed(&self, destination: Destination, outcome: RemovedOutcome) -> BoxFuture<()> {
        self.handle(Input::Removed { destination, outcome })
    }

    fn grace_ended(&self, states: Vec<(AlertId, Sequence)>) -> BoxFuture<()> {
        self.handle(Input::GraceEnded(states))
    }

    fn report(
        &self,
        destination: Destination,
        outcomes: Vec<ForwardOutcome>,
        notifies: bool,
    ) -> BoxFuture<()> {
        self.handle(Input::Outcomes { destination, outcomes, notifies })
    }

    fn unreachable(&self, to: Destination) -> BoxFuture<bool> {
        self.call(|sim| {
            sim.engine.is_losing_events(sim.now, &to)
                && sim.handle(Input::Unreachable(to)).record.is_some()
        })
    }

    fn outage(&self, _url: Arc<str>, _error: Option<String>, _at: Timestamp) -> BoxFuture<()> {
        Box::pin(async {})
    }

    fn attempted(&self, destination: Destination, accepted: bool) -> BoxFuture<()> {
        self.handle(Input::Attempted { destination, accepted })
    }

    fn reject(&self, destination: Destination, id: AlertId, reason: String) -> BoxFuture<()> {
        self.handle(Input::Rejected { destination, id, reason })
    }
}

/// An entry of `alertmanagers`, with its client and the addresses that it discovers.
pub(crate) type Entry = (SetConfig, Arc<dyn Post>, Vec<String>);

pub(crate) fn set_config(number: u8) -> SetConfig {
    let hash = ConfigHash::from_bytes([number; 16]);
    SetConfig {
        hash,
        position: "prometheus.yml:3:7".to_owned(),
        discovery: hash,
        scheme: "http".to_owned(),
        path_prefix: String::new(),
        timeout: secs(10),
        relabel_configs: Vec::new(),
        alert_relabel_configs: Vec::new(),
        is_held: false,
    }
}

fn groups(addresses: &[String]) -> Vec<TargetGroup> {
    vec![TargetGroup::new("0".to_owned(), addresses, LabelSet::default())]
}

/// A tocsin across restarts.
pub(crate) struct Daemon {
    sim: Arc<Mutex<Sim>>,
    known_targets: watch::Sender<KnownTargets>,
    time: Arc<Time>,
    discovery: Option<mpsc::Sender<TargetSets>>,
    forwarder: Option<(Manager, JoinHandle<()>, Process)>,
    clock_offset: Arc<Mutex<Duration>>,
    pub(crate) queue_capacity: usize,
    pub(super) max_batch_size: usize,
}

impl Daemon {
    pub(crate) fn new(time: &Arc<Time>, sim: Sim) -> Self {
        Self {
            sim: Arc::new(Mutex::new(sim)),
            known_targets: watch::Sender::default(),
            time: Arc::clone(time),
            discovery: None,
            forwarder: None,
            clock_offset: Arc::default(),
            queue_capacity: 10_000,
            max_batch_size: 256,
        }
    }

    pub(crate) fn sim(&self) -> MutexGuard<'_, Sim> {
        self.sim.lock().unwrap()
    }

    /// Starts the forwarder, unless it was only suspended.
    pub(crate) fn start(
        &mut self,
        fallback_after: Option<Duration>,
        entries: impl FnOnce(&Process) -> Vec<Entry>,
    ) {
        if self.forwarder.is_some() {
            return;
        }
        let _in_virtual_time = self.time.runtime.enter();
        let flag = Arc::new(RunningFlag { is_running: Mutex::new(true), changed: Notify::new() });
        let process = Process {
            sim: Arc::clone(&self.sim),
            known_targets: self.known_targets.clone(),
            origin: self.time.origin,
            clock_offset: Arc::clone(&self.clock_offset),
            flag,
        };
        let (mut sets, mut targets) = (Vec::new(), TargetSets::new());
        for (config, client, addresses) in entries(&process) {
            targets.insert(config.hash.to_string(), groups(&addresses));
            sets.push((config, client));
        }
        let clock = process.clone();
        let options = Options {
            queue_capacity: self.queue_capacity,
            max_batch_size: self.max_batch_size,
            drain_on_shutdown: true,
            drain_timeout: secs(20),
            id: Arc::from("tocsin"),
            listeners: Vec::new(),
            clock: Arc::new(move || clock.clock()),
            seed: 1,
        };
        let manager = Manager::new(
            options,
            Arc::new(process.clone()),
            Metrics::new(&Registry::new()).unwrap(),
        );
        manager.apply_config(Prepared { sets });
        manager.set_probe_interval(fallback_after.map(probe_interval));
        let (sender, receiver) = mpsc::channel(1);
        self.discovery.insert(sender).try_send(targets).unwrap();
        let running = manager.clone();
        let task = tokio::spawn(async move { running.run(receiver).await });
        self.forwarder = Some((manager, task, process));
    }

    /// Applies other entries. [`Self::discover`] follows.
    pub(crate) fn reload(&self, entries: impl FnOnce(&Process) -> Vec<Entry>) {
        let _in_virtual_time = self.time.runtime.enter();
        let (manager, _, process) = self.forwarder.as_ref().unwrap();
        let sets = entries(process).into_iter().map(|(config, client, _)| (config, client));
        manager.apply_config(Prepared { sets: sets.collect() });
    }

    pub(crate) fn set_clock_offset(&self, offset: Duration) {
        *self.clock_offset.lock().unwrap() = offset;
    }

    pub(crate) fn manager(&self) -> Option<&Manager> {
        self.forwarder.as_ref().map(|(manager, ..)| manager)
    }

    /// Sets the addresses of the entries with these numbers.
    pub(crate) fn discover(&self, entries: &[(u8, Vec<String>)]) {
        let entries = entries.iter();
        let targets = entries.map(|(set, all)| (set_config(*set).hash.to_string(), groups(all)));
        self.discovery.as_ref().unwrap().try_send(targets.collect()).unwrap();
    }

    pub(crate) fn queues(&self) -> Vec<QueueView> {
        self.time.runtime.block_on(self.manager().unwrap().queues())
    }

    pub(super) fn advance(&self, to: Timestamp) {
        advance(&mut self.sim(), to);
    }

    pub(super) fn push(&self, alerts: Vec<Alert>) {
        let accepted = self.sim().handle(Input::Alerts { alerts, path: None }).accepted;
        if let Some((manager, ..)) = &self.forwarder {
            manager.send(&accepted);
        }
    }

    pub(crate) fn go_down(&mut self, how: Downtime) {
        self.sim().go_down(how);
        self.forwarder.iter().for_each(|(.., process)| process.flag.set(false));
        if let Some((_, task, _)) = self.forwarder.take_if(|_| how != Downtime::Frozen) {
            task.abort();
        }
    }

    /// Recovers or resumes the engine. [`Self::start`] follows.
    pub(crate) fn come_up(&self, how: Downtime, now: Timestamp) {
        self.sim().come_up(how, now);
        self.forwarder.iter().for_each(|(.., process)| process.flag.set(true));
    }
}
