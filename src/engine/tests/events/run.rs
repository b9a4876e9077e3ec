//! Plays a script three times: with tocsin, without it, and with an Alertmanager that never fails.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::json;

use super::observed::{Message, Observed};
use super::script::Script;
use super::sender::{DAY, Firing, Mute, Sender};
use super::site::{posted, world};
use crate::engine::tests::sim::{START, Sent, Sim, labels, secs};
use crate::engine::tests::world::{Pusher, STEP, World, alert};
use crate::model::{Alert, Timestamp};

/// Prometheus pushes between two steps, so that no event ties with a flush that it has caused.
const PROMETHEUS_OFFSET: Duration = Duration::from_millis(2345);

pub(super) fn observe(script: &Script) -> Observed {
    let pager = |world: &World| messages(world.alertmanagers.iter().map(|it| &it.sim));
    let Run { world, backup, .. } = Run::new(script, Setup::Tocsin).play();
    Observed {
        reference: pager(&Run::new(script, Setup::Reference).play().world),
        without_tocsin: pager(&Run::new(script, Setup::WithoutTocsin).play().world),
        pager: pager(&world),
        backup,
        firing_in_tocsin: firing(&world.sidecar),
        firing_in_replicas: world.alertmanagers.iter().map(|it| firing(&it.sim)).collect(),
    }
}

fn name(alert: &Alert) -> String {
    alert.labels.get("name").unwrap_or_default().to_owned()
}

fn messages<'a>(programs: impl IntoIterator<Item = &'a Sim>) -> Vec<Message> {
    let of = |it: &'a Sim| it.sent.iter().map(|sent| (sent, it.clock_offset));
    let mut all = Vec::from_iter(programs.into_iter().flat_map(of));
    all.retain(|(sent, _)| sent.is_confirmed);
    all.sort_by_key(|(sent, _)| sent.at);

    let message = |(Sent { at, notification, .. }, clock_offset): (&Sent, Duration)| {
        let alerts = notification.alerts.iter();
        Message {
            at: (*at + clock_offset).since(START).as_secs(),
            flushed_at: (notification.at + clock_offset).since(START).as_secs(),
            group: notification.alerts[0].name().to_owned(),
            alerts: alerts.map(|it| (name(it), !notification.is_resolved(it))).collect(),
        }
    };
    all.into_iter().map(message).collect()
}

fn firing(sim: &Sim) -> BTreeSet<String> {
    let firing = sim.engine.alerts().iter().filter(|it| it.is_firing_at(sim.now));
    firing.map(|it| name(&it.alert)).collect()
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Setup {
    Tocsin,
    /// The senders push to each Alertmanager once, over the link that tocsin would use.
    WithoutTocsin,
    /// Likewise, with one Alertmanager and no faults.
    Reference,
}

#[derive(Clone, Copy)]
enum Push<'a> {
    Firing(&'a Firing),
    Resolve(&'a Firing),
    Success,
}

fn alerts(sender: &Sender, push: Push<'_>, now: Timestamp) -> Vec<Alert> {
    let start = |firing: &Firing| sender.has_start.then(|| START + secs(firing.pushes[0]));
    let (starts_at, ends_at) = match (push, sender.resolve_age) {
        (Push::Firing(firing), _) => (start(firing), sender.validity.map(|it| now + secs(it))),
        (Push::Resolve(firing), None) => (start(firing), Some(now)),
        (_, age) => (None, Some(now - secs(age.unwrap_or(0)))),
    };

    let alert = |name: String| {
        let alert = json!({
            "labels": { "alertname": sender.group, "job": sender.name, "name": name },
            "startsAt": starts_at.map(|at| at.to_string()),
            "endsAt": ends_at.map(|at| at.to_string()),
            "generatorURL": sender.link,
        });
        posted(&alert, now)
    };
    sender.alert_names().map(alert).collect()
}

struct Run<'a> {
    script: &'a Script,
    setup: Setup,
    world: World,
    /// How often each sender has pushed.
    turns: BTreeMap<&'a str, usize>,
    /// Collected at each step, because tocsin's clock may be set back.
    backup: Vec<Message>,
}

impl<'a> Run<'a> {
    fn new(script: &'a Script, setup: Setup) -> Self {
        let replicas = if setup == Setup::Reference { 1 } else { script.replicas };
        let mut world = world(script.has_backup && setup == Setup::Tocsin, replicas);
        world.alertmanagers[0].is_clustered = script.has_log;
        if setup != Setup::Tocsin {
            world.remove_sidecar();
        } else if script.senders.iter().any(|it| it.alternates) {
            world.add_peer("us");
            world.start();
        }
        Self { script, setup, world, turns: BTreeMap::new(), backup: Vec::new() }
    }

    fn play(mut self) -> Self {
        let script = self.script;
        let faults = if self.setup == Setup::Reference { &[] } else { &script.faults[..] };
        script.senders.iter().for_each(|sender| self.mute(sender));

        for second in (0..script.end).step_by(STEP as usize) {
            self.world.disturb(faults);
            script.senders.iter().for_each(|sender| self.send(sender, second));

            self.advance_to(START + secs(second + STEP));
            self.world.finish_step();
            self.backup.extend(messages([&*self.world.sidecar]));
            self.world.sidecar.sent.clear();
        }

        self.world.run_to_second(script.end);
        self
    }

    fn advance_to(&mut self, time: Timestamp) {
        self.world.advance(time.since(self.world.now()));
    }

    fn mute(&mut self, sender: &Sender) {
        match sender.mute {
            Some((Mute::Silence, until)) => {
                self.world.copy_silence(&format!("~{}-.*", sender.name), until);
            }
            Some((Mute::Inhibition, _)) => self.push_source(sender, DAY),
            None => {}
        }
    }

    fn push_source(&mut self, sender: &Sender, until: u64) {
        let labels = labels(&[("alertname", "Maintenance"), ("job", &sender.name)]);
        let period = (START, START + secs(until));
        self.push(
            0,
            Pusher::Script,
            vec![Alert { labels, ..alert("", "", period, self.world.now()) }],
        );
    }

    fn send(&mut self, sender: &'a Sender, second: u64) {
        if matches!(sender.mute, Some((Mute::Inhibition, until)) if until == second) {
            self.push_source(sender, second);
        }

        if sender.successes.contains(&second) {
            self.send_one(sender, Push::Success, second);
        }
        for firing in &sender.firings {
            if firing.pushes.contains(&second) {
                self.send_one(sender, Push::Firing(firing), second);
            }
            if firing.resolve == Some(second) {
                self.send_one(sender, Push::Resolve(firing), second);
            }
        }
    }

    fn send_one(&mut self, sender: &'a Sender, push: Push<'_>, second: u64) {
        if sender.is_direct {
            self.advance_to(START + secs(second) + PROMETHEUS_OFFSET);
            self.push_directly(&alerts(sender, push, self.world.now()));
            return;
        }

        let turn = self.turns.entry(&sender.name).or_default();
        *turn += 1;
        // The world's second tocsin does not confirm, so it could not page the backup.
        let needs_first = self.script.has_backup && matches!(push, Push::Firing(_));
        let sidecar = usize::from(sender.alternates && !needs_first && turn.is_multiple_of(2));
        let pusher = if sender.is_rule_engine() { Pusher::RuleEngine } else { Pusher::Script };
        self.push(sidecar, pusher, alerts(sender, push, self.world.now()));
    }

    fn push(&mut self, sidecar: usize, pusher: Pusher, alerts: Vec<Alert>) {
        let now = self.world.now();
        if self.setup == Setup::Tocsin {
            self.world.sidecar_at(sidecar).receive(alerts, pusher, now);
            self.world.forward();
        } else {
            self.world.alertmanagers.iter_mut().for_each(|it| it.push_over_link(&alerts, now));
        }
    }

    fn push_directly(&mut self, alerts: &[Alert]) {
        let now = self.world.now();
        for alertmanager in self.world.alertmanagers.iter_mut().filter(|it| it.started_at.is_some())
        {
            alertmanager.post(alerts, now, Duration::ZERO);
        }
    }
}
