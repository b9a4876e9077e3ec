//! Checks late delivery exactly, from what the Alertmanagers have accepted.

use fastrand::Rng;

use super::checker::{Harm, harms, messages, messages_of};
use super::run::{Path, play};
use super::script::{FOREVER, Firing, INHIBITED, INHIBITOR, Script, is_excluded};
use crate::engine::tests::sim::START;
use crate::engine::tests::simulation::selected_seeds_or;
use crate::engine::tests::world::{Disturbance, MINUTE, Part, World};
use crate::model::{Alert, ENDED_AT};
use crate::seeds;

const GROUP_WAIT: u64 = 30;
const HOLD: u64 = 5 * MINUTE + 31;
const ON_TIME: u64 = 10;

/// One replica has a fault, or all have it. tocsin and the pager work.
fn script(seed: u64, touches_all: bool) -> Script {
    let pool = Disturbance::all_except(|it| {
        is_excluded(it) || !matches!(it.part(), Part::Link | Part::Alertmanager)
    });
    let mut script = Script::with_one_of(&pool, &mut Rng::with_seed(seed));
    script.episodes.retain(|it| it.period.end != FOREVER && it.disturbance.part() != Part::Pager);
    if touches_all {
        script.episodes.iter_mut().for_each(|it| it.replica = None);
    }
    script
}

/// What a replica has accepted of an alert, each with its second.
fn accepted<'a>(world: &'a World, replica: usize, name: &str) -> Vec<(u64, &'a Alert)> {
    let requests = world.alertmanagers[replica].accepted.iter();
    let all =
        requests.flat_map(|(at, _, all)| all.iter().map(|it| (at.since(START).as_secs(), it)));
    all.filter(|(_, alert)| alert.labels.get("name") == Some(name)).collect()
}

fn was_late(world: &World, firing: &Firing) -> bool {
    let mut all = (0..world.alertmanagers.len()).flat_map(|it| accepted(world, it, &firing.name));
    all.any(|(_, alert)| alert.annotations.get(ENDED_AT).is_some())
}

/// Returns true if one process has had the firing on time and until its end, or for a whole hold.
fn was_shown(script: &Script, world: &World, firing: &Firing) -> bool {
    let restarts = script.episodes.iter().filter(|it| it.disturbance.restarts_alertmanager());
    let runs =
        |from, to| restarts.clone().all(|it| it.period.start <= from || it.period.start > to);
    (0..world.alertmanagers.len()).any(|replica| {
        let states = accepted(world, replica, &firing.name);
        let resolves = |alert: &Alert| alert.is_resolved_at(alert.updated_at);
        states.iter().filter(|(_, alert)| !resolves(alert)).any(|(from, _)| {
            let resolve = states.iter().find(|(at, alert)| at >= from && resolves(alert));
            let until = resolve.map_or(u64::MAX, |(at, _)| *at).min(from + HOLD);
            let is_on_time = *from <= firing.period.start + ON_TIME;
            (is_on_time || until == from + HOLD) && runs(*from, until)
        })
    })
}

/// Returns the lost pages and the false resolves.
fn check_outage(seed: u64) -> [usize; 2] {
    let script = script(seed, true);
    let world = play(&script, Path::Tocsin);
    let count = |name: &str| script.firings.iter().filter(|it| it.name == name).count();
    for firing in script.firings.iter().filter(|it| count(&it.name) == 1) {
        let context = format!("seed {seed}, {firing:?}, {:?}", script.episodes);
        if firing.period.end - firing.period.start < GROUP_WAIT {
            assert!(!was_late(&world, firing), "too short to be late: {context}");
        } else if ![INHIBITED, INHIBITOR].contains(&&*firing.group) {
            assert!(was_shown(&script, &world, firing), "never shown: {context}");
        }
    }
    tally(&script, &world)
}

fn tally(script: &Script, world: &World) -> [usize; 2] {
    let found = harms(script, &messages(script, Path::Reference), &messages_of(world));
    [Harm::LostPage, Harm::FalseResolve].map(|harm| found.iter().filter(|it| it.0 == harm).count())
}

#[test]
fn each_firing_is_shown_although_every_replica_fails() {
    for seed in seeds::up_to(16) {
        check_outage(seed);
    }
}

#[test]
fn nothing_is_late_while_one_replica_works() {
    for seed in seeds::up_to(12) {
        let script = script(seed, false);
        let world = play(&script, Path::Tocsin);
        assert!(!script.firings.iter().any(|it| was_late(&world, it)), "seed {seed}");
    }
}

#[test]
#[ignore = "long"]
fn long_runs() {
    let (mut with, mut without) = ([0; 2], [0; 2]);
    for seed in selected_seeds_or(0..200) {
        let script = script(seed, true);
        let counts = [check_outage(seed), tally(&script, &play(&script, Path::NeverLate))];
        for (sum, count) in [&mut with, &mut without].into_iter().zip(counts) {
            *sum = [sum[0] + count[0], sum[1] + count[1]];
        }
    }

    println!("lost pages and false resolves: {with:?}, and {without:?} without late delivery");
    assert!(with[0] * 10 <= without[0] * 4 && with[1] <= without[1]);
}
