//! No log, and the pager `team` has the same type as `chat`, so that Alertmanager counts them together.

use super::must_page::routing;
use super::site::{Setup, assert_paged_within, config, pages_for, site};
use super::storms::push_storm;
use crate::engine::PlanDefinition;
use crate::engine::tests::sim::{Answer, START, root, secs};
use crate::engine::tests::world::{Alertmanager, Lagging, Link, MINUTE, NOTHING, World};

/// While `Watchdog` fires, `chat` gets a message each minute.
fn shared() -> PlanDefinition {
    let mut definition = config("webhook");
    definition.routes[1].group_interval = Some(secs(MINUTE));
    definition.routes[1].repeat_interval = Some(secs(50));
    definition
}

/// With the reads at several moments of the minute.
fn sites(definition: PlanDefinition, answer: Answer) -> impl Iterator<Item = World> {
    [0, 25, 55].into_iter().map(move |read_phase| {
        let mut world = site(Setup::Counters, &definition, answer);
        world.read_phase = read_phase;
        world.step();
        world
    })
}

/// Adds an Alertmanager to the entry.
fn add_replica(world: &mut World, definition: PlanDefinition) {
    let mut added =
        Alertmanager::new(definition, world.alertmanagers.len() as u32, world.sidecar.now);
    added.has_metrics = true;
    added.is_clustered = world.alertmanagers[0].is_clustered;
    world.alertmanagers.push(added);
    world.start();
    world.confirm();
}

#[test]
fn each_alert_is_paged_within_90s_while_nothing_succeeds() {
    for chat in [Answer::Refuse, Answer::Ok] {
        for mut world in sites(shared(), Answer::Refuse) {
            world.answer("chat", chat);
            for name in ["a", "b", "apart"] {
                world.fire(name);
                assert_paged_within(&mut world, name, 90);
                assert!(world.reasons().last().unwrap().contains("may not have notified team"));
                world.wait(30);
                world.resolve(name);
            }
            let status = world.sidecar.engine.fallback_status().unwrap();
            assert!(status.contains("may have been failing to notify team"), "{status}");
        }
    }
}

#[test]
fn an_inconsistent_read_in_a_storm_of_retries_is_no_success() {
    let mut definition = shared();
    definition.routes[0] = root(&["number"]);
    for lagging in [Lagging::Requests, Lagging::FailedRequests] {
        let mut world = site(Setup::Counters, &definition, Answer::Ok);
        world.fire_elsewhere("apart");
        world.run(1);
        world.answer("team", Answer::Retry);
        push_storm(&mut world, "Many", "many", 0..crate::seeds::count(300) as usize);
        world.alertmanagers[0].lagging = Some(lagging);
        world.wait(MINUTE);
        world.alertmanagers[0].lagging = None;
        assert_paged_within(&mut world, "many", 210 - MINUTE);
        world.fire("b");
        assert_paged_within(&mut world, "b", 90);
    }
}

#[test]
#[ignore = "slow"]
fn a_busy_chat_delays_the_page_until_the_second_failure() {
    for (answer, first, joining) in
        [(Answer::Refuse, 510, 690), (Answer::Retry, 720, 990), (Answer::Never, 720, 990)]
    {
        for is_first in [true, false] {
            for mut world in sites(shared(), Answer::Ok) {
                world.fire("Watchdog");
                if !is_first {
                    world.fire_elsewhere("b");
                }
                world.wait(35);
                world.answer("team", answer);
                world.fire("a");
                assert_paged_within(&mut world, "a", if is_first { first } else { joining });
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn one_rejected_request_pages_for_no_delivered_alert() {
    for (is_resolve, restarts) in [(false, false), (true, false), (false, true)] {
        for mut world in sites(config("webhook"), Answer::Ok) {
            "a b c d e f g h i j".split(' ').for_each(|name| world.fire(name));
            world.run(3);
            if restarts {
                world.kill_sidecar();
            }
            world.run(5);
            world.answer("team", Answer::Refuse);
            world.answer("chat", Answer::Refuse);
            if is_resolve {
                world.resolve("j")
            } else {
                world.fire("noise")
            }
            world.run(7);
            assert_eq!(world.confirmer.health().failing.len(), 1);
            world.alertmanagers[0].sim.answers.clear();
            world.run(30);
            assert_eq!(world.pages(), NOTHING);
        }
    }
}

#[test]
fn a_watchdog_that_fails_for_2m_pages_for_no_delivered_alert() {
    for mut world in sites(shared(), Answer::Ok) {
        world.fire("Watchdog");
        world.fire("a");
        world.run(2);
        world.answer("chat", Answer::Retry);
        world.run(4);
        world.answer("chat", Answer::Ok);
        world.run(25);
        assert_eq!(world.pages(), NOTHING);
    }
}

#[test]
fn an_alertmanager_without_a_route_to_the_pager_has_no_say() {
    for mut world in sites(shared(), Answer::Refuse) {
        add_replica(&mut world, routing("chat", vec![]));
        world.alertmanagers[1].broken.insert(Link::Gossip);
        world.run(3);
        for name in ["a", "b"] {
            world.fire(name);
            assert_paged_within(&mut world, name, 90);
        }
        assert_ne!(world.alertmanagers[1].sim.sent, []);
    }
}

#[test]
fn a_replica_that_keeps_restarting_need_not_fail_too() {
    for mut world in sites(shared(), Answer::Refuse) {
        add_replica(&mut world, shared());
        // It waits for its peers for longer than it lives.
        world.alertmanagers[1].sim.cluster.position = 2;
        world.run(3);
        world.fire("a");
        for uptime in [25, 25, 25, 15] {
            world.alertmanagers[1].restart(world.sidecar.now);
            world.wait(uptime);
        }
        assert_eq!(pages_for(&world, "a"), 1);
    }
}

#[test]
#[ignore = "slow"]
fn nothing_is_paged_while_one_of_three_replicas_delivers() {
    for answer in [Answer::Refuse, Answer::Retry, Answer::Never] {
        for (has_log, broken) in [(true, 1), (true, 2), (false, 1), (false, 2)] {
            let mut world = site(Setup::Log, &shared(), Answer::Ok);
            add_replica(&mut world, shared());
            if !has_log {
                world
                    .alertmanagers
                    .iter_mut()
                    .for_each(|it| it.broken = [Link::ClusterPort].into());
                world.start();
            }
            for alertmanager in &mut world.alertmanagers[..broken] {
                alertmanager.sim.answers.insert("team".to_owned(), answer);
            }
            for (minute, name) in [(3, "a"), (5, "b"), (11, "c")] {
                world.run(minute);
                world.fire(name);
            }
            world.run(30);
            assert_eq!(world.pages(), NOTHING);
        }
    }
}

#[test]
fn a_request_that_a_reload_interrupts_is_repeated_before_the_deadline() {
    for mut world in sites(shared(), Answer::Ok) {
        world.alertmanagers[0].sim.latency = secs(20);
        world.fire("a");
        world.wait(35);
        world.reload(&shared());
        world.confirm();
        assert_eq!(world.confirmer.health().failing.len(), 1);
        world.run(25);
        assert_eq!(world.pages(), NOTHING);
    }
}

#[test]
fn a_reload_just_before_a_rejection_does_not_delay_the_page() {
    for mut world in sites(shared(), Answer::Refuse) {
        world.fire("a");
        world.wait(25);
        world.reload(&shared());
        assert_paged_within(&mut world, "a", 90 - 25);
    }
}

#[test]
fn the_counters_behind_a_load_balancer_are_unreadable_for_one_deadline() {
    let mut world = site(Setup::Counters, &shared(), Answer::Ok);
    // The other replica once had a failure.
    let mut other = Alertmanager::new(shared(), 1, START);
    other.sim.answers.insert("team".to_owned(), Answer::Refuse);
    other.sim.fire(&[("name", "old")]);
    other.advance_to(START + secs(MINUTE));
    world.fire("a");
    for minute in 1..=20 {
        world.alertmanagers[0].other_process = (minute % 2 == 0).then(|| other.counters());
        world.run(minute);
    }
    world.alertmanagers[0].other_process = None;
    world.run(28);
    assert!(world.states("a")[0].contains("load balancer"), "{:?}", world.states("a"));
    world.run(30);
    assert_eq!((world.states("a"), world.pages()), (vec!["no failure seen".into()], vec![]));
}

#[test]
fn the_first_failure_outlasts_a_restart() {
    for mut world in sites(shared(), Answer::Refuse) {
        world.fire("Watchdog");
        world.fire("a");
        world.wait(25);
        for _ in 0..5 {
            // Each restart hides the failure of one flush, and each process sees only one.
            world.kill_sidecar();
            world.wait(10 * MINUTE);
        }
        assert_eq!(pages_for(&world, "a"), 1);
    }
}
