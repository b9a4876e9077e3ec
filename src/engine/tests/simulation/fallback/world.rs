//! One run: applies the steps of a scenario, and records what can be observed.

use std::sync::{Arc, Mutex, MutexGuard};

use super::super::alertmanager::Alertmanager;
use super::super::notifier::{Downtime, Notifier};
use super::super::process::{Daemon, Time, set_config};
use super::super::rule_engine::RuleEngine;
use super::super::world::merge_entries;
use super::checker::Pager;
use super::network::{Client, Network, Upstream, address};
use super::{
    ALERTS, Alertmanagers, DAY, Deployment, FALLBACK_AFTER, GROUP_INTERVAL, GROUP_WAIT, NAMES,
    Observation, PEER_TIMEOUT, Push, Sidecars, Step, TRIGGER, VALIDITY,
};
use crate::engine::tests::sim::{Answer, START, Sim, matcher, plan, receiver, root, secs};
use crate::engine::tests::stages::silence;
use crate::engine::{
    Cluster, DeliveryEvent, EntryDefinition, Event, Options, PlanDefinition, RouteDefinition,
};
use crate::forward::{Post, SetConfig};
use crate::model::{NameValidation, Regex, RelabelAction, RelabelConfig, Silence, Timestamp};

/// How often a group of rules is evaluated, in seconds.
const EVALUATION_INTERVAL: u64 = 10;

struct Sidecar {
    daemon: Daemon,
    down: Option<(Downtime, Timestamp)>,
}

pub(super) struct World {
    pub(super) now: Timestamp,
    deployment: Deployment,
    time: Arc<Time>,
    network: Arc<Mutex<Network>>,
    sidecars: Vec<Sidecar>,
    /// The relabelling of each entry of `alertmanagers`.
    entries: Vec<Vec<RelabelConfig>>,
    fires: [bool; ALERTS],
    /// One for each group of rules. With two sites, each site has one.
    rule_engines: [RuleEngine; 2],
    /// The configuration that is in force.
    variant: u8,
    silences: Vec<Silence>,
    receivers_fail_until: Option<Timestamp>,
}

/// The routing of a configuration variant. The Alertmanagers keep variant 0.
fn routing(variant: u8) -> PlanDefinition {
    let root = RouteDefinition {
        group_wait: Some(GROUP_WAIT),
        group_interval: Some(GROUP_INTERVAL),
        ..root(if variant == 1 { &[] } else { &["host"] })
    };
    let db = RouteDefinition {
        matchers: vec![matcher("team=db")],
        receiver: Some(Arc::from("db")),
        ..RouteDefinition::default()
    };
    let mut definition = plan(if variant == 2 { vec![root, db] } else { vec![root] });
    definition.receivers.push(receiver("db", &[true]));
    definition
}

fn drop_rule(alerts: &[usize]) -> RelabelConfig {
    let names: Vec<&str> = alerts.iter().map(|alert| NAMES[*alert]).collect();
    RelabelConfig {
        source_labels: Some(vec!["name".into()]),
        regex: Some(Regex::relabel(&names.join("|")).unwrap()),
        action: Some(RelabelAction::Drop),
        ..RelabelConfig::default()
    }
}

impl World {
    pub(super) fn new(deployment: Deployment) -> Self {
        let upstream = |_| Upstream::new(Alertmanager::new(START, routing(0), 0));
        let upstreams = (0..deployment.alertmanager_count()).map(upstream).collect();
        let network = Network { upstreams, rejections: [None; ALERTS], observations: Vec::new() };
        let entries = match deployment.alertmanagers {
            Alertmanagers::TwoEntries => {
                (0..2).map(|index| vec![drop_rule(deployment.dropped(index))]).collect()
            }
            Alertmanagers::One | Alertmanagers::Pair => vec![Vec::new()],
        };
        let mut world = Self {
            now: START,
            deployment,
            time: Arc::new(Time::new()),
            network: Arc::new(Mutex::new(network)),
            sidecars: Vec::new(),
            entries,
            fires: [false; ALERTS],
            rule_engines: Default::default(),
            variant: 0,
            silences: Vec::new(),
            receivers_fail_until: None,
        };
        for index in 0..deployment.sidecar_count() {
            let daemon = Daemon::new(&world.time, Sim::new(world.definition(index)));
            world.sidecars.push(Sidecar { daemon, down: None });
            world.start(index);
        }
        world
    }

    /// Variant 3 changes only the fallback name.
    fn definition(&self, sidecar: usize) -> PlanDefinition {
        let name = format!(
            "site{}{}",
            self.deployment.site(sidecar),
            if self.variant == 3 { "b" } else { "" }
        );
        let trigger =
            self.deployment.has_trigger.then(|| vec![matcher(&format!("name={}", NAMES[TRIGGER]))]);
        let options = Options {
            fallback_after: Some(FALLBACK_AFTER),
            fallback_name: Some(name.into()),
            fallback_on: trigger.into_iter().collect(),
            peer_timeout: PEER_TIMEOUT,
            ..Options::default()
        };
        let entry = |(set, rules): (u8, &Vec<_>)| {
            EntryDefinition::new([set; 16], rules, NameValidation::Utf8)
        };
        let mut routing = routing(self.variant);
        // The checker knows only the rule engines' alerts.
        routing.receivers.push(receiver("null", &[]));
        routing.routes.push(RouteDefinition {
            matchers: vec![matcher("alertname=RuleEngineSilent")],
            receiver: Some(Arc::from("null")),
            ..RouteDefinition::default()
        });
        PlanDefinition {
            options,
            entries: (0..).zip(&self.entries).map(entry).collect(),
            ..routing
        }
    }

    fn network(&self) -> MutexGuard<'_, Network> {
        self.network.lock().unwrap()
    }

    fn record(&self, observation: Observation) {
        self.network().observations.push((self.now, observation));
    }

    fn running(&self) -> impl Iterator<Item = (usize, &Daemon)> {
        let running =
            self.sidecars.iter().enumerate().filter(|(_, sidecar)| sidecar.down.is_none());
        running.map(|(index, sidecar)| (index, &sidecar.daemon))
    }

    /// Brings a sidecar up to date after a startup or a suspension, and starts its forwarder if it
    /// has none.
    fn start(&mut self, index: usize) {
        self.record(Observation::Started(index));
        let daemon = &self.sidecars[index].daemon;
        Notifier::apply(&mut *daemon.sim(), self.definition(index));
        self.silences.iter().for_each(|silence| add_silence(daemon, silence));
        if self.deployment.sidecars == Sidecars::Cluster {
            for (_, peer) in self.running().filter(|(other, _)| *other != index) {
                for (from, to) in [(peer, daemon), (daemon, peer)] {
                    let log = from.sim().log();
                    merge_entries(&mut *to.sim(), log);
                }
            }
            self.update_positions();
        }
        let (network, entries, deployment) = (&self.network, &self.entries, self.deployment);
        self.sidecars[index].daemon.start(Some(FALLBACK_AFTER), |process| {
            let client: Arc<dyn Post> =
                Arc::new(Client::new(index, process.clone(), Arc::clone(network)));
            let set = |(set, rules): (u8, &Vec<RelabelConfig>)| {
                let rules =
                    rules.iter().map(|rule| rule.clone().compile(NameValidation::Utf8).unwrap());
                let config = SetConfig {
                    timeout: secs(3),
                    alert_relabel_configs: rules.collect(),
                    ..set_config(set)
                };
                let members = (0..deployment.alertmanager_count())
                    .filter(|alertmanager| alertmanager % entries.len() == usize::from(set));
                (config, Arc::clone(&client), members.map(address).collect::<Vec<_>>())
            };
            (0..).zip(entries).map(set).collect()
        });
    }

    fn update_positions(&self) {
        for (position, (_, daemon)) in (0..).zip(self.running()) {
            let mut sim = daemon.sim();
            // A restarted peer waits until it has the other's log.
            sim.cluster = Cluster { position, settled: false };
            sim.settle();
        }
    }

    pub(super) fn advance(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.now = self.now + secs(1);
            self.time.pass(self.now);
            self.network().advance(self.now);
            self.running().for_each(|(_, daemon)| daemon.advance(self.now));
            self.gossip();
            self.evaluate();
            self.recover();
            self.collect_messages();
        }
    }

    fn gossip(&self) {
        for (index, daemon) in self.running() {
            let entries = daemon.sim().gossip();
            let is_peer =
                |other: usize| other != index && self.deployment.sidecars == Sidecars::Cluster;
            for (_, peer) in self.running().filter(|(other, _)| is_peer(*other)) {
                merge_entries(&mut *peer.sim(), entries.iter().cloned());
            }
        }
    }

    fn collect_messages(&self) {
        for (index, sidecar) in self.sidecars.iter().enumerate() {
            let messages = sidecar.daemon.sim().messages().into_iter();
            let observations = messages.map(|message| {
                (message.at, Observation::Notified { sidecar: Some(index), message })
            });
            self.network().observations.extend(observations);
        }
    }

    fn evaluate(&mut self) {
        if !self.now.since(START).as_secs().is_multiple_of(EVALUATION_INTERVAL / 2) {
            return;
        }
        let is_second_half = !self.now.since(START).as_secs().is_multiple_of(EVALUATION_INTERVAL);
        let group = usize::from(is_second_half);
        let rule_engine = &mut self.rule_engines[group];
        if rule_engine.down_until.is_some_and(|until| until > self.now) {
            return;
        }
        let mut alerts = rule_engine.evaluate(group, &self.fires, VALIDITY, self.now);
        let url: Arc<str> = format!("http://prometheus-{group}/graph").into();
        alerts.iter_mut().for_each(|alert| alert.generator_url = Arc::clone(&url));
        for (sidecar, daemon) in self.running() {
            if !alerts.is_empty()
                && (self.deployment.sidecars != Sidecars::TwoSites || sidecar == group)
            {
                self.record(Observation::Pushed {
                    sidecar,
                    pushes: alerts.iter().map(Push::of).collect(),
                });
                daemon.push(alerts.clone());
            }
        }
    }

    fn recover(&mut self) {
        let now = self.now;
        if self.receivers_fail_until.take_if(|until| *until <= now).is_some() {
            self.set_receivers(Answer::Ok);
        }
        for index in 0..self.sidecars.len() {
            if let Some((how, _)) = self.sidecars[index].down.take_if(|(_, until)| *until <= now) {
                self.sidecars[index].daemon.come_up(how, now);
                self.start(index);
            }
        }
    }

    fn set_receivers(&self, answer: Answer) {
        self.record(Observation::ReceiversWork(answer == Answer::Ok));
        for name in ["team", "db"] {
            self.sidecars.iter().for_each(|sidecar| {
                Notifier::set_response(&mut *sidecar.daemon.sim(), name, answer)
            });
        }
    }

    /// The end of a failure that starts now.
    fn until(&self, seconds: u64) -> Timestamp {
        self.now + secs(seconds)
    }

    fn change_upstreams(&self, which: Option<usize>, change: impl Fn(&mut Upstream)) {
        let upstreams = &mut self.network().upstreams;
        let count = upstreams.len();
        match which {
            Some(index) => change(&mut upstreams[index % count]),
            None => upstreams.iter_mut().for_each(change),
        }
    }

    pub(super) fn step(&mut self, step: &Step) {
        let count = self.sidecars.len();
        match *step {
            Step::Fire(alert) => self.fires[alert] = true,
            Step::Resolve(alert) => self.fires[alert] = false,
            Step::RuleEngineDown { group, seconds } => {
                self.rule_engines[group] = RuleEngine::starting(self.until(seconds));
            }
            Step::SidecarDown { sidecar, how, seconds } => self.stop(sidecar % count, how, seconds),
            Step::AlertmanagerDown { alertmanager, seconds } => {
                let until = self.until(seconds);
                self.change_upstreams(alertmanager, |upstream| {
                    upstream.alertmanager.go_down(Downtime::Stop);
                    upstream.down_until = Some(until);
                });
            }
            Step::Link { sidecar, alertmanager, condition, seconds } => {
                let link = Some((condition, self.until(seconds)));
                self.change_upstreams(alertmanager, |upstream| match sidecar {
                    Some(index) => upstream.links[index % count] = link,
                    None => upstream.links = [link; 2],
                });
            }
            Step::Reject { alert, status, seconds } => {
                let until = self.until(seconds);
                self.network().rejections[alert] = Some((status, until));
            }
            Step::Receivers { answer, seconds } => {
                self.receivers_fail_until = Some(self.until(seconds));
                self.set_receivers(answer);
            }
            Step::Silence { alert, seconds } => self.silence(alert, seconds),
            Step::Reload(variant) => {
                self.variant = variant;
                for (index, daemon) in self.running() {
                    let mut sim = daemon.sim();
                    sim.apply(self.definition(index));
                    sim.handle(Event::Delivery(DeliveryEvent::ReceiversReloaded));
                }
            }
        }
    }

    fn stop(&mut self, index: usize, how: Downtime, seconds: u64) {
        if self.sidecars[index].down.is_some() {
            return;
        }
        // A shorter suspension is not a clock gap.
        let until = self.until(if how == Downtime::Frozen { seconds.max(12) } else { seconds });
        // A kill loses the journal's last second. If that has a response, the network no longer
        // shows what tocsin can know, so the process gets to write it.
        let is_recent_response = |(at, observation): &(Timestamp, Observation)| {
            *at + secs(1) >= self.now
                && matches!(observation, Observation::Accepted { sidecar, .. } if *sidecar == index)
        };
        let must_sync =
            how == Downtime::Kill && self.network().observations.iter().any(is_recent_response);
        let how = if must_sync { Downtime::Stop } else { how };
        self.gossip();
        if how == Downtime::Kill {
            self.record(Observation::Killed(index));
        }
        self.record(Observation::Stopped(index));
        self.sidecars[index].daemon.go_down(how);
        self.sidecars[index].down = Some((how, until));
        if self.deployment.sidecars == Sidecars::Cluster {
            self.update_positions();
        }
    }

    fn silence(&mut self, alert: usize, seconds: u64) {
        let until = self.now + secs(seconds);
        let silence = Silence {
            id: self.silences.len().to_string().into(),
            updated_at: self.now,
            starts_at: self.now,
            ends_at: until,
            ..silence(&[&format!("name={}", NAMES[alert])], 0)
        };
        self.record(Observation::Silenced { alert, until });
        self.running().for_each(|(_, daemon)| add_silence(daemon, &silence));
        self.silences.push(silence);
    }

    /// The rule engines die with their alerts firing. A day passes while the sidecars are down.
    fn abandon(&mut self) {
        self.rule_engines = [(); 2].map(|()| RuleEngine::starting(Timestamp::MAX));
        self.advance(4 * VALIDITY.as_secs());
        (0..self.sidecars.len()).for_each(|index| self.stop(index, Downtime::Stop, DAY.as_secs()));
        self.now = self.now + DAY;
    }

    /// Lets the last step take effect, ends every alert, and waits for the incidents to close.
    /// Returns the observations in the order of time.
    pub(super) fn finish(mut self) -> Vec<(Timestamp, Observation)> {
        self.advance(30);
        if self.deployment.dies {
            self.abandon();
        }
        // An alert whose resolve tocsin missed keeps firing for 15 minutes after a startup.
        for round in 0..120 {
            // A rule engine that has forgotten its alerts needs one to push, which then resolves.
            self.fires = std::array::from_fn(|alert| round == 20 && alert < 2);
            self.advance(EVALUATION_INTERVAL);
            self.network().observations.sort_by_key(|(at, observation)| {
                (*at, matches!(observation, Observation::Notified { .. }))
            });
            let is_down = self.sidecars.iter().any(|sidecar| sidecar.down.is_some());
            if !is_down
                && Pager::after(&self.network().observations).open_fallback_incident().is_none()
            {
                break;
            }
        }
        std::mem::take(&mut self.network().observations)
    }
}

fn add_silence(daemon: &Daemon, silence: &Silence) {
    let event = DeliveryEvent::PeerSilence {
        silence: Box::new(silence.clone()),
        expires_at: silence.ends_at + secs(3600),
    };
    daemon.sim().handle(Event::Delivery(event));
}
