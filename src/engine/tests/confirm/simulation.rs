//! Random alerts, mutes and faults at every link, judged by the checker.

use fastrand::Rng;

use super::alertmanager::Link;
use super::checker::Checker;
use super::scenarios::inhibiting;
use super::world::{MINUTE, STEP, World};
use crate::engine::tests::sim::{Answer, secs};
use crate::engine::tests::simulation::long_seeds;

const ALERTS: [&str; 4] = ["a", "b", "c", "source"];
const LINKS: [Link; 4] = [Link::Push, Link::ClusterPort, Link::Groups, Link::Gossip];

/// Returns true once in `minutes`, on average.
fn every(random: &mut Rng, minutes: u64) -> bool {
    random.u64(..minutes * MINUTE / STEP) == 0
}

fn change_alerts(world: &mut World, random: &mut Rng) {
    for name in ALERTS {
        let is_firing = world.firing.contains_key(name);
        let minutes = if is_firing == (name == "source") { 6 } else { 25 };
        match (every(random, minutes), is_firing) {
            (false, _) => {}
            (true, false) => world.fire(name),
            (true, true) if random.bool() => world.resolve(name),
            // The rule engine stops sending it.
            (true, true) => drop(world.firing.remove(name)),
        }
        if every(random, 90) {
            world.silence(name, world.elapsed() + random.u64(10..900));
        }
    }
}

fn inject_faults(world: &mut World, checker: &mut Checker, random: &mut Rng) {
    let now = world.sidecar.now;
    if every(random, 15) {
        let answers = [Answer::Ok, Answer::Ok, Answer::Refuse, Answer::Retry, Answer::Lost];
        world.answer("team", random.choice(answers).unwrap());
    }
    for alertmanager in &mut world.alertmanagers {
        for link in LINKS {
            let is_broken = alertmanager.broken.contains(&link);
            if every(random, if is_broken { 4 } else { 150 }) && !alertmanager.broken.remove(&link)
            {
                alertmanager.broken.insert(link);
            }
        }
        match alertmanager.started_at {
            Some(_) if every(random, 100) => alertmanager.started_at = None,
            None if every(random, 6) => alertmanager.restart(now),
            _ => {}
        }
    }
    if every(random, 80) {
        world.kill_sidecar();
        checker.disturbed_at = now;
    }
    if every(random, 120) {
        let mut definition = inhibiting();
        definition.routes[0].repeat_interval = Some(secs(random.u64(3..6) * 3600));
        world.reload(&definition);
        checker.disturbed_at = now;
    }
}

fn simulate(seeds: std::ops::Range<u64>) {
    let (mut overdue, mut demanded, mut failures) = (0, 0, Vec::new());
    for seed in seeds.clone() {
        let mut random = Rng::with_seed(seed);
        let mut world = World::new(&inhibiting(), random.u32(1..=3));
        world.read_phase = random.u64(..MINUTE / STEP) * STEP;
        let mut checker = Checker::default();
        while world.elapsed() < 90 * MINUTE {
            change_alerts(&mut world, &mut random);
            inject_faults(&mut world, &mut checker, &mut random);
            world.step();
            if let Err(error) = checker.check(&world, &ALERTS) {
                failures.push(format!("seed {seed}: {error}"));
                break;
            }
        }
        (overdue, demanded) = (overdue + checker.overdue, demanded + checker.demanded);
    }
    println!("{overdue} overdue alerts, {demanded} pages demanded");
    assert_eq!(failures, [""; 0]);
    assert!(overdue.min(demanded) >= seeds.count() / 4);
}

#[test]
fn only_undelivered_alerts_are_overdue_and_they_are_paged() {
    simulate(0..20);
}

/// In the first, a silence ends between the sidecar's startup and its first read. In the second, an
/// entry has only kept an alert from an earlier firing.
#[test]
fn rare_runs() {
    simulate(213..214);
    simulate(423..424);
}

#[test]
#[ignore = "long"]
fn long_overdue_alerts() {
    simulate(long_seeds());
}
