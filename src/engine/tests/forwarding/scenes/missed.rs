//! Which firings are delivered late, in every setup. No exemption applies to these.

use std::ops::Range;

use super::site::{notified, world};
use super::trials::{RULE, assert_harmless, fault, forwarder, job, source};
use crate::engine::tests::forwarding::search::run::play;
use crate::engine::tests::forwarding::search::script::{Script, Source};
use crate::engine::tests::forwarding::search::setup::{Own, Recipe, Setup};
use crate::engine::tests::sim::secs;
use crate::engine::tests::simulation::notifier::Downtime;
use crate::engine::tests::world::Disturbance::{Freeze, Link, Outage, RejectedPushes, Tocsin};
use crate::engine::tests::world::{
    Condition, Listener, MINUTE, Order, Pusher, Response, World, alert,
};

const LINK: &str = "http://prometheus/graph?g0.expr=up";

fn rule(firing: Range<u64>) -> Source {
    source("rule", RULE, firing)
}

fn with_backup(recipe: Recipe) -> Setup {
    Setup { own: Own::Backup, ..forwarder(recipe) }
}

#[test]
fn a_backup_or_polling_does_not_turn_late_delivery_off() {
    let (sources, outage) = ([job(300..345), rule(300..345)], [fault(Outage, 285..400)]);
    for setup in [with_backup(Recipe::Socket), forwarder(Recipe::Beside)] {
        assert_harmless(setup, &sources, &outage);
    }
}

#[test]
fn nor_does_a_restart_of_tocsin_while_requests_hang() {
    let faults = [fault(Freeze(Order::AsSent), 285..450), fault(Tocsin(Downtime::Kill), 350..355)];
    assert_harmless(with_backup(Recipe::Beside), &[rule(300..345)], &faults);
}

#[test]
fn a_firing_that_only_its_resolve_shows_is_late_whatever_hid_it() {
    let down = |period| fault(Tocsin(Downtime::Stop), period);
    let sources = [source("before", RULE, 10..100), rule(300..345)];
    for (setup, faults) in [
        (with_backup(Recipe::Socket), vec![down(285..360)]),
        (forwarder(Recipe::Socket), vec![down(285..360), down(365..370)]),
        (forwarder(Recipe::PolledOnlyPath), vec![fault(RejectedPushes, 285..360)]),
    ] {
        assert_harmless(setup, &sources, &faults);
    }
}

#[test]
fn a_firing_that_prometheus_has_delivered_is_not_repeated_after_a_lockout() {
    for (firing, lockout) in [(300..345, 285..600), (300..345, 285..350), (300..400, 285..360)] {
        let lockout = vec![fault(Link(Condition::Blocked(Response::Refused)), lockout)];
        let script = Script::with_ending(forwarder(Recipe::Beside), vec![rule(firing)], lockout);
        let (_, world) = play(&script);
        let mut forwarded = world.alertmanagers[0].accepted.iter().flat_map(|(.., all)| all);
        assert!(!forwarded.any(|it| it.is_marked_late()), "{script}");
    }
}

/// Pushes over the socket. The times are in seconds before the present.
fn push_resolve(world: &mut World, name: &str, began: u64, ended: u64) {
    let now = world.now();
    let resolve = alert(name, LINK, (now - secs(began), now - secs(ended)), now);
    world.sidecar.receive(vec![resolve], (Pusher::RuleEngine, Listener::Socket), now);
    world.forward();
}

#[test]
fn a_firing_is_not_late_if_it_had_another_path_or_has_left_the_store() {
    let mut world = world(false, 1);
    world.run(10);
    push_resolve(&mut world, "earlier", 200, 100);
    world.run(15);
    assert_eq!(notified(&world), [""; 0]);

    push_resolve(&mut world, "missed", 200, 100);
    world.run(60);
    assert!(world.sidecar.engine.alerts().is_empty());
    push_resolve(&mut world, "missed", 45 * MINUTE + 200, 45 * MINUTE + 100);
    world.run(70);
    assert_eq!(notified(&world), ["missed", "-missed"]);
}
