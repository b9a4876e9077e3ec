//! Crosses senders with faults, beside a reference Alertmanager that never fails.

use std::collections::BTreeMap;
use std::ops::Range;

use fastrand::Rng;

use super::checker::{Checker, Counts};
use super::sender::{DAY, Mute, Sender, time};
use crate::engine::tests::sim::{Answer, START, labels, matcher, plan, root, secs};
use crate::engine::tests::simulation::long_seeds;
use crate::engine::tests::simulation::notifier::Downtime;
use crate::engine::tests::world::{Alertmanager, CUT, Condition, MINUTE, World, alert};
use crate::engine::{Event, InhibitRuleDefinition, PlanDefinition};
use crate::model::Alert;
use crate::seeds;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// Every Alertmanager stops.
    Outage,
    /// The first replica stops.
    OneReplica,
    /// The Alertmanagers stop, and return at other addresses.
    Move,
    /// They are suspended, and keep their alerts.
    Freeze,
    /// Only tocsin cannot reach them.
    Link(Condition),
    TocsinStops,
    TocsinCrashes,
    /// tocsin and the Alertmanagers stop.
    Reboot,
    Pager(Answer),
}

/// Only a backup can cover the last three.
const FAULTS: [Fault; 14] = [
    Fault::Outage,
    Fault::Outage,
    Fault::OneReplica,
    Fault::Move,
    Fault::Freeze,
    Fault::Link(Condition::Cut),
    Fault::Link(Condition::Unavailable),
    Fault::Link(Condition::LosesResponses),
    Fault::TocsinStops,
    Fault::TocsinCrashes,
    Fault::Reboot,
    Fault::Pager(Answer::Never),
    Fault::Pager(Answer::Retry),
    Fault::Pager(Answer::Refuse),
];

#[derive(Debug)]
pub(super) struct Script {
    pub(super) has_backup: bool,
    /// Whether clustering is on.
    pub(super) has_log: bool,
    pub(super) replicas: u32,
    pub(super) senders: Vec<Sender>,
    pub(super) faults: Vec<(Fault, Range<u64>)>,
    end: u64,
}

impl Script {
    fn random(seed: u64) -> Self {
        let random = &mut Rng::with_seed(seed);
        let has_backup = seed.is_multiple_of(2);
        let mut senders =
            Vec::from_iter((0..4).map(|it| Sender::random(format!("job{it}"), random)));

        let (mut faults, mut at, mut end) = (Vec::new(), 0, 20 * MINUTE);
        for _ in 0..random.usize(..4) {
            let fault = FAULTS[random.usize(..FAULTS.len() - if has_backup { 0 } else { 3 })];
            let from = at + time(random, 30, 6 * MINUTE);
            let longest = if random.bool() { MINUTE } else { 20 * MINUTE };
            let until = from + time(random, 10, longest);
            faults.push((fault, from..until));
            // The next fault may begin while the pager is still broken.
            at = if matches!(fault, Fault::Pager(_)) { from } else { until };
            end = end.max(until);
        }

        let pushes = senders.iter().flat_map(|it| &it.firings).flat_map(|it| &it.pushes);
        end = end.max(*pushes.max().unwrap()) + 25 * MINUTE;
        if random.u8(..3) == 0 {
            senders.push(Sender::rule_engine(end, random));
        }

        let replicas = random.u32(1..3);
        let has_log = replicas > 1 || random.bool();
        let mut script = Self { has_backup, has_log, replicas, senders, faults, end };
        script.retry_pushes();
        script
    }

    /// A sender retries its push until tocsin is back.
    fn retry_pushes(&mut self) {
        for (fault, period) in &self.faults {
            if !matches!(fault, Fault::TocsinStops | Fault::TocsinCrashes | Fault::Reboot) {
                continue;
            }
            for sender in &mut self.senders {
                let firings = sender.firings.iter_mut();
                let times = firings.flat_map(|it| it.pushes.iter_mut().chain(&mut it.resolve));
                for at in times.chain(sender.mute.as_mut().map(|(_, until)| until)) {
                    if period.contains(at) {
                        *at = period.end;
                    }
                }
            }
        }
    }
}

/// `Maintenance` inhibits the alerts of its job.
pub(super) fn definition() -> PlanDefinition {
    let rule = InhibitRuleDefinition {
        source_matchers: vec![matcher("alertname=Maintenance")],
        target_matchers: vec![matcher("alertname!=Maintenance")],
        equal: vec!["job".into()],
        ..InhibitRuleDefinition::default()
    };
    PlanDefinition { inhibit_rules: vec![rule], ..plan(vec![root(&["alertname"])]) }
}

pub(super) fn world(has_backup: bool, replicas: u32) -> World {
    World::with(&definition(), replicas, |world| {
        world.has_backup = has_backup;
        world.flags.confirm = has_backup;
        world.flags.pagers = Some("webhook".parse().unwrap());
        world.fallback = plan(vec![root(&["alertname"])]);
        world.fallback.routes[0].group_interval = Some(secs(MINUTE));
        for alertmanager in &mut world.alertmanagers {
            alertmanager.has_metrics = true;
            alertmanager.flushes_at_once = true;
        }
    })
}

struct Run<'a> {
    script: &'a Script,
    world: World,
    reference: Alertmanager,
    /// How often each sender has pushed.
    turns: BTreeMap<&'a str, usize>,
}

impl<'a> Run<'a> {
    fn new(script: &'a Script) -> Self {
        let mut world = world(script.has_backup, script.replicas);
        world.alertmanagers[0].is_clustered = script.has_log;
        if script.senders.iter().any(|it| it.alternates) {
            world.add_peer("us");
            world.start();
        }

        let mut reference = Alertmanager::new(definition(), 0, START);
        reference.flushes_at_once = true;
        Self { script, world, reference, turns: BTreeMap::new() }
    }

    fn play(&mut self) {
        let script = self.script;
        script.senders.iter().for_each(|sender| self.mute(sender));
        for second in (5..script.end).step_by(5) {
            // A downtime of tocsin has already moved the clock past this.
            if self.world.elapsed() < second {
                self.world.step();
            }
            for (fault, period) in &script.faults {
                if period.start == second {
                    self.begin(*fault, period.end - second);
                } else if period.end == second {
                    self.repair(*fault, second - period.start);
                }
            }
            script.senders.iter().for_each(|sender| self.send(sender, second));
        }

        self.world.run_to_second(script.end);
        self.reference.advance_to(self.world.now());
    }

    fn mute(&mut self, sender: &Sender) {
        match sender.mute {
            Some((Mute::Silence, until)) => {
                let event = self.world.copy_silence(&format!("~{}-.*", sender.name), until);
                self.reference.sim.handle(Event::Delivery(event));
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

        for firing in &sender.firings {
            for (is_resolve, times) in [(false, &*firing.pushes), (true, firing.resolve.as_slice())]
            {
                if !times.contains(&second) {
                    continue;
                }
                let turn = self.turns.entry(&sender.name).or_default();
                *turn += 1;
                // The world's second tocsin does not confirm, so it could not page the backup.
                let may_go_elsewhere = sender.alternates && (is_resolve || !self.script.has_backup);
                let sidecar = usize::from(may_go_elsewhere && turn.is_multiple_of(2));
                self.push(sidecar, sender.alerts(firing, is_resolve, self.world.now()));
            }
        }
    }

    fn push(&mut self, sidecar: usize, alerts: Vec<Alert>) {
        self.reference.receive(alerts.clone(), self.world.now());
        self.world.sidecar_at(sidecar).handle(Event::Alerts { alerts, path: None });
        self.world.forward();
    }

    fn begin(&mut self, fault: Fault, length: u64) {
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
            Fault::TocsinStops => world.run_without_sidecar(Downtime::Stop, length),
            Fault::TocsinCrashes => world.run_without_sidecar(Downtime::Kill, length),
            Fault::Reboot => {
                world.kill_alertmanagers();
                world.run_without_sidecar(Downtime::Kill, length);
            }
            Fault::Pager(answer) => world.answer("team", answer),
        }
    }

    fn repair(&mut self, fault: Fault, length: u64) {
        let (now, world) = (self.world.now(), &mut self.world);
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

fn simulate(seeds: impl Iterator<Item = u64>) {
    let (mut counts, mut failures) = (Counts::new(), Vec::new());
    for seed in seeds {
        let script = Script::random(seed);
        let mut run = Run::new(&script);
        run.play();

        let errors = Checker::new(&script, &run.world, &run.reference, &mut counts).check();
        if let Some(first) = errors.first() {
            let Script { has_backup, has_log, replicas, faults, .. } = &script;
            failures.push(format!(
                "seed {seed}, backup {has_backup}, log {has_log}, {replicas}, {faults:?}\n{first}"
            ));
        }
    }

    println!("{counts:#?}");
    let examples = &failures[..failures.len().min(30)];
    assert!(failures.is_empty(), "{} runs failed:\n{}", failures.len(), examples.join("\n\n"));
}

#[test]
fn an_event_pages_if_the_reference_does() {
    simulate(seeds::up_to(64));
}

#[test]
#[ignore = "long"]
fn long_runs() {
    simulate(long_seeds().take(2000));
}
