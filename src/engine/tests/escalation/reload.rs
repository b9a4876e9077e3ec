//! Changes to the rules, routes and receivers while clocks run.

use super::*;
use crate::engine::Plan;

/// What `lead` gets if `a` fires until 42:00 and `change` is loaded at `at`.
fn lead_after(at: &str, change: impl FnOnce(&mut PlanDefinition)) -> Vec<String> {
    let mut changed = definition();
    change(&mut changed);
    let mut world = World::new(definition());
    world.at(at).peers[0].apply(changed);
    world.at("42:00").resolve("a");
    world.sent_to("lead", "90:00")
}

#[test]
fn running_clocks_and_open_escalations_stay() {
    for at in ["8:00", "18:00"] {
        let sent = lead_after(at, |definition| {
            definition.escalations.reverse();
            definition.escalations[0].line = 9;
            let other =
                RouteDefinition { matchers: vec![matcher("name=x")], ..RouteDefinition::default() };
            definition.routes.push(other);
        });
        assert_eq!(sent, ["15:30 lead a", "45:30 lead -a"]);
    }
}

#[test]
fn a_new_after_applies_to_running_clocks_and_opens_no_second_incident() {
    let with_after =
        |at, after| lead_after(at, |definition| definition.escalations[1].after = secs(after));
    assert_eq!(with_after("8:00", 540), ["9:30 lead a", "44:30 lead -a"]);
    assert_eq!(with_after("8:00", 60), ["8:00 lead a", "43:00 lead -a"]);
    assert_eq!(with_after("18:00", 60), ["15:30 lead a", "45:30 lead -a"]);
}

#[test]
fn a_regrouped_alert_starts_a_new_clock_and_both_incidents_are_resolved() {
    let sent =
        lead_after("18:00", |definition| definition.routes[0].group_by = root(&["name"]).group_by);
    assert_eq!(sent, ["15:30 lead a", "33:00 lead a", "43:00 lead -a", "47:00 lead -a"]);
}

#[test]
fn a_new_integration_gets_time_to_deliver() {
    for (answer, expected) in [(Answer::Ok, &[][..]), (Answer::Refuse, &["12:00 sms a"])] {
        let mut changed = definition();
        changed.receivers[0] = receiver("oncall", &[true, true]);
        let mut world = World::new(definition());
        world.peers[0].latency = secs(1);
        world.respond("oncall/webhook/1", answer);
        world.at("10:00").peers[0].apply(changed);
        assert_eq!(world.sent_to("sms", "30:00"), expected);
    }
}

#[test]
fn an_unknown_receiver_affects_only_its_own_rule() {
    let mut definition = definition();
    definition.escalations[0].to = "gone".into();
    definition.escalations[1].from.push("removed".into());
    let plan = Plan::new(definition.clone()).unwrap();
    let unknown: Vec<&str> = plan.broken_escalations().map(|(_, name)| &**name).collect();
    assert_eq!(unknown, ["gone", "removed"]);
    let mut world = World::new(definition);
    world.respond("oncall", Answer::Refuse);
    assert_eq!(world.sent_by("30:00"), ["15:30 lead a"]);
}

#[test]
fn a_shadow_withholds_escalations() {
    let mut definition = definition();
    definition.options.shadow = true;
    let mut world = World::new(definition);
    assert_eq!(world.sent_by("30:00"), NOTHING);
    let counts = &world.peers[0].engine.delivery().counts().integrations;
    let withheld: Vec<_> =
        counts.iter().map(|(id, counts)| (&*id.receiver, counts.withheld)).collect();
    assert_eq!(withheld, [("lead", 1), ("oncall", 1)]);
}
