//! Alerts that their rule engine stops resending.

use super::{MINUTE, START, Site, fallback_plan, secs, site};
use crate::engine::tests::sim::{labels, matcher, receiver};
use crate::engine::{DeliveryEvent, Event, InhibitRuleDefinition, PlanDefinition, RouteDefinition};
use crate::model::Alert;

const PROMETHEUS: &str = "http://prometheus:9090/graph";
const HOUR: u64 = 60 * MINUTE;

/// A sidecar whose Alertmanager is unreachable from the start.
fn cut_off(grace_minutes: u64) -> Site {
    let mut site = site();
    site.sim.engine.limits.timeout_grace = secs(grace_minutes * MINUTE);
    site.links[0].is_up = false;
    site
}

/// The Alertmanager times the alert out at 19m, and may send its resolve 5m later.
#[test]
fn the_reminder_waits_for_the_timeout_grace() {
    let mut site = cut_off(15);
    site.fire("a");
    site.run(60 * MINUTE);
    assert_eq!(site.sent(), ["2:00 +a", "27:00 +a"]);
}

/// Pushes alerts once a minute until `minute`, valid for 4m. `-a` is resolved.
fn push_until(site: &mut Site, url: &str, names: &[&str], minute: u64) {
    while site.elapsed() < minute * MINUTE {
        let now = site.sim.now;
        let alert = |name: &&str| Alert {
            labels: labels(&[("name", name.trim_start_matches('-'))]),
            annotations: labels(&[]),
            starts_at: START,
            ends_at: if name.starts_with('-') { now } else { now + secs(4 * MINUTE) },
            updated_at: now,
            generator_url: url.into(),
            timeout: false,
        };
        site.sim.handle(Event::Alerts { alerts: names.iter().map(alert).collect(), path: None });
        site.run(site.elapsed() + MINUTE);
    }
}

/// Repeats at every flush, so that a repeat of a held alert would show. `a` inhibits `target`, and
/// `RuleEngineSilent` goes to a receiver without integrations.
fn definition(name: &str) -> PlanDefinition {
    let mut plan = fallback_plan(name);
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
fn timed_out(url: &str) -> Site {
    let mut site = cut_off(0);
    site.sim.apply(definition("eu"));
    push_until(&mut site, url, &["a"], 15);
    site.run(18 * MINUTE);
    assert_eq!(site.sent(), ["2:00 +a", "7:00 +a", "12:00 +a", "17:00 +a"]);
    site
}

#[test]
fn a_timeout_is_resolved_after_a_day_without_repeats() {
    let mut site = timed_out(PROMETHEUS);
    site.sim.advance(secs(24 * HOUR - 5));
    assert_eq!(site.sent(), [""; 0]);
    site.sim.advance(secs(HOUR));
    assert_eq!(site.sent(), ["1462:00 -a"]);
}

#[test]
fn a_timeout_is_resolved_once_its_rule_engine_has_pushed_for_three_validities() {
    let mut site = timed_out(PROMETHEUS);
    push_until(&mut site, "http://other:9090/graph", &["-b"], 40);
    // A pause of more than the validity restarts the count.
    push_until(&mut site, PROMETHEUS, &["-b"], 51);
    site.run(55 * MINUTE);
    push_until(&mut site, PROMETHEUS, &["-b"], 67);
    assert_eq!(site.sent(), [""; 0]);
    push_until(&mut site, PROMETHEUS, &["-b"], 68);
    site.run(2 * HOUR);
    assert_eq!(site.sent(), ["72:00 -a"]);
}

#[test]
fn the_daemon_can_confirm_a_timeout_unless_the_alert_is_valid() {
    let confirm = |site: &mut Site| {
        let ids = site.sim.engine.alerts().iter().map(|stored| stored.id).collect();
        site.sim.handle(Event::Delivery(DeliveryEvent::TimeoutsConfirmed(ids)));
    };
    let mut site = timed_out(PROMETHEUS);
    push_until(&mut site, PROMETHEUS, &["a"], 19);
    confirm(&mut site);
    site.run(HOUR);
    assert!(site.sent().iter().all(|sent| sent.ends_with("+a")));
    confirm(&mut site);
    site.restart(0);
    site.run(2 * HOUR);
    assert!(site.sent()[0].ends_with(" -a"));
}

#[test]
fn the_hold_and_the_count_survive_restarts() {
    let mut site = timed_out(PROMETHEUS);
    site.restart(0);
    site.run(HOUR);
    push_until(&mut site, PROMETHEUS, &["-b"], 70);
    site.restart(0);
    assert_eq!(site.sent(), [""; 0]);
    push_until(&mut site, PROMETHEUS, &["-b"], 73);
    site.restart(0);
    site.run(2 * HOUR);
    assert_eq!(site.sent(), ["92:00 -a"]);
}

#[test]
fn an_explicit_resolve_or_a_missing_generator_url_holds_nothing() {
    let mut site = timed_out(PROMETHEUS);
    site.run(30 * MINUTE);
    push_until(&mut site, PROMETHEUS, &["-a"], 33);
    assert_eq!(site.sent(), ["32:00 -a"]);
    let mut site = timed_out("");
    site.run(HOUR);
    assert_eq!(site.sent(), ["22:00 -a"]);
}

#[test]
fn a_held_alert_inhibits_nothing_and_outlasts_the_others_in_its_group() {
    let mut site = timed_out(PROMETHEUS);
    push_until(&mut site, "http://other:9090/graph", &["target"], 24);
    push_until(&mut site, "http://other:9090/graph", &["-target"], 40);
    assert_eq!(site.sent(), ["22:00 +a +target", "27:00 +a -target"]);
}

#[test]
fn a_reload_does_not_resolve_a_held_alert() {
    let mut site = timed_out(PROMETHEUS);
    site.sim.apply(definition("renamed"));
    site.run(HOUR);
    assert_eq!(site.sent(), [""; 0]);
    push_until(&mut site, PROMETHEUS, &["-b"], 80);
    assert_eq!(site.keys(), [r#"{}:{tocsin="fallback:eu"}"#]);
    assert!(site.sent()[0].ends_with(" -a"));
}
