//! Short and long firings beside broken pagers, outages, lockouts and restarts.

use fastrand::Rng;

use super::checker::Totals;
use super::long_seeds;
use super::run::Run;
use super::told::check_incidents;
use super::verdict::{Objection, Violation};
use crate::engine::tests::confirm::simulation::every;
use crate::engine::tests::confirm::site::{Setup, config, quiet_site};
use crate::engine::tests::sim::{Answer, secs};
use crate::engine::tests::simulation::ceilings::{Rate, Violations};
use crate::engine::tests::world::{MINUTE, STEP, World};
use crate::seeds;

const ALERTS: [&str; 5] = ["a", "b", "apart", "source", "noise"];

/// The objections to a finished run, or the one that ended it early.
type Played = Result<Vec<Objection>, Objection>;

/// Each includes the previous ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Faults {
    None,
    Receivers,
    Programs,
}

fn change_alerts(run: &mut Run, random: &mut Rng) {
    for (name, minutes) in ALERTS.into_iter().zip([10, 3, 6, 12, 4]) {
        match (every(random, minutes), run.world.firing.contains_key(name)) {
            (false, _) => {}
            (true, false) => run.world.fire(name),
            (true, true) => run.world.resolve(name),
        }
        if every(random, 90) {
            run.silence(name, random.u64(60..900));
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

/// Faults that are over within a minute or two, as in a deploy or a crash loop.
fn inject_brief_faults(world: &mut World, random: &mut Rng) {
    // Only the requests of one step fail.
    world.alertmanagers.iter_mut().for_each(|it| it.sim.answers.clear());
    if every(random, 1) {
        let answer = random.choice([Answer::Retry, Answer::Retry, Answer::Refuse]).unwrap();
        world.answer(random.choice(["team", "chat"]).unwrap(), answer);
    }

    let is_down = world.alertmanagers[0].started_at.is_none();
    if every(random, if is_down { 1 } else { 20 }) {
        world.restart_alertmanagers();
    } else if every(random, 15) {
        world.kill_alertmanagers();
    }
    if every(random, 20) {
        world.kill_sidecar();
        world.confirm();
    }
}

fn site(setup: Setup, random: &mut Rng) -> World {
    let chat = random.choice(["slack", "webhook"]).unwrap();
    let mut world = quiet_site(setup, &config(chat), Answer::Ok);
    world.read_phase = random.u64(..MINUTE / STEP) * STEP;
    world
}

fn run(seed: u64, faults: Faults, totals: &mut Totals) -> Played {
    let mut random = Rng::with_seed(seed);
    let setup = if seed.is_multiple_of(2) { Setup::Log } else { Setup::Counters };
    let mut run = Run::new(site(setup, &mut random), &ALERTS);
    while run.world.elapsed() < 55 * MINUTE {
        change_alerts(&mut run, &mut random);
        inject_faults(&mut run.world, &mut random, faults);
        run.step();
        run.answers.check(&mut run.world)?;
    }

    run.drain();
    run.check_history()?;
    let mut objections = run.check_told(totals);
    run.answers.finish(&mut run.world, totals)?;
    run.world.sidecar.advance(secs(70 * MINUTE));
    objections.extend(check_incidents(&run.world.sidecar.pages_missed).err());
    Ok(objections)
}

/// One or two Alertmanagers with a log. Only `PagesMissed` is judged.
fn run_with_reloads(seed: u64, has_faults: bool, totals: &mut Totals) -> Played {
    let mut random = Rng::with_seed(seed);
    let setup = if seed.is_multiple_of(3) { Setup::Log } else { Setup::Counters };
    let mut world = site(setup, &mut random);
    world.alertmanagers[0].is_clustered = true;
    let mut run = Run::new(world, &ALERTS);
    while run.world.elapsed() < 55 * MINUTE {
        change_alerts(&mut run, &mut random);
        if every(&mut random, 15) {
            run.reload();
        }
        if has_faults {
            inject_brief_faults(&mut run.world, &mut random);
        }
        run.wait(STEP);
    }

    run.drain();
    run.check_history()?;
    Ok(run.check_told(totals))
}

pub(crate) fn simulate_with(
    run: impl Fn(u64, &mut Totals) -> Played,
    seeds: impl Iterator<Item = u64>,
    known: &[(Violation, Rate)],
) -> Totals {
    let (mut totals, mut violations) = (Totals::default(), Violations::default());
    for seed in seeds {
        let found = run(seed, &mut totals).unwrap_or_else(|objection| vec![objection]);
        violations.add_run(seed, found.into_iter().map(|it| (it.kind, it.details)));
    }

    violations.assert_within(known);
    totals.assert_true();
    totals
}

fn simulate(faults: Faults, seeds: impl Iterator<Item = u64>) -> Totals {
    simulate_with(|seed, totals| run(seed, faults, totals), seeds, &[])
}

#[test]
fn reloads_cause_no_pages_missed() {
    simulate_with(|seed, totals| run_with_reloads(seed, false, totals), seeds::up_to(4), &[])
        .assert_counts("reloads");
}

#[test]
fn the_backup_is_told_of_the_pages_that_brief_faults_lose() {
    // In seed 364, a silence begins just as a lost page's alert resolves.
    let seeds = seeds::up_to(12).chain(seeds::unless_sample([364]));
    simulate_with(|seed, totals| run_with_reloads(seed, true, totals), seeds, &[])
        .assert_counts("brief_faults");
}

#[test]
fn nothing_is_missed_or_unknown_on_a_calm_day() {
    simulate(Faults::None, seeds::up_to(6)).assert_counts("calm");
}

#[test]
fn the_outcomes_are_true_beside_broken_receivers() {
    // In seeds 91 and 1269, the counters hide a retry that succeeds after the firing's end.
    simulate(Faults::Receivers, seeds::up_to(12).chain(seeds::unless_sample([91, 1269])))
        .assert_counts("broken_receivers");
}

#[test]
fn the_outcomes_are_true_across_outages_lockouts_and_restarts() {
    // In seed 338, an alert fires again during a lockout. In 1502, one is muted throughout a lockout.
    // In 417, the backup fails, and the pager recovers during a lockout. In 28, a short firing is
    // muted in an outage. In 29, one follows a lockout.
    simulate(
        Faults::Programs,
        seeds::up_to(12).chain(seeds::unless_sample([28, 29, 338, 417, 1502])),
    )
    .assert_counts("broken_programs");
}

#[test]
#[ignore = "long"]
fn long_calm_days() {
    simulate(Faults::None, long_seeds());
}

#[test]
#[ignore = "long"]
fn long_runs_with_broken_receivers() {
    let known = [(Violation::MispredictedFlush, Rate { count: 7, runs: 500 })];
    simulate_with(|seed, totals| run(seed, Faults::Receivers, totals), long_seeds(), &known);
}

#[test]
#[ignore = "long"]
fn long_runs_with_outages_lockouts_and_restarts() {
    let known = [
        (Violation::MispredictedFlush, Rate { count: 4, runs: 500 }),
        (Violation::HiddenHang, Rate { count: 5, runs: 500 }),
        (Violation::InheritedDoubt, Rate { count: 5, runs: 500 }),
        (Violation::HiddenRepair, Rate { count: 1, runs: 500 }),
        (Violation::UnloggedLatePage, Rate { count: 4, runs: 500 }),
    ];
    simulate_with(|seed, totals| run(seed, Faults::Programs, totals), long_seeds(), &known);
}

#[test]
#[ignore = "long"]
fn long_runs_with_brief_faults() {
    let known = [
        (Violation::UntoldBetweenFlushes, Rate { count: 25, runs: 500 }),
        (Violation::UntoldPossibleLockout, Rate { count: 1, runs: 500 }),
        (Violation::NamedWhileMutedInOutage, Rate { count: 1, runs: 500 }),
    ];
    simulate_with(|seed, totals| run_with_reloads(seed, true, totals), long_seeds(), &known);
}
