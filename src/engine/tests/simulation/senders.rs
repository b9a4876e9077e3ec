//! Simulates a forwarder with every kind of sender: scripts that push once, one that repeats an
//! alert without `endsAt`, and a rule engine whose resends may outrun the Alertmanagers.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::sleep;

use super::super::sim::{START, Sim, labels, secs};
use super::alertmanager::Alertmanager;
use super::notifier::{Downtime, Message, Notifier, name};
use super::process::{Daemon, Process, Time, set_config};
use super::rule_engine::RuleEngine;
use super::sidecar::{Client, Upstream};
use super::world::merge_entries;
use super::{ALERTS, NAMES, definition, long_seeds};
use crate::engine::Input;
use crate::forward::{
    BoxFuture, Filter, ForwardError, Listed, Post, PostError, PostRequest, PostResponse,
    StatusResponse,
};
use crate::model::{Alert, LabelSet, MatcherMode, Timestamp, decode_alerts};
use crate::seeds;

const TICK: Duration = Duration::from_secs(5);
const RESOLVE_TIMEOUT: Duration = Duration::from_mins(5);
const PROBE_INTERVAL: Duration = Duration::from_secs(30);
/// The name of the alert that is repeated without `endsAt`.
const REPEATED: &str = "repeated";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Load {
    /// Only scripts push, so the forwarder is mostly idle.
    Scripts,
    RuleEngine,
    /// The queue holds two alerts. Six are resent in the time that three requests take.
    Overflow,
}

/// An Alertmanager, with what the checks need to know about its past.
struct Replica {
    upstream: Arc<Mutex<Upstream>>,
    /// When it last accepted a request, and when a previous process did.
    served_at: Timestamp,
    previously_served_at: Timestamp,
    /// The `endsAt` with which it last accepted each alert.
    ends: BTreeMap<String, Timestamp>,
}

#[derive(Default)]
struct Observed {
    replicas: Vec<Replica>,
    /// When tocsin last accepted a push.
    pushed_at: Timestamp,
    has_repeated: bool,
    errors: Vec<String>,
}

impl Observed {
    /// Checks that an Alertmanager is sent no stale alert of the rule engine.
    fn accept(&mut self, index: usize, alerts: &[Alert], now: Timestamp, load: Load) {
        let replica = &mut self.replicas[index];
        replica.served_at = now;
        for alert in alerts.iter().filter(|alert| !alert.is_resolved_at(now)) {
            let name = name(alert);
            let is_copy = replica.ends.insert(name.clone(), alert.ends_at) == Some(alert.ends_at);
            let is_unprompted = is_copy && self.pushed_at < replica.previously_served_at;
            if NAMES.contains(&&*name) && is_unprompted && load != Load::Overflow {
                self.errors.push(format!("a stale {name} was sent at {:?}", now.since(START)));
            }
        }
    }
}

/// The client of an entry with several Alertmanagers.
#[derive(Clone)]
struct Network {
    clients: Vec<Client>,
    process: Process,
    observed: Arc<Mutex<Observed>>,
    load: Load,
}

fn index_of(url: &str) -> usize {
    usize::from(url.contains("am1"))
}

impl Post for Network {
    fn post(&self, request: PostRequest) -> BoxFuture<Result<PostResponse, PostError>> {
        let this = self.clone();
        Box::pin(async move {
            let (index, now) = (index_of(&request.url), this.process.now());
            let alerts: Vec<Alert> = (decode_alerts(&request.body).unwrap().into_iter())
                .map(|it| it.validate(now, RESOLVE_TIMEOUT, MatcherMode::Utf8Strict).unwrap())
                .collect();
            let response = this.clients[index].post(request).await?;
            this.observed.lock().unwrap().accept(index, &alerts, now, this.load);
            if this.load == Load::Overflow {
                sleep(secs(9)).await;
            }
            Ok(response)
        })
    }

    fn status(
        &self,
        url: Arc<str>,
        timeout: Duration,
    ) -> BoxFuture<Result<StatusResponse, ForwardError>> {
        self.clients[index_of(&url)].status(url, timeout)
    }

    fn firing(
        &self,
        url: Arc<str>,
        filter: Filter,
        timeout: Duration,
    ) -> BoxFuture<Option<HashMap<LabelSet, Listed>>> {
        self.clients[index_of(&url)].firing(url, filter, timeout)
    }
}

/// An alert that a script has pushed once.
struct Pushed {
    alert: Alert,
    is_resolved: bool,
}

struct Run {
    now: Timestamp,
    load: Load,
    time: Arc<Time>,
    daemon: Daemon,
    /// How tocsin is down, and the start and end of each of its downtimes.
    down: Option<Downtime>,
    downtimes: Vec<(Timestamp, Timestamp)>,
    alertmanager_stops: Vec<Timestamp>,
    /// When the last downtime of any program may end.
    recovered_at: Timestamp,
    upstreams: Vec<Arc<Mutex<Upstream>>>,
    observed: Arc<Mutex<Observed>>,
    rule_engine: RuleEngine,
    fires: [bool; ALERTS],
    repeats: bool,
    scripts: Vec<Pushed>,
    messages: Vec<Message>,
    steps: Vec<String>,
}

impl Run {
    fn new(load: Load, replicas: u32) -> Self {
        let time = Arc::new(Time::new());
        let mut sim = Sim::new(definition(1));
        sim.handle(Input::PlanRemoved);
        let mut daemon = Daemon::new(&time, sim);
        if load == Load::Overflow {
            (daemon.queue_capacity, daemon.max_batch_size) = (2, 1);
        }
        let upstream = |position| Upstream::new(Alertmanager::new(START, definition(1), position));
        let upstreams: Vec<_> =
            (0..replicas).map(|position| Arc::new(Mutex::new(upstream(position)))).collect();
        let replicas = upstreams.iter().map(|upstream| Replica {
            upstream: Arc::clone(upstream),
            served_at: START,
            previously_served_at: START,
            ends: BTreeMap::new(),
        });
        let observed = Observed { replicas: replicas.collect(), ..Observed::default() };
        let mut run = Self {
            now: START,
            load,
            time,
            daemon,
            down: None,
            downtimes: Vec::new(),
            alertmanager_stops: Vec::new(),
            recovered_at: START,
            upstreams,
            observed: Arc::new(Mutex::new(observed)),
            rule_engine: RuleEngine::default(),
            fires: [load == Load::Overflow; ALERTS],
            repeats: false,
            scripts: Vec::new(),
            messages: Vec::new(),
            steps: Vec::new(),
        };
        run.start();
        run
    }

    fn start(&mut self) {
        self.daemon.start(None, |process| {
            let clients = self.upstreams.iter().map(|upstream| Client::new(0, process, upstream));
            let network = Network {
                clients: clients.collect(),
                process: process.clone(),
                observed: Arc::clone(&self.observed),
                load: self.load,
            };
            let addresses = (0..self.upstreams.len()).map(|index| format!("am{index}:9093"));
            vec![(set_config(1), Arc::new(network) as Arc<dyn Post>, addresses.collect())]
        });
    }

    /// Returns true if tocsin has accepted the alerts.
    fn push(&self, alerts: Vec<Alert>) -> bool {
        if self.down.is_some() || alerts.is_empty() {
            return false;
        }
        self.observed.lock().unwrap().pushed_at = self.now;
        self.daemon.push(alerts);
        true
    }

    /// A script's alert. Without a `validity`, it has no `endsAt`.
    fn script_alert(&self, name: &str, validity: Option<Duration>) -> Alert {
        Alert {
            labels: labels(&[("name", name), ("team", "web")]),
            annotations: LabelSet::default(),
            starts_at: self.now,
            ends_at: self.now + validity.unwrap_or(RESOLVE_TIMEOUT),
            updated_at: self.now,
            generator_url: Arc::from(""),
            timeout: validity.is_none(),
        }
    }

    fn step(&mut self, random: &mut fastrand::Rng) {
        let length = [10..60, 10..60, 60..600, 600..1200][random.usize(..4)].clone();
        let until = self.now + secs(random.u64(length));
        self.recovered_at = self.recovered_at.max(until);
        let how = if random.bool() { Downtime::Stop } else { Downtime::Kill };
        let step = match random.u8(..12) {
            0..3 => {
                let validity = random.bool().then(|| Duration::from_hours(24));
                let alert = self.script_alert(&format!("script{}", self.scripts.len()), validity);
                let step = format!("{} is pushed, valid for {validity:?}", name(&alert));
                if self.push(vec![alert.clone()]) {
                    self.scripts.push(Pushed { alert, is_resolved: false });
                }
                step
            }
            3 if !self.scripts.is_empty() => {
                let index = random.usize(..self.scripts.len());
                let alert = self.scripts[index].alert.clone();
                let resolved = Alert { ends_at: self.now, timeout: false, ..alert };
                self.scripts[index].is_resolved |= self.push(vec![resolved]);
                format!("script{index} is resolved")
            }
            3..6 if self.load != Load::Scripts => {
                let index = random.usize(..ALERTS);
                self.fires[index] = !self.fires[index];
                format!("{} fires: {}", NAMES[index], self.fires[index])
            }
            3..7 => {
                self.repeats = !self.repeats;
                format!("repeats: {}", self.repeats)
            }
            7..9 => {
                let index = random.usize(..self.upstreams.len());
                self.stop_alertmanager(index, until);
                format!("am{index} is down until {:?}", until.since(START))
            }
            9 => {
                self.stop_tocsin(how, until);
                format!("tocsin: {how:?} until {:?}", until.since(START))
            }
            kind => {
                (0..self.upstreams.len()).for_each(|index| self.stop_alertmanager(index, until));
                if kind == 11 {
                    self.stop_tocsin(how, until);
                }
                self.rule_engine = RuleEngine::starting(until + secs(random.u64(..300)));
                format!("reboot until {:?}, with tocsin: {}", until.since(START), kind == 11)
            }
        };
        self.steps.push(format!("{:?} {step}", self.now.since(START)));
    }

    fn stop_alertmanager(&mut self, index: usize, until: Timestamp) {
        self.upstreams[index].lock().unwrap().go_down(Downtime::Stop, until);
        self.alertmanager_stops.push(self.now);
    }

    fn stop_tocsin(&mut self, how: Downtime, until: Timestamp) {
        if self.down.is_none() {
            self.daemon.go_down(how);
            self.down = Some(how);
            self.downtimes.push((self.now, until));
            self.upstreams.iter().for_each(|upstream| upstream.lock().unwrap().disconnect(0));
        }
    }

    fn advance(&mut self, length: Duration) {
        let end = self.now + length;
        while self.now < end {
            self.now = self.now + TICK;
            self.time.pass(self.now);
            self.run_alertmanagers();
            let is_back = self.downtimes.last().is_some_and(|(_, until)| *until <= self.now);
            match self.down {
                None => self.daemon.advance(self.now),
                Some(how) if is_back => {
                    self.down = None;
                    self.daemon.come_up(how, self.now);
                    self.start();
                }
                Some(_) => {}
            }
            self.resend();
        }
    }

    fn run_alertmanagers(&mut self) {
        let mut log = Vec::new();
        for replica in &mut self.observed.lock().unwrap().replicas {
            let mut upstream = replica.upstream.lock().unwrap();
            if upstream.come_up(self.now) {
                replica.previously_served_at = replica.served_at;
            }
            if upstream.down.is_none() {
                upstream.alertmanager.advance(self.now);
                log.extend(upstream.alertmanager.log());
            }
            self.messages.extend(upstream.alertmanager.messages());
        }
        for upstream in self.upstreams.iter().filter(|_| self.upstreams.len() > 1) {
            let mut upstream = upstream.lock().unwrap();
            if upstream.down.is_none() {
                merge_entries(&mut upstream.alertmanager, log.iter().cloned());
            }
        }
    }

    fn resend(&mut self) {
        let second = self.now.since(START).as_secs();
        if self.repeats && second % 60 == 30 && self.push(vec![self.script_alert(REPEATED, None)]) {
            self.observed.lock().unwrap().has_repeated = true;
        }
        let interval = if self.load == Load::Overflow { 30 } else { 60 };
        let is_up = self.rule_engine.down_until.is_none_or(|until| until <= self.now);
        if !is_up || !second.is_multiple_of(interval) {
            return;
        }
        for group in 0..2 {
            let batch = self.rule_engine.evaluate(group, &self.fires, secs(240), self.now);
            let generator_url: Arc<str> = Arc::from("http://prometheus:9090/graph");
            let with_url = |alert| Alert { generator_url: Arc::clone(&generator_url), ..alert };
            self.push(batch.into_iter().map(with_url).collect());
        }
    }

    /// What is wrong once everything has recovered.
    fn errors(&self) -> Vec<String> {
        let mut errors = self.observed.lock().unwrap().errors.clone();
        let mut lasting: Vec<(String, bool)> =
            NAMES.map(str::to_owned).into_iter().zip(self.fires).collect();
        let has_repeated = self.observed.lock().unwrap().has_repeated;
        if has_repeated && !self.notified(REPEATED).iter().any(|(_, fires)| *fires) {
            errors.push(format!("{REPEATED} paged no one"));
        }
        lasting.push((REPEATED.to_owned(), false));

        for Pushed { alert, is_resolved } in &self.scripts {
            let name = name(alert);
            let notified = self.notified(&name);
            if !is_resolved && !notified.iter().any(|(_, fires)| *fires) {
                errors.push(format!("{name} paged no one"));
            }
            let reopened = notified.windows(2).find(|pair| !pair[0].1 && pair[1].1);
            if reopened.is_some_and(|pair| !(alert.timeout && self.was_unobserved(pair[0].0))) {
                let times = notified.iter().map(|(at, fires)| (at.since(START), fires));
                errors.push(format!("{name} was reopened: {:?}", Vec::from_iter(times)));
            }
            lasting.push((name, !is_resolved && !alert.timeout));
        }
        for (index, upstream) in self.upstreams.iter().enumerate() {
            let upstream = upstream.lock().unwrap();
            if upstream.timeouts > 0 {
                errors.push(format!("am{index} was sent a timeout"));
            }
            for (alert, fires) in &lasting {
                if upstream.alertmanager.active().any(|it| name(it) == *alert) != *fires {
                    errors.push(format!("{alert} fires: {fires}, but not so at am{index}"));
                }
            }
        }
        errors
    }

    /// Returns true if tocsin may have missed that an alert timed out at the Alertmanager, which
    /// notified that at `resolved_at`: a program was down then, or stopped before the next probe.
    /// tocsin cannot tell such an alert from a lost one.
    fn was_unobserved(&self, resolved_at: Timestamp) -> bool {
        let next_probe = resolved_at..=resolved_at + PROBE_INTERVAL + TICK;
        let overlaps = |(from, to): &(Timestamp, Timestamp)| {
            from <= next_probe.end() && *to + TICK >= resolved_at
        };
        self.downtimes.iter().any(overlaps)
            || self.alertmanager_stops.iter().any(|at| next_probe.contains(at))
    }

    /// When an alert was notified, and whether as firing.
    fn notified(&self, alert: &str) -> Vec<(Timestamp, bool)> {
        let states = self.messages.iter().filter_map(|message| {
            let (_, fires) = message.alerts.iter().find(|(name, _)| name == alert)?;
            Some((message.at, *fires))
        });
        let mut states: Vec<_> = states.collect();
        states.sort_by_key(|(at, _)| *at);
        states
    }
}

fn simulate(seeds: impl Iterator<Item = u64>) {
    let mut failures = Vec::new();
    for seed in seeds {
        let mut random = fastrand::Rng::with_seed(seed);
        let load = [Load::Scripts, Load::RuleEngine, Load::Overflow][seed as usize % 3];
        let mut run = Run::new(load, random.u32(1..3));
        for _ in 0..random.usize(3..14) {
            let pause = if random.u8(..3) == 0 { 30..600 } else { 5..30 };
            run.advance(secs(random.u64(pause)));
            run.step(&mut random);
        }
        run.repeats = false;
        // Resolves wait for up to 15m after a restart.
        run.advance(run.recovered_at.since(run.now) + Duration::from_mins(22));
        let errors = run.errors();
        if !errors.is_empty() {
            let (replicas, steps) = (run.upstreams.len(), run.steps.join("\n"));
            failures.push(format!("seed {seed}, {load:?}, {replicas}: {errors:?}\n{steps}"));
        }
    }
    let examples = &failures[..failures.len().min(4)];
    assert!(failures.is_empty(), "{} runs failed:\n{}", failures.len(), examples.join("\n\n"));
}

#[test]
fn no_accepted_alert_is_lost() {
    // In seed 1777, tocsin restarts while it holds resolves. In 6885 and 9781, a hold runs out.
    simulate(seeds::up_to(24).chain([1777, 6885, 9781]));
}

#[test]
#[ignore = "long"]
fn long_runs() {
    simulate(long_seeds());
}
