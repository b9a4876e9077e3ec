//! Plays a script three times: with tocsin, without it, and with an Alertmanager that never fails.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::json;

use super::observed::{Message, Observed};
use super::script::{Fault, Script};
use super::sender::{DAY, Firing, Mute, Sender};
use super::site::{posted, world};
use crate::engine::Input;
use crate::engine::tests::sim::{Answer, START, Sent, Sim, labels, secs};
use crate::engine::tests::simulation::notifier::Downtime;
use crate::engine::tests::world::{CUT, Condition, STEP, World, alert};
use crate::model::{Alert, Timestamp};

/// Prometheus pushes between two steps, so that no event ties with a flush that it has caused.
const PROMETHEUS_OFFSET: Duration = Duration::from_millis(2345);

pub(super) fn observe(script: &Script) -> Observed {
    let pager = |world: &World| messages(world.alertmanagers.iter().map(|it| &it.sim));
    let world = Run::new(script, Setup::Tocsin).play();
    let now = world.now();
    Observed {
        reference: pager(&Run::new(script, Setup::Reference).play()),
        without_tocsin: pager(&Run::new(script, Setup::WithoutTocsin).play()),
        pager: pager(&world),
        backup: messages([&*world.sidecar]),
        firing_in_tocsin: firing(&world.sidecar, now),
        firing_in_replicas: world.alertmanagers.iter().map(|it| firing(&it.sim, now)).collect(),
    }
}

fn name(alert: &Alert) -> String {
    alert.labels.get("name").unwrap_or_default().to_owned()
}

fn messages<'a>(programs: impl IntoIterator<Item = &'a Sim>) -> Vec<Message> {
    let mut all = Vec::from_iter(programs.into_iter().flat_map(|it| &it.sent));
    all.retain(|sent| sent.is_confirmed);
    all.sort_by_key(|sent| sent.at);

    let message = |Sent { at, notification, .. }: &Sent| {
        let alerts = notification.alerts.iter();
        Message {
            at: at.since(START).as_secs(),
            flushed_at: notification.at.since(START).as_secs(),
            group: notification.alerts[0].name().to_owned(),
            alerts: alerts.map(|it| (name(it), !notification.is_resolved(it))).collect(),
        }
    };
    all.into_iter().map(message).collect()
}

fn firing(sim: &Sim, now: Timestamp) -> BTreeSet<String> {
    let firing = sim.engine.alerts().iter().filter(|it| it.is_firing_at(now));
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
}

impl<'a> Run<'a> {
    fn new(script: &'a Script, setup: Setup) -> Self {
        let replicas = if setup == Setup::Reference { 1 } else { script.replicas };
        let mut world = world(script.has_backup && setup == Setup::Tocsin, replicas);
        world.alertmanagers[0].is_clustered = script.has_log;
        if setup != Setup::Tocsin {
            world.sidecar.go_down(Downtime::Kill);
        } else if script.senders.iter().any(|it| it.alternates) {
            world.add_peer("us");
            world.start();
        }
        Self { script, setup, world, turns: BTreeMap::new() }
    }

    fn play(mut self) -> World {
        let script = self.script;
        let faults = if self.setup == Setup::Reference { &[] } else { &script.faults[..] };
        script.senders.iter().for_each(|sender| self.mute(sender));

        for second in (0..script.end).step_by(STEP as usize) {
            for (fault, period) in faults {
                if period.start == second {
                    self.begin(*fault);
                } else if period.end == second {
                    self.repair(*fault, second - period.start);
                }
            }
            script.senders.iter().for_each(|sender| self.send(sender, second));

            self.advance_to(START + secs(second + STEP));
            if self.world.sidecar.down.is_none() {
                self.world.finish_step();
            }
        }

        self.world.run_to_second(script.end);
        self.world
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
        self.push(0, vec![Alert { labels, ..alert("", "", period, self.world.now()) }]);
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
        self.push(sidecar, alerts(sender, push, self.world.now()));
    }

    fn push(&mut self, sidecar: usize, alerts: Vec<Alert>) {
        let link = self.world.alertmanagers[0].conditions[0];
        if self.setup == Setup::Tocsin {
            self.world.sidecar_at(sidecar).handle(Input::Alerts { alerts, path: None });
            self.world.forward();
        } else if matches!(link, None | Some(Condition::LosesResponses)) {
            self.push_directly(&alerts);
        }
    }

    fn push_directly(&mut self, alerts: &[Alert]) {
        let now = self.world.now();
        for alertmanager in &mut self.world.alertmanagers {
            if alertmanager.started_at.is_some() && !alertmanager.is_frozen {
                alertmanager.receive(alerts.to_vec(), now);
            }
        }
    }

    fn begin(&mut self, fault: Fault) {
        let world = &mut self.world;
        match fault {
            Fault::Outage | Fault::Move => world.kill_alertmanagers(),
            Fault::OneReplica => world.alertmanagers[0].started_at = None,
            Fault::Freeze => {
                world.cut_off();
                world.alertmanagers.iter_mut().for_each(|it| it.is_frozen = true);
            }
            Fault::Link(condition) => {
                for alertmanager in &mut world.alertmanagers {
                    alertmanager.broken.extend(&CUT[1..]);
                    alertmanager.conditions = [Some(condition); 2];
                }
            }
            Fault::TocsinStops => world.sidecar.go_down(Downtime::Stop),
            Fault::TocsinCrashes => world.sidecar.go_down(Downtime::Kill),
            Fault::Reboot => {
                world.kill_alertmanagers();
                world.sidecar.go_down(Downtime::Kill);
            }
            Fault::Pager(answer) => world.answer("team", answer),
        }
    }

    fn repair(&mut self, fault: Fault, length: u64) {
        let (now, world) = (self.world.now(), &mut self.world);
        if fault.stops_tocsin() && self.setup == Setup::Tocsin {
            world.sidecar.come_up(now);
            world.start();
        }

        match fault {
            Fault::Outage | Fault::Reboot => world.restart_alertmanagers(),
            Fault::OneReplica => world.alertmanagers[0].restart(now),
            Fault::Move => {
                (0..world.alertmanagers.len()).for_each(|it| world.move_alertmanager(it))
            }
            Fault::Freeze => {
                world.repair_links();
                world.alertmanagers.iter_mut().for_each(|it| it.thaw(secs(length)));
            }
            Fault::Link(_) => {
                world.repair_links();
                world.alertmanagers.iter_mut().for_each(|it| it.conditions = [None; 2]);
            }
            Fault::TocsinStops | Fault::TocsinCrashes => {}
            Fault::Pager(_) => world.answer("team", Answer::Ok),
        }
    }
}
