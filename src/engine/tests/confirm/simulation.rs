//! Random alerts, mutes and faults at every link, judged by the checker.

use std::collections::BTreeMap;

use fastrand::Rng;

use super::checker::Checker;
use super::must_page::{route, routing, set_flags};
use crate::engine::PlanDefinition;
use crate::engine::tests::sim::{self, Answer, secs};
use crate::engine::tests::simulation::long_seeds;
use crate::engine::tests::world::{Link, MINUTE, STEP, World};
use crate::seeds;

/// `b` flaps, `c` also comes from a second replica, and reloads change the route of `d`.
const ALERTS: [&str; 5] = ["a", "b", "c", "d", "source"];
const LINKS: [Link; 4] = [Link::Push, Link::ClusterPort, Link::Groups, Link::Gossip];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Setting {
    /// The pager fails at times, and only the log shows that.
    NoMetrics,
    /// The Alertmanagers' counters show it too.
    Metrics,
    /// The pager works, and the counters rise because of another receiver of its type.
    OnlyAnotherReceiverFails,
}

/// Returns true once in `minutes`, on average.
pub(super) fn every(random: &mut Rng, minutes: u64) -> bool {
    random.u64(..minutes * MINUTE / STEP) == 0
}

/// Sends `d` to the pager, to chat or to a route that discards it.
fn upstream(random: &mut Rng) -> PlanDefinition {
    let receiver = random.choice(["team", "chat", "null"]).unwrap();
    let mut definition =
        routing("team", vec![route("name=d", receiver), route("name=noise", "noisy")]);
    definition.receivers.push(sim::receiver("noisy", &[true]));
    definition.routes[0].repeat_interval = Some(secs(random.u64(3..6) * 3600));
    definition
}

fn change_alerts(world: &mut World, checker: &mut Checker, random: &mut Rng) {
    match (every(random, 20), world.elsewhere.contains_key("c")) {
        (false, _) => {}
        (true, false) => world.fire_elsewhere("c"),
        (true, true) => {
            world.resolve_elsewhere("c");
            checker.excuse("c", world.sidecar.now);
        }
    }
    for name in ALERTS {
        let is_firing = world.firing.contains_key(name);
        let minutes = match (name, is_firing) {
            ("b", true) | ("source", true) | ("a" | "c" | "d", false) => 7,
            ("b", false) => 2,
            _ => 25,
        };
        match (every(random, minutes), is_firing) {
            (false, _) => {}
            (true, false) => world.fire(name),
            (true, true) if random.u8(..3) > 0 => world.resolve(name),
            // The rule engine stops sending it.
            (true, true) => drop(world.firing.remove(name)),
        }
        if every(random, 90) {
            let length = random.u64(10..900);
            world.silence(name, world.elapsed() + length);
            checker.excuse(name, world.sidecar.now + secs(length));
        }
    }
}

fn inject_faults(world: &mut World, checker: &mut Checker, random: &mut Rng, setting: Setting) {
    let now = world.sidecar.now;
    if setting != Setting::OnlyAnotherReceiverFails && every(random, 15) {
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
        world.reload(&upstream(random));
        checker.disturbed_at = now;
    }
}

/// Returns how often a pager was overdue before the normal deadline.
fn simulate(setting: Setting, seeds: impl Iterator<Item = u64> + Clone) -> usize {
    let mut early = 0;
    let (mut overdue, mut demanded, mut failures) = (0, BTreeMap::<_, usize>::new(), Vec::new());
    for seed in seeds.clone() {
        let mut random = Rng::with_seed(seed);
        let mut world = World::new(&upstream(&mut random), random.u32(1..=3));
        world.flags.alerts.timeout_grace = Some(secs(random.u64(..2) * 15 * MINUTE));
        set_flags(&mut world, "team/.*", "name=~.+");
        world.read_phase = random.u64(..MINUTE / STEP) * STEP;
        for alertmanager in &mut world.alertmanagers {
            alertmanager.has_metrics = setting != Setting::NoMetrics;
        }
        if setting == Setting::OnlyAnotherReceiverFails {
            world.answer("noisy", Answer::Retry);
            world.fire_elsewhere("noise");
        }
        let mut checker = Checker::default();
        while world.elapsed() < 90 * MINUTE {
            change_alerts(&mut world, &mut checker, &mut random);
            inject_faults(&mut world, &mut checker, &mut random, setting);
            world.step();
            if let Err(error) = checker.check(&world, &ALERTS) {
                failures.push(format!("seed {seed}: {error}"));
                break;
            }
        }
        overdue += checker.overdue;
        early += checker.overdue_early;
        checker.demanded.into_iter().for_each(|why| *demanded.entry(why).or_default() += 1);
    }
    println!("{setting:?}: {overdue} overdue alerts, {early} early, pages demanded: {demanded:?}");
    assert_eq!(failures, [""; 0]);
    assert!(overdue.min(demanded.values().sum()) >= seeds.count() / 4);
    early
}

#[test]
fn only_undelivered_alerts_are_overdue_and_they_are_paged() {
    // In the last seed, an Alertmanager returns after tocsin has restarted.
    simulate(Setting::NoMetrics, seeds::up_to(10).chain(seeds::unless_sample([4804])));
}

#[test]
fn an_alert_is_paged_early_only_if_the_pager_fails() {
    // In the last seeds, an Alertmanager dies just after it has accepted an alert.
    // A sample keeps 4166, which has an early page.
    let seeds = seeds::up_to(10).chain([4166]).chain(seeds::unless_sample([4826, 4970, 7064]));
    assert!(simulate(Setting::Metrics, seeds) > 0);
}

#[test]
fn another_receivers_failures_add_no_page() {
    // In seed 751, the log with the group's last notification cannot be read. In seed 5872, an alert
    // arrives just as its group is flushed. In the others, one is overdue without a request.
    simulate(
        Setting::OnlyAnotherReceiverFails,
        seeds::up_to(10).chain(seeds::unless_sample([751, 5872, 572, 1143, 3631, 6190, 6272])),
    );
}

#[test]
#[ignore = "long"]
fn long_overdue_alerts() {
    simulate(Setting::NoMetrics, long_seeds());
}

#[test]
#[ignore = "long"]
fn long_runs_with_a_failing_pager() {
    simulate(Setting::Metrics, long_seeds());
}

#[test]
#[ignore = "long"]
fn long_runs_with_a_working_pager() {
    simulate(Setting::OnlyAnotherReceiverFails, long_seeds());
}
