//! A notification that stays unfinished, as behind a firewall.

use super::pager_simulation::{cluster, two_pagers};
use super::site::{Setup, assert_paged_within, config, site};
use crate::engine::PlanDefinition;
use crate::engine::tests::sim::{Answer, matcher, secs};
use crate::engine::tests::world::{MINUTE, NOTHING, World};

/// At the third replica, a new group's page ends over 2m after its flush. The request itself
/// takes less, and so only another notification can make the pager suspect.
#[track_caller]
fn assert_not_suspect(world: &mut World) {
    world.set_latency("team", 115);
    world.fire("b1");
    world.wait(5 * MINUTE);
    assert_eq!(world.pages(), NOTHING);
}

/// Only the third of three replicas runs. It sends 30s after each flush.
fn third_replica(definition: &PlanDefinition) -> World {
    let mut world = cluster(definition, 1);
    world.alertmanagers[0].sim.cluster.position = 2;
    world.restart_alertmanagers();
    world
}

#[test]
fn a_hang_pages_for_a_new_group_2m_after_the_last_replicas_request() {
    for definition in [config("slack"), two_pagers("webhook")] {
        for (replicas, page) in [(1, "2:40 a"), (3, "3:15 a")] {
            let mut world = cluster(&definition, replicas);
            world.answer("team", Answer::Never);
            world.step();
            world.fire("a");
            world.run(4);
            assert_eq!(world.reasons(), ["Alertmanager has not notified team (webhook)"]);
            assert_eq!(world.pages(), [page]);

            world.fire("b");
            assert_paged_within(&mut world, "b", 90);
        }
    }
}

#[test]
fn a_resolve_that_hangs_does_not_hurry_another_groups_alert() {
    let mut world = cluster(&config("slack"), 1);
    world.fire("apart");
    world.run(4);
    world.resolve("apart");
    world.fire("a");
    world.run(5);

    // The resolve is sent at 5:30, and `b` at 9:30.
    world.answer("team", Answer::Never);
    world.fire("b");
    world.run(6);
    world.answer("team", Answer::Ok);
    world.run(9);
    assert_eq!(world.confirmer.health().failing, []);
    world.run(15);
    assert_eq!(world.pages(), NOTHING);
}

#[test]
fn without_the_log_one_hung_request_pages_for_no_delivered_alert() {
    let mut world = site(Setup::Counters, &config("webhook"), Answer::Ok);
    world.fire("a");
    world.run(1);
    world.answer("team", Answer::Never);
    world.fire_elsewhere("apart");
    world.run(2);
    world.answer("team", Answer::Ok);
    world.run(20);
    assert_eq!(world.pages(), NOTHING);
}

#[test]
fn a_chat_that_hangs_leaves_a_slow_pager_its_2m() {
    let mut world = cluster(&two_pagers("webhook"), 1);
    world.answer("chat", Answer::Never);
    world.set_latency("team", 115);
    world.fire("noise");
    world.wait(25);
    world.fire("a");
    world.run(5);
    assert_eq!(world.pages(), NOTHING);
}

#[test]
fn a_chat_that_always_has_a_request_in_flight_is_no_hang() {
    let mut definition = two_pagers("webhook");
    definition.routes[1].group_interval = Some(secs(MINUTE));
    definition.routes[1].repeat_interval = Some(secs(1));
    // Two groups take turns.
    definition.routes[1].continues = true;
    definition.routes[3] = definition.routes[1].clone();
    definition.routes[3].matchers = vec![matcher("name=~noise")];
    definition.routes[3].group_wait = Some(secs(MINUTE));

    let mut world = third_replica(&definition);
    world.set_latency("chat", 50);
    world.fire("noise");
    world.run(5);
    assert_not_suspect(&mut world);
}

#[test]
fn a_resolve_that_is_counted_and_not_sent_is_no_hang() {
    for is_reloaded in [false, true] {
        let mut definition = two_pagers("webhook");
        definition.receivers[1].integrations[0].send_resolved = false;
        let mut world = third_replica(&definition);
        world.fire("noise");
        world.run(2);
        world.resolve("noise");
        world.run(8);
        if is_reloaded {
            world.reload(&two_pagers("webhook"));
        }
        assert_not_suspect(&mut world);
    }
}

#[test]
fn a_request_that_a_reload_cancels_is_no_hang() {
    // With receiver names, Alertmanager 0.28 resets its counters, and then counts only the failure.
    let mut world = third_replica(&two_pagers("webhook"));
    let mut counters = world.alertmanagers[0].counters();
    counters.reloaded_at += 1;
    for counts in counters.series.values_mut() {
        (counts.requests, counts.failed_requests) = (1, 1);
        counts.given_up.insert("other".into(), 1);
    }
    world.alertmanagers[0].other_process = Some(counters);
    world.run(2);
    assert_not_suspect(&mut world);
}
