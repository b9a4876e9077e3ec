//! Once a disturbance is over, each rule of the backup works as it did before.
//!
//! Most rules hold back after a reload, a mute or a failure. If tocsin never forgot one, every later
//! page would come late, and a test that ends at the disturbance would still pass.

use std::fmt::Debug;

use super::{Event, fail_second_pager, time_to_backup};
use crate::engine::PlanDefinition;
use crate::engine::tests::confirm::answers::told_names;
use crate::engine::tests::confirm::must_page::route;
use crate::engine::tests::confirm::pager_simulation::{cluster, two_pagers};
use crate::engine::tests::sim::{Answer, matcher};
use crate::engine::tests::world::{DEADLINE, Disturbance, FAILING_DEADLINE, MINUTE, World};
use crate::seeds;

/// A page can wait 15s for a read, and 30s for the backup's `group_wait`. That still leaves each
/// limit below far short of the normal deadline.
const SLACK: u64 = 45;

fn is_excluded(disturbance: Disturbance) -> bool {
    // Every replica has the disturbance, so this is the same as a blocked link.
    matches!(disturbance, Disturbance::Partition(_))
}

const CHANGES: [Event; 7] = [
    Event::Change("another pager's retries", |it| fail_second_pager(it, Answer::Retry)),
    Event::Change("another pager's hang", |it| fail_second_pager(it, Answer::Never)),
    Event::Change("a silence", |it| drop(it.copy_silence("a2", it.elapsed() + 3 * MINUTE))),
    Event::Change("an inhibition", |it| it.fire("source")),
    Event::Change("a chat on the pager's counters", |it| it.reload(&config("webhook"))),
    Event::Change("a lost route", lose_route),
    Event::Change("a missed page", miss_page),
];

/// `source` inhibits `a2`. As by default, the chat is sent no resolves.
fn config(chat: &str) -> PlanDefinition {
    let mut definition = two_pagers(chat);
    definition.receivers[1].integrations[0].send_resolved = false;
    definition.inhibit_rules[0].target_matchers = vec![matcher("name=a2")];
    definition.routes.push(route("name=source", "chat"));
    definition
}

fn lose_route(world: &mut World) {
    let mut definition = config("slack");
    definition.routes.push(route("name=a2", "chat"));
    world.reload(&definition);
}

fn miss_page(world: &mut World) {
    fail_second_pager(world, Answer::Refuse);
    world.wait(40);
    world.resolve("c1");
}

fn repair(world: &mut World) {
    if world.alertmanagers[0].definition() != config("slack") {
        world.reload(&config("slack"));
    }

    world.alertmanagers.iter_mut().for_each(|it| it.sim.answers.clear());
    if world.firing.contains_key("source") {
        world.resolve("source");
    }
}

fn lone() -> World {
    cluster(&config("slack"), 1)
}

fn pair() -> World {
    cluster(&config("slack"), 2)
}

fn without_log() -> World {
    let mut world = lone();
    world.alertmanagers[0].is_clustered = false;
    world.start_without_data();
    world
}

/// The group of `a2` is paged before the disturbance, and outlasts it.
fn with_open_group() -> World {
    let mut world = lone();
    world.fire("a0");
    world
}

/// `a2` and `b1` fire during an event of 3m. Both have ended when `scenario` begins.
#[track_caller]
fn assert_after_each<T: Debug>(
    site: fn() -> World,
    scenario: impl Fn(&mut World) -> T,
    is_expected: impl Fn(&T) -> bool,
) {
    let (events, mut differences) = (Event::all(is_excluded, &CHANGES), Vec::new());
    for event in &events[..seeds::count(events.len() as u32) as usize] {
        let mut world = site();
        world.wait(MINUTE);
        world.fire("a2");
        world.fire("b1");
        event.last_until(4 * MINUTE, &mut world);
        repair(&mut world);

        world.wait(3 * MINUTE);
        let ended = world.firing.clone().into_keys().filter(|name| *name != "a0");
        ended.for_each(|name| world.resolve(name));
        // An alert that arrives at the very instant of a read is noticed a minute later.
        world.wait(9 * MINUTE + 5);
        world.sidecar.sent.clear();
        world.sidecar.pages_missed.clear();

        let found = scenario(&mut world);
        if !is_expected(&found) {
            differences.push(format!("after {}: {found:?}", event.name()));
        }
    }
    assert!(differences.is_empty(), "{differences:#?}");
}

/// Lets the pager get `a1`, and waits until 55s before that group's next flush.
fn page_group(world: &mut World) {
    let deadline = world.elapsed() + DEADLINE;
    world.fire("a1");
    while !world.alertmanagers[0].sim.sent.iter().any(|it| it.names().contains(&"a1".into())) {
        assert!(world.elapsed() < deadline);
        world.step();
    }
    world.wait(4 * MINUTE + 5);
}

fn time_at_broken_pager(world: &mut World, answer: Answer) -> u64 {
    world.answer("team", answer);
    world.fire("a2");
    time_to_backup(world)
}

#[test]
fn a_groups_first_alert_pages_the_backup_early() {
    let rejected = |world: &mut World| time_at_broken_pager(world, Answer::Refuse);
    assert_after_each(without_log, rejected, |time| *time <= FAILING_DEADLINE + SLACK);

    // The second replica sends its request 45s after the alert.
    let hung = |world: &mut World| time_at_broken_pager(world, Answer::Never);
    assert_after_each(pair, hung, |time| *time <= 45 + 2 * MINUTE + SLACK);
}

#[test]
fn an_alert_that_misses_its_groups_flush_pages_the_backup_early() {
    // It also waits 55s for the flush.
    for (site, answer, after_flush) in
        [(lone as fn() -> World, Answer::Refuse, 45), (with_open_group, Answer::Never, 2 * MINUTE)]
    {
        let scenario = |world: &mut World| {
            page_group(world);
            time_at_broken_pager(world, answer)
        };
        assert_after_each(site, scenario, |time| *time <= 55 + after_flush + SLACK);
    }
}

#[test]
fn an_outage_pages_the_backup_and_a_page_that_it_loses_is_told() {
    let scenario = |world: &mut World| {
        world.fire("b1");
        world.wait(10);
        world.kill_alertmanagers();
        world.fire("a2");
        world.wait(MINUTE);
        world.resolve("b1");

        let time = time_to_backup(world);
        world.wait(7 * MINUTE);
        (time, told_names(world).join(" "))
    };
    assert_after_each(lone, scenario, |(time, told)| *time <= 2 * MINUTE + SLACK && told == "b1");
}
