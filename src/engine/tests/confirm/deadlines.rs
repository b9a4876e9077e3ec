//! What starts, shortens and restarts the wait for a pager's delivery.

use super::must_page::{route, routing};
use super::site::{SETUPS, Setup, assert_paged_within, config, pages_for, site, sites};
use crate::confirm::NoLog;
use crate::engine::RouteDefinition;
use crate::engine::tests::sim::{Answer, secs};
use crate::engine::tests::world::{Link, MINUTE, World};

#[test]
fn an_inhibited_alert_is_paged_only_after_its_source_ends() {
    for mut world in sites(Answer::Refuse) {
        world.fire("source");
        world.fire("a");
        world.run(10);
        world.resolve("source");
        assert_paged_within(&mut world, "a", MINUTE + 90);
    }
}

#[test]
fn the_end_of_a_silence_is_noticed_within_a_minute() {
    for mut world in sites(Answer::Ok) {
        world.silence("a", 90);
        world.fire("a");
        world.wait(90 + MINUTE);
        assert!(world.states("a")[0].starts_with("waiting"), "{:?}", world.states("a"));
    }
}

#[test]
fn an_alertmanager_that_always_dies_before_it_notifies_is_replaced_only_with_its_log() {
    for (broken, pages, warnings) in [(None, 1, 0), (Some(Link::ClusterPort), 0, 1)] {
        let mut world = site(Setup::Counters, &config("slack"), Answer::Ok);
        world.alertmanagers[0].is_clustered = true;
        world.alertmanagers[0].broken.extend(broken);
        // An alert that is stranded at the very instant of a push waits for `group_wait`.
        world.read_phase = 5;
        // It waits for its peers for longer than it lives.
        world.alertmanagers[0].sim.cluster.position = 2;
        world.fire("a");
        while world.elapsed() < 16 * MINUTE {
            world.alertmanagers[0].restart(world.sidecar.now);
            world.wait(10);
            world.alertmanagers[0].started_at = None;
            world.wait(15);
        }
        assert_eq!((world.alertmanagers[0].sim.sent.len(), pages_for(&world, "a")), (0, pages));
        world.alertmanagers[0].restart(world.sidecar.now);
        world.confirm();
        let no_logs = world.confirmer.health().by_counters.into_values();
        assert_eq!(no_logs.filter(|it| matches!(it, NoLog::Unreadable(_))).count(), warnings);
    }
}

#[test]
fn an_outage_pages_only_what_outlasts_a_long_group_wait() {
    let mut definition = config("slack");
    definition.routes[0].group_wait = Some(secs(10 * MINUTE));
    for setup in SETUPS {
        let mut world = site(setup, &definition, Answer::Ok);
        world.kill_alertmanagers();
        world.fire("a");
        world.fire("b");
        world.run(6);
        world.resolve("a");
        world.run(12);
        assert_eq!(world.pages(), ["10:00 b"]);
    }
}

#[test]
fn the_counters_take_over_after_a_deadline_without_the_log() {
    let mut world = site(Setup::Log, &config("slack"), Answer::Ok);
    world.fire("a");
    world.run(2);
    world.alertmanagers.iter_mut().for_each(|it| it.broken = [Link::ClusterPort].into());
    world.answer("team", Answer::Refuse);
    world.fire("b");
    world.run(9);
    assert_eq!(world.states("b"), ["unknown: the cluster port is unreachable"]);
    assert_paged_within(&mut world, "b", MINUTE);
    assert_eq!(world.states("a"), ["confirmed at 0:30"]);
}

#[test]
fn the_fastest_unmuted_route_to_a_pager_sets_the_deadline() {
    for (intervals, page) in [(vec![], "1:15 a"), (vec!["noon".into()], "10:50 a")] {
        let fast = RouteDefinition {
            continues: true,
            mute_time_intervals: intervals,
            ..route("name=a", "team")
        };
        let slow = RouteDefinition { group_wait: Some(secs(600)), ..route("name=~a", "team") };
        let mut world = site(Setup::Log, &routing("team", vec![fast, slow]), Answer::Refuse);
        world.fire("a");
        world.run(12);
        assert_eq!(world.pages(), [page]);
    }
}

/// At 1:00, `b` joins a paged group that is flushed again at 5:30.
fn with_waiting_alert(chat: &str) -> World {
    let mut world = site(Setup::Log, &config(chat), Answer::Ok);
    world.fire("a");
    world.run(1);
    world.fire("b");
    world
}

#[test]
fn a_restart_of_tocsin_does_not_postpone_the_deadline() {
    let mut world = with_waiting_alert("webhook");
    world.answer("team", Answer::Refuse);
    world.run(7);
    world.kill_sidecar();
    assert_paged_within(&mut world, "b", 2 * MINUTE);
}

#[test]
fn a_silence_while_tocsin_was_down_restarts_the_deadline() {
    let mut world = with_waiting_alert("webhook");
    world.run(5);
    world.silence("b", 6 * MINUTE);
    world.restart_sidecar(2 * MINUTE);
    world.run(12);
    assert_eq!((world.states("b"), world.pages()), (vec!["confirmed at 10:30".into()], vec![]));
}

#[test]
fn a_suspended_host_gives_alertmanager_its_time_again() {
    let mut world = with_waiting_alert("webhook");
    world.run(2);
    // Alertmanager's timers stand still too, so its flush comes late.
    world.alertmanagers.iter_mut().for_each(|it| it.is_frozen = true);
    world.sidecar.freeze(secs(150));
    world.run(9);
    assert_eq!((world.states("b"), world.pages()), (vec!["waiting until 12:00".into()], vec![]));
}

#[test]
fn only_a_recent_delivery_spares_a_failing_pager_its_short_deadline() {
    // A rate-limited pager rejects one request, and has just accepted another.
    for (delivered_at, page) in [(2, "5:50 b"), (4, "6:40 b")] {
        let mut world = with_waiting_alert("slack");
        world.run(delivered_at);
        world.fire("apart");
        world.run(5);
        world.answer("team", Answer::Refuse);
        world.run(9);
        assert_eq!(world.pages(), [page]);
    }
}
