//! A forwarder keeps an event until each entry has had it for its whole timeout.

use super::site::DAY;
use super::site::{copies, definition, event, notified, resolve, restart, with_link, world};
use crate::engine::tests::sim::secs;
use crate::engine::tests::world::{Condition, Link, MINUTE, NOTHING, World, upstream};
use crate::model::Alert;

const HOUR: u64 = 60 * MINUTE;

/// The event `a` was pushed during an outage, and has timed out in tocsin.
fn in_outage(replicas: u32) -> World {
    let mut world = world(false, replicas);
    world.kill_alertmanagers();
    world.push(vec![event(&world, "a")]);
    world.run(7);
    world
}

fn restart_one(world: &mut World, index: usize) {
    let now = world.now();
    world.alertmanagers[index].restart(now);
    world.reconnect();
}

#[test]
fn an_event_survives_an_outage_of_hours_and_a_second_restart() {
    let mut world = in_outage(1);
    world.restart_sidecar(3 * HOUR);
    world.wait(16 * MINUTE);
    restart(&mut world);
    world.wait(10);
    world.push(vec![resolve(&world, "other")]);
    world.kill_alertmanagers();
    world.wait(2 * MINUTE);
    world.kill_sidecar();
    restart(&mut world);
    world.wait(MINUTE);
    assert_eq!(notified(&world), ["a"]);
}

#[test]
fn an_event_that_gains_or_loses_its_end_survives_an_outage() {
    for order in [[0, 1], [1, 0]] {
        let mut world = world(false, 1);
        for index in order {
            let pushes = [event(&world, "a"), with_link(&world, "a", HOUR)];
            world.push(vec![pushes[index].clone()]);
            world.step();
        }

        world.kill_alertmanagers();
        world.run(7);
        restart(&mut world);
        world.wait(MINUTE);
        assert_eq!(notified(&world), ["a"], "{order:?}");
    }
}

#[test]
fn an_event_is_dropped_after_a_day() {
    let mut world = in_outage(1);
    world.restart_sidecar(DAY);
    world.wait(16 * MINUTE);
    restart(&mut world);
    world.wait(MINUTE);
    assert_eq!(notified(&world), NOTHING);
}

#[test]
fn an_entry_that_was_down_gets_an_event_that_another_has_paged() {
    for has_accepted in [false, true] {
        let mut world = world(false, 1);
        world.add_entry(&definition());
        if !has_accepted {
            world.alertmanagers[1].started_at = None;
        }
        world.push(vec![event(&world, "a")]);
        world.alertmanagers[1].started_at = None;
        world.run(8);
        restart_one(&mut world, 1);
        world.run(9);
        assert_eq!(notified(&world), ["a", "-a", "a"], "accepted: {has_accepted}");
    }
}

#[test]
fn an_entry_that_restarts_gets_an_event_again_and_another_does_not() {
    let mut world = world(false, 1);
    world.add_entry(&definition());
    world.push(vec![event(&world, "a")]);
    world.wait(10);
    restart_one(&mut world, 1);
    world.run(1);
    assert_eq!([copies(&world, 0, "a"), copies(&world, 1, "a")], [1, 2]);
}

#[test]
fn a_new_entry_that_is_down_gets_a_firing_event_later() {
    let mut world = world(false, 1);
    world.push(vec![event(&world, "a")]);
    world.run(1);
    world.add_entry(&definition());
    world.alertmanagers[1].started_at = None;
    world.run(8);
    restart_one(&mut world, 1);
    world.run(9);
    assert_eq!(notified(&world), ["a", "-a", "a"]);
}

/// It would time out later there, and reopen the incident.
#[test]
fn a_replica_gets_no_late_copy_of_an_event_that_its_peer_has() {
    for outage in [0, 7 * MINUTE] {
        let mut world = world(false, 2);
        world.kill_alertmanagers();
        world.push(vec![event(&world, "a")]);
        world.wait(outage + 5);
        restart_one(&mut world, 0);
        world.wait(2 * MINUTE);
        restart_one(&mut world, 1);
        world.wait(8 * MINUTE);
        let firings = [0, 1].map(|index| {
            let all = world.alertmanagers[index].accepted.iter().flat_map(|it| &it.2);
            all.filter(|alert| alert.timeout).count()
        });
        assert_eq!(firings, [1, 0], "after {outage}s");
    }
}

#[test]
fn a_replica_that_is_discovered_during_an_outage_gets_the_event() {
    let mut world = in_outage(2);
    let (all, now) = (world.destinations(), world.now());
    world.discover(&all[..1]);
    world.run(8);
    world.alertmanagers[1].restart(now);
    world.discover(&all);
    world.run(10);
    assert_eq!(notified(&world), ["a"]);
}

#[test]
fn an_event_goes_to_the_peer_when_the_only_replica_that_has_it_is_removed() {
    let mut world = world(false, 2);
    world.push(vec![event(&world, "a")]);
    world.wait(5);
    restart_one(&mut world, 1);
    world.wait(5);
    world.alertmanagers[0].started_at = None;
    world.discover(&world.destinations()[1..]);
    world.run(3);
    assert_eq!(notified(&world), ["a"]);
}

#[test]
fn a_repeat_extends_the_time_for_which_an_event_is_pending() {
    let mut world = world(false, 1);
    world.silence("a", 6 * MINUTE);
    for minute in [0, 4] {
        world.run(minute);
        world.push(vec![event(&world, "a")]);
    }
    world.run(7);
    restart(&mut world);
    world.run(8);
    assert_eq!(notified(&world), ["a"]);
}

#[test]
fn an_event_that_has_had_its_timeout_is_not_sent_again() {
    let mut world = world(false, 2);
    world.push(vec![event(&world, "a")]);
    world.alertmanagers[1].broken.insert(Link::Push);
    world.run(7);
    world.kill_sidecar();
    world.repair_links();
    restart(&mut world);
    world.run(9);
    assert_eq!(notified(&world), ["a", "-a"]);
}

#[test]
fn an_event_that_times_out_in_a_frozen_alertmanager_is_sent_again() {
    let mut world = world(false, 1);
    world.push(vec![event(&world, "a")]);
    world.cut_off();
    world.alertmanagers[0].is_frozen = true;
    world.run(7);
    world.repair_links();
    world.alertmanagers[0].thaw(secs(7 * MINUTE));
    world.run(9);
    assert_eq!(notified(&world), ["a"]);
}

#[test]
fn an_event_is_not_sent_again_if_contact_returns_before_its_timeout() {
    let mut world = world(false, 1);
    world.push(vec![event(&world, "a")]);
    world.cut_off();
    world.run(2);
    world.repair_links();
    world.run(4);
    assert_eq!(copies(&world, 0, "a"), 1);
}

#[test]
fn late_events_reach_their_group_before_an_old_alert_flushes_it() {
    let mut world = world(false, 1);
    world.reload(&upstream());
    world.kill_alertmanagers();
    let started = Alert { starts_at: world.now() - secs(5), ..event(&world, "b") };
    world.push(vec![with_link(&world, "a", DAY), started, event(&world, "c")]);
    world.run(2);
    restart(&mut world);
    world.run(3);
    assert_eq!(notified(&world), ["a b c"]);
}

#[test]
fn a_full_store_evicts_a_resolved_alert_rather_than_a_pending_event() {
    let mut world = in_outage(1);
    world.sidecar.engine.limits.max_alerts = 2;
    restart(&mut world);
    world.wait(5);
    world.push(vec![resolve(&world, "other")]);
    world.wait(5);
    world.push(vec![event(&world, "b")]);
    restart(&mut world);
    world.run(8);
    assert_eq!(notified(&world), ["a", "b"]);
}

#[test]
fn a_push_during_a_request_is_sent_after_it() {
    // The validities of the pushes, where 0 is a resolve.
    for (validities, expected) in [([DAY, 0], &[][..]), ([0, DAY], &["a"]), ([10, DAY], &["a"])] {
        let mut world = world(false, 1);
        world.alertmanagers[0].conditions[0] = Some(Condition::Slow);
        for validity in validities {
            world.advance(secs(1));
            world.push(vec![with_link(&world, "a", validity)]);
        }
        world.run(1);
        assert_eq!(notified(&world), expected, "{validities:?}");
    }
}

#[test]
fn a_failure_during_the_request_for_its_resolve_survives_an_outage_and_a_crash() {
    let mut world = world(false, 1);
    // A young Alertmanager would not be sent this resolve.
    world.wait(3 * MINUTE);
    world.alertmanagers[0].conditions[0] = Some(Condition::Slow);
    for validity in [0, DAY] {
        world.advance(secs(1));
        world.push(vec![with_link(&world, "a", validity)]);
    }

    // The Alertmanager keeps running, so no refill makes up for a forgotten firing.
    world.cut_off();
    world.wait(MINUTE);
    assert_eq!(copies(&world, 0, "a"), 1, "only the resolve has arrived");

    world.kill_sidecar();
    world.repair_links();
    world.wait(2 * MINUTE);
    assert_eq!(notified(&world), ["a"]);
}

#[test]
fn a_full_store_gives_up_an_event_that_has_timed_out_for_a_new_one() {
    let mut world = in_outage(1);
    world.sidecar.engine.limits.max_alerts = 1;
    world.push(vec![event(&world, "b")]);
    assert_eq!(world.sidecar.engine.take_unnoticed().unwrap().count, 1);
    restart(&mut world);
    world.run(8);
    assert_eq!(notified(&world), ["b"]);
}

#[test]
fn a_rejected_event_is_not_retried() {
    let mut world = world(false, 1);
    world.alertmanagers[0].rejects.insert("a", 400);
    world.push(vec![event(&world, "a")]);
    world.run(7);
    world.alertmanagers[0].rejects.clear();
    restart(&mut world);
    world.run(8);
    assert_eq!(notified(&world), NOTHING);
}

#[test]
fn a_slow_replica_gets_a_repeat_that_its_peer_already_has() {
    let mut world = world(false, 2);
    world.alertmanagers[1].conditions[0] = Some(Condition::Slow);
    for _ in 0..2 {
        world.advance(secs(1));
        world.push(vec![event(&world, "a")]);
    }
    world.run(1);
    assert_eq!(copies(&world, 1, "a"), 2);
}

/// By then their start is older than `group_wait`, so the first would flush the group alone.
#[test]
fn events_page_together_after_a_restart_of_seconds() {
    for is_accepted in [true, false] {
        let mut world = world(false, 1);
        world.reload(&upstream());
        world.wait(35);
        if !is_accepted {
            world.kill_alertmanagers();
        }
        let starts_at = world.now() - secs(29);
        world.push(["a", "b"].map(|name| Alert { starts_at, ..event(&world, name) }).into());
        world.advance(secs(2));
        world.restart_alertmanagers();
        world.push(vec![event(&world, "c")]);
        world.run(2);
        assert_eq!(notified(&world), ["a b c"], "accepted: {is_accepted}");
    }
}
