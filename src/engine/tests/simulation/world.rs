//! One simulated run: the firing alerts, rule engines, notifiers and receivers.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use super::super::sim::{Answer, START, Sim, secs};
use super::alertmanager::Alertmanager;
use super::notifier::{Absence, Message, Notifier, name};
use super::process::Time;
use super::rule_engine::{RuleEngine, alert};
use super::sidecar::{Behind, Sidecar};
use super::{ALERTS, Setting, Step, definition};
use crate::engine::{Cluster, Plan, group_key};
use crate::model::{LogEntry, LogKey, NotifiedBy, Timestamp};

/// Somebody who notifies, and where he is.
struct Seat {
    notifier: Box<dyn Notifier>,
    away: Option<(Absence, Timestamp)>,
    /// When he last stood still. What waited in the socket then is not taken.
    woke_at: Option<Timestamp>,
}

pub(super) struct World {
    pub(super) now: Timestamp,
    fires: [bool; ALERTS],
    /// Whether each alert fired, from each moment on.
    pub(super) history: Vec<(Timestamp, [bool; ALERTS])>,
    rule_engines: Vec<RuleEngine>,
    /// The configuration that is in force.
    variant: u8,
    /// Tocsins or, in their place, Alertmanagers.
    notifiers: Vec<Seat>,
    /// The Alertmanager behind them, and the time in which they talk to it.
    behind: Option<(Arc<Mutex<Behind>>, Arc<Time>)>,
    setting: Setting,
    /// When somebody who notifies was sent that each alert fires.
    pub(super) said: [Vec<Timestamp>; ALERTS],
    /// Whether the last that anybody heard of each alert is that it fires.
    left_firing: BTreeMap<String, bool>,
    /// From when until when somebody who notifies was away.
    pub(super) absences: Vec<(Timestamp, Timestamp)>,
    /// When the Alertmanager behind did not answer.
    pub(super) out_of_reach: Vec<Timestamp>,
    pub(super) messages: Vec<Message>,
    pub(super) diary: Vec<(Timestamp, String)>,
}

impl World {
    /// The world with tocsin, or the baseline without.
    pub(super) fn new(setting: Setting, tocsin: bool) -> Self {
        let alertmanager = |position| Alertmanager::new(START, definition(0), position);
        let behind = setting
            .before_alertmanager
            .then(|| (Arc::new(Mutex::new(Behind::new(alertmanager(0)))), Arc::new(Time::new())));
        let notifier = |position: u32| -> Option<Box<dyn Notifier>> {
            let cluster = Cluster { position, settled: setting.notifiers == 1 };
            match &behind {
                Some((behind, time)) => tocsin
                    .then(|| Box::new(Sidecar::new(time, behind, cluster, setting.fallback)) as _),
                None if !tocsin => Some(Box::new(alertmanager(position))),
                None => {
                    let mut sim = Sim::new(definition(0));
                    sim.cluster = cluster;
                    Notifier::settles(&mut sim);
                    Some(Box::new(sim))
                }
            }
        };
        let seat = |notifier| Seat { notifier, away: None, woke_at: None };
        let notifiers = (0..setting.notifiers).filter_map(notifier).map(seat).collect();
        Self {
            now: START,
            fires: [false; ALERTS],
            history: vec![(START, [false; ALERTS])],
            rule_engines: (0..setting.rule_engines).map(|_| RuleEngine::default()).collect(),
            variant: 0,
            notifiers,
            behind,
            setting,
            said: Default::default(),
            left_firing: BTreeMap::new(),
            absences: Vec::new(),
            out_of_reach: Vec::new(),
            messages: Vec::new(),
            diary: Vec::new(),
        }
    }

    fn behind(&self) -> Option<MutexGuard<'_, Behind>> {
        self.behind.as_ref().map(|(behind, _)| behind.lock().unwrap())
    }

    /// Lets time pass, second by second where something happens.
    pub(super) fn advance(&mut self, length: Duration) {
        let end = self.now + length;
        while self.now < end {
            let back = self.notifiers.iter().filter_map(|seat| seat.away.map(|(_, until)| until));
            let back =
                back.chain(self.behind().and_then(|behind| behind.away).map(|(_, until)| until));
            let next = back.chain([self.next_evaluation(), end]).min().unwrap_or(end).min(end);
            self.run(next);
            self.now = next;
            self.come_back();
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
        if self.behind().is_some_and(|behind| !behind.answers()) {
            self.out_of_reach.push(self.now);
        }
        let second = self.now.since(START).as_secs() % 60;
        for (engine, group, _) in self.offsets().filter(|(_, _, offset)| *offset == second) {
            let rule_engine = &mut self.rule_engines[engine];
            if rule_engine.away_until.is_some_and(|until| until > self.now) {
                continue;
            }
            let said = rule_engine.evaluate(group, &self.fires, secs(240), self.now);
            if said.is_empty() {
                continue;
            }
            // Every member of a cluster hears every rule engine.
            let is_pair =
                self.behind.is_some() && self.rule_engines.len() > 1 && !self.setting.fallback;
            let mut is_heard = false;
            for (place, seat) in self.notifiers.iter_mut().enumerate() {
                let is_there = seat.away.is_none() && seat.woke_at != Some(self.now);
                if is_there && (!is_pair || place == engine) {
                    seat.notifier.push(said.clone());
                    self.messages.extend(seat.notifier.messages());
                    is_heard = true;
                }
            }
            if (self.setting.beside || self.notifiers.is_empty())
                && let Some(mut behind) = self.behind()
            {
                behind.push(self.now, said.clone());
                is_heard = true;
            }
            if is_heard {
                self.left_firing.extend(
                    said.iter().map(|alert| (name(alert), !alert.is_resolved_at(self.now))),
                );
            }
            for place in
                (0..ALERTS).filter(|place| is_heard && place % 2 == group && self.fires[*place])
            {
                self.said[place].push(self.now);
            }
        }
    }

    /// Everybody does what is due, in the order of time, and the members of a cluster hear of it.
    fn run(&mut self, to: Timestamp) {
        loop {
            let present = self.notifiers.iter().filter(|seat| seat.away.is_none());
            let due = present.filter_map(|seat| seat.notifier.next_due());
            let behind = self.behind().filter(|behind| behind.away.is_none());
            let due = due.chain(behind.and_then(|behind| behind.alertmanager.next_due())).min();
            let at = due.map_or(to, |due| due.min(to)).max(self.now);
            self.now = at;
            let known = self.messages.len();
            if let Some((behind, time)) = &self.behind {
                time.pass(at);
                let mut behind = behind.lock().unwrap();
                if behind.away.is_none() {
                    behind.alertmanager.advance(at);
                    self.messages.extend(behind.alertmanager.messages());
                }
            }
            for place in 0..self.notifiers.len() {
                let seat = &mut self.notifiers[place];
                if seat.away.is_none() {
                    seat.notifier.advance(at);
                    self.messages.extend(seat.notifier.messages());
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
        for place in 0..self.notifiers.len() {
            let said = self.notifiers[place].notifier.gossip();
            for (other, peer) in self.notifiers.iter_mut().enumerate() {
                if other != place && peer.away.is_none() {
                    hear(&mut *peer.notifier, said.iter().cloned());
                }
            }
        }
    }

    fn come_back(&mut self) {
        let is_back = self.behind().is_some_and(|mut behind| behind.returns(self.now));
        if is_back && self.setting.fallback {
            self.heal_receivers();
        }
        for place in 0..self.notifiers.len() {
            let seat = &mut self.notifiers[place];
            let Some((how, _)) = seat.away.take_if(|(_, until)| *until <= self.now) else {
                continue;
            };
            seat.woke_at = (how == Absence::Frozen).then_some(self.now);
            seat.notifier.returns(how, self.now);
            for other in (0..self.notifiers.len()).filter(|other| *other != place) {
                if self.notifiers[other].away.is_none() {
                    for (from, to) in [(other, place), (place, other)] {
                        let log = self.notifiers[from].notifier.log();
                        hear(&mut *self.notifiers[to].notifier, log);
                    }
                }
            }
            self.notifiers[place].notifier.apply(definition(self.variant));
            self.notifiers[place].notifier.settles();
        }
    }

    pub(super) fn step(&mut self, step: &Step) {
        self.diary.push((self.now, format!("{step:?}")));
        match step {
            // An Alertmanager leaves incidents open after a reload, and when a receiver does not answer.
            Step::Reload(_) | Step::Receiver { answer: Answer::Lost | Answer::Never, .. }
                if self.behind.is_some() => {}
            // It says nothing of what was refused for as long as it fired, though we may have notified it before.
            Step::Receiver { answer, .. }
                if *answer != Answer::Ok
                    && self.setting.fallback
                    && self.behind().is_some_and(|behind| behind.away.is_none()) => {}
            Step::Fires(place) => self.set(*place, true),
            Step::Resolves(place) => self.set(*place, false),
            Step::RuleEngine { which, seconds } => {
                let place = which % self.rule_engines.len();
                self.rule_engines[place] = RuleEngine::starting(self.now + secs(*seconds));
            }
            Step::Notifier { which, how, seconds } => {
                // Rule engines say for a quarter of an hour that something is resolved, here each to its own tocsin. An
                // Alertmanager that starts anew may have had a resolve for a `group_interval` without notifying it.
                let is_alone = self.behind.is_some() && !self.setting.beside;
                let seconds = if is_alone { (*seconds).min(540) } else { *seconds };
                self.leaves(which % self.notifiers.len().max(1), *how, self.now + secs(seconds));
            }
            Step::Everybody { seconds } => {
                let until = self.now + secs(*seconds);
                (0..self.notifiers.len())
                    .for_each(|place| self.leaves(place, Absence::Frozen, until));
                for engine in &mut self.rule_engines {
                    engine.away_until = engine.away_until.max(Some(until));
                }
            }
            Step::ClockBack { .. } if self.notifiers.iter().any(|seat| seat.away.is_some()) => {}
            Step::ClockBack { seconds } => {
                self.run(self.now);
                self.notifiers
                    .iter_mut()
                    .for_each(|seat| seat.notifier.clock_goes_back(secs(*seconds)));
            }
            Step::Alertmanager { how, seconds } => {
                if let Some(mut behind) = self.behind() {
                    behind.leaves(*how, self.now + secs(*seconds));
                }
            }
            Step::Takes(answer) => {
                if let Some(mut behind) = self.behind() {
                    behind.answer = *answer;
                }
            }
            Step::Receiver { which, answer } => {
                let receiver = ["team", "db"][which % 2];
                self.notifiers.iter_mut().for_each(|seat| seat.notifier.answers(receiver, *answer));
                if let Some(mut behind) = self.behind() {
                    behind.alertmanager.answers(receiver, *answer);
                }
            }
            Step::Reload(variant) => {
                self.variant = *variant;
                for seat in self.notifiers.iter_mut().filter(|seat| seat.away.is_none()) {
                    seat.notifier.apply(definition(*variant));
                }
            }
        }
    }

    fn leaves(&mut self, place: usize, how: Absence, until: Timestamp) {
        if let Some(Seat { notifier, away: away @ None, .. }) = self.notifiers.get_mut(place) {
            self.absences.push((self.now, until));
            notifier.leaves(how);
            *away = Some((how, until));
        }
    }

    fn set(&mut self, place: usize, fires: bool) {
        self.fires[place] = fires;
        self.history.push((self.now, self.fires));
    }

    fn heal_receivers(&mut self) {
        for which in 0..2 {
            self.step(&Step::Receiver { which, answer: Answer::Ok });
        }
    }

    /// Everybody is well.
    pub(super) fn heal(&mut self) {
        self.heal_receivers();
        self.step(&Step::Takes(Answer::Ok));
        if let Some(mut behind) = self.behind()
            && let Some((_, until)) = &mut behind.away
        {
            *until = self.now + secs(1);
        }
        for Seat { away, .. } in &mut self.notifiers {
            if let Some((_, until)) = away {
                *until = self.now + secs(1);
            }
        }
        self.absences.iter_mut().for_each(|(_, until)| *until = (*until).min(self.now + secs(1)));
        self.rule_engines.iter_mut().for_each(|engine| engine.away_until = None);
    }

    /// Which integrations are to know of an alert, and in which group.
    pub(super) fn routed(&self, place: usize) -> Vec<(String, String)> {
        let plan = Plan::new(definition(self.variant)).unwrap();
        let labels = alert(place, START, START, START).labels;
        let routes =
            plan.routes.matching(&labels).into_iter().map(|place| plan.routes.get(place).unwrap());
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

    /// The alerts that the Alertmanager behind takes for firing.
    pub(super) fn shown(&self) -> Option<Vec<String>> {
        self.behind().map(|behind| behind.alertmanager.active().map(|alert| name(alert)).collect())
    }

    /// Whether the Alertmanager behind has all that there is to know of an alert's end: the resolve, or, where nobody
    /// has heard one, when it times out.
    pub(super) fn has_taken_end(&self, name: &str) -> bool {
        // In the baseline it counts as a fault.
        let times_out = !self.notifiers.is_empty() && self.left_firing.get(name) == Some(&true);
        self.behind().is_some_and(|behind| times_out || behind.taken.get(name) == Some(&false))
    }

    /// Whether the Alertmanager behind was sent an alert that had timed out.
    pub(super) fn has_taken_timeout(&self) -> bool {
        self.behind().is_some_and(|behind| behind.timeouts > 0)
    }

    /// Whether one member has left while the other one was away.
    pub(super) fn was_cluster_away(&self) -> bool {
        self.absences.windows(2).any(|pair| pair[1].0 < pair[0].1 && pair[0] != pair[1])
    }

    pub(super) fn fires(&self) -> &[bool; ALERTS] {
        &self.fires
    }
}

/// Hands entries of a peer's notification log to a notifier.
pub(super) fn hear(
    notifier: &mut dyn Notifier,
    entries: impl IntoIterator<Item = (LogKey, LogEntry)>,
) {
    for (key, entry) in entries {
        notifier.hears(key, LogEntry { by: NotifiedBy::Peer, ..entry });
    }
}
