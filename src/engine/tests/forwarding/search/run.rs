//! Plays a script three times: through tocsin, with direct pushes, and without its faults.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::rule_engine::{RuleEngine, Which};
use super::script::{Kind, Role, Script, Source};
use super::senders::{self, Push};
use super::setup::{Own, Recipe, SWITCH, Setup};
use crate::engine::Audience;
use crate::engine::tests::sim::{START, Sent, Sim, secs};
use crate::engine::tests::world::{
    Alertmanager, BAD_ALERT, Disturbance, Listener, Pusher, STEP, Skew, World,
};
use crate::model::{Alert, Timestamp};

/// A notification that a receiver has accepted.
#[derive(Debug, Clone)]
pub(crate) struct Message {
    pub(crate) at: u64,
    /// A retry, or a replica that has waited for its turn, shows the state of this earlier time.
    pub(crate) flushed_at: u64,
    pub(crate) tenant: Option<&'static str>,
    pub(crate) group: String,
    /// By name: whether it fires.
    pub(crate) alerts: BTreeMap<String, bool>,
}

/// What one play has shown. Each list is oldest first.
#[derive(Clone, Default)]
pub(crate) struct Played {
    pub(crate) pager: Vec<Message>,
    pub(super) switch: Vec<Message>,
    pub(super) local: Vec<Message>,
    pub(super) backup: Vec<Message>,
    /// Each summary of `PagesMissed`, with its time.
    pub(crate) missed: Vec<(u64, String)>,
    /// The firings that tocsin has learned of, by their source's name and their index.
    pub(super) accepted: BTreeSet<(String, usize)>,
    /// When an Alertmanager has applied each alert.
    pub(super) forwarded: Vec<(u64, String)>,
    /// The alerts that an Alertmanager has accepted as late.
    pub(super) sent_late: BTreeSet<String>,
    /// The jobs that a replica lacks just before the pause.
    pub(super) lacking: BTreeSet<String>,
    /// The alerts that fire in tocsin at the end of the pause.
    pub(super) lingering: BTreeSet<String>,
}

#[derive(Clone)]
pub(crate) struct Observed {
    pub(crate) tocsin: Played,
    /// The same faults, without tocsin.
    pub(crate) direct: Played,
    /// One Alertmanager that never fails. The rule engine still does.
    pub(crate) reference: Played,
}

pub(crate) fn observe(script: &Script) -> Observed {
    let setup = Setup { replicas: 1, skew: Skew::None, ..script.setup };
    let undisturbed = Script { setup, ..script.clone() };
    Observed {
        tocsin: play(script).0,
        direct: Run::new(script, Path::Direct).play(&mut |_| ()).0,
        reference: Run::new(&undisturbed, Path::Reference).play(&mut |_| ()).0,
    }
}

/// Plays it through tocsin. Also returns the world at the end.
pub(crate) fn play(script: &Script) -> (Played, World) {
    Run::new(script, Path::Tocsin).play(&mut |_| ())
}

/// Plays it through tocsin, and shows the world to `watcher` at the start and after each step.
pub(super) fn watch(script: &Script, watcher: &mut dyn FnMut(&mut World)) -> Played {
    Run::new(script, Path::Tocsin).play(watcher).0
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Path {
    Tocsin,
    /// The senders push to each Alertmanager once, over the link that tocsin would use.
    Direct,
    Reference,
}

struct Run<'a> {
    script: &'a Script,
    path: Path,
    world: World,
    played: Played,
    /// The events that wait for tocsin: in the spool, in its socket, or for their sender's retry.
    events: Vec<(Source, Push)>,
    /// The pushes in the first rule engine's queue.
    queued: Vec<Vec<(usize, Alert)>>,
}

impl<'a> Run<'a> {
    fn new(script: &'a Script, path: Path) -> Self {
        let mut world = script.setup.world(path == Path::Tocsin);
        for source in &script.sources {
            match source.role {
                Role::Silenced { until } if script.setup.own == Own::NoOne => {
                    world.silence(&source.name, until);
                }
                Role::Silenced { until } => drop(world.copy_silence(&source.name, until)),
                _ => {}
            }
        }
        Self {
            script,
            path,
            world,
            played: Played::default(),
            events: Vec::new(),
            queued: Vec::new(),
        }
    }

    fn play(mut self, watcher: &mut dyn FnMut(&mut World)) -> (Played, World) {
        let script = self.script;
        let twin = (script.setup.recipe == Recipe::Pair).then_some(Which::Twin);
        let engines = [Which::First, Which::Bypass].into_iter().chain(twin);
        let mut engines = Vec::from_iter(engines.map(|it| RuleEngine::new(script, it)));

        watcher(&mut self.world);
        for second in (0..script.end).step_by(script.step as usize) {
            self.inspect(second);
            if self.path != Path::Reference {
                self.world.disturb(&script.episodes);
            }
            engines.iter_mut().for_each(|engine| self.evaluate(engine, second));
            self.send_events(second);

            self.world.advance(secs(script.step));
            if self.path == Path::Tocsin && self.world.elapsed().is_multiple_of(STEP) {
                self.world.finish_step();
                self.collect_own();
                watcher(&mut self.world);
            }
        }

        self.world.run_to_second(script.end);
        self.collect();
        (self.played, self.world)
    }

    fn evaluate(&mut self, engine: &mut RuleEngine<'_>, second: u64) {
        let alerts = engine.evaluate(second);
        let is_beside = self.script.setup.recipe == Recipe::Beside;
        if engine.which == Which::Bypass || is_beside {
            self.push_beside(&alerts, engine.which == Which::First);
        }

        match (engine.which, self.path) {
            (Which::Bypass, _) => {}
            (_, Path::Direct | Path::Reference) if is_beside => {}
            (_, Path::Direct | Path::Reference) => self.push_directly(&alerts),
            (Which::First | Which::Twin, Path::Tocsin) => {
                let sidecar = usize::from(engine.which == Which::Twin);
                let rules = self.world.prometheus.rules[sidecar].as_mut().unwrap();
                let states = engine.rules(second);
                rules.has_reloaded |=
                    states.as_ref().map(Vec::len) != rules.states.as_ref().map(Vec::len);
                rules.states = states;
                self.push_rules(sidecar, alerts, second);
            }
        }
    }

    /// While systemd holds the socket of a tocsin that is down, each push times out. A large queue falls
    /// behind then, and the pushes of the second half are still in it when tocsin returns.
    fn push_rules(&mut self, sidecar: usize, alerts: Vec<(usize, Alert)>, second: u64) {
        let mut pushes = vec![alerts];
        if sidecar == 0 {
            if self.script.periods_of(Disturbance::RejectedPushes).any(|it| it.contains(&second)) {
                return;
            }

            let mut stalls = self.script.periods_of(Disturbance::FailsToStart);
            if stalls.any(|it| (it.start.midpoint(it.end)..it.end).contains(&second)) {
                return self.queued.append(&mut pushes);
            }
            pushes.splice(..0, self.queued.drain(..));
        }

        let is_socket = self.script.setup.recipe == Recipe::Socket;
        let listener = if is_socket { Listener::Socket } else { Listener::Port };
        for push in pushes.into_iter().filter(|it| !it.is_empty()) {
            let with_tenant = |(index, alert): (usize, Alert)| Alert {
                labels: self.script.sources[index].labels(true),
                ..alert
            };
            let alerts = push.into_iter().map(with_tenant).collect();
            self.push_to_tocsin(sidecar, alerts, (Pusher::RuleEngine, listener));
            if self.world.sidecar_at(sidecar).down.is_none() {
                self.world.note_push(sidecar);
            }
        }
    }

    fn send_events(&mut self, second: u64) {
        let (script, now) = (self.script, self.world.now());
        for (index, source) in script.sources.iter().enumerate() {
            let own = senders::push(script, source, second).map(|it| (source.clone(), it));
            for (source, push) in own.into_iter().chain(senders::success(script, source, second)) {
                if self.path == Path::Tocsin {
                    self.events.push((source, push));
                } else {
                    self.push_directly(&[(index, push.alert(&source, false, now))]);
                }
            }
        }

        if self.world.sidecar.down.is_none() {
            for (source, push) in std::mem::take(&mut self.events) {
                let has_socket = source.kind == Kind::Job && script.setup.recipe == Recipe::Socket;
                let listener = if has_socket { Listener::Socket } else { Listener::Port };
                self.push_to_tocsin(
                    0,
                    vec![push.alert(&source, true, now)],
                    (Pusher::Script, listener),
                );
            }
        }
    }

    fn push_to_tocsin(&mut self, sidecar: usize, alerts: Vec<Alert>, from: (Pusher, Listener)) {
        let (now, is_running) = (self.world.now(), self.world.sidecar_at(sidecar).down.is_none());
        for alert in alerts.iter().filter(|it| is_running && name_of(it) != senders::HEALTHY) {
            let source = self.script.sources.iter().find(|it| it.name == name_of(alert)).unwrap();
            // On the only path, a rule's resolve proves its firing.
            if alert.is_resolved_at(now) && !(source.is_rule() && self.script.setup.has_grace()) {
                continue;
            }
            let began_at = alert.starts_at.min(now).since(START).as_secs();
            let firing = source.firings.iter().rposition(|it| it.start <= began_at).unwrap();
            self.played.accepted.insert((source.name.clone(), firing));
        }

        self.world.sidecar_at(sidecar).receive(alerts, from, now);
        self.world.forward();
    }

    /// Those of the alerts that belong to a replica's tenant.
    fn alerts_for(&self, replica: usize, alerts: &[(usize, Alert)]) -> Vec<Alert> {
        let tenant = self.world.alertmanagers[replica].tenant;
        let own = alerts.iter().filter(|(index, _)| self.script.sources[*index].tenant == tenant);
        own.map(|(_, alert)| alert.clone()).collect()
    }

    fn push_directly(&mut self, alerts: &[(usize, Alert)]) {
        for replica in 0..self.world.alertmanagers.len() {
            let (alerts, now) = (self.alerts_for(replica, alerts), self.world.now());
            if !alerts.is_empty() {
                self.world.alertmanagers[replica].push_over_link(&alerts, now);
            }
        }
    }

    /// Pushes over a link that never fails.
    fn push_beside(&mut self, alerts: &[(usize, Alert)], is_polled: bool) {
        for index in 0..self.world.alertmanagers.len() {
            let (alerts, now) = (self.alerts_for(index, alerts), self.world.now());
            if alerts.is_empty() {
                continue;
            }

            let replica = &mut self.world.alertmanagers[index];
            let status =
                replica.started_at.and_then(|_| replica.post(&alerts, now, Duration::ZERO));
            if is_polled {
                self.world.count_direct_push(index, status.is_some());
            }
        }
    }

    /// Looks into the programs, for the promises that no pager shows.
    fn inspect(&mut self, second: u64) {
        if second + self.script.step == self.script.pause_start() {
            let jobs = self.script.sources.iter().filter(|it| it.kind == Kind::Job);
            for job in jobs.filter(|it| it.firing_at(second).is_some()) {
                let mut replicas =
                    self.world.alertmanagers.iter().filter(|it| it.tenant == job.tenant);
                if replicas.any(|it| !firing(&it.sim).contains(&job.name)) {
                    self.played.lacking.insert(job.name.clone());
                }
            }
        }
        if second == self.script.ending && self.path == Path::Tocsin {
            self.played.lingering = firing(&self.world.sidecar);
        }
    }

    /// At each step, because tocsin's clock may be set back.
    fn collect_own(&mut self) {
        let sidecar: &mut Sim = &mut self.world.sidecar;
        let offset = sidecar.clock_offset;
        for sent in sidecar.sent.drain(..) {
            let Played { local, backup, .. } = &mut self.played;
            if sent.notification.backup { backup } else { local }
                .extend(message(&sent, None, offset));
        }

        for Sent { at, notification, .. } in sidecar.pages_missed.drain(..) {
            let summaries = notification.alerts.iter().map(|it| it.summary().to_owned());
            self.played.missed.extend(summaries.map(|it| (seconds(at + offset), it)));
        }
    }

    fn collect(&mut self) {
        let Played { pager, switch, sent_late, forwarded, .. } = &mut self.played;
        for Alertmanager { sim, tenant, accepted, .. } in &self.world.alertmanagers {
            for sent in &sim.sent {
                let is_switch = *sent.notification.integration.receiver == *SWITCH;
                let received = if is_switch { &mut *switch } else { &mut *pager };
                received.extend(message(sent, *tenant, Duration::ZERO));
            }

            for (at, .., alerts) in accepted {
                forwarded.extend(alerts.iter().map(|it| (seconds(*at), name_of(it).to_owned())));
            }
            let alerts = accepted.iter().flat_map(|(.., alerts)| alerts);
            let late = alerts.filter(|it| it.is_marked_late());
            sent_late.extend(late.map(|it| name_of(it).to_owned()));
        }
        pager.sort_by_key(|it| (it.at, it.flushed_at));
        switch.sort_by_key(|it| it.at);
    }
}

/// Its source's name. tocsin's own alerts have none.
fn name_of(alert: &Alert) -> &str {
    alert.labels.get("name").unwrap_or_else(|| alert.name())
}

fn group_of(alert: &Alert) -> Option<&str> {
    alert.labels.get("pool").or_else(|| alert.labels.get("group"))
}

fn seconds(at: Timestamp) -> u64 {
    at.since(START).as_secs()
}

fn firing(sim: &Sim) -> BTreeSet<String> {
    let firing = sim.engine.alerts().iter().filter(|it| it.fires(Audience::Routes, sim.now));
    firing.map(|it| name_of(&it.alert).to_owned()).collect()
}

/// `None` unless it is confirmed, and about the script's alerts.
fn message(sent: &Sent, tenant: Option<&'static str>, clock_offset: Duration) -> Option<Message> {
    let Sent { at, notification, is_confirmed } = sent;
    let first = notification.alerts.first().filter(|it| *is_confirmed && it.name() != BAD_ALERT)?;
    let alerts = notification.alerts.iter();
    Some(Message {
        at: seconds(*at + clock_offset),
        flushed_at: seconds(notification.at + clock_offset),
        tenant,
        group: if notification.backup { name_of(first) } else { group_of(first)? }.to_owned(),
        alerts: alerts.map(|it| (name_of(it).to_owned(), !notification.is_resolved(it))).collect(),
    })
}
