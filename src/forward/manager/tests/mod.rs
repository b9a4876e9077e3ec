//! The manager against Alertmanagers that do as the test says, with the engine as its store, in virtual time.

mod outages;
mod probes;
mod refusals;
mod restarts;
mod sending;
mod sets;
mod uptime;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use prometheus::Registry;
use serde_json::Value;

use super::*;
use crate::discovery::TargetGroup;
use crate::engine::{Engine, Event, StoreLimits};
use crate::forward::post::{BoxFuture, Post};
use crate::forward::set::SetConfig;
use crate::forward::store::Clock;
use crate::forward::tocsin::Tocsin;
use crate::model::{
    Alert, Destination, LabelSet, NameValidation, Owed, RelabelAction, RelabelConfig, RelabelRule,
    Timestamp,
};

/// How an Alertmanager of these tests answers.
#[derive(Debug, Clone, PartialEq)]
enum Mood {
    Up,
    Down,
    Status(u16),
    /// A proxy that asks for a login, with 200.
    LoginPage,
    Hangs,
    Slow(Duration),
    /// The request's task panics after this time.
    Panics(Duration),
    Refuses(&'static str),
    /// Answers whatever holds an alert whose name begins so with a status, or with none.
    BreaksOn(&'static str, u16),
    RetryAfter(Duration),
    Tocsin(&'static str),
}

/// All Alertmanagers: their moods, and what they took.
#[derive(Default)]
struct Network {
    moods: Mutex<BTreeMap<String, Mood>>,
    taken: Mutex<Vec<(String, Vec<Value>)>>,
    attempts: Mutex<Vec<(String, usize, String)>>,
    changed: tokio::sync::Notify,
    /// To whom a connection is open.
    open: Mutex<BTreeSet<String>>,
    /// When the processes started, in seconds; zero by default.
    started: Mutex<BTreeMap<String, i64>>,
    /// Which alerts fire there, by their names, and since when that is known.
    firing: Mutex<BTreeMap<String, Timestamp>>,
    /// Who was asked when it started.
    asked: Mutex<Vec<String>>,
}

impl Network {
    /// The Alertmanager starts anew: its connection is gone.
    fn restart(&self, host: &str) {
        self.open.lock().expect("no panic").retain(|url| !url.contains(host));
        *self.started.lock().expect("no panic").entry(host.to_owned()).or_default() += 1;
    }

    /// The server closes the connection.
    fn disconnect(&self, host: &str) {
        self.open.lock().expect("no panic").retain(|url| !url.contains(host));
    }

    fn set(&self, host: &str, mood: Mood) {
        self.moods.lock().expect("no panic").insert(host.to_owned(), mood);
        self.changed.notify_waiters();
    }

    fn mood(&self, url: &str) -> Mood {
        let moods = self.moods.lock().expect("no panic");
        moods
            .iter()
            .find(|(host, _)| url.contains(*host))
            .map_or(Mood::Up, |(_, mood)| mood.clone())
    }

    /// The names of the alerts that this one took, in order.
    fn names(&self, host: &str) -> Vec<String> {
        self.alerts(host)
            .iter()
            .map(|alert| alert["labels"]["alertname"].as_str().unwrap_or("").to_owned())
            .collect()
    }

    fn alerts(&self, host: &str) -> Vec<Value> {
        let taken = self.taken.lock().expect("no panic");
        taken
            .iter()
            .filter(|(url, _)| url.contains(host))
            .flat_map(|(_, alerts)| alerts.clone())
            .collect()
    }

    fn batches(&self, host: &str) -> Vec<usize> {
        let taken = self.taken.lock().expect("no panic");
        taken.iter().filter(|(url, _)| url.contains(host)).map(|(_, alerts)| alerts.len()).collect()
    }

    fn attempts(&self, host: &str) -> usize {
        self.attempts
            .lock()
            .expect("no panic")
            .iter()
            .filter(|(url, ..)| url.contains(host))
            .count()
    }
}

fn status(code: u16) -> Answer {
    Answer { status: code, status_text: code.to_string(), ..Answer::default() }
}

struct Client(Arc<Network>);

impl Post for Client {
    fn post(&self, request: PostRequest) -> BoxFuture<Result<Answer, PostError>> {
        let network = Arc::clone(&self.0);
        Box::pin(async move {
            let failed = |reason: &str| PostError::Failed(reason.to_owned());
            if !request.opens && !network.open.lock().expect("no panic").contains(&*request.url) {
                return Err(PostError::NoConnection);
            }
            let alerts: Vec<Value> = serde_json::from_slice(&request.body).expect("a JSON list");
            if !alerts.is_empty() {
                let attempt = (request.url.to_string(), alerts.len(), request.path.to_string());
                network.attempts.lock().expect("no panic").push(attempt);
            }
            let has = |start: &str| {
                let mut names =
                    alerts.iter().filter_map(|alert| alert["labels"]["alertname"].as_str());
                names.any(|name| name.starts_with(start))
            };
            let mut answer = status(200);
            match network.mood(&request.url) {
                Mood::Up => {}
                Mood::Down => {
                    network.open.lock().expect("no panic").remove(&*request.url);
                    return Err(failed("connection refused"));
                }
                Mood::Status(code) => return Ok(status(code)),
                Mood::LoginPage => {
                    return Ok(Answer {
                        body: "\n<!DOCTYPE html><title>Sign in".to_owned(),
                        ..status(200)
                    });
                }
                Mood::Hangs => {
                    let wait = async {
                        while network.mood(&request.url) == Mood::Hangs {
                            network.changed.notified().await;
                        }
                    };
                    if tokio::time::timeout(request.timeout, wait).await.is_err() {
                        return Err(failed("no answer"));
                    }
                }
                Mood::Slow(pause) => tokio::time::sleep(pause).await,
                Mood::Panics(pause) => {
                    tokio::time::sleep(pause).await;
                    panic!("the test asked for it");
                }
                Mood::Refuses(name) if has(name) => {
                    return Ok(Answer { body: format!("\"bad {name}\"\n"), ..status(400) });
                }
                Mood::BreaksOn(name, 0) if has(name) => return Err(failed("connection lost")),
                Mood::BreaksOn(name, code) if has(name) => return Ok(status(code)),
                Mood::Refuses(_) | Mood::BreaksOn(..) => {}
                Mood::RetryAfter(pause) => {
                    return Ok(Answer { retry_after: Some(pause), ..status(429) });
                }
                Mood::Tocsin(id) => {
                    answer.tocsin = Some(Tocsin { id: Arc::from(id), path: Arc::from(id) });
                    if request.path.split(',').any(|through| through == id) {
                        return Ok(Answer { tocsin: answer.tocsin, ..status(508) });
                    }
                }
            }
            if !alerts.is_empty() {
                network.taken.lock().expect("no panic").push((request.url.to_string(), alerts));
            }
            Ok(answer)
        })
    }

    fn started_at(
        &self,
        url: Arc<str>,
        _timeout: Duration,
    ) -> BoxFuture<Result<Option<Timestamp>, String>> {
        let network = Arc::clone(&self.0);
        network.asked.lock().expect("no panic").push(url.to_string());
        if network.mood(&url) == Mood::Down {
            return Box::pin(std::future::ready(Err("connection refused".to_owned())));
        }
        network.open.lock().expect("no panic").insert(url.to_string());
        let started = network.started.lock().expect("no panic");
        let at = started.iter().find(|(host, _)| url.contains(*host)).map_or(0, |(_, at)| *at);
        Box::pin(std::future::ready(Ok(Some(Timestamp::from_unix(at, 0)))))
    }

    fn firing(
        &self,
        _url: Arc<str>,
        _timeout: Duration,
    ) -> BoxFuture<HashMap<LabelSet, Timestamp>> {
        let firing = self.0.firing.lock().expect("no panic");
        let labels = |name: &str| LabelSet::from_iter([("alertname", name)]);
        let firing = firing.iter().map(|(name, at)| (labels(name), *at)).collect();
        Box::pin(std::future::ready(firing))
    }
}

/// The engine as the store.
struct EngineStore {
    engine: Mutex<Engine>,
    /// Whether each reported request was accepted.
    attempted: Mutex<Vec<bool>>,
    clock: Clock,
}

impl EngineStore {
    fn happened(&self, event: Event) -> BoxFuture<()> {
        self.engine.lock().expect("no panic").handle((self.clock)(), event);
        Box::pin(std::future::ready(()))
    }
}

impl Store for EngineStore {
    fn destinations(&self, active: Vec<Destination>) -> BoxFuture<()> {
        self.happened(Event::Destinations(active))
    }

    fn owed(
        &self,
        to: Destination,
        works_since: Timestamp,
        has_restarted: bool,
        limit: usize,
    ) -> BoxFuture<Owed> {
        let mut engine = self.engine.lock().expect("no panic");
        Box::pin(std::future::ready(engine.owed(
            (self.clock)(),
            &to,
            works_since,
            has_restarted,
            limit,
        )))
    }

    fn batch(
        &self,
        to: Destination,
        ids: Vec<AlertId>,
        works_since: Timestamp,
    ) -> BoxFuture<Vec<Accepted>> {
        let engine = self.engine.lock().expect("no panic");
        Box::pin(std::future::ready(engine.batch((self.clock)(), &to, &ids, works_since)))
    }

    fn report(
        &self,
        destination: Destination,
        outcomes: Vec<ForwardOutcome>,
        notifies: bool,
    ) -> BoxFuture<()> {
        self.happened(Event::Outcomes { destination, outcomes, notifies })
    }

    fn attempted(&self, destination: Destination, accepted: bool) -> BoxFuture<()> {
        self.attempted.lock().expect("no panic").push(accepted);
        self.happened(Event::Attempted { destination, accepted })
    }

    fn reject(&self, destination: Destination, id: AlertId, reason: String) -> BoxFuture<()> {
        self.happened(Event::Rejected { destination, id, reason })
    }
}

/// A manager with its store and Alertmanagers.
struct Rig {
    manager: Manager,
    network: Arc<Network>,
    store: Arc<EngineStore>,
    targets: Option<mpsc::Sender<TargetSets>>,
    task: tokio::task::JoinHandle<()>,
    clock: Clock,
    registry: Registry,
}

impl Rig {
    fn new(adjust: impl FnOnce(&mut Options)) -> Self {
        let start = Instant::now();
        let clock: Clock =
            Arc::new(move || Timestamp::from_unix(1_700_000_000, 0) + start.elapsed());
        let mut options = Options {
            queue_capacity: 10_000,
            max_batch_size: 256,
            drain_on_shutdown: true,
            drain_timeout: Duration::from_secs(20),
            id: Arc::from("us"),
            listeners: Vec::new(),
            clock: Arc::clone(&clock),
            seed: 1,
        };
        adjust(&mut options);
        let store = Arc::new(EngineStore {
            engine: Mutex::new(Engine::new(StoreLimits::default())),
            attempted: Mutex::default(),
            clock: Arc::clone(&clock),
        });
        let registry = Registry::new();
        let metrics = Metrics::new(&registry).expect("the names are free");
        let manager = Manager::new(options, Arc::clone(&store) as Arc<dyn Store>, metrics);
        let (sender, receiver) = mpsc::channel(8);
        let running = manager.clone();
        let task = tokio::spawn(async move { running.run(receiver).await });
        Self {
            manager,
            network: Arc::default(),
            store,
            targets: Some(sender),
            task,
            clock,
            registry,
        }
    }

    /// A rig with one set that has these Alertmanagers.
    async fn with(hosts: &[&str], adjust: impl FnOnce(&mut Options)) -> Self {
        let rig = Self::new(adjust);
        rig.apply(vec![set(1)]);
        rig.discover(&[(1, hosts)]).await;
        rig.settle().await;
        rig
    }

    fn apply(&self, sets: Vec<SetConfig>) {
        let client: Arc<dyn Post> = Arc::new(Client(Arc::clone(&self.network)));
        let sets = sets.into_iter().map(|set| (set, Arc::clone(&client))).collect();
        self.manager.apply_config(Prepared { sets });
    }

    async fn discover(&self, sets: &[(u8, &[&str])]) {
        let groups = sets.iter().map(|(number, hosts)| {
            let addresses: Vec<String> = hosts.iter().map(|host| format!("{host}:9093")).collect();
            let group = TargetGroup::new("0".to_owned(), &addresses, LabelSet::default());
            (ConfigHash::from_bytes([*number; 16]).to_string(), vec![group])
        });
        self.targets.as_ref().expect("open").send(groups.collect()).await.expect("it runs");
    }

    fn push(&self, alerts: Vec<Alert>) {
        let mut engine = self.store.engine.lock().expect("no panic");
        let handled = engine.handle((self.clock)(), Event::Alerts { alerts, path: None });
        self.manager.send(handled.accepted.iter().map(|state| state.id).collect());
    }

    fn push_through(&self, path: &str, alerts: Vec<Alert>) {
        let mut engine = self.store.engine.lock().expect("no panic");
        let handled =
            engine.handle((self.clock)(), Event::Alerts { alerts, path: Some(Arc::from(path)) });
        self.manager.send(handled.accepted.iter().map(|state| state.id).collect());
    }

    /// Firing for four minutes from now.
    fn firing(&self, names: impl IntoIterator<Item = String>) -> Vec<Alert> {
        let now = (self.clock)();
        names
            .into_iter()
            .map(|name| {
                alert(&name, Timestamp::from_unix(1_700_000_000, 0), now + Duration::from_secs(240))
            })
            .collect()
    }

    fn ended(&self, names: impl IntoIterator<Item = String>) -> Vec<Alert> {
        let now = (self.clock)();
        names
            .into_iter()
            .map(|name| alert(&name, Timestamp::from_unix(1_700_000_000, 0), now))
            .collect()
    }

    /// The names of the alerts that were rejected, with their reasons.
    fn rejected(&self) -> Vec<(String, String)> {
        let engine = self.store.engine.lock().expect("no panic");
        let rejected = engine.ledger().rejected();
        let name = |labels: &LabelSet| labels.get("alertname").unwrap_or_default().to_owned();
        rejected.map(|alert| (name(&alert.labels), alert.reason.to_string())).collect()
    }

    /// Lets everything run that needs no time.
    async fn settle(&self) {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }

    fn metric(&self, name: &str, host: &str) -> Option<f64> {
        let families = self.registry.gather();
        let family = families.iter().find(|family| family.name() == name)?;
        let metric = family.get_metric().iter().find(|metric| {
            metric.get_label().iter().any(|label| label.value().contains(host))
                || metric.get_label().is_empty()
        })?;
        Some(metric.get_counter().get_value() + metric.get_gauge().get_value())
    }

    async fn stop(self) -> (Arc<Network>, crate::model::Balance) {
        self.manager.stop();
        self.task.await.expect("it ends");
        let balance = self.store.engine.lock().expect("no panic").ledger().balance();
        assert!(balance.holds());
        (self.network, balance)
    }
}

fn alert(name: &str, starts_at: Timestamp, ends_at: Timestamp) -> Alert {
    Alert {
        labels: LabelSet::from_iter([("alertname", name)]),
        annotations: LabelSet::default(),
        starts_at,
        ends_at,
        updated_at: Timestamp::ZERO,
        generator_url: Arc::from(""),
        timeout: false,
    }
}

fn set(number: u8) -> SetConfig {
    SetConfig {
        hash: ConfigHash::from_bytes([number; 16]),
        position: format!("prometheus.yml:{number}:7"),
        discovery: ConfigHash::from_bytes([number; 16]),
        scheme: "http".to_owned(),
        path_prefix: String::new(),
        timeout: Duration::from_secs(10),
        relabel_configs: Vec::new(),
        alert_relabel_configs: Vec::new(),
    }
}

fn numbered(range: std::ops::Range<usize>) -> Vec<String> {
    range.map(|number| format!("alert{number:04}")).collect()
}

fn rule(
    action: RelabelAction,
    source: &str,
    regex: &str,
    target: &str,
    replacement: &str,
) -> RelabelRule {
    let config = RelabelConfig {
        source_labels: Some(vec![source.into()]),
        regex: Some(crate::model::Regex::relabel(regex).expect("a regex")),
        action: Some(action),
        target_label: target.to_owned(),
        replacement: replacement.to_owned(),
        ..RelabelConfig::default()
    };
    config.compile(NameValidation::Utf8).expect("a rule")
}
