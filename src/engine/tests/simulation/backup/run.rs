//! One run: applies the steps of a scenario to the world, and records what can be observed.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::super::notifier::{Downtime, Notifier};
use super::super::rule_engine::RuleEngine;
use super::checker::Pager;
use super::{
    ALERTS, Alertmanagers, DAY, Deployment, FALLBACK_AFTER, GROUP_INTERVAL, GROUP_WAIT, NAMES,
    Observation, PEER_TIMEOUT, Push, Sidecars, Step, TRIGGER, VALIDITY,
};
use crate::engine::tests::sim::{Answer, matcher, plan, receiver, root, secs};
use crate::engine::tests::world::{World, relabel_rule, selectors};
use crate::engine::{DeliveryInput, Input, PlanDefinition, RULE_ENGINE_SILENT, RouteDefinition};
use crate::model::{RelabelAction, Timestamp};

/// How often a group of rules is evaluated, in seconds.
const EVALUATION_INTERVAL: u64 = 10;

/// Something that ends by itself. The numbers are those of sidecars, Alertmanagers and alerts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    Receivers,
    Sidecar(usize),
    Alertmanager(usize),
    Link { sidecar: usize, alertmanager: usize },
    Rejection(usize),
}

pub(super) struct Run {
    world: World,
    deployment: Deployment,
    fires: [bool; ALERTS],
    /// One for each group of rules. With two sites, each site has one.
    rule_engines: [RuleEngine; 2],
    silences: Vec<DeliveryInput>,
    /// Each with its end.
    faults: BTreeMap<Fault, Timestamp>,
    observations: Vec<(Timestamp, Observation)>,
}

/// The routing of a configuration variant. The Alertmanagers keep variant 0.
fn routing(variant: u8) -> PlanDefinition {
    let root = RouteDefinition {
        group_wait: Some(GROUP_WAIT),
        group_interval: Some(GROUP_INTERVAL),
        ..root(if variant == 1 { &[] } else { &["host"] })
    };
    let route = |selector: &str, to: &str| RouteDefinition {
        matchers: vec![matcher(selector)],
        receiver: Some(Arc::from(to)),
        ..RouteDefinition::default()
    };
    let mut definition = plan(vec![root]);
    definition.routes.extend((variant == 2).then(|| route("team=db", "db")));
    // The checker knows only the rule engines' alerts.
    definition.routes.push(route("alertname=RuleEngineSilent", "null"));
    definition.receivers.extend([receiver("db", &[true]), receiver("null", &[])]);
    definition
}

/// Variant 3 changes only the backup name.
fn set_variant(world: &mut World, deployment: Deployment, variant: u8) {
    world.backup = routing(variant);
    for (index, sidecar) in world.sidecars().enumerate() {
        let suffix = if variant == 3 { "b" } else { "" };
        sidecar.name = format!("site{}{suffix}", deployment.site(index)).into();
    }
}

fn configure(world: &mut World, deployment: Deployment) {
    world.flags.backup.fallback_after = FALLBACK_AFTER;
    world.flags.cluster.peer_timeout = PEER_TIMEOUT;
    world.timeout = secs(3);
    if deployment.has_trigger {
        world.flags.backup.fallback_on = selectors(&format!("name={}", NAMES[TRIGGER]));
    }
    if deployment.alertmanagers == Alertmanagers::TwoEntries {
        world.alertmanagers[1].destination.set = [2; 16];
        for (index, to) in world.destinations().into_iter().enumerate() {
            let names = Vec::from_iter(deployment.dropped(index).iter().map(|it| NAMES[*it]));
            let rule = relabel_rule(RelabelAction::Drop, &names.join("|"));
            world.entry_rules.insert(to.set, vec![rule]);
        }
    }
    if deployment.sidecars != Sidecars::One {
        world.add_peer("");
    }
    set_variant(world, deployment, 0);
}

/// The numbers below `count` that `which` selects.
fn selected(which: Option<usize>, count: usize) -> impl Iterator<Item = usize> {
    (0..count).filter(move |index| which.is_none_or(|which| which % count == *index))
}

impl Run {
    pub(super) fn new(deployment: Deployment) -> Self {
        let replicas = deployment.alertmanager_count() as u32;
        let mut run = Self {
            world: World::with(&routing(0), replicas, |world| configure(world, deployment)),
            deployment,
            fires: [false; ALERTS],
            rule_engines: Default::default(),
            silences: Vec::new(),
            faults: BTreeMap::new(),
            observations: Vec::new(),
        };
        (0..deployment.sidecar_count()).for_each(|index| run.record(Observation::Started(index)));
        run.update_cluster();
        run.collect();
        run
    }

    pub(super) fn now(&self) -> Timestamp {
        self.world.now()
    }

    fn record(&mut self, observation: Observation) {
        self.observations.push((self.now(), observation));
    }

    fn running(&self) -> Vec<usize> {
        let all = 0..self.deployment.sidecar_count();
        all.filter(|index| !self.faults.contains_key(&Fault::Sidecar(*index))).collect()
    }

    fn update_cluster(&mut self) {
        if self.deployment.sidecars == Sidecars::Cluster {
            self.world.cluster();
        }
    }

    pub(super) fn advance(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.world.advance(secs(1));
            self.collect();
            self.evaluate();
            let now = self.now();
            let ended = Vec::from_iter(self.faults.extract_if(.., |_, until| *until <= now));
            ended.into_iter().for_each(|(fault, _)| self.end(fault));
        }
    }

    /// Records what the Alertmanagers have accepted, and what the receivers got.
    fn collect(&mut self) {
        let mut messages = Vec::new();
        for (alertmanager, one) in self.world.alertmanagers.iter_mut().enumerate() {
            for (at, sidecar, alerts) in one.accepted.drain(..) {
                let known = alerts.iter().filter(|it| it.name() != RULE_ENGINE_SILENT);
                let pushes = known.map(Push::of).collect();
                self.observations
                    .push((at, Observation::Accepted { sidecar, alertmanager, pushes }));
            }
            messages.extend(one.sim.messages().into_iter().map(|it| (None, it)));
        }
        for (index, sidecar) in self.world.sidecars().enumerate() {
            messages.extend(sidecar.messages().into_iter().map(|it| (Some(index), it)));
        }
        for (sidecar, message) in messages {
            self.observations.push((message.at, Observation::Notified { sidecar, message }));
        }
    }

    fn evaluate(&mut self) {
        let (now, elapsed) = (self.now(), self.world.elapsed());
        if !elapsed.is_multiple_of(EVALUATION_INTERVAL / 2) {
            return;
        }
        let group = usize::from(!elapsed.is_multiple_of(EVALUATION_INTERVAL));
        let rule_engine = &mut self.rule_engines[group];
        if rule_engine.down_until.is_some_and(|until| until > now) {
            return;
        }
        let mut alerts = rule_engine.evaluate(group, &self.fires, VALIDITY, now);
        let url: Arc<str> = format!("http://prometheus-{group}/graph").into();
        alerts.iter_mut().for_each(|alert| alert.generator_url = Arc::clone(&url));
        for sidecar in self.running() {
            if !alerts.is_empty()
                && (self.deployment.sidecars != Sidecars::TwoSites || sidecar == group)
            {
                let pushes = alerts.iter().map(Push::of).collect();
                self.record(Observation::Pushed { sidecar, pushes });
                let event = Input::Alerts { alerts: alerts.clone(), path: None };
                self.world.sidecar_at(sidecar).handle(event);
            }
        }
    }

    fn begin(&mut self, fault: Fault, seconds: u64) {
        self.faults.insert(fault, self.now() + secs(seconds));
    }

    fn end(&mut self, fault: Fault) {
        let (now, alertmanagers) = (self.now(), &mut self.world.alertmanagers);
        match fault {
            Fault::Receivers => self.set_receivers(Answer::Ok),
            Fault::Alertmanager(index) => alertmanagers[index].restart(now),
            Fault::Link { sidecar, alertmanager } => {
                alertmanagers[alertmanager].conditions[sidecar] = None;
            }
            Fault::Rejection(alert) => {
                alertmanagers.iter_mut().for_each(|it| _ = it.rejects.remove(NAMES[alert]));
            }
            Fault::Sidecar(index) => {
                self.record(Observation::Started(index));
                self.world.sidecar_at(index).come_up(now);
                self.world.start_sidecar(index);
                for silence in &self.silences {
                    self.world.sidecar_at(index).handle(Input::Delivery(silence.clone()));
                }
                self.update_cluster();
            }
        }
    }

    fn set_receivers(&mut self, answer: Answer) {
        self.record(Observation::ReceiversWork(answer == Answer::Ok));
        for name in ["team", "db"] {
            self.world.sidecars().for_each(|sidecar| sidecar.set_response(name, answer));
        }
    }

    pub(super) fn step(&mut self, step: &Step) {
        let (sidecars, alertmanagers) =
            (self.deployment.sidecar_count(), self.deployment.alertmanager_count());
        match *step {
            Step::Fire(alert) => self.fires[alert] = true,
            Step::Resolve(alert) => self.fires[alert] = false,
            Step::RuleEngineDown { group, seconds } => {
                self.rule_engines[group] = RuleEngine::starting(self.now() + secs(seconds));
            }
            Step::SidecarDown { sidecar, how, seconds } => {
                self.stop(sidecar % sidecars, how, seconds);
            }
            Step::AlertmanagerDown { alertmanager, has_proxy, seconds } => {
                for index in selected(alertmanager, alertmanagers) {
                    self.world.alertmanagers[index].started_at = None;
                    self.world.alertmanagers[index].has_proxy |= has_proxy;
                    self.begin(Fault::Alertmanager(index), seconds);
                }
            }
            Step::Link { sidecar, alertmanager, condition, seconds } => {
                for alertmanager in selected(alertmanager, alertmanagers) {
                    for sidecar in selected(sidecar, sidecars) {
                        self.world.alertmanagers[alertmanager].conditions[sidecar] =
                            Some(condition);
                        self.begin(Fault::Link { sidecar, alertmanager }, seconds);
                    }
                }
            }
            Step::Reject { alert, status, seconds } => {
                for alertmanager in &mut self.world.alertmanagers {
                    alertmanager.rejects.insert(NAMES[alert], status);
                }
                self.begin(Fault::Rejection(alert), seconds);
            }
            Step::Receivers { answer, seconds } => {
                self.set_receivers(answer);
                self.begin(Fault::Receivers, seconds);
            }
            Step::Silence { alert, seconds } => {
                self.record(Observation::Silenced { alert, until: self.now() + secs(seconds) });
                let until = self.world.elapsed() + seconds;
                self.silences.push(self.world.copy_silence(NAMES[alert], until));
            }
            Step::Reload(variant) => {
                set_variant(&mut self.world, self.deployment, variant);
                for index in self.running() {
                    self.world.configure_sidecar(index);
                    let reloaded = Input::Delivery(DeliveryInput::ReceiversReloaded);
                    self.world.sidecar_at(index).handle(reloaded);
                }
            }
        }
    }

    fn stop(&mut self, index: usize, how: Downtime, seconds: u64) {
        if !self.running().contains(&index) {
            return;
        }
        // A shorter suspension is not a clock gap.
        let seconds = if how == Downtime::Frozen { seconds.max(12) } else { seconds };
        self.begin(Fault::Sidecar(index), seconds);
        // A kill loses the journal's last second. If that has a response, the network no longer
        // shows what tocsin can know, so the process gets to write it.
        let is_recent_response = |(at, observation): &(Timestamp, Observation)| {
            *at + secs(1) >= self.now()
                && matches!(observation, Observation::Accepted { sidecar, .. } if *sidecar == index)
        };
        let must_sync = how == Downtime::Kill && self.observations.iter().any(is_recent_response);
        let how = if must_sync { Downtime::Stop } else { how };
        self.world.gossip_between_sidecars();
        if how == Downtime::Kill {
            self.record(Observation::Killed(index));
        }
        self.record(Observation::Stopped(index));
        self.world.sidecar_at(index).go_down(how);
        self.update_cluster();
    }

    /// The rule engines die with their alerts firing. A day passes while the sidecars are down.
    fn abandon(&mut self) {
        self.rule_engines = [(); 2].map(|()| RuleEngine::starting(Timestamp::MAX));
        self.advance(4 * VALIDITY.as_secs());
        self.running().into_iter().for_each(|it| self.stop(it, Downtime::Stop, DAY.as_secs()));
        self.world.advance(DAY);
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
            self.collect();
            self.observations.sort_by_key(|(at, observation)| {
                (*at, matches!(observation, Observation::Notified { .. }))
            });
            if self.running().len() == self.deployment.sidecar_count()
                && Pager::after(&self.observations).open_backup_incident().is_none()
            {
                break;
            }
        }
        self.observations
    }
}
