//! What Alertmanager forgets in a restart, a crash or a reload. No exemption applies to these.

use super::site::{copies, definition, resolve, restart, with_link, world};
use super::trials::{RULE, assert_harmless, fault, forwarder, job, source};
use crate::engine::tests::forwarding::search::script::{Grouping, Kind, LASTING, Source};
use crate::engine::tests::forwarding::search::setup::{Own, Recipe, Setup};
use crate::engine::tests::sim::{RULE_LINK, secs};
use crate::engine::tests::world::Disturbance::{Crash, Outage, QuickRestart, Reload};
use crate::engine::tests::world::{Link, MINUTE, World, alert};
use crate::model::GroupBy;

fn direct_sender() -> Source {
    Source::new("direct", "shared", Kind::Bypass, 10..LASTING)
}

#[test]
fn a_stored_resolve_does_not_close_another_senders_incident() {
    let ended = Source::new("ended", "shared", RULE, 10..300);
    assert_harmless(
        forwarder(Recipe::Socket),
        &[direct_sender(), ended],
        &[fault(Outage, 290..1290)],
    );
}

#[test]
fn nor_does_a_healthy_jobs_success() {
    let sources = [Source { has_healthy_job: true, ..direct_sender() }];
    assert_harmless(
        Setup::new(Recipe::Port, Own::NoOne, 1),
        &sources,
        &[fault(QuickRestart, 440..440)],
    );
}

#[test]
fn a_route_may_hide_that_it_is_one_group() {
    let pooled = |name, firing| Source {
        grouping: Grouping::Pooled,
        ..Source::new(name, "shared", RULE, firing)
    };
    let sources = [pooled("standing", 10..LASTING), pooled("ended", 10..325)];
    assert_harmless(forwarder(Recipe::Port), &sources, &[fault(QuickRestart, 320..320)]);
}

#[test]
fn a_resolve_does_not_wait_if_no_other_alert_can_share_its_group() {
    let (mut world, mut alone) = (world(false, 1), definition());
    alone.routes[0].group_by = Some(GroupBy::All);
    world.reload(&alone);
    world.push(vec![with_link(&world, "job", 60 * MINUTE)]);
    world.run(7);

    world.kill_alertmanagers();
    world.push(vec![resolve(&world, "job")]);
    world.wait(5);
    restart(&mut world);
    world.wait(5);
    assert_eq!(copies(&world, 0, "job"), 2);
}

#[test]
fn an_old_log_does_not_swallow_the_next_page() {
    let setup = Setup { maintenance_at: 100, ..forwarder(Recipe::Socket) };
    // The job fails again long after the crash, just after it, or during the outage.
    for again in [None, Some(625), Some(605)] {
        let mut job = job(60..150);
        job.firings.extend(again.map(|at| at..at + 3 * MINUTE));
        assert_harmless(setup, &[job], &[fault(Crash, 600..620)]);
    }
}

#[test]
fn a_resolve_that_was_never_flushed_does_not_interrupt_the_next_firing() {
    let mut job = job(60..210);
    job.firings.push(235..LASTING);
    assert_harmless(forwarder(Recipe::Socket), &[job], &[fault(Outage, 215..300)]);
}

#[test]
fn a_reload_does_not_lose_a_collected_resolve() {
    let setup = Setup { maintenance_at: 145, ..forwarder(Recipe::Socket) };
    assert_harmless(setup, &[job(60..140)], &[fault(Reload, 150..150)]);
}

#[test]
fn a_late_page_outlasts_a_long_start_delay_or_one_that_the_gauge_hides() {
    for (start_delay, hides_start_delay) in [(400, false), (100, true)] {
        let setup = Setup { start_delay, hides_start_delay, ..forwarder(Recipe::Socket) };
        assert_harmless(setup, &[source("rule", RULE, 620..665)], &[fault(Outage, 600..700)]);
    }
}

#[test]
fn resent_resolves_share_a_status() {
    let mut world = world(false, 1);
    world.run(5);
    let (starts_at, ends_at) = (world.now() - secs(MINUTE), world.now());
    for _ in 0..30 {
        world.push(vec![alert("rule", RULE_LINK, (starts_at, ends_at), world.now())]);
        world.advance(secs(1));
    }
    world.advance(secs(10));
    assert_eq!(copies(&world, 0, "rule"), 4, "at once, and then every 10s");
}

/// A flush between two replicas' copies would resolve the incident at one, and reopen it at the other.
#[test]
fn the_replicas_get_a_resolve_together_however_their_reads_have_drifted() {
    let mut world = world(false, 2);
    world.run(5);
    let push_resolve = |world: &mut World, name: &str| {
        let now = world.now();
        world.push(vec![alert(name, RULE_LINK, (now - secs(MINUTE), now), now)]);
    };

    world.alertmanagers[1].broken.insert(Link::Push);
    push_resolve(&mut world, "first");
    world.advance(secs(2));
    world.alertmanagers[1].broken.clear();
    world.advance(secs(9));
    assert_eq!([0, 1].map(|index| copies(&world, index, "first")), [1, 1]);

    push_resolve(&mut world, "second");
    for _ in 0..11 {
        assert_eq!(copies(&world, 0, "second"), copies(&world, 1, "second"));
        world.advance(secs(1));
    }
    assert_eq!(copies(&world, 1, "second"), 1);
}
