//! Which short firings the backup is told of, beside crashes, restarts and failed requests.

use std::collections::BTreeSet;

use super::told::{batches, told_names};
use crate::engine::RouteDefinition;
use crate::engine::tests::confirm::must_page::route;
use crate::engine::tests::confirm::site::{Setup, config, pages_for, site};
use crate::engine::tests::sim::{Answer, secs};
use crate::engine::tests::world::{MINUTE, NOTHING, Views, World, alert};
use crate::model::{PageOutcome, utc};

/// One Alertmanager with a log, at 0:05. Chat has the pager's type.
fn lone() -> World {
    let mut world = site(Setup::Counters, &config("webhook"), Answer::Ok);
    world.alertmanagers[0].is_clustered = true;
    world.poll_prometheus();
    world.confirm();
    world.step();
    world
}

/// At 1:00. The group of `a` was paged at 0:35, and is flushed again at 5:35.
fn with_paged_group() -> World {
    let mut world = lone();
    world.fire("a");
    world.run(1);
    world
}

/// Resolves the alert after this many seconds, and returns the names that the backup is told.
fn told_after(world: &mut World, seconds: u64, name: &'static str) -> Vec<String> {
    world.wait(seconds);
    world.resolve(name);
    world.wait(7 * MINUTE);
    told_names(world).into_iter().map(str::to_owned).collect()
}

#[test]
fn a_page_that_a_crash_or_a_restart_loses_may_have_been_missed() {
    for fault in [World::kill_alertmanagers, World::restart_alertmanagers] {
        let mut world = lone();
        world.without_late_delivery();
        world.fire("a");
        world.wait(10);
        fault(&mut world);
        assert_eq!(told_after(&mut world, 35, "a"), ["a"]);

        let summary = batches(&world).next().unwrap().summary();
        assert_eq!(summary, "At least 1 page may have been missed: a");
        let counts = world.sidecar.engine.outcome_counts();
        assert!(counts.contains(&(PageOutcome::Unknown, 1)), "{counts:?}");
    }
}

#[test]
fn every_view_shows_a_page_that_may_have_been_missed() {
    let mut world = lone();
    world.without_late_delivery();
    let mut views = Views::attach(&mut world);
    world.fire("a");
    world.wait(10);
    world.kill_alertmanagers();
    assert_eq!(told_after(&mut world, 35, "a"), ["a"]);

    let history = views.get(&mut world, "history", "failures=true");
    let explained = views.explain(&mut world, "a", None);
    let report = views.report(&mut world);
    for shown in [&history["events"], &explained["verdict"]["text"], &report["shouldHavePaged"]] {
        assert!(shown.to_string().contains("The page may have been missed."), "{shown}");
    }
    assert_eq!(explained["verdict"]["pageOutcome"], "unknown");
    assert_eq!(world.sidecar.logged_misses, 1);
}

#[test]
fn an_event_with_only_an_end_is_told_with_its_arrival() {
    let mut world = lone();
    world.without_late_delivery();
    // The intake takes a missing start from the end.
    let push_with_end = |world: &mut World, end| {
        world.push(vec![alert("a", "", (end, end), world.now())]);
    };
    let arrived_at = world.now();
    push_with_end(&mut world, arrived_at + secs(120 * MINUTE));
    world.wait(15);
    world.kill_alertmanagers();
    world.wait(45);
    world.restart_alertmanagers();
    world.wait(20);
    push_with_end(&mut world, arrived_at + secs(75));
    world.wait(9 * MINUTE);

    let told = Vec::from_iter(batches(&world).filter_map(|it| it.annotations.get("description")));
    let fired = format!("fired {} to ", utc(arrived_at, "%b %-d %H:%M"));
    assert!(told.len() == 1 && told[0].contains(&fired), "{told:?}");
}

#[test]
fn a_crash_is_not_told_without_the_log_or_within_group_wait() {
    for (has_log, seconds) in [(false, 35), (true, 10)] {
        let mut world = lone();
        world.alertmanagers[0].is_clustered = has_log;
        world.fire("a");
        world.wait(10);
        world.kill_alertmanagers();
        assert_eq!(told_after(&mut world, seconds, "a"), NOTHING);
    }
}

#[test]
fn an_alert_that_times_out_after_one_push_is_not_known_to_outlast_group_wait() {
    for fires_again in [false, true] {
        let mut world = lone();
        world.fire("a");
        world.wait(10);
        world.firing.clear();
        world.restart_alertmanagers();
        world.run(5);
        if fires_again {
            world.fire("a");
        }
        world.run(12);
        assert_eq!(world.sidecar.pages_missed, []);
    }
}

#[test]
fn a_restart_is_told_only_if_it_takes_every_replica() {
    for (replicas, told) in [(1, 0), (2, 1)] {
        let mut world = site(Setup::Log, &config("webhook"), Answer::Ok);
        world.poll_prometheus();
        world.without_late_delivery();
        // No log entry shows when this group is flushed.
        world.silence("a", 3600);
        world.fire("a");
        world.run(1);
        world.fire("b");
        for index in 0..replicas {
            world.wait(15);
            world.alertmanagers[index].restart(world.sidecar.now);
        }
        assert_eq!(told_after(&mut world, 20, "b").len(), told);
    }
}

#[test]
fn a_lockout_is_told_only_if_the_pager_fails_too() {
    for (answer, locked_out_at, told) in [(Answer::Ok, 10, 0), (Answer::Refuse, 45, 1)] {
        let mut world = lone();
        world.answer("team", answer);
        world.fire("a");
        world.wait(locked_out_at);
        world.cut_off();
        assert_eq!(told_after(&mut world, 25, "a").len(), told);
    }
}

#[test]
fn a_lockout_that_ends_before_the_firing_is_not_told() {
    let mut world = lone();
    world.silence("a", 3600);
    world.fire("a");
    world.run(1);
    world.cut_off();
    world.fire("b");
    world.run(4);
    world.repair_links();
    assert_eq!(told_after(&mut world, MINUTE, "b"), NOTHING);
}

#[test]
fn a_restart_of_tocsin_does_not_hide_a_rejected_page() {
    let mut world = lone();
    world.answer("team", Answer::Refuse);
    world.fire("a");
    world.wait(30);
    world.kill_sidecar();
    assert_eq!(told_after(&mut world, MINUTE, "a"), ["a"]);
}

#[test]
fn a_restart_of_tocsin_alone_is_not_told() {
    let mut world = lone();
    world.silence("a", 3600);
    world.fire("a");
    world.run(1);
    world.fire("b");
    world.wait(40);
    world.kill_sidecar();
    assert_eq!(told_after(&mut world, MINUTE, "b"), NOTHING);
}

#[test]
fn a_restart_during_a_silence_is_not_told() {
    let mut world = lone();
    world.copy_silence("a", 3 * MINUTE);
    world.fire("a");
    world.wait(80);
    world.restart_alertmanagers();
    assert_eq!(told_after(&mut world, 4 * MINUTE, "a"), NOTHING);
}

#[test]
fn one_failed_request_is_not_told_for_a_firing_between_two_flushes() {
    for (name, receiver, answer, is_reloaded) in [
        ("apart", "team", Answer::Retry, false),
        ("apart", "team", Answer::Retry, true),
        ("noise", "chat", Answer::Refuse, false),
    ] {
        let mut world = with_paged_group();
        if is_reloaded {
            world.alertmanagers[0].reload_and_flush(world.sidecar.now);
        }
        world.fire("b");
        world.fire(name);
        world.answer(receiver, answer);
        world.wait(30);
        world.answer(receiver, Answer::Ok);
        assert_eq!(told_after(&mut world, 70, "b"), NOTHING);
    }
}

#[test]
fn a_firing_between_two_flushes_is_told_if_its_pager_is_failing() {
    let mut world = with_paged_group();
    world.answer("team", Answer::Refuse);
    world.fire("apart");
    world.run(3);
    world.fire("b");
    assert_eq!(told_after(&mut world, 50, "b"), ["b"]);
}

#[test]
fn a_restart_is_told_only_for_a_firing_that_would_have_met_a_flush() {
    for (minute, told) in [(2, 0), (5, 1)] {
        let mut world = with_paged_group();
        world.without_late_delivery();
        world.run(minute);
        world.fire("b");
        world.wait(10);
        world.restart_alertmanagers();
        assert_eq!(told_after(&mut world, 40, "b").len(), told);
    }
}

#[test]
fn a_flush_that_a_reload_or_a_restart_has_moved_is_not_excused() {
    let mut reloaded = with_paged_group();
    reloaded.run(2);
    reloaded.alertmanagers[0].reload_and_flush(reloaded.sidecar.now);
    let mut restarted = with_paged_group();
    restarted.wait(30);
    restarted.restart_alertmanagers();

    for mut world in [reloaded, restarted] {
        world.run(6);
        world.answer("team", Answer::Refuse);
        world.fire("b");
        assert_eq!(told_after(&mut world, 100, "b"), ["b"]);
    }
}

#[test]
fn a_page_that_was_retried_does_not_show_when_its_group_is_flushed() {
    let mut world = lone();
    world.answer("team", Answer::Retry);
    world.fire("a");
    world.wait(80);
    world.answer("team", Answer::Ok);
    world.run(5);
    world.answer("team", Answer::Refuse);
    world.fire("b");
    assert_eq!(told_after(&mut world, 50, "b"), ["b"]);
}

#[test]
fn the_log_entry_of_a_group_that_has_ended_excuses_nothing() {
    let mut world = with_paged_group();
    world.silence("a", 3600);
    world.resolve("a");
    world.run(7);
    world.answer("team", Answer::Refuse);
    world.fire("b");
    assert_eq!(told_after(&mut world, 50, "b"), ["b"]);
}

#[test]
fn one_pagers_delivery_or_mute_does_not_hide_anothers_miss() {
    for (broken, other) in [("chat", "team"), ("team", "chat")] {
        for mute_time_intervals in [vec![], vec!["noon".into()]] {
            let mut definition = config("slack");
            definition.routes.truncate(1);
            definition.routes.extend([
                RouteDefinition {
                    continues: true,
                    mute_time_intervals,
                    ..route("name=~.+", other)
                },
                route("name=~.+", broken),
            ]);
            let mut world = site(Setup::Log, &definition, Answer::Ok);
            world.set_pagers(".*/.*");
            world.confirm();

            world.answer(broken, Answer::Refuse);
            world.fire("long");
            world.fire("short");
            assert_eq!(told_after(&mut world, MINUTE, "short"), ["short"], "{broken}");
            assert_eq!(pages_for(&world, "long"), 1, "{broken}");
        }
    }
}

#[test]
fn a_miss_is_left_out_if_the_alert_has_paged_the_backup_since() {
    let mut world = lone();
    world.answer("team", Answer::Refuse);
    ["a", "b", "apart"].into_iter().for_each(|name| world.fire(name));
    world.wait(50);
    world.resolve("a");
    world.resolve("b");
    world.step();
    world.fire("a");
    assert_eq!(told_after(&mut world, 3 * MINUTE, "a"), ["b"]);
}

#[test]
fn another_groups_delivery_does_not_make_up_for_a_failed_flush() {
    for (other, answer, then) in
        [("apart", Answer::Refuse, Answer::Ok), ("noise", Answer::Retry, Answer::Retry)]
    {
        // The reload moves the flush to 7:00. One read shows both its failure and the delivery.
        let mut world = with_paged_group();
        world.run(2);
        world.alertmanagers[0].reload_and_flush(world.sidecar.now);
        world.run(6);
        world.read_phase = u64::MAX;
        world.answer("team", answer);
        world.fire("b");
        world.wait(45);
        world.fire(other);
        world.wait(20);
        world.answer("team", then);
        world.wait(20);
        world.read_phase = 0;
        assert_eq!(told_after(&mut world, 0, "b"), ["b"], "{other}");
    }
}

#[test]
fn a_page_that_a_restart_has_delayed_does_not_show_when_its_group_was_due() {
    let mut world = lone();
    world.without_late_delivery();
    world.fire("a");
    world.fire("b");
    world.wait(10);
    world.confirm();
    world.read_phase = u64::MAX;
    world.restart_alertmanagers();
    world.wait(35);
    world.resolve("b");
    world.wait(40);
    world.read_phase = 0;
    world.run(9);
    assert_eq!(told_names(&world), ["b"]);
}

#[test]
fn a_firing_between_two_flushes_is_told_if_its_page_to_the_backup_has_failed() {
    let mut world = with_paged_group();
    world.without_late_delivery();
    world.sidecar.answers.insert("team".to_owned(), Answer::Refuse);
    world.kill_alertmanagers();
    world.fire("b");
    world.wait(3 * MINUTE + 10);
    world.restart_alertmanagers();
    world.sidecar.answers.clear();
    assert_eq!(told_after(&mut world, 0, "b"), ["b"]);
}

#[test]
fn a_chats_rejections_do_not_make_a_page_look_retried() {
    // The chat is flushed at 0:35 and 5:35, and the pager at 1:30 and 6:30.
    let mut world = lone();
    world.answer("chat", Answer::Refuse);
    world.fire("noise");
    world.run(1);
    world.fire("a");
    world.run(3);
    world.fire("b");
    assert_eq!(told_after(&mut world, 3 * MINUTE, "b"), NOTHING);
}

#[test]
fn only_a_flush_during_a_silence_has_lost_no_page() {
    // The group is flushed at 5:35, and the chat's request at 7:30.
    for (silenced, told) in [(1..5, 1), (1..6, 0), (5..6, 0), (6..7, 1)] {
        for chat in [Answer::Ok, Answer::Refuse] {
            let mut world = with_paged_group();
            world.answer("team", Answer::Refuse);
            world.answer("chat", chat);
            for minute in 1..7 {
                if minute == silenced.start {
                    world.copy_silence("b", silenced.end * MINUTE);
                }
                if minute == 2 {
                    world.fire("b");
                }
                world.wait(MINUTE);
            }

            world.fire("noise");
            let found = told_after(&mut world, 2 * MINUTE, "b").len();
            assert_eq!(found, told, "{silenced:?}, {chat:?}");
        }
    }
}

#[test]
fn the_backup_is_told_during_an_outage_and_the_late_page_then_counts() {
    let mut world = lone();
    let mut views = Views::attach(&mut world);
    world.kill_alertmanagers();
    world.fire("a");
    assert_eq!(told_after(&mut world, 45, "a"), ["a"]);
    assert_eq!(views.explain(&mut world, "a", None)["verdict"]["pageOutcome"], "waiting");

    world.restart_alertmanagers();
    world.wait(20 * MINUTE);
    assert_eq!(views.explain(&mut world, "a", None)["verdict"]["pageOutcome"], "paged");
    assert_eq!((told_names(&world), world.sidecar.sent.len()), (vec!["a"], 0));
}

/// The outcomes of a firing that ends while the link is cut, for several phases of the reads.
fn late_outcomes(flush_interval: u64) -> BTreeSet<String> {
    let mut routes = config("webhook");
    routes.routes[0].group_wait = Some(secs(flush_interval));
    routes.routes[0].group_interval = Some(secs(flush_interval));

    let outcome = |read_phase| {
        let mut world = site(Setup::Counters, &routes, Answer::Ok);
        (world.alertmanagers[0].is_clustered, world.read_phase) = (true, read_phase);
        world.confirm();
        world.step();

        let mut views = Views::attach(&mut world);
        world.cut_off();
        world.fire("a");
        world.wait(30);
        world.resolve("a");
        world.wait(10);
        world.repair_links();
        world.wait(5 * MINUTE);

        let sent = &world.alertmanagers[0].sim.sent;
        assert!(sent.iter().any(|it| it.names().contains(&"a".to_owned())));
        views.explain(&mut world, "a", None)["verdict"]["pageOutcome"].as_str().unwrap().to_owned()
    };
    (0..MINUTE).step_by(15).map(outcome).collect()
}

#[test]
fn a_late_page_counts_although_its_resolve_replaces_it_in_the_log_within_a_minute() {
    assert_eq!(Vec::from_iter(late_outcomes(20)), ["paged"]);
}

#[test]
fn a_late_page_counts_although_it_is_read_after_the_outcome_is_final() {
    assert_eq!(Vec::from_iter(late_outcomes(2)), ["paged"]);
}
