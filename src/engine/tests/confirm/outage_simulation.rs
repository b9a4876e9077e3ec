//! Random outages, moves and restarts with `--delivery.pagers`, judged against an Alertmanager that
//! never fails.

use std::collections::BTreeMap;

use fastrand::Rng;

use super::answers::{AnswerChecker, Totals, simulate_with};
use super::must_page::route;
use super::outage_checker::OutageChecker;
use super::outages::{unread, with_routes};
use crate::engine::tests::sim::{Answer, START, secs};
use crate::engine::tests::simulation::long_seeds;
use crate::engine::tests::world::{Alertmanager, CUT, Link, MINUTE, STEP, World};
use crate::engine::{Audience, DeliveryInput, Input, RouteDefinition};
use crate::model::{Alert, Timestamp};
use crate::seeds;

const ALERTS: [&str; 7] =
    ["page", "page-flapping", "page-target", "page-night", "source", "warning", "Watchdog"];

struct Run {
    world: World,
    /// It gets every push and silence.
    model: Alertmanager,
    checker: OutageChecker,
    random: Rng,
    /// While Prometheus restarts: what it will resend.
    paused: Option<BTreeMap<&'static str, Timestamp>>,
    /// What each Alertmanager last wrote to its disk.
    saved: Vec<Vec<DeliveryInput>>,
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut random = Rng::with_seed(seed);
        let mute_time_intervals = vec!["noon".into()];
        let night = RouteDefinition { mute_time_intervals, ..route("name=page-night", "team") };
        let definition = with_routes(vec![night, route("name=~page.*|Watchdog", "team")]);
        let mut world = unread(&definition);
        world.flags.alerts.timeout_grace = Some(secs(random.u64(..2) * 15 * MINUTE));
        world.read_phase = random.u64(..MINUTE / STEP) * STEP;
        world.start();
        let model = Alertmanager::new(definition, 0, START);
        let saved = vec![Vec::new(); world.alertmanagers.len()];
        Self { world, model, checker: OutageChecker::default(), random, paused: None, saved }
    }

    /// Returns true once in `minutes`, on average.
    fn every(&mut self, minutes: u64) -> bool {
        self.random.u64(..minutes * MINUTE / STEP) == 0
    }

    fn change_alerts(&mut self) {
        if self.paused.is_some() {
            if self.every(3) {
                self.world.firing = self.paused.take().unwrap();
                // Their resolves were never sent.
                self.world.firing.retain(|_, _| self.random.u8(..4) > 0);
            }
            return;
        }
        if self.every(60) {
            self.paused = Some(std::mem::take(&mut self.world.firing));
            return;
        }
        for name in ALERTS {
            let is_firing = self.world.firing.contains_key(name);
            let minutes = match (name, is_firing) {
                ("page-flapping", false) => 3,
                ("page-flapping" | "source", true) | (_, false) => 12,
                (_, true) => 30,
            };
            match (self.every(minutes), is_firing) {
                (false, _) => {}
                (true, false) => self.world.fire(name),
                (true, true) => self.world.resolve(name),
            }
            if self.every(120) {
                let until = self.world.elapsed() + self.random.u64(60..1200);
                let silence = self.world.copy_silence(name, until);
                self.model.sim.handle(Input::Delivery(silence));
            }
        }
    }

    fn inject_faults(&mut self) {
        let now = self.world.sidecar.now;
        if self.every(25) {
            let answer = self.random.choice([Answer::Ok, Answer::Ok, Answer::Refuse]).unwrap();
            self.world.answer("team", answer);
        }
        let is_cut = !self.world.alertmanagers[0].broken.is_empty();
        if self.every(if is_cut { 12 } else { 70 }) {
            for alertmanager in &mut self.world.alertmanagers {
                let links = CUT.into_iter().chain([Link::Direct]);
                alertmanager.broken = if is_cut { [].into() } else { links.collect() };
            }
        }
        let all_die = self.every(70);
        for index in 0..self.world.alertmanagers.len() {
            let is_up = self.world.alertmanagers[index].started_at.is_some();
            if is_up && self.world.elapsed().is_multiple_of(15 * MINUTE) {
                self.saved[index] = self.world.alertmanagers[index].state();
            }
            if is_up && (all_die || self.every(150)) {
                self.world.alertmanagers[index].started_at = None;
            } else if is_up && !is_cut && self.every(90) {
                self.world.move_alertmanager(index);
            } else if !is_up && self.every(15) {
                // It has crashed, so its log is up to 15m old. The operator restores the silences.
                let mut state = self.saved[index].clone();
                let silences = self.model.state().into_iter();
                state.extend(silences.filter(|it| matches!(it, DeliveryInput::PeerSilence { .. })));
                self.world.alertmanagers[index].restart_with(state, now);
            }
        }
        if self.every(50) {
            self.world.kill_sidecar();
            self.checker.restarted_at = now;
        }
    }

    /// Passes the pushes of this moment on to the model, with the grace that an Alertmanager gets.
    fn mirror_pushes(&mut self) {
        let stored = self.world.sidecar.engine.alerts().iter();
        let pushed = stored.filter(|it| it.alert.updated_at == self.model.sim.now);
        let alerts =
            Vec::from_iter(pushed.map(|it| Alert::clone(&it.state(Audience::Alertmanagers))));
        if !alerts.is_empty() {
            self.model.sim.handle(Input::Alerts { alerts, path: None });
        }
    }

    fn play<E>(&mut self, mut check: impl FnMut(&mut Self) -> Result<(), E>) -> Result<(), E> {
        while self.world.elapsed() < 90 * MINUTE {
            // Before the first read, tocsin cannot tell what pages.
            if self.world.elapsed() > MINUTE {
                self.change_alerts();
                self.inject_faults();
            }
            self.mirror_pushes();
            self.world.step();
            self.model.advance_to(self.world.now());
            self.mirror_pushes();
            check(self)?;
        }
        Ok(())
    }
}

fn simulate(is_polled: bool, seeds: impl Iterator<Item = u64> + Clone) {
    let mut counts = BTreeMap::<&str, usize>::new();
    let mut failures = Vec::new();
    for seed in seeds.clone() {
        let mut run = Run::new(seed);
        if is_polled {
            run.world.poll_prometheus();
        }
        if let Err(error) = run.play(|it| it.checker.check(&it.world, &it.model, &ALERTS)) {
            failures.push(format!("seed {seed}: {error}"));
        }
        for (what, count) in run.checker.counts {
            *counts.entry(what).or_default() += count;
        }
    }
    println!("{counts:?}");
    assert!(failures.is_empty(), "{} failures:\n{}", failures.len(), failures.join("\n"));
    assert!(counts["demanded of the fallback"] >= seeds.count() / 4);
}

#[test]
fn the_backup_pages_for_what_a_healthy_alertmanager_would_and_for_nothing_else() {
    // In seeds 120 and 404, a target returns just before its source. In 5630, the Alertmanagers miss
    // the second of two long pauses. In 8185, one first accepts a paged alert after tocsin's restart.
    // In 6146, a peer returns with a log from before a resolve. In 9607, an inhibition is momentary.
    // In 708, Alertmanager still lists a time interval that has ended.
    // A sample keeps 120, in which the backup must page.
    simulate(
        false,
        seeds::up_to(10)
            .chain([120])
            .chain(seeds::unless_sample([404, 708, 5630, 6146, 8185, 9607])),
    );
}

#[test]
#[ignore = "long"]
fn long_outages() {
    simulate(false, long_seeds());
}

#[test]
fn leaving_resends_to_a_polled_prometheus_loses_no_page() {
    // In seed 844, an alert times out while Prometheus restarts, and returns to its open incident.
    // In 9984, it leaves the store in between.
    // A sample keeps 844, in which the backup must page.
    simulate(true, seeds::up_to(8).chain([844]).chain(seeds::unless_sample([9984])));
}

#[test]
#[ignore = "long"]
fn long_polled_outages() {
    simulate(true, long_seeds());
}

fn simulate_answers(seeds: impl Iterator<Item = u64>) -> Totals {
    let run = |seed, totals: &mut Totals| {
        let mut run = Run::new(seed);
        run.world.alertmanagers.iter_mut().for_each(|it| it.has_metrics = true);
        let mut answers = AnswerChecker::attach(&mut run.world, &ALERTS);
        run.play(|it| answers.check(&mut it.world))?;
        answers.finish(&mut run.world, totals)?;
        Ok(Vec::new())
    };
    simulate_with(run, seeds, &[])
}

#[test]
fn the_answers_are_true() {
    // In seed 801, tocsin restarts just before a rejection. In 1079, a firing resumes long after its timeout.
    // In 1360, an outage ends just before its time for the backup. In 60, an alert joins a group that has
    // waited already. The pager fails during a time interval in 7, and just after one in 86.
    simulate_answers(seeds::up_to(4).chain(seeds::unless_sample([7, 60, 86, 801, 1079, 1360])))
        .assert_counts("outages");
}

#[test]
#[ignore = "long"]
fn long_answers() {
    simulate_answers(super::answers::long_seeds());
}
