//! Alerts that their rule engine stops resending.

use super::*;
use crate::engine::tests::sim::{matcher, receiver};
use crate::engine::tests::world::alert;
use crate::engine::{DeliveryInput, DirectPath, InhibitRuleDefinition, RouteDefinition};

const PROMETHEUS: &str = "http://prometheus:9090/graph";
const HOUR: u64 = 60 * MINUTE;

/// A sidecar whose Alertmanager is unreachable from the start.
fn cut_off(grace_minutes: u64) -> World {
    let mut world = site(1);
    world.flags.alerts.timeout_grace = Some(secs(grace_minutes * MINUTE));
    world.start();
    world.cut_off();
    world
}

/// The Alertmanager times the alert out at 19m, and may send its resolve 5m later.
#[test]
fn the_reminder_waits_for_the_timeout_grace() {
    let mut world = cut_off(15);
    world.fire("a");
    world.run(60);
    assert_eq!(world.pages(), ["2:00 a", "27:00 a"]);
}

/// Pushes alerts once a minute until `minute`, valid for 4m. `-a` is resolved.
fn push_until(world: &mut World, url: &str, names: &[&str], minute: u64) {
    while world.elapsed() < minute * MINUTE {
        let now = world.sidecar.now;
        let pushed = |name: &&str| match name.strip_prefix('-') {
            Some(name) => alert(name, url, (START, now), now),
            None => alert(name, url, (START, now + secs(4 * MINUTE)), now),
        };
        world.push(names.iter().map(pushed).collect());
        world.run_to_second(world.elapsed() + MINUTE);
    }
}

/// Repeats at every flush, so that a repeat of a held alert would show. `a` inhibits `target`, and
/// `RuleEngineSilent` goes to a receiver without integrations.
fn definition() -> PlanDefinition {
    let mut plan = upstream();
    plan.routes[0].repeat_interval = Some(secs(4 * MINUTE));
    plan.receivers.push(receiver("null", &[]));
    plan.routes.push(RouteDefinition {
        matchers: vec![matcher("alertname=RuleEngineSilent")],
        receiver: Some("null".into()),
        ..RouteDefinition::default()
    });
    plan.inhibit_rules.push(InhibitRuleDefinition {
        source_matchers: vec![matcher("name=a")],
        target_matchers: vec![matcher("name=target")],
        name: String::new(),
        equal: Vec::new(),
    });
    plan
}

/// `a` has an open incident and times out at 18m, which is now. The next flush is at 22m.
fn timed_out(url: &str) -> World {
    let mut world = cut_off(0);
    world.backup = definition();
    world.start();
    push_until(&mut world, url, &["a"], 15);
    world.run(18);
    assert_eq!(world.pages(), ["2:00 a", "7:00 a", "12:00 a", "17:00 a"]);
    world
}

#[test]
fn a_timeout_is_resolved_after_a_day_without_repeats() {
    let mut world = timed_out(PROMETHEUS);
    world.sidecar.advance(secs(24 * HOUR - 5));
    assert_eq!(world.pages(), [""; 0]);
    world.sidecar.advance(secs(HOUR));
    assert_eq!(world.pages(), ["1462:00 -a"]);
}

#[test]
#[ignore = "slow"]
fn a_timeout_is_resolved_once_its_rule_engine_has_pushed_for_three_validities() {
    let mut world = timed_out(PROMETHEUS);
    push_until(&mut world, "http://other:9090/graph", &["-b"], 40);
    // A pause of more than the validity restarts the count.
    push_until(&mut world, PROMETHEUS, &["-b"], 51);
    world.run(55);
    push_until(&mut world, PROMETHEUS, &["-b"], 67);
    assert_eq!(world.pages(), [""; 0]);
    push_until(&mut world, PROMETHEUS, &["-b"], 68);
    world.run_to_second(2 * HOUR);
    assert_eq!(world.pages(), ["72:00 -a"]);
}

#[test]
fn pushes_confirm_no_timeout_of_the_polled_rule_engine() {
    let mut world = timed_out(PROMETHEUS);
    let sender = Some("http://prometheus:9090".into());
    let path = Box::new(DirectPath { sender, ..DirectPath::default() });
    world.sidecar.handle(Input::Delivery(DeliveryInput::DirectPath(path)));

    let count = |world: &World| world.sidecar.engine.left_out_by_polled(world.now()).count();
    push_until(&mut world, PROMETHEUS, &["-b"], 25);
    assert_eq!(count(&world), 0);
    push_until(&mut world, PROMETHEUS, &["-b"], 33);
    assert_eq!(world.pages(), [""; 0]);
    assert_eq!(count(&world), 1);
}

#[test]
fn a_second_and_shorter_outage_of_the_rule_engine_restarts_the_count() {
    let mut world = timed_out(PROMETHEUS);
    world.run(24);
    push_until(&mut world, PROMETHEUS, &["-b"], 28);
    world.run(36);
    push_until(&mut world, PROMETHEUS, &["-b"], 53);
    assert_eq!(world.pages(), ["52:00 -a"]);
}

#[test]
#[ignore = "slow"]
fn the_daemon_can_confirm_a_timeout_unless_the_alert_is_valid() {
    let confirm = |world: &mut World| {
        let ids = world.sidecar.engine.alerts().iter().map(|stored| stored.id).collect();
        world.sidecar.handle(Input::Delivery(DeliveryInput::TimeoutsConfirmed(ids)));
    };
    let mut world = timed_out(PROMETHEUS);
    push_until(&mut world, PROMETHEUS, &["a"], 19);
    confirm(&mut world);
    world.run_to_second(HOUR);
    assert!(world.pages().iter().all(|sent| sent.ends_with("a")));
    confirm(&mut world);
    world.restart_sidecar(0);
    world.run_to_second(2 * HOUR);
    assert!(world.pages()[0].ends_with(" -a"));
}

#[test]
#[ignore = "slow"]
fn the_hold_and_the_count_survive_restarts() {
    let mut world = timed_out(PROMETHEUS);
    world.restart_sidecar(0);
    world.run_to_second(HOUR);
    push_until(&mut world, PROMETHEUS, &["-b"], 70);
    world.restart_sidecar(0);
    assert_eq!(world.pages(), [""; 0]);
    push_until(&mut world, PROMETHEUS, &["-b"], 73);
    world.restart_sidecar(0);
    world.run_to_second(2 * HOUR);
    assert_eq!(world.pages(), ["92:00 -a"]);
}

#[test]
#[ignore = "slow"]
fn an_explicit_resolve_or_a_missing_generator_url_holds_nothing() {
    let mut world = timed_out(PROMETHEUS);
    world.run(30);
    push_until(&mut world, PROMETHEUS, &["-a"], 33);
    assert_eq!(world.pages(), ["32:00 -a"]);
    let mut world = timed_out("");
    world.run_to_second(HOUR);
    assert_eq!(world.pages(), ["22:00 -a"]);
}

#[test]
#[ignore = "slow"]
fn a_held_alert_inhibits_nothing_and_outlasts_the_others_in_its_group() {
    let mut world = timed_out(PROMETHEUS);
    push_until(&mut world, "http://other:9090/graph", &["target"], 24);
    push_until(&mut world, "http://other:9090/graph", &["-target"], 40);
    assert_eq!(world.pages(), ["22:00 a target", "27:00 a -target"]);
}

#[test]
#[ignore = "slow"]
fn a_reload_does_not_resolve_a_held_alert() {
    let mut world = timed_out(PROMETHEUS);
    world.sidecar.name = "renamed".into();
    world.start();
    world.run_to_second(HOUR);
    assert_eq!(world.pages(), [""; 0]);
    push_until(&mut world, PROMETHEUS, &["-b"], 80);
    assert_eq!(keys(&world), [r#"{}:{tocsin="fallback:eu"}"#]);
    assert!(world.pages()[0].ends_with(" -a"));
}

#[test]
fn a_restart_does_not_keep_an_events_incident_open() {
    for restarts in [false, true] {
        let mut world = cut_off(0);
        let now = world.now();
        world.push(vec![alert("a", "", (now, now + secs(6 * MINUTE)), now)]);
        world.run(4);
        if restarts {
            world.restart_sidecar(MINUTE);
        }
        world.run(13);
        assert_eq!(world.pages(), ["2:00 a", "7:00 -a"], "{restarts}");
    }
}
