//! An event's resolve closes its own incident, and no other.

use std::time::Duration;

use super::site::DAY;
use super::site::{copies, ending, notified, resolve, restart, with_link, world};
use crate::engine::tests::sim::secs;
use crate::engine::tests::world::{MINUTE, NOTHING, World, upstream};
use crate::model::Timestamp;

/// Prometheus bypasses tocsin. Its alert `db` has paged in the only group, and so have these jobs.
/// Late delivery is off, because it would hold their resolves for longer than the gate does.
fn shared_incident(jobs: &[&str]) -> World {
    let mut world = world(false, 1);
    world.sidecar.engine.limits.late_max_age = Duration::ZERO;
    world.kill_sidecar();
    world.reload(&upstream());
    world.fire_elsewhere("db");
    world.push(jobs.iter().map(|name| with_link(&world, name, DAY)).collect());
    world.run(1);
    world.elsewhere.clear();
    world
}

/// Prometheus resends as late as the promise allows.
fn resend_late(world: &mut World) {
    world.wait(2 * MINUTE + 25);
    world.fire_elsewhere("db");
    world.wait(6 * MINUTE);
}

#[test]
fn the_success_of_a_job_that_never_failed_is_not_repeated() {
    let mut world = shared_incident(&[]);
    world.push(vec![resolve(&world, "job")]);
    world.run(2);
    restart(&mut world);
    resend_late(&mut world);
    assert_eq!(notified(&world), ["db"]);
    assert_eq!(copies(&world, 0, "job"), 1);
}

#[test]
fn a_resolve_from_before_a_restart_waits_for_prometheus_even_if_tocsin_crashes() {
    for (is_accepted, crashes) in [(true, false), (false, false), (true, true), (false, true)] {
        let mut world = shared_incident(&["job"]);
        if !is_accepted {
            world.kill_alertmanagers();
        }
        world.push(vec![resolve(&world, "job")]);
        world.run(2);
        restart(&mut world);
        if crashes {
            world.kill_sidecar();
        }
        resend_late(&mut world);
        assert_eq!(notified(&world), ["db job", "db -job"], "{is_accepted} {crashes}");
    }
}

#[test]
fn a_second_restart_renews_the_wait_for_prometheus() {
    let mut world = shared_incident(&["job"]);
    world.push(vec![resolve(&world, "job")]);
    for minute in [2, 4] {
        world.run(minute);
        restart(&mut world);
    }
    resend_late(&mut world);
    assert_eq!(notified(&world), ["db job", "db -job"]);
}

#[test]
fn a_success_after_a_restart_lets_the_next_failure_page() {
    let mut world = world(false, 1);
    world.push(vec![with_link(&world, "job", MINUTE)]);
    world.run(2);
    restart(&mut world);
    world.wait(10);
    world.push(vec![resolve(&world, "job")]);
    world.run(3);
    world.push(vec![with_link(&world, "job", DAY)]);
    world.run(4);
    assert_eq!(notified(&world), ["job", "-job", "job"]);
}

#[test]
fn an_inhibitor_that_ends_after_a_restart_mutes_no_later_event() {
    let mut world = world(false, 1);
    world.push(vec![with_link(&world, "Maintenance", DAY)]);
    world.run(1);
    restart(&mut world);
    world.wait(10);
    world.push(vec![resolve(&world, "Maintenance"), with_link(&world, "a", MINUTE)]);
    world.run(2);
    assert_eq!(notified(&world), ["Maintenance", "a"]);
}

#[test]
fn a_failure_that_ends_within_group_wait_after_a_restart_pages_no_one() {
    let mut world = world(false, 1);
    world.run(1);
    restart(&mut world);
    for _ in 0..2 {
        world.push(vec![with_link(&world, "a", DAY)]);
        world.wait(5);
        world.push(vec![resolve(&world, "a")]);
        world.wait(5);
    }
    world.run(5);
    assert_eq!(notified(&world), NOTHING);
}

#[test]
fn a_restarted_replica_does_not_reopen_what_its_peer_closes() {
    let mut world = world(false, 2);
    world.push(vec![ending(&world, "a", world.now() + secs(DAY))]);
    world.run_to_second(5 * MINUTE + 10);
    let now = world.now();
    world.alertmanagers[1].restart(now);
    world.reconnect();
    world.wait(10);
    world.push(vec![resolve(&world, "a")]);
    world.run(12);
    assert_eq!(notified(&world), ["a", "-a"]);
}

#[test]
fn a_resolve_from_a_clock_that_is_ahead_ends_an_event_with_only_an_end() {
    let mut world = world(false, 1);
    world.push(vec![ending(&world, "a", world.now() + secs(DAY))]);
    world.run(1);
    world.push(vec![ending(&world, "a", world.now() + Duration::from_millis(500))]);
    world.run(6);
    assert_eq!(notified(&world), ["a", "-a"]);
}

#[test]
fn a_resolve_with_a_fixed_date_outlasts_an_outage_or_a_restart() {
    for is_outage in [true, false] {
        let mut world = world(false, 1);
        world.push(vec![with_link(&world, "a", DAY)]);
        world.run(1);
        if is_outage {
            world.cut_off();
        }
        world.push(vec![ending(&world, "a", Timestamp::from_unix(946_684_800, 0))]);
        world.run(4);
        if is_outage {
            world.repair_links();
        } else {
            restart(&mut world);
        }
        world.run(12);
        assert_eq!(notified(&world), ["a", "-a"], "outage: {is_outage}");
    }
}

#[test]
fn an_alertmanager_whose_clock_is_ahead_does_not_prolong_the_wait() {
    let mut world = shared_incident(&["job"]);
    world.push(vec![resolve(&world, "job")]);
    world.run(2);
    world.restart_alertmanagers();
    world.alertmanagers[0].started_at = Some(world.now() + secs(DAY));
    world.reconnect();
    resend_late(&mut world);
    assert_eq!(notified(&world), ["db job", "db -job"]);
}

#[test]
fn a_resolve_is_resent_after_a_restart_until_it_has_been_saved() {
    // It is also renewed once, after its flush.
    for (minute, repeats) in [(4, 1), (10, 2), (30, 1)] {
        let mut world = shared_incident(&["job"]);
        world.push(vec![resolve(&world, "job")]);
        world.run(minute);
        restart(&mut world);
        world.wait(3 * MINUTE);
        assert_eq!(copies(&world, 0, "job"), 2 + repeats, "at {minute}m");
    }
}
