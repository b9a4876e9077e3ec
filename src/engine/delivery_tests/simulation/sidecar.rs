//! Tocsins before an Alertmanager: the engine with its journal, and the notifier manager as it is, in virtual time.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use prometheus::Registry;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until};

use super::super::sim::{Answer, START, Sim, secs};
use super::alertmanager::Alertmanager;
use super::definition;
use super::notifier::{Absence, Message, Notifier, name};
use crate::config::ConfigHash;
use crate::discovery::{TargetGroup, TargetSets};
use crate::engine::{self, Cluster, DeliveryEvent, Event, PlanDefinition};
use crate::forward::{
    self, BoxFuture, Manager, Metrics, Options, Post, PostError, PostRequest, Prepared, SetConfig, Store,
};
use crate::model::{
    Accepted, Alert, AlertId, Destination, ForwardOutcome, LabelSet, LogEntry, LogKey, MatcherMode, Owed,
    Timestamp, decode_alerts,
};

/// Virtual time, in which the notifier managers live.
pub(super) struct Time {
    runtime: Runtime,
    origin: Instant,
}

impl Time {
    pub(super) fn new() -> Self {
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        let origin = runtime.block_on(async { Instant::now() });
        Self { runtime, origin }
    }

    /// Lets everybody do what is to be done until then.
    pub(super) fn pass(&self, until: Timestamp) {
        let until = self.origin + until.since(START);
        self.runtime.block_on(async { sleep_until(until).await });
    }
}

/// The Alertmanager behind the tocsins, as it looks from the network.
pub(super) struct Behind {
    pub(super) alertmanager: Alertmanager,
    started_at: Timestamp,
    pub(super) away: Option<(Absence, Timestamp)>,
    pub(super) answer: Answer,
    /// The last that it has taken of each alert, whoever sent it: whether it fires.
    pub(super) taken: BTreeMap<String, bool>,
    /// How many alerts it took that had timed out on the way.
    pub(super) timeouts: usize,
    /// The processes to which a connection is open.
    connected: BTreeSet<usize>,
}

impl Behind {
    pub(super) fn new(alertmanager: Alertmanager) -> Self {
        let connected = BTreeSet::new();
        let taken = BTreeMap::new();
        Self {
            alertmanager,
            started_at: START,
            away: None,
            answer: Answer::Ok,
            taken,
            timeouts: 0,
            connected,
        }
    }

    pub(super) fn leaves(&mut self, how: Absence, until: Timestamp) {
        if self.away.is_none() {
            self.alertmanager.leaves(how);
            self.away = Some((how, until));
        }
    }

    /// Whether it was away, and is back.
    pub(super) fn returns(&mut self, now: Timestamp) -> bool {
        let Some((how, _)) = self.away.take_if(|(_, until)| *until <= now) else { return false };
        self.alertmanager.returns(how, now);
        if how != Absence::Frozen {
            self.connected.clear();
            self.started_at = now;
        }
        true
    }

    /// Whether it answers a question.
    pub(super) fn answers(&self) -> bool {
        self.away.is_none() && self.answer == Answer::Ok
    }

    /// It is pushed alerts. The status of its answer, if there is one.
    pub(super) fn push(&mut self, now: Timestamp, alerts: Vec<Alert>) -> Option<u16> {
        if self.away.is_some() || self.answer == Answer::Never {
            return None;
        }
        if matches!(self.answer, Answer::Retry | Answer::Refuse) {
            return Some(503);
        }
        self.alertmanager.advance(now);
        self.timeouts +=
            alerts.iter().filter(|alert| alert.is_resolved_at(now) && !alert.annotations.is_empty()).count();
        self.taken.extend(alerts.iter().map(|alert| (name(alert), !alert.is_resolved_at(now))));
        self.alertmanager.push(alerts);
        (self.answer == Answer::Ok).then_some(200)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Running,
    Frozen,
    Dead,
}

/// The state of a process. Not a `watch` channel, which wakes its waiters in random order.
struct Pulse {
    state: Mutex<State>,
    changed: Notify,
}

impl Pulse {
    fn set(&self, state: State) {
        *self.state.lock().unwrap() = state;
        self.changed.notify_waiters();
    }
}

/// A process of tocsin, from its start to its end.
#[derive(Clone)]
struct Process {
    number: usize,
    sim: Arc<Mutex<Sim>>,
    behind: Arc<Mutex<Behind>>,
    origin: Instant,
    pulse: Arc<Pulse>,
}

impl Process {
    fn now(&self) -> Timestamp {
        START + self.origin.elapsed()
    }

    /// Waits while the process stands still; for ever, once it is dead.
    async fn runs(&self) {
        while *self.pulse.state.lock().unwrap() != State::Running {
            self.pulse.changed.notified().await;
        }
    }

    /// The engine, once it has done what is due.
    async fn sim(&self) -> MutexGuard<'_, Sim> {
        self.runs().await;
        let mut sim = self.sim.lock().unwrap();
        let now = self.now();
        if now > sim.now {
            let length = now.since(sim.now);
            sim.advance(length);
        }
        sim
    }

    /// Asks the Alertmanager for its silences, over and over.
    async fn asks(self) {
        loop {
            sleep(secs(10)).await;
            self.runs().await;
            if self.behind.lock().unwrap().answers() {
                self.happened(Event::Delivery(DeliveryEvent::AlertmanagerAnswers)).await;
            }
        }
    }

    fn happened(&self, event: Event) -> BoxFuture<()> {
        let this = self.clone();
        Box::pin(async move { drop(this.sim().await.handle(event)) })
    }
}

impl Store for Process {
    fn destinations(&self, active: Vec<Destination>) -> BoxFuture<()> {
        self.happened(Event::Destinations(active))
    }

    fn owed(
        &self,
        to: Destination,
        works_since: Timestamp,
        restarted: bool,
        limit: usize,
    ) -> BoxFuture<Owed> {
        let this = self.clone();
        Box::pin(async move {
            let mut sim = this.sim().await;
            if restarted {
                let url = Arc::clone(&to.url);
                sim.handle(Event::Delivery(DeliveryEvent::AlertmanagerRestarted(url)));
            }
            let now = sim.now;
            sim.engine.owed(now, &to, works_since, restarted, limit)
        })
    }

    fn batch(&self, to: Destination, ids: Vec<AlertId>, works_since: Timestamp) -> BoxFuture<Vec<Accepted>> {
        let this = self.clone();
        Box::pin(async move {
            let sim = this.sim().await;
            sim.engine.batch(sim.now, &to, &ids, works_since)
        })
    }

    fn report(
        &self,
        destination: Destination,
        outcomes: Vec<ForwardOutcome>,
        notifies: bool,
    ) -> BoxFuture<()> {
        self.happened(Event::Outcomes { destination, outcomes, notifies })
    }

    fn reject(&self, destination: Destination, id: AlertId, reason: String) -> BoxFuture<()> {
        self.happened(Event::Rejected { destination, id, reason })
    }
}

impl Post for Process {
    fn post(&self, request: PostRequest) -> BoxFuture<Result<forward::Answer, PostError>> {
        let this = self.clone();
        Box::pin(async move {
            this.runs().await;
            let (status, is_there) = {
                let mut behind = this.behind.lock().unwrap();
                let is_there = behind.away.is_none_or(|(how, _)| how == Absence::Frozen);
                if !request.opens && !behind.connected.contains(&this.number) {
                    return Err(PostError::NoConnection);
                }
                let now = this.now();
                let alerts = decode_alerts(&request.body).unwrap().into_iter().map(|alert| {
                    alert
                        .validate(now, secs(300), MatcherMode::Utf8Strict)
                        .expect("tocsin sends valid alerts")
                });
                (behind.push(now, alerts.collect()), is_there)
            };
            if let Some(status) = status {
                return Ok(forward::Answer { status, status_text: status.to_string(), ..Default::default() });
            }
            if is_there {
                sleep(request.timeout).await;
                this.runs().await;
            }
            this.behind.lock().unwrap().connected.remove(&this.number);
            Err(PostError::Failed("no answer".to_owned()))
        })
    }

    fn started_at(&self, _url: Arc<str>, timeout: Duration) -> BoxFuture<Result<Option<Timestamp>, String>> {
        let this = self.clone();
        Box::pin(async move {
            this.runs().await;
            let (is_silent, started_at) = {
                let mut behind = this.behind.lock().unwrap();
                if behind.away.is_some_and(|(how, _)| how != Absence::Frozen) {
                    return Err("connection refused".to_owned());
                }
                behind.connected.insert(this.number);
                (behind.away.is_some() || behind.answer == Answer::Never, behind.started_at)
            };
            if is_silent {
                sleep(timeout.min(secs(3))).await;
                this.runs().await;
                return Ok(None);
            }
            Ok(Some(started_at))
        })
    }

    fn firing(&self, _url: Arc<str>, _timeout: Duration) -> BoxFuture<HashMap<LabelSet, Timestamp>> {
        let behind = self.behind.lock().unwrap();
        let firing = behind.alertmanager.active().filter(|_| behind.answers());
        let firing = firing.map(|alert| (alert.labels.clone(), alert.updated_at)).collect();
        Box::pin(std::future::ready(firing))
    }
}

pub(super) struct Sidecar {
    sim: Arc<Mutex<Sim>>,
    behind: Arc<Mutex<Behind>>,
    time: Arc<Time>,
    number: usize,
    process: Option<(Manager, JoinHandle<()>, Arc<Pulse>)>,
}

impl Sidecar {
    pub(super) fn new(
        time: &Arc<Time>,
        behind: &Arc<Mutex<Behind>>,
        cluster: Cluster,
        fallback: bool,
    ) -> Self {
        let options = engine::Options { fallback_after: Some(secs(120)), ..engine::Options::default() };
        let mut sim = Sim::new(PlanDefinition { options, ..definition(0) });
        sim.cluster = cluster;
        Notifier::settles(&mut sim);
        if !fallback {
            sim.handle(Event::PlanRemoved);
        }
        let mut sidecar = Self {
            sim: Arc::new(Mutex::new(sim)),
            behind: Arc::clone(behind),
            time: Arc::clone(time),
            number: cluster.position as usize,
            process: None,
        };
        sidecar.start();
        sidecar
    }

    fn sim(&self) -> MutexGuard<'_, Sim> {
        self.sim.lock().unwrap()
    }

    fn start(&mut self) {
        let _in_virtual_time = self.time.runtime.enter();
        let pulse = Arc::new(Pulse { state: Mutex::new(State::Running), changed: Notify::new() });
        let process = Process {
            number: self.number,
            sim: Arc::clone(&self.sim),
            behind: Arc::clone(&self.behind),
            origin: self.time.origin,
            pulse: Arc::clone(&pulse),
        };
        let (clock, asking) = (process.clone(), process.clone());
        let options = Options {
            queue_capacity: 10_000,
            max_batch_size: 256,
            drain_on_shutdown: true,
            drain_timeout: secs(20),
            id: Arc::from(format!("tocsin-{}", self.number)),
            listeners: Vec::new(),
            clock: Arc::new(move || clock.now()),
            seed: 1,
        };
        let manager =
            Manager::new(options, Arc::new(process.clone()), Metrics::new(&Registry::new()).unwrap());
        let hash = ConfigHash::from_bytes([1; 16]);
        let set = SetConfig {
            hash,
            position: "prometheus.yml:3:7".to_owned(),
            discovery: hash,
            scheme: "http".to_owned(),
            path_prefix: String::new(),
            timeout: secs(10),
            relabel_configs: Vec::new(),
            alert_relabel_configs: Vec::new(),
        };
        manager.apply_config(Prepared { sets: vec![(set, Arc::new(process))] });
        let (targets, receiver) = mpsc::channel(1);
        let group = TargetGroup::new("0".to_owned(), &["am:9093".to_owned()], LabelSet::default());
        targets.try_send(TargetSets::from([(hash.to_string(), vec![group])])).unwrap();
        let running = manager.clone();
        let task = tokio::spawn(async move {
            tokio::select! {
                biased;
                () = running.run(receiver) => {}
                () = asking.asks() => {}
            }
        });
        self.process = Some((manager, task, pulse));
    }
}

impl Notifier for Sidecar {
    fn next_due(&self) -> Option<Timestamp> {
        self.sim().next_due()
    }

    fn advance(&mut self, to: Timestamp) {
        let mut sim = self.sim();
        if to > sim.now {
            Notifier::advance(&mut *sim, to);
        }
    }

    fn push(&mut self, alerts: Vec<Alert>) {
        let accepted = self.sim().handle(Event::Alerts { alerts, path: None }).accepted;
        if let Some((manager, ..)) = &self.process {
            manager.send(accepted.iter().map(|state| state.id).collect());
        }
    }

    fn leaves(&mut self, how: Absence) {
        self.sim().leaves(how);
        if how == Absence::Frozen {
            self.process.iter().for_each(|(_, _, pulse)| pulse.set(State::Frozen));
        } else if let Some((_, task, pulse)) = self.process.take() {
            pulse.set(State::Dead);
            task.abort();
            self.behind.lock().unwrap().connected.remove(&self.number);
        }
    }

    fn returns(&mut self, how: Absence, now: Timestamp) {
        self.sim().returns(how, now);
        match &self.process {
            Some((_, _, pulse)) => pulse.set(State::Running),
            None => self.start(),
        }
    }

    fn answers(&mut self, receiver: &str, answer: Answer) {
        Notifier::answers(&mut *self.sim(), receiver, answer);
    }

    fn settles(&mut self) {
        Notifier::settles(&mut *self.sim());
    }

    fn meets(&mut self, is_there: bool) {
        self.sim().meets(is_there);
    }

    fn log(&self) -> Vec<(LogKey, LogEntry)> {
        Notifier::log(&*self.sim())
    }

    fn hears(&mut self, key: LogKey, entry: LogEntry) {
        Notifier::hears(&mut *self.sim(), key, entry);
    }

    fn gossip(&mut self) -> Vec<(LogKey, LogEntry)> {
        Notifier::gossip(&mut *self.sim())
    }

    fn messages(&mut self) -> Vec<Message> {
        Notifier::messages(&mut *self.sim())
    }
}
