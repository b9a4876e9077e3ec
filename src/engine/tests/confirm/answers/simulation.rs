//! Short and long firings beside broken pagers, outages, lockouts and restarts.

use fastrand::Rng;

use super::checker::{AnswerChecker, Totals};
use super::long_seeds;
use crate::engine::tests::confirm::failing_pagers::{Setup, config, quiet_site};
use crate::engine::tests::confirm::simulation::every;
use crate::engine::tests::sim::Answer;
use crate::engine::tests::world::{MINUTE, STEP, World};
use crate::seeds;

const ALERTS: [&str; 5] = ["a", "b", "apart", "source", "noise"];

/// Each includes the previous ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Faults {
    None,
    Receivers,
    Programs,
}

fn change_alerts(world: &mut World, random: &mut Rng) {
    for (name, minutes) in ALERTS.into_iter().zip([10, 3, 6, 12, 4]) {
        match (every(random, minutes), world.firing.contains_key(name)) {
            (false, _) => {}
            (true, false) => world.fire(name),
            (true, true) => world.resolve(name),
        }
        if every(random, 90) {
            world.copy_silence(name, world.elapsed() + random.u64(60..900));
        }
    }
}

fn inject_faults(world: &mut World, random: &mut Rng, faults: Faults) {
    let answers =
        [Answer::Ok, Answer::Ok, Answer::Ok, Answer::Refuse, Answer::Retry, Answer::Never];
    if faults >= Faults::Receivers && every(random, 10) {
        let answer = random.choice(answers).unwrap();
        match random.u8(..6) {
            0 => world.answer("chat", answer),
            1 if answer != Answer::Never => {
                world.sidecar.answers.insert("team".to_owned(), answer);
            }
            _ => world.answer("team", answer),
        }
    }
    if faults < Faults::Programs {
        return;
    }
    let first = &world.alertmanagers[0];
    let (is_down, is_locked) = (first.started_at.is_none(), !first.broken.is_empty());
    if every(random, if is_down || is_locked { 5 } else { 20 }) {
        match (is_down, is_locked) {
            (true, _) => world.restart_alertmanagers(),
            (_, true) => world.repair_links(),
            _ if random.bool() => world.kill_alertmanagers(),
            _ => world.cut_off(),
        }
    }
    if every(random, 40) {
        world.kill_sidecar();
        world.confirm();
    }
}

fn run(seed: u64, faults: Faults, totals: &mut Totals) -> Result<(), String> {
    let mut random = Rng::with_seed(seed);
    let setup = if seed.is_multiple_of(2) { Setup::Log } else { Setup::Counters };
    let mut world =
        quiet_site(setup, &config(random.choice(["slack", "webhook"]).unwrap()), Answer::Ok);
    world.read_phase = random.u64(..MINUTE / STEP) * STEP;
    world.poll_prometheus();
    let mut checker = AnswerChecker::attach(&mut world, &ALERTS);
    world.step();
    while world.elapsed() < 55 * MINUTE {
        change_alerts(&mut world, &mut random);
        inject_faults(&mut world, &mut random, faults);
        world.step();
        checker.check(&mut world)?;
    }
    checker.check_told(&mut world, totals)?;
    checker.finish(&mut world, totals)
}

fn simulate(faults: Faults, seeds: impl Iterator<Item = u64>) {
    let mut totals = Totals::default();
    for seed in seeds {
        if let Err(error) = run(seed, faults, &mut totals) {
            totals.failures.push(format!("seed {seed}: {error}"));
        }
    }
    totals.assert_true();
}

#[test]
fn nothing_is_missed_or_unknown_on_a_calm_day() {
    simulate(Faults::None, seeds::up_to(6));
}

#[test]
fn the_outcomes_are_true_beside_broken_receivers() {
    // In seeds 91 and 1269, the counters hide a retry that succeeds after the firing's end.
    simulate(Faults::Receivers, seeds::up_to(12).chain(seeds::unless_sample([91, 1269])));
}

#[test]
fn the_outcomes_are_true_across_outages_lockouts_and_restarts() {
    // In seed 338, an alert fires again during a lockout. In 1502, one is muted throughout a lockout.
    // In 417, the backup fails, and the pager recovers during a lockout. In 28, a short firing is
    // muted in an outage. In 29, one follows a lockout.
    simulate(
        Faults::Programs,
        seeds::up_to(12).chain(seeds::unless_sample([28, 29, 338, 417, 1502])),
    );
}

#[test]
#[ignore = "long"]
fn long_calm_days() {
    simulate(Faults::None, long_seeds());
}

#[test]
#[ignore = "long"]
fn long_runs_with_broken_receivers() {
    simulate(Faults::Receivers, long_seeds());
}

#[test]
#[ignore = "long"]
fn long_runs_with_outages_lockouts_and_restarts() {
    simulate(Faults::Programs, long_seeds());
}
