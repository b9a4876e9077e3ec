//! Random alerts, mutes and restarts under `--delivery.pagers`, judged by what the receivers did.
//! The setups differ in whether there is a log, and in whether the pagers share a series.

use std::collections::BTreeMap;

use fastrand::Rng;

use super::alertmanager::Link;
use super::must_page::{route, routing};
use super::simulation::every;
use super::world::{DEADLINE, MINUTE, STEP, World, labels_of};
use crate::engine::alert_hash;
use crate::engine::tests::sim::{Answer, receiver};
use crate::engine::tests::simulation::long_seeds;
use crate::model::Regex;
use crate::seeds;

/// `source` inhibits `a`, and `c` goes to a second pager. That one always works.
const ALERTS: [&str; 4] = ["a", "b", "c", "source"];

/// An alert's latest firing. All times are seconds since the start.
#[derive(Debug, Default)]
struct Watched {
    /// The last step in which a page could not be demanded.
    excused_at: u64,
    /// The last step in which it was not firing.
    ended_at: u64,
    was_overdue: bool,
}

struct Run {
    world: World,
    random: Rng,
    has_log: bool,
    is_shared: bool,
    answer: Answer,
    has_failed: bool,
    disturbed_at: u64,
    alerts: BTreeMap<&'static str, Watched>,
    demanded: usize,
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut random = Rng::with_seed(seed);
        let (has_log, is_shared) = (seed.is_multiple_of(3), seed.is_multiple_of(2));
        let mut definition = routing("team", vec![route("name=c", "second")]);
        let mut second = receiver("second", &[true]);
        if !is_shared {
            second.integrations[0].kind = "opsgenie".into();
        }
        definition.receivers.push(second);
        let replicas = random.u32(1..=2);
        let mut world = World::new(&definition, replicas);
        for alertmanager in &mut world.alertmanagers {
            alertmanager.has_metrics = true;
            alertmanager.is_clustered = has_log || replicas > 1;
            if !has_log {
                alertmanager.broken.insert(Link::ClusterPort);
            }
        }
        world.pagers = Some(Regex::matcher("team/webhook|second/.*").unwrap());
        world.read_phase = random.u64(..MINUTE / STEP) * STEP;
        world.start();
        let (answer, alerts) = (Answer::Ok, BTreeMap::new());
        Self {
            world,
            random,
            has_log,
            is_shared,
            answer,
            has_failed: false,
            disturbed_at: 0,
            alerts,
            demanded: 0,
        }
    }

    fn change(&mut self, may_fail: bool) {
        let Self { world, random, .. } = self;
        for name in ALERTS {
            match (every(random, 12), world.firing.contains_key(name)) {
                (false, _) => {}
                (true, false) => world.fire(name),
                (true, true) => world.resolve(name),
            }
            if every(random, 90) {
                world.silence(name, world.elapsed() + random.u64(10..900));
            }
        }
        if may_fail && every(random, 20) {
            self.answer = random.choice([Answer::Ok, Answer::Refuse, Answer::Retry]).unwrap();
            world.answer("team", self.answer);
            self.disturbed_at = world.elapsed();
        }
        if every(random, 30) {
            let index = random.usize(..world.alertmanagers.len());
            match random.u8(..3) {
                0 => world.kill_sidecar(),
                1 => world.alertmanagers[index].restart(world.sidecar.now),
                _ => world.reload(&world.alertmanagers[0].definition()),
            }
            self.disturbed_at = world.elapsed();
        }
    }

    fn check(&mut self, name: &'static str) -> Result<(), &'static str> {
        let (world, labels) = (&self.world, labels_of(name));
        let (now, watched) = (world.elapsed(), self.alerts.entry(name).or_default());
        let (mut is_muted, mut is_logged) = (false, false);
        for delivery in world.alertmanagers.iter().map(|it| it.sim.engine.delivery()) {
            let status = delivery.status(&labels, world.sidecar.now);
            is_muted |= !(status.silenced_by.is_empty() && status.inhibited_by.is_empty());
            let log = delivery.nflog().sorted();
            is_logged |= log.iter().any(|(_, entry)| entry.firing.contains(&alert_hash(&labels)));
            self.has_failed |=
                delivery.counts().integrations.values().any(|it| it.requests_failed > 0);
        }
        let is_overdue = world.is_overdue(name);
        if !std::mem::replace(&mut watched.was_overdue, is_overdue) && is_overdue {
            // The log alone makes an alert overdue at its normal deadline.
            let states = world.confirmer.states();
            let is_by_counters = !self.has_log || states.of(&labels)[0].requests_failed;
            if is_by_counters && (!self.has_failed || (name == "c" && !self.is_shared)) {
                return Err("overdue without a failed request");
            }
            if is_muted && self.disturbed_at + MINUTE < now {
                return Err("overdue, but muted");
            }
        }
        if !world.firing.contains_key(name) {
            *watched = Watched { ended_at: now, excused_at: now, was_overdue: false };
        } else if is_muted || is_logged || name == "c" || self.answer == Answer::Ok {
            watched.excused_at = now;
        }
        // Its group's first flush may begin after `group_interval`, and time out after another.
        let limit = if self.answer == Answer::Refuse { DEADLINE + MINUTE } else { 14 * MINUTE };
        let is_undisturbed = watched.excused_at.max(self.disturbed_at + MINUTE) <= watched.ended_at;
        if is_undisturbed && now == watched.ended_at + limit {
            self.demanded += 1;
            if !is_overdue {
                return Err("undelivered, and not overdue");
            }
        }
        Ok(())
    }
}

/// Returns how many pages were demanded.
fn simulate(may_fail: bool, seeds: impl Iterator<Item = u64>) -> usize {
    let (mut demanded, mut failures) = (0, Vec::new());
    'seeds: for seed in seeds {
        let mut run = Run::new(seed);
        while run.world.elapsed() < 60 * MINUTE {
            run.change(may_fail);
            run.world.step();
            for name in ALERTS {
                if let Err(error) = run.check(name) {
                    let (at, states) = (run.world.elapsed(), run.world.states(name));
                    failures.push(format!("seed {seed}: {name} at {at}s: {error}: {states:?}"));
                    continue 'seeds;
                }
            }
            let health = run.world.confirmer.health();
            let is_quiet = health.failing.is_empty() && health.failing_series.is_empty();
            assert!(run.has_failed || is_quiet, "seed {seed}: {health:?}");
        }
        demanded += run.demanded;
    }
    assert_eq!(failures, [""; 0]);
    demanded
}

#[test]
fn the_counters_add_no_page_without_a_failed_request() {
    simulate(false, seeds::up_to(6));
}

#[test]
fn a_broken_pagers_alerts_are_overdue_in_every_setup() {
    assert!(simulate(true, seeds::up_to(12)) > 0 || seeds::is_sample());
}

#[test]
#[ignore = "long"]
fn long_runs_without_a_failed_request() {
    simulate(false, long_seeds());
}

#[test]
#[ignore = "long"]
fn long_runs_with_a_broken_pager() {
    println!("{} pages demanded", simulate(true, long_seeds()));
}
