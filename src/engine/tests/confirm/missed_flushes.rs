//! An alert that joins a paged group, at a pager that shares its series.

use super::pager_simulation::{cluster, two_pagers};
use crate::engine::PlanDefinition;
use crate::engine::tests::sim::{Answer, receiver};
use crate::engine::tests::world::{MINUTE, NOTHING, World};

/// At 1:00. Only pagers are webhooks. The group of `a1` is flushed at 0:30, 5:30 and 10:30.
fn with_paged_group() -> World {
    let mut world = cluster(&two_pagers("slack"), 1);
    world.fire("a1");
    world.run(1);
    world
}

/// `a1` has just fired, and a chat of the pager's type returns 503.
fn with_broken_chat(definition: &PlanDefinition, replicas: u32) -> World {
    let mut world = cluster(definition, replicas);
    world.answer("chat", Answer::Retry);
    world.fire_elsewhere("noise");
    world.fire("a1");
    world
}

fn reload(world: &mut World, replica: usize) {
    let now = world.now();
    world.alertmanagers[replica].reload_and_flush(now);
}

/// Fires `a2` at this second, and expects only the pager to get it.
#[track_caller]
fn assert_joins_quietly(mut world: World, second: u64) {
    world.run_to_second(second);
    world.fire("a2");
    world.wait(8 * MINUTE);
    assert_eq!(world.pages(), NOTHING);
    assert!(world.states("a2")[0].starts_with("confirmed"));
}

#[test]
fn the_backup_is_paged_soon_after_the_flush_that_fails() {
    for (answer, page) in
        [(Answer::Refuse, "6:15 a2"), (Answer::Retry, "7:40 a2"), (Answer::Never, "7:40 a2")]
    {
        let mut world = with_paged_group();
        world.answer("team", answer);
        world.run(4);
        world.fire("a2");
        world.run(9);
        assert_eq!(world.pages(), [page], "{answer:?}");
    }
}

#[test]
fn a_flush_during_a_silence_does_not_count() {
    for (answer, pages) in [(Answer::Ok, &[][..]), (Answer::Refuse, &["11:15 a2"])] {
        let mut world = with_paged_group();
        world.answer("team", answer);
        world.answer("second", Answer::Retry);
        world.fire_elsewhere("c1");
        world.silence("a2", 6 * MINUTE);
        world.fire("a2");
        world.run(12);
        assert_eq!(world.pages(), pages);
    }
}

#[test]
fn beside_a_broken_pager_an_alert_that_just_misses_a_flush_waits_for_the_next() {
    let mut world = cluster(&two_pagers("slack"), 1);
    world.answer("second", Answer::Retry);
    world.fire_elsewhere("c1");
    world.set_latency("team", 15);
    world.fire("a1");
    assert_joins_quietly(world, 5 * MINUTE + 35);
}

#[test]
fn beside_a_broken_pager_a_reload_or_a_restart_leaves_the_normal_deadline() {
    for disturb in [|world: &mut World| reload(world, 0), World::restart_alertmanagers] {
        let mut world = with_paged_group();
        world.answer("second", Answer::Retry);
        world.fire_elsewhere("c1");
        world.run_to_second(3 * MINUTE + 30);
        disturb(&mut world);
        assert_joins_quietly(world, 4 * MINUTE + 30);
    }
}

#[test]
fn another_pagers_successful_retry_does_not_hurry_a_slow_pager() {
    let mut world = with_paged_group();
    world.set_latency("team", 110);
    world.fire("a2");
    world.run(4);
    world.answer("second", Answer::Retry);
    world.fire("c1");
    world.run_to_second(5 * MINUTE + 30);
    world.answer("second", Answer::Ok);
    world.run(9);
    assert_eq!(world.pages(), NOTHING);
}

#[test]
fn a_broken_chat_does_not_hurry_a_slow_pager() {
    for (replicas, latency) in [(1, 30), (2, 17)] {
        let mut world = with_broken_chat(&two_pagers("webhook"), replicas);
        world.set_latency("team", latency);
        assert_joins_quietly(world, 5 * MINUTE + 35);
    }
}

#[test]
fn a_broken_chat_does_not_hurry_a_receiver_whose_last_page_was_retried() {
    let mut definition = two_pagers("webhook");
    definition.receivers[0] = receiver("team", &[true, true]);
    definition.receivers[0].integrations[1].kind = "slack".into();
    for (integration, answer) in [
        ("team/webhook/0", Answer::Retry),
        ("team/webhook/0", Answer::RateLimited),
        ("team/slack/1", Answer::Retry),
    ] {
        let mut world = with_broken_chat(&definition, 1);
        world.answer(integration, answer);
        world.wait(90);
        world.answer(integration, Answer::Ok);
        assert_joins_quietly(world, 5 * MINUTE + 35);
    }
}

#[test]
fn a_broken_chat_does_not_hurry_replicas_that_flush_at_different_times() {
    for stops in [false, true] {
        let mut world = with_broken_chat(&two_pagers("webhook"), 3);
        for (second, replica) in [(60, 2), (240, 0), (250, 1)] {
            world.run_to_second(second);
            reload(&mut world, replica);
        }

        // The third replica flushes this at 6:00, and sends it at 6:30.
        world.run(5);
        world.fire("a3");
        world.run(7);
        if stops {
            world.alertmanagers[2].started_at = None;
        }
        assert_joins_quietly(world, if stops { 10 * MINUTE } else { 11 * MINUTE + 5 });
    }
}

#[test]
fn a_broken_chat_does_not_hurry_a_group_that_began_again_under_a_silence() {
    let mut world = with_broken_chat(&two_pagers("webhook"), 1);
    world.run(1);
    world.silence("a1", 3600);
    world.resolve("a1");
    world.run(8);
    world.fire("a1");
    assert_joins_quietly(world, 9 * MINUTE);
}

#[test]
fn a_broken_chat_does_not_hurry_a_group_whose_reload_tocsin_has_forgotten() {
    let mut world = with_broken_chat(&two_pagers("webhook"), 1);
    world.run(3);
    reload(&mut world, 0);
    world.kill_sidecar();
    assert_joins_quietly(world, 4 * MINUTE);
}
