//! Two pagers of one type that are slow, retried or broken, beside a chat that stays broken.
//!
//! A pager *works* if it accepts each notification within 2m. Each alert fires once, so the names
//! that the receivers got show which pages were lost or false.

use std::collections::BTreeMap;
use std::ops::Range;

use fastrand::Rng;

use super::must_page::{route, routing};
use super::simulation::every;
use crate::engine::tests::sim::{Answer, START, Sent, receiver};
use crate::engine::tests::simulation::selected_seeds_or;
use crate::engine::tests::world::{Alertmanager, MINUTE, STEP, World};
use crate::engine::{Input, PlanDefinition};

/// The letter is the alert's group.
const ALERTS: &str = "a1 a2 a3 a4 b1 b2 b3 b4 c1 c2 c3 c4";
const PAGERS: [&str; 2] = ["team", "second"];
const FAULTS: [Answer; 3] = [Answer::Refuse, Answer::Retry, Answer::Never];
/// A working pager changes its behavior this often.
const PERIOD: u64 = 3 * MINUTE;
const LAST_START: u64 = 20 * MINUTE;
const END: u64 = 32 * MINUTE;

#[derive(Debug, Clone, Copy)]
struct Setting {
    /// The chat's type. The pagers are webhooks.
    chat: &'static str,
    /// The pagers that break for 15m.
    broken: &'static [&'static str],
}

const SETTINGS: [Setting; 5] = [
    Setting { chat: "slack", broken: &[] },
    Setting { chat: "webhook", broken: &[] },
    Setting { chat: "slack", broken: &["team"] },
    Setting { chat: "slack", broken: &PAGERS },
    Setting { chat: "webhook", broken: &["team"] },
];

fn pager_of(name: &str) -> &'static str {
    if name.starts_with('c') { "second" } else { "team" }
}

/// `noise` goes to a chat of this type. The other alerts are grouped by their first letter.
pub(super) fn two_pagers(chat: &str) -> PlanDefinition {
    let routes =
        vec![route("name=noise", "chat"), route("name=~b.*", "team"), route("name=~c.*", "second")];
    let mut definition = routing("team", routes);
    definition.receivers[1].integrations[0].kind = chat.into();
    definition.receivers.push(receiver("second", &[true]));

    // Alertmanager waits for a hung request until the flush ends.
    for integration in definition.receivers.iter_mut().flat_map(|it| &mut it.integrations) {
        integration.has_timeout = true;
    }
    definition
}

/// Clustered Alertmanagers, whose counters have been read once.
pub(super) fn cluster(definition: &PlanDefinition, replicas: u32) -> World {
    let mut world = World::new(definition, replicas);
    world.alertmanagers.iter_mut().for_each(|it| it.has_metrics = true);
    world.set_pagers("team/webhook,second/webhook");
    world.confirm();
    world
}

#[derive(Debug, Default)]
struct Totals {
    counts: BTreeMap<&'static str, usize>,
    /// The seconds from a firing's start to its backup page, at the broken pagers.
    delays: Vec<u64>,
}

impl Totals {
    fn count(&mut self, what: &'static str, applies: bool) {
        *self.counts.entry(what).or_default() += usize::from(applies);
    }

    fn summary(&mut self) -> String {
        self.delays.sort_unstable();
        let percentile = |percent: usize| self.delays.get(self.delays.len() * percent / 100);
        match (percentile(50), percentile(90)) {
            (Some(median), Some(p90)) => format!("{:?}, median {median}s, p90 {p90}s", self.counts),
            _ => format!("{:?}", self.counts),
        }
    }
}

/// All times are seconds since the start.
struct Run {
    setting: Setting,
    random: Rng,
    world: World,
    /// It gets every push and silence, and is never disturbed.
    reference: Alertmanager,
    firings: BTreeMap<&'static str, Range<u64>>,
    fault: Answer,
    broken_during: Range<u64>,
    has_reloads: bool,
    /// Whether each group is paged at the start, and keeps firing.
    has_open_groups: bool,
}

impl Run {
    fn new(setting: Setting, seed: u64) -> Self {
        let mut random = Rng::with_seed(seed);
        let definition = two_pagers(setting.chat);
        let mut world = cluster(&definition, random.u32(1..=3));
        world.read_phase = pick(&mut random, 0..MINUTE);
        world.answer("chat", random.choice(FAULTS).unwrap());

        let mut firings = BTreeMap::from([("noise", pick(&mut random, PERIOD..2 * PERIOD)..END)]);
        for name in ALERTS.split(' ') {
            let start = pick(&mut random, PERIOD..LAST_START);
            firings.insert(name, start..start + pick(&mut random, MINUTE..END - LAST_START));
        }
        let has_open_groups = seed.is_multiple_of(2);
        if has_open_groups {
            for name in ["a0", "b0", "c0"] {
                firings.insert(name, pick(&mut random, 0..2 * MINUTE)..END);
            }
        }

        let breaks_at = pick(&mut random, PERIOD..10 * MINUTE);
        Self {
            setting,
            world,
            reference: Alertmanager::new(definition, 0, START),
            firings,
            fault: random.choice(FAULTS).unwrap(),
            broken_during: breaks_at..breaks_at + 15 * MINUTE,
            has_reloads: random.u8(..3) == 0,
            has_open_groups,
            random,
        }
    }

    fn change_alerts(&mut self) {
        let (second, now) = (self.world.elapsed(), self.world.now());
        self.reference.advance_to(now);
        for (&name, firing) in &self.firings {
            if second == firing.start {
                if second >= PERIOD && self.random.u8(..6) == 0 {
                    let until = second + pick(&mut self.random, MINUTE..6 * MINUTE);
                    let silence = self.world.copy_silence(name, until);
                    self.reference.sim.handle(Input::Delivery(silence));
                }
                self.world.fire(name);
                self.reference.sim.fire(&[("name", name)]);
            } else if second == firing.end {
                self.world.resolve(name);
                self.reference.sim.resolve(&[("name", name)]);
            }
        }
    }

    /// In each period, a working pager is fast, is slow, or returns 503 for the first minute.
    fn change_pagers(&mut self) {
        let second = self.world.elapsed();
        for (pager, begins_at) in PAGERS.into_iter().zip([PERIOD, PERIOD + PERIOD / 2]) {
            let Some(elapsed) = second.checked_sub(begins_at) else { continue };
            if self.setting.broken.contains(&pager) {
                let is_broken = self.broken_during.contains(&second);
                self.world.answer(pager, if is_broken { self.fault } else { Answer::Ok });
            } else if elapsed.is_multiple_of(PERIOD) {
                let latency = self.random.choice([0, 0, 0, 17, 30, 110]).unwrap();
                self.world.set_latency(pager, latency);
                if latency == 0 && self.random.bool() {
                    self.world.answer(pager, Answer::Retry);
                }
            } else if elapsed % PERIOD == MINUTE {
                self.world.answer(pager, Answer::Ok);
            }
        }
    }

    /// Each replica reloads at its own time, and tocsin restarts.
    fn reload(&mut self) {
        let now = self.world.now();
        for alertmanager in &mut self.world.alertmanagers {
            if every(&mut self.random, 15) {
                alertmanager.reload_and_flush(now);
            }
        }
        if every(&mut self.random, 30) {
            self.world.kill_sidecar();
            self.world.confirm();
        }
    }

    fn finish(&mut self) {
        while self.world.elapsed() <= END {
            self.change_pagers();
            self.change_alerts();
            if self.has_reloads {
                self.reload();
            }
            self.world.step();
        }

        self.world.alertmanagers.iter_mut().for_each(|it| it.sim.answers.clear());
        self.world.wait(7 * MINUTE);
        // A second `PagesMissed` waits for the first.
        if !self.world.sidecar.pages_missed.is_empty() {
            self.world.wait(15 * MINUTE);
        }
    }

    fn is_named(&self, name: &str) -> bool {
        let batches = self.world.sidecar.pages_missed.iter().map(|it| &it.notification.alerts[0]);
        let mut lines = batches.flat_map(|it| it.annotations.get("description").unwrap().lines());
        lines.any(|line| line.starts_with(name))
    }

    /// Returns the alerts that paged the backup although their pager works.
    fn judge(&self, totals: &mut Totals) -> Vec<&'static str> {
        let mut false_pages = Vec::new();
        for name in ALERTS.split(' ') {
            let is_due = first_page(&self.reference.sim.sent, name).is_some();
            let mut replicas = self.world.alertmanagers.iter();
            let is_paged = replicas.any(|it| first_page(&it.sim.sent, name).is_some());
            let backup_at = first_page(&self.world.sidecar.sent, name);
            let is_lost = is_due && !is_paged && backup_at.is_none();
            let works = !self.setting.broken.contains(&pager_of(name));

            totals.count("due", is_due);
            totals.count("lost", is_lost);
            totals.count("lost and untold", is_lost && !self.is_named(name));
            totals.count("needless names", !is_lost && self.is_named(name));
            totals.count("false pages", works && backup_at.is_some());
            match backup_at {
                Some(_) if works => false_pages.push(name),
                Some(at) => totals.delays.push(at - self.firings[name].start),
                None => {}
            }
        }
        false_pages
    }
}

/// A time at which the world takes a step.
fn pick(random: &mut Rng, seconds: Range<u64>) -> u64 {
    random.u64(seconds) / STEP * STEP
}

fn first_page(sent: &[Sent], name: &str) -> Option<u64> {
    let page = sent.iter().find(|it| it.is_confirmed && it.names().iter().any(|it| it == name))?;
    Some(page.at.since(START).as_secs())
}

/// Prints a line of totals for each setting.
fn simulate(seeds: Range<u64>) {
    let mut failures = Vec::new();
    for setting in SETTINGS {
        let mut totals = Totals::default();
        for seed in seeds.clone() {
            let mut run = Run::new(setting, seed);
            run.finish();
            let false_pages = run.judge(&mut totals);

            // Beside another receiver's failure, a group's first alert gets only 45s for its request.
            if setting.broken.is_empty() && run.has_open_groups && !false_pages.is_empty() {
                failures.push(format!("{setting:?}, seed {seed}: false pages for {false_pages:?}"));
            }
        }
        println!("{setting:?}: {}", totals.summary());
        assert_ne!(totals.counts["due"], 0);
    }
    assert_eq!(failures, [""; 0]);
}

#[test]
#[ignore = "slow"]
fn slow_and_retried_requests_page_for_no_alert_of_an_open_group() {
    // In seed 8, the log mispredicts two flushes beside the broken chat.
    simulate(8..9);
}

#[test]
#[ignore = "long"]
fn long_runs_with_two_pagers() {
    simulate(selected_seeds_or(0..200));
}
