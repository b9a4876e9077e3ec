//! Tests of the manager in virtual time, with mock Alertmanagers and the engine as the store.

mod convergence;
mod identity;
mod interruptions;
mod order;
mod outages;
mod probes;
mod rejections;
mod restarts;
mod scripts;
mod sending;
mod sets;
mod unanswered;
mod uptime;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use prometheus::Registry;
use serde_json::Value;

use super::*;
use crate::config::ConfigHash;
use crate::discovery::TargetGroup;
use crate::engine::{Engine, Input, StoreLimits};
use crate::forward::chain::PeerInfo;
use crate::forward::config::SetConfig;
use crate::forward::known_targets::KnownTargets;
use crate::forward::listing::Filter;
use crate::forward::post::{
    Api, BoxFuture, ForwardError, Listed, Post, PostError, PostRequest, PostResponse,
    StatusResponse,
};
use crate::forward::store::Clock;
use crate::model::{
    Accepted, Alert, ChangeOutcome, Contact, Destination, DueStates, FailureReason, Fetch,
    ForwardOutcome, LabelSet, NameValidation, PendingAlerts, Refill, RelabelAction, RelabelConfig,
    RelabelRule, RemovedOutcome, Silence, Suppression, Timestamp,
};

/// With any grace, tocsin resends a rule's alerts itself, as their only path does.
const GRACE: Duration = Duration::from_millis(1);

/// How a mock Alertmanager responds.
#[derive(Debug, Clone, PartialEq)]
enum Behavior {
    Up,
    Down,
    Status(u16),
    /// Responds to the next posts with these statuses, and is then up. Status 0 drops the connection.
    Statuses(Vec<u16>),
    /// A proxy that responds with 200 and a login page.
    LoginPage,
    Hangs,
    Slow(Duration),
    /// Applies each post, but too late for the client. With `Some`, a proxy responds with 504 after that time.
    Late(Option<Duration>),
    /// Likewise, but it responds to empty lists in time.
    LateWithAlerts,
    /// Status requests time out.
    NoStatus,
    /// Only status requests take this long.
    SlowStatus(Duration),
    /// The request's task panics after this time.
    Panics(Duration),
    Rejects(&'static str),
    /// Also takes 5s for each post.
    RejectsSlowly(&'static str),
    /// Fails requests that contain an alert whose name has this prefix. Status 0 drops the
    /// connection.
    FailsOn(&'static str, u16),
    /// Lets such requests time out.
    HangsOn(&'static str),
    /// Responds to such requests with 503 and `Retry-After`.
    Defers(&'static str),
    /// Rejects empty lists, and the alert `invalid`.
    RejectsProbes,
    RetryAfter(Duration),
    Tocsin(&'static str),
}

/// All mock Alertmanagers, and what they received.
#[derive(Default)]
struct Network {
    clock: Option<Clock>,
    behaviors: Mutex<BTreeMap<String, Behavior>>,
    accepted: Mutex<Vec<(String, Vec<Value>)>>,
    attempts: Mutex<Vec<(String, usize, String)>>,
    changed: tokio::sync::Notify,
    /// URLs with an open connection.
    open: Mutex<BTreeSet<String>>,
    /// Process start times in seconds; zero by default.
    started: Mutex<BTreeMap<String, i64>>,
    /// The `startsAt` and `updatedAt` of each alert that the Alertmanagers list as firing, by name.
    firing: Mutex<BTreeMap<String, Timestamp>>,
    /// Overrides their `startsAt`.
    firing_since: Mutex<Option<Timestamp>>,
    /// Their `endsAt`, if it matters.
    firing_until: Mutex<Option<Timestamp>>,
    /// The URL of each status request.
    status_requests: Mutex<Vec<String>>,
    /// How often the firing alerts were listed.
    listings: Mutex<usize>,
    silence_reads: Mutex<usize>,
}

impl Network {
    /// Restarts the Alertmanager, which closes its connection.
    fn restart(&self, host: &str) {
        self.open.lock().expect("lock is not poisoned").retain(|url| !url.contains(host));
        let now = self.clock.as_ref().expect("the rig's clock")();
        let mut started = self.started.lock().expect("lock is not poisoned");
        let started_at = started.entry(host.to_owned()).or_default();
        *started_at = now.unix_seconds().max(*started_at) + 1;
    }

    /// The server closes the connection.
    fn disconnect(&self, host: &str) {
        self.open.lock().expect("lock is not poisoned").retain(|url| !url.contains(host));
    }

    fn set(&self, host: &str, behavior: Behavior) {
        self.behaviors.lock().expect("lock is not poisoned").insert(host.to_owned(), behavior);
        self.changed.notify_waiters();
    }

    fn behavior(&self, url: &str) -> Behavior {
        let behaviors = self.behaviors.lock().expect("lock is not poisoned");
        behaviors
            .iter()
            .find(|(host, _)| url.contains(*host))
            .map_or(Behavior::Up, |(_, behavior)| behavior.clone())
    }

    /// See [`Behavior::Statuses`].
    fn take_status(&self, url: &str) -> u16 {
        let mut behaviors = self.behaviors.lock().expect("lock is not poisoned");
        match behaviors.iter_mut().find(|(host, _)| url.contains(*host)) {
            Some((_, Behavior::Statuses(codes))) if !codes.is_empty() => codes.remove(0),
            _ => 200,
        }
    }

    /// The names of the alerts that `host` accepted, in order.
    fn names(&self, host: &str) -> Vec<String> {
        self.alerts(host)
            .iter()
            .map(|alert| alert["labels"]["alertname"].as_str().unwrap_or("").to_owned())
            .collect()
    }

    fn alerts(&self, host: &str) -> Vec<Value> {
        let accepted = self.accepted.lock().expect("lock is not poisoned");
        accepted
            .iter()
            .filter(|(url, _)| url.contains(host))
            .flat_map(|(_, alerts)| alerts.clone())
            .collect()
    }

    /// Whether each of those alerts has an `endsAt`.
    fn has_ends(&self, host: &str) -> Vec<bool> {
        self.alerts(host).iter().map(|it| it["endsAt"] != "0001-01-01T00:00:00.000Z").collect()
    }

    fn batches(&self, host: &str) -> Vec<usize> {
        let accepted = self.accepted.lock().expect("lock is not poisoned");
        accepted
            .iter()
            .filter(|(url, _)| url.contains(host))
            .map(|(_, alerts)| alerts.len())
            .collect()
    }

    fn attempts(&self, host: &str) -> usize {
        self.attempts
            .lock()
            .expect("lock is not poisoned")
            .iter()
            .filter(|(url, ..)| url.contains(host))
            .count()
    }
}

fn status(code: u16) -> PostResponse {
    PostResponse { status: code, status_text: code.to_string(), ..PostResponse::default() }
}

fn failed(message: &str) -> PostError {
    PostError::Failed(ForwardError::new(FailureReason::Other, message))
}

fn timed_out() -> PostError {
    PostError::Failed(ForwardError::new(FailureReason::ContextDeadlineExceeded, "timed out"))
}

async fn respond_by_content(
    behavior: &Behavior,
    alerts: &[Value],
    timeout: Duration,
) -> Result<PostResponse, PostError> {
    let has = |start: &str| {
        let mut names = alerts.iter().filter_map(|alert| alert["labels"]["alertname"].as_str());
        names.any(|name| name.starts_with(start))
    };
    match *behavior {
        Behavior::Rejects(name) if has(name) => {
            Ok(PostResponse { body: format!("\"bad {name}\"\n"), ..status(400) })
        }
        Behavior::RejectsSlowly(name) => {
            let pause = tokio::time::sleep(Duration::from_secs(5));
            tokio::time::timeout(timeout, pause).await.map_err(|_elapsed| timed_out())?;
            Ok(status(if has(name) { 400 } else { 200 }))
        }
        Behavior::FailsOn(name, 0) if has(name) => Err(failed("connection lost")),
        Behavior::FailsOn(name, code) if has(name) => Ok(status(code)),
        Behavior::HangsOn(name) if has(name) => {
            tokio::time::sleep(timeout).await;
            Err(timed_out())
        }
        Behavior::Defers(name) if has(name) => {
            Ok(PostResponse { retry_after: Some(Duration::from_secs(1)), ..status(503) })
        }
        Behavior::RejectsProbes if alerts.is_empty() || has("invalid") => Ok(status(400)),
        _ => Ok(status(200)),
    }
}

struct Client(Arc<Network>);

impl Post for Client {
    fn post(&self, request: PostRequest) -> BoxFuture<Result<PostResponse, PostError>> {
        let network = Arc::clone(&self.0);
        Box::pin(async move {
            if !request.may_connect
                && !network.open.lock().expect("lock is not poisoned").contains(&*request.url)
            {
                return Err(PostError::NoConnection);
            }
            let alerts: Vec<Value> = serde_json::from_slice(&request.body).expect("a JSON list");
            if !alerts.is_empty() {
                let attempt = (request.url.to_string(), alerts.len(), request.path.to_string());
                network.attempts.lock().expect("lock is not poisoned").push(attempt);
            }
            let mut response = status(200);
            match network.behavior(&request.url) {
                Behavior::Up | Behavior::SlowStatus(_) | Behavior::NoStatus => {}
                Behavior::LateWithAlerts if alerts.is_empty() => {}
                Behavior::LateWithAlerts => {
                    tokio::time::sleep(request.timeout).await;
                    network.accepted.lock().unwrap().push((request.url.to_string(), alerts));
                    return Err(timed_out());
                }
                Behavior::Late(proxy_timeout) => {
                    let proxy_timeout = proxy_timeout.filter(|it| *it < request.timeout);
                    tokio::time::sleep(proxy_timeout.unwrap_or(request.timeout)).await;
                    network.accepted.lock().unwrap().push((request.url.to_string(), alerts));
                    return proxy_timeout.map(|_| status(504)).ok_or_else(timed_out);
                }
                Behavior::Down => {
                    network.open.lock().expect("lock is not poisoned").remove(&*request.url);
                    let refused =
                        ForwardError::new(FailureReason::Unreachable, "connection refused");
                    return Err(PostError::Failed(refused));
                }
                Behavior::Status(code) => return Ok(status(code)),
                Behavior::Statuses(_) => match network.take_status(&request.url) {
                    0 => return Err(failed("connection lost")),
                    code => response = status(code),
                },
                Behavior::LoginPage => {
                    return Ok(PostResponse { is_web_page: true, ..status(200) });
                }
                Behavior::Hangs => {
                    let wait = async {
                        while network.behavior(&request.url) == Behavior::Hangs {
                            network.changed.notified().await;
                        }
                    };
                    if tokio::time::timeout(request.timeout, wait).await.is_err() {
                        return Err(timed_out());
                    }
                }
                Behavior::Slow(pause) => tokio::time::sleep(pause).await,
                Behavior::Panics(pause) => {
                    tokio::time::sleep(pause).await;
                    panic!("injected panic");
                }
                Behavior::RetryAfter(pause) => {
                    return Ok(PostResponse { retry_after: Some(pause), ..status(429) });
                }
                Behavior::Tocsin(id) => {
                    response.tocsin = Some(PeerInfo { id: Arc::from(id), path: Arc::from(id) });
                    if request.path.split(',').any(|through| through == id) {
                        return Ok(PostResponse { tocsin: response.tocsin, ..status(508) });
                    }
                }
                other => response = respond_by_content(&other, &alerts, request.timeout).await?,
            }
            if response.status == 200 && !alerts.is_empty() {
                network
                    .accepted
                    .lock()
                    .expect("lock is not poisoned")
                    .push((request.url.to_string(), alerts));
            }
            Ok(response)
        })
    }

    fn status(
        &self,
        url: Arc<str>,
        _timeout: Duration,
    ) -> BoxFuture<Result<StatusResponse, ForwardError>> {
        let network = Arc::clone(&self.0);
        network.status_requests.lock().expect("lock is not poisoned").push(url.to_string());
        if network.behavior(&url) == Behavior::Down {
            return Box::pin(std::future::ready(Err(ForwardError::new(
                FailureReason::Unreachable,
                "connection refused",
            ))));
        }
        network.open.lock().expect("lock is not poisoned").insert(url.to_string());
        let started = network.started.lock().expect("lock is not poisoned");
        let at = started.iter().find(|(host, _)| url.contains(*host)).map_or(0, |(_, at)| *at);
        let api = Api::V2 { started_at: Timestamp::from_unix(at, 0) };
        let behavior = network.behavior(&url);
        Box::pin(async move {
            match behavior {
                Behavior::SlowStatus(pause) => tokio::time::sleep(pause).await,
                Behavior::NoStatus | Behavior::Late(_) => {
                    tokio::time::sleep(Duration::from_secs(3)).await;
                    return Ok(StatusResponse::default());
                }
                _ => {}
            }
            Ok(StatusResponse { api, ..StatusResponse::default() })
        })
    }

    fn firing(
        &self,
        _url: Arc<str>,
        _filter: Filter,
        _timeout: Duration,
    ) -> BoxFuture<Option<HashMap<LabelSet, Listed>>> {
        *self.0.listings.lock().unwrap() += 1;
        let firing = self.0.firing.lock().expect("lock is not poisoned");
        let labels = |name: &str| LabelSet::from_iter([("alertname", name)]);
        let since = *self.0.firing_since.lock().expect("lock is not poisoned");
        let ends_at = self.0.firing_until.lock().unwrap().unwrap_or(Timestamp::MAX);
        let listed = |at: Timestamp| Listed {
            starts_at: since.unwrap_or(at),
            ends_at,
            updated_at: at,
            generator_url: "".into(),
        };
        let firing = firing.iter().map(|(name, at)| (labels(name), listed(*at))).collect();
        Box::pin(std::future::ready(Some(firing)))
    }

    fn silences(&self, _url: Arc<str>, _timeout: Duration) -> BoxFuture<Vec<Silence>> {
        *self.0.silence_reads.lock().unwrap() += 1;
        Box::pin(std::future::ready(Vec::new()))
    }
}

struct EngineStore {
    engine: Mutex<Engine>,
    known: watch::Sender<KnownTargets>,
    /// Whether each reported request was accepted.
    attempted: Mutex<Vec<bool>>,
    /// Whether each reported change started an outage, and its time.
    outages: Mutex<Vec<(bool, Timestamp)>>,
    clock: Clock,
}

impl EngineStore {
    fn handle(&self, event: Input) -> BoxFuture<()> {
        self.engine.lock().expect("lock is not poisoned").handle((self.clock)(), event);
        Box::pin(std::future::ready(()))
    }
}

impl Store for EngineStore {
    fn known_targets(&self) -> BoxFuture<watch::Sender<KnownTargets>> {
        Box::pin(std::future::ready(self.known.clone()))
    }

    fn destinations(&self, active: Vec<Destination>) -> BoxFuture<()> {
        self.handle(Input::Destinations(active))
    }

    fn restarted(&self, destination: Destination, started_at: Timestamp) -> BoxFuture<()> {
        self.handle(Input::Restarted { destination, started_at })
    }

    fn backlog(&self, to: Contact, fetch: Fetch) -> BoxFuture<PendingAlerts> {
        let backlog = self.engine.lock().unwrap().backlog((self.clock)(), &to, fetch);
        Box::pin(std::future::ready(backlog))
    }

    fn batch(&self, to: Contact, ids: Vec<AlertId>) -> BoxFuture<DueStates> {
        Box::pin(std::future::ready(self.engine.lock().unwrap().batch((self.clock)(), &to, &ids)))
    }

    fn removed(&self) -> BoxFuture<Vec<(Destination, Vec<Accepted>)>> {
        Box::pin(std::future::ready(self.engine.lock().unwrap().last_states((self.clock)())))
    }

    fn report_removed(&self, destination: Destination, outcome: RemovedOutcome) -> BoxFuture<()> {
        self.handle(Input::Removed { destination, outcome })
    }

    fn grace_ended(&self, states: Vec<(AlertId, crate::model::Sequence)>) -> BoxFuture<()> {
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

    fn unreachable(&self, destination: Destination) -> BoxFuture<bool> {
        let mut engine = self.engine.lock().expect("lock is not poisoned");
        let handled = engine.handle((self.clock)(), Input::Unreachable(destination));
        Box::pin(std::future::ready(handled.record.is_some()))
    }

    fn outage(&self, _url: Arc<str>, error: Option<String>, at: Timestamp) -> BoxFuture<()> {
        self.outages.lock().expect("lock is not poisoned").push((error.is_some(), at));
        Box::pin(async {})
    }

    fn attempted(&self, destination: Destination, accepted: bool) -> BoxFuture<()> {
        self.attempted.lock().expect("lock is not poisoned").push(accepted);
        self.handle(Input::Attempted { destination, accepted })
    }

    fn reject(&self, destination: Destination, id: AlertId, reason: String) -> BoxFuture<()> {
        self.handle(Input::Rejected { destination, id, reason })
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
        let limits = StoreLimits { timeout_grace: Some(GRACE), ..StoreLimits::default() };
        let store = Arc::new(EngineStore {
            engine: Mutex::new(Engine::new(limits)),
            known: watch::Sender::default(),
            attempted: Mutex::default(),
            outages: Mutex::default(),
            clock: Arc::clone(&clock),
        });
        let registry = Registry::new();
        let metrics = Metrics::new(&registry).expect("unique metric names");
        let manager = Manager::new(options, Arc::clone(&store) as Arc<dyn Store>, metrics);
        let (sender, receiver) = mpsc::channel(8);
        let running = manager.clone();
        let task = tokio::spawn(async move { running.run(receiver).await });
        Self {
            manager,
            network: Arc::new(Network { clock: Some(Arc::clone(&clock)), ..Network::default() }),
            store,
            targets: Some(sender),
            task,
            clock,
            registry,
        }
    }

    /// Creates a rig with one set that contains these Alertmanagers.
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
        self.targets
            .as_ref()
            .expect("open")
            .send(groups.collect())
            .await
            .expect("the manager is running");
    }

    fn push(&self, alerts: Vec<Alert>) {
        let mut engine = self.store.engine.lock().expect("lock is not poisoned");
        let handled = engine.handle((self.clock)(), Input::Alerts { alerts, path: None });
        self.manager.send(&handled.accepted);
    }

    fn push_over_socket(&self, alerts: Vec<Alert>) {
        let mut engine = self.store.engine.lock().expect("lock is not poisoned");
        let handled = engine.handle((self.clock)(), Input::SocketAlerts(alerts));
        self.manager.send(&handled.accepted);
    }

    fn push_through(&self, path: &str, alerts: Vec<Alert>) {
        let mut engine = self.store.engine.lock().expect("lock is not poisoned");
        let handled =
            engine.handle((self.clock)(), Input::Alerts { alerts, path: Some(Arc::from(path)) });
        self.manager.send(&handled.accepted);
    }

    /// Alerts whose `endsAt` is four minutes from now.
    fn firing(&self, names: impl IntoIterator<Item = String>) -> Vec<Alert> {
        let now = (self.clock)();
        names
            .into_iter()
            .map(|name| {
                alert(&name, Timestamp::from_unix(1_700_000_000, 0), now + Duration::from_secs(240))
            })
            .collect()
    }

    fn resolved(&self, names: impl IntoIterator<Item = String>) -> Vec<Alert> {
        let now = (self.clock)();
        names
            .into_iter()
            .map(|name| alert(&name, Timestamp::from_unix(1_700_000_000, 0), now))
            .collect()
    }

    /// The names of the alerts that were rejected, with their reasons.
    fn rejected(&self) -> Vec<(String, String)> {
        let engine = self.store.engine.lock().expect("lock is not poisoned");
        let rejected = engine.ledger().rejected();
        let name = |labels: &LabelSet| labels.get("alertname").unwrap_or_default().to_owned();
        rejected.map(|alert| (name(&alert.labels), alert.reason.to_string())).collect()
    }

    /// Runs all tasks that are not waiting for a timer.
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
        self.task.await.expect("the manager stops cleanly");
        let balance = self.store.engine.lock().expect("lock is not poisoned").ledger().balance();
        assert!(balance.is_balanced());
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
        generator_url: Arc::from("http://prometheus/graph"),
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
        is_held: false,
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
