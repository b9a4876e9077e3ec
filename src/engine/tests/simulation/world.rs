//! One simulated run: the firing alerts, rule engines, notifiers and receivers.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use super::super::sim::{Answer, START, Sim, secs};
use super::alertmanager::Alertmanager;
use super::notifier::{Downtime, Message, Notifier, name};
use super::process::Time;
use super::rule_engine::{RuleEngine, alert};
use super::sidecar::{Sidecar, Upstream};
use super::{ALERTS, Setting, Step, definition};
use crate::engine::{Cluster, Plan, group_key};
use crate::model::{LogEntry, LogKey, NotifiedBy, Timestamp};

/// A notifier and its downtime.
struct Node {
    notifier: Box<dyn Notifier>,
    down: Option<(Downtime, Timestamp)>,
    /// When it last resumed from a suspension. It drops a push at that instant, as if the push had
    /// waited in the socket.
    resumed_at: Option<Timestamp>,
}

pub(super) struct World {
    pub(super) now: Timestamp,
    fires: [bool; ALERTS],
    /// Whether each alert fired, from each moment on.
    pub(super) history: Vec<(Timestamp, [bool; ALERTS])>,
    rule_engines: Vec<RuleEngine>,
    /// The configuration that is in force.
    variant: u8,
    /// The tocsins or, in the baseline, Alertmanagers.
    notifiers: Vec<Node>,
    /// The upstream Alertmanager, and the virtual time of the forwarders.
    upstream: Option<(Arc<Mutex<Upstream>>, Arc<Time>)>,
    setting: Setting,
    /// For each alert, the times at which a notifier received it as firing.
    pub(super) fired_at: [Vec<Timestamp>; ALERTS],
    /// Whether each alert was firing in the last push that any notifier received.
    left_firing: BTreeMap<String, bool>,
    /// The start and end of each downtime of a notifier.
    pub(super) downtimes: Vec<(Timestamp, Timestamp)>,
    /// The times at which the upstream Alertmanager was unreachable.
    pub(super) unreachable_at: Vec<Timestamp>,
    pub(super) messages: Vec<Message>,
    pub(super) step_log: Vec<(Timestamp, String)>,
}

impl World {
    /// The world with tocsin, or the baseline without.
    pub(super) fn new(setting: Setting, tocsin: bool) -> Self {
        let alertmanager = |position| Alertmanager::new(START, definition(0), position);
        let upstream = setting
            .before_alertmanager
            .then(|| (Arc::new(Mutex::new(Upstream::new(alertmanager(0)))), Arc::new(Time::new())));
        let notifier = |position: u32| -> Option<Box<dyn Notifier>> {
            let cluster = Cluster { position, settled: setting.notifiers == 1 };
            match &upstream {
                Some((upstream, time)) => tocsin
                    .then(|| Box::new(Sidecar::new(time, upstream, cluster, setting.backup)) as _),
                None if !tocsin => Some(Box::new(alertmanager(position))),
                None => {
                    let mut sim = Sim::new(definition(0));
                    sim.cluster = cluster;
                    Notifier::settle(&mut sim);
                    Some(Box::new(sim))
                }
            }
        };
        let node = |notifier| Node { notifier, down: None, resumed_at: None };
        let notifiers = (0..setting.notifiers).filter_map(notifier).map(node).collect();
        Self {
            now: START,
            fires: [false; ALERTS],
            history: vec![(START, [false; ALERTS])],
            rule_engines: (0..setting.rule_engines).map(|_| RuleEngine::default()).collect(),
            variant: 0,
            notifiers,
            upstream,
            setting,
            fired_at: Default::default(),
            left_firing: BTreeMap::new(),
            downtimes: Vec::new(),
            unreachable_at: Vec::new(),
            messages: Vec::new(),
            step_log: Vec::new(),
        }
    }

    fn upstream(&self) -> Option<MutexGuard<'_, Upstream>> {
        self.upstream.as_ref().map(|(upstream, _)| upstream.lock().unwrap())
    }

    /// Advances the clock from one evaluation or recovery to the next.
    pub(super) fn advance(&mut self, length: Duration) {
        let end = self.now + length;
        while self.now < end {
            let back = self.notifiers.iter().filter_map(|node| node.down.map(|(_, until)| until));
            let back = back
                .chain(self.upstream().and_then(|upstream| upstream.down).map(|(_, until)| until));
            let next = back.chain([self.next_evaluation(), end]).min().unwrap_or(end).min(end);
            self.run(next);
            self.now = next;
            self.recover();
            self.evaluate();
        }
    }

    /// The rule engines evaluate their groups at their own seconds of each minute.
    fn offsets(&self) -> impl Iterator<Item = (usize, usize, u64)> + use<> {
        (0..self.rule_engines.len()).flat_map(|engine| {
            (0..2).map(move |group| (engine, group, 13 * engine as u64 + 25 * group as u64))
        })
    }

    fn next_evaluation(&self) -> Timestamp {
        let second = self.now.since(START).as_secs() % 60;
        let pause = self.offsets().map(|(_, _, offset)| (offset + 59 - second) % 60 + 1).min();
        self.now + secs(pause.unwrap_or(60))
    }

    fn evaluate(&mut self) {
        if self.upstream().is_some_and(|upstream| !upstream.is_responding()) {
            self.unreachable_at.push(self.now);
        }
        let second = self.now.since(START).as_secs() % 60;
        for (engine, group, _) in self.offsets().filter(|(_, _, offset)| *offset == second) {
            let rule_engine = &mut self.rule_engines[engine];
            if rule_engine.down_until.is_some_and(|until| until > self.now) {
                continue;
            }
            let batch = rule_engine.evaluate(group, &self.fires, secs(240), self.now);
            if batch.is_empty() {
                continue;
            }
            // Each peer receives from every rule engine, except in a pair of forwarding sidecars.
            let is_pair =
                self.upstream.is_some() && self.rule_engines.len() > 1 && !self.setting.backup;
            let mut is_received = false;
            for (index, node) in self.notifiers.iter_mut().enumerate() {
                let is_reachable = node.down.is_none() && node.resumed_at != Some(self.now);
                if is_reachable && (!is_pair || index == engine) {
                    node.notifier.push(batch.clone());
                    self.messages.extend(node.notifier.messages());
                    is_received = true;
                }
            }
            if (self.setting.beside || self.notifiers.is_empty())
                && let Some(mut upstream) = self.upstream()
            {
                upstream.push(self.now, batch.clone());
                is_received = true;
            }
            if is_received {
                self.left_firing.extend(
                    batch.iter().map(|alert| (name(alert), !alert.is_resolved_at(self.now))),
                );
            }
            for index in
                (0..ALERTS).filter(|index| is_received && index % 2 == group && self.fires[*index])
            {
                self.fired_at[index].push(self.now);
            }
        }
    }

    /// Runs all timers up to `to` in order, and gossips after each.
    fn run(&mut self, to: Timestamp) {
        loop {
            let present = self.notifiers.iter().filter(|node| node.down.is_none());
            let due = present.filter_map(|node| node.notifier.next_due());
            let upstream = self.upstream().filter(|upstream| upstream.down.is_none());
            let due =
                due.chain(upstream.and_then(|upstream| upstream.alertmanager.next_due())).min();
            let at = due.map_or(to, |due| due.min(to)).max(self.now);
            self.now = at;
            let known = self.messages.len();
            if let Some((upstream, time)) = &self.upstream {
                time.pass(at);
                let mut upstream = upstream.lock().unwrap();
                if upstream.down.is_none() {
                    upstream.advance(at);
                    self.messages.extend(upstream.alertmanager.messages());
                }
            }
            for index in 0..self.notifiers.len() {
                let node = &mut self.notifiers[index];
                if node.down.is_none() {
                    node.notifier.advance(at);
                    self.messages.extend(node.notifier.messages());
                    self.gossip();
                }
            }
            self.messages[known..].sort_by_key(|message| message.at);
            if due.is_none_or(|due| due > to) {
                return;
            }
        }
    }

    fn gossip(&mut self) {
        for index in 0..self.notifiers.len() {
            let batch = self.notifiers[index].notifier.gossip();
            for (other, peer) in self.notifiers.iter_mut().enumerate() {
                if other != index && peer.down.is_none() {
                    merge_entries(&mut *peer.notifier, batch.iter().cloned());
                }
            }
        }
    }

    fn recover(&mut self) {
        let is_back = self.upstream().is_some_and(|mut upstream| upstream.come_up(self.now));
        if is_back && self.setting.backup {
            self.heal_receivers();
        }
        for index in 0..self.notifiers.len() {
            let node = &mut self.notifiers[index];
            let Some((how, _)) = node.down.take_if(|(_, until)| *until <= self.now) else {
                continue;
            };
            node.resumed_at = (how == Downtime::Frozen).then_some(self.now);
            node.notifier.come_up(how, self.now);
            for other in (0..self.notifiers.len()).filter(|other| *other != index) {
                if self.notifiers[other].down.is_none() {
                    for (from, to) in [(other, index), (index, other)] {
                        let log = self.notifiers[from].notifier.log();
                        merge_entries(&mut *self.notifiers[to].notifier, log);
                    }
                }
            }
            self.notifiers[index].notifier.apply(definition(self.variant));
            self.notifiers[index].notifier.settle();
        }
    }

    pub(super) fn step(&mut self, step: &Step) {
        self.step_log.push((self.now, format!("{step:?}")));
        match step {
            // An Alertmanager leaves incidents open after a reload, and when a receiver does not
            // respond.
            Step::Reload(_) | Step::Receiver { answer: Answer::Lost | Answer::Never, .. }
                if self.upstream.is_some() => {}
            // An Alertmanager sends no resolve if its receiver rejected the alert throughout, even
            // if tocsin has notified the alert before.
            Step::Receiver { answer, .. }
                if *answer != Answer::Ok
                    && self.setting.backup
                    && self.upstream().is_some_and(|upstream| upstream.down.is_none()) => {}
            Step::Fires(index) => self.set(*index, true),
            Step::Resolves(index) => self.set(*index, false),
            Step::RuleEngine { which, seconds } => {
                let index = which % self.rule_engines.len();
                self.rule_engines[index] = RuleEngine::starting(self.now + secs(*seconds));
            }
            Step::Notifier { which, how, seconds } => {
                // Rule engines resend a resolve for 15 minutes, here each to its own tocsin. A
                // restarting Alertmanager may have held a resolve for one `group_interval` without
                // notifying it.
                let is_alone = self.upstream.is_some() && !self.setting.beside;
                let seconds = if is_alone { (*seconds).min(540) } else { *seconds };
                self.go_down(which % self.notifiers.len().max(1), *how, self.now + secs(seconds));
            }
            Step::SuspendAll { seconds } => {
                let until = self.now + secs(*seconds);
                (0..self.notifiers.len())
                    .for_each(|index| self.go_down(index, Downtime::Frozen, until));
                for engine in &mut self.rule_engines {
                    engine.down_until = engine.down_until.max(Some(until));
                }
            }
            Step::ClockBack { .. } if self.notifiers.iter().any(|node| node.down.is_some()) => {}
            Step::ClockBack { seconds } => {
                self.run(self.now);
                self.notifiers
                    .iter_mut()
                    .for_each(|node| node.notifier.rewind_clock(secs(*seconds)));
            }
            Step::Alertmanager { how, seconds } => {
                if let Some(mut upstream) = self.upstream() {
                    upstream.go_down(*how, self.now + secs(*seconds));
                }
            }
            Step::Link(condition) => {
                if let Some(mut upstream) = self.upstream() {
                    upstream.condition = *condition;
                }
            }
            Step::Receiver { which, answer } => {
                let receiver = ["team", "db"][which % 2];
                self.notifiers
                    .iter_mut()
                    .for_each(|node| node.notifier.set_response(receiver, *answer));
                if let Some(mut upstream) = self.upstream() {
                    upstream.alertmanager.set_response(receiver, *answer);
                }
            }
            Step::Reload(variant) => {
                self.variant = *variant;
                for node in self.notifiers.iter_mut().filter(|node| node.down.is_none()) {
                    node.notifier.apply(definition(*variant));
                }
            }
        }
    }

    fn go_down(&mut self, index: usize, how: Downtime, until: Timestamp) {
        if let Some(Node { notifier, down: down @ None, .. }) = self.notifiers.get_mut(index) {
            self.downtimes.push((self.now, until));
            notifier.go_down(how);
            *down = Some((how, until));
        }
    }

    fn set(&mut self, index: usize, fires: bool) {
        self.fires[index] = fires;
        self.history.push((self.now, self.fires));
    }

    fn heal_receivers(&mut self) {
        for which in 0..2 {
            self.step(&Step::Receiver { which, answer: Answer::Ok });
        }
    }

    /// Ends every failure.
    pub(super) fn heal(&mut self) {
        self.heal_receivers();
        self.step(&Step::Link(None));
        if let Some(mut upstream) = self.upstream()
            && let Some((_, until)) = &mut upstream.down
        {
            *until = self.now + secs(1);
        }
        for Node { down, .. } in &mut self.notifiers {
            if let Some((_, until)) = down {
                *until = self.now + secs(1);
            }
        }
        self.downtimes.iter_mut().for_each(|(_, until)| *until = (*until).min(self.now + secs(1)));
        self.rule_engines.iter_mut().for_each(|engine| engine.down_until = None);
    }

    /// The integrations that an alert is routed to, each with its group key.
    pub(super) fn routed(&self, index: usize) -> Vec<(String, String)> {
        let plan = Plan::new(definition(self.variant)).unwrap();
        let labels = alert(index, START, START, START).labels;
        let routes =
            plan.routes.matching(&labels).into_iter().map(|index| plan.routes.get(index).unwrap());
        let mut routed = Vec::new();
        for route in routes {
            let group = group_key(&route.key, &route.options.group_labels(&labels));
            let integrations = &plan.receiver(&route.options.receiver).unwrap().integrations;
            routed.extend(
                integrations
                    .iter()
                    .map(|(integration, _)| (integration.to_string(), group.clone())),
            );
        }
        routed
    }

    /// The alerts that the upstream Alertmanager shows as firing.
    pub(super) fn shown(&self) -> Option<Vec<String>> {
        self.upstream()
            .map(|upstream| upstream.alertmanager.active().map(|alert| name(alert)).collect())
    }

    /// Whether the upstream Alertmanager has all there is to know about an alert's end: the resolve
    /// or, if no notifier received one, the timeout.
    pub(super) fn has_accepted_end(&self, name: &str) -> bool {
        // In the baseline, a timeout counts as a violation.
        let times_out = !self.notifiers.is_empty() && self.left_firing.get(name) == Some(&true);
        self.upstream()
            .is_some_and(|upstream| times_out || upstream.accepted.get(name) == Some(&false))
    }

    /// Whether the upstream Alertmanager was sent an alert that had timed out.
    pub(super) fn has_accepted_timeout(&self) -> bool {
        self.upstream().is_some_and(|upstream| upstream.timeouts > 0)
    }

    /// Whether one peer went down while the other was down.
    pub(super) fn was_cluster_down(&self) -> bool {
        self.downtimes.windows(2).any(|pair| pair[1].0 < pair[0].1 && pair[0] != pair[1])
    }

    pub(super) fn fires(&self) -> &[bool; ALERTS] {
        &self.fires
    }
}

/// Merges entries of a peer's notification log into a notifier's.
pub(super) fn merge_entries(
    notifier: &mut dyn Notifier,
    entries: impl IntoIterator<Item = (LogKey, LogEntry)>,
) {
    for (key, entry) in entries {
        notifier.merge_entry(key, LogEntry { by: NotifiedBy::Peer, ..entry });
    }
}
