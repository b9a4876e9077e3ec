//! Rules with `active_time_intervals` and `repeat_interval`.

use super::*;

/// `lead` is on duty until 20:00 and again from 60:00, and `sms` in between.
fn rotation(repeat_interval: Option<u64>) -> PlanDefinition {
    let on_duty = |name: &str| EscalationDefinition {
        active_time_intervals: vec![name.into()],
        repeat_interval: repeat_interval.map(secs),
        ..rule(name, EscalateWhen::Unacknowledged, 60)
    };
    PlanDefinition {
        time_intervals: vec![shift("lead", &[(0, 20), (60, 600)]), shift("sms", &[(20, 60)])],
        escalations: vec![on_duty("lead"), on_duty("sms")],
        ..definition()
    }
}

#[test]
fn a_handover_pages_the_next_person_and_leaves_the_resolves_to_both() {
    for peers in [1, 3] {
        let mut world = World::cluster(vec![rotation(None); peers]);
        world.fire("a");
        world.fire("b");
        world.at("24:00").fire("c");
        world.at("33:00").resolve("a");
        world.at("43:00").resolve("b");
        world.resolve("c");
        // The first resolve must not close the incident, and `c` fired after the shift.
        let lead = ["1:30 lead a b", "36:30 lead -a b", "46:30 lead -b"];
        assert_eq!(world.sent_to("lead", "70:00"), lead);
        let sms = ["20:30 sms a b", "26:30 sms a b c", "36:30 sms -a b c", "46:30 sms -b -c"];
        assert_eq!(world.sent_to("sms", "70:00"), sms);
    }
}

#[test]
fn a_person_whose_shift_returns_is_paged_again() {
    for peers in [1, 3] {
        let mut world = World::cluster(vec![rotation(None); peers]);
        world.fire("a");
        assert_eq!(world.sent_to("lead", "90:00"), ["1:30 lead a", "61:30 lead a"]);
    }
}

#[test]
fn only_a_partial_resolve_after_the_shift_says_that_the_escalation_has_ended() {
    let mut world = World::cluster(vec![rotation(None)]);
    world.fire("a");
    world.fire("b");
    world.at("33:00").resolve("a");
    let sent = world.at("40:00").peers[0].sent.iter().map(|sent| &sent.notification);
    let ended = sent.filter(|sent| sent.route_labels.contains_key("escalation_ended"));
    assert_eq!(Vec::from_iter(ended.map(|sent| &*sent.integration.receiver)), ["lead"]);
}

#[test]
fn a_rule_repeats_at_its_own_interval_and_only_while_it_is_active() {
    let mut world = World::new(rotation(Some(480)));
    let lead = ["1:30 lead a", "11:30 lead a", "61:30 lead a", "71:30 lead a"];
    assert_eq!(world.sent_to("lead", "75:00"), lead);
    let sms = ["20:30 sms a", "30:30 sms a", "40:30 sms a", "50:30 sms a"];
    assert_eq!(world.sent_to("sms", "75:00"), sms);
    assert_eq!(world.sent_to("oncall", "75:00"), ["0:30 oncall a"]);
}

#[test]
fn repeats_shorter_than_a_flush_stop_with_the_shift() {
    let mut world = World::new(rotation(Some(10)));
    let lead = ["1:30 lead a", "6:30 lead a", "11:30 lead a", "16:30 lead a"];
    assert_eq!(world.sent_to("lead", "59:00"), lead);
}

#[test]
fn an_acknowledged_alert_reaches_the_next_person_when_the_acknowledgement_ends() {
    let mut world = World::new(rotation(None));
    world.at("3:00").acknowledge("a", "32:00");
    assert_eq!(world.sent_to("sms", "50:00"), ["36:30 sms a"]);
    assert_eq!(world.sent_to("lead", "50:00"), ["1:30 lead a"]);
}

#[test]
fn rules_that_differ_only_in_their_intervals_have_their_own_keys() {
    let mut definition = rotation(None);
    definition.escalations[1].to = "lead".into();
    definition.escalations.push(rule("lead", EscalateWhen::Unacknowledged, 60));
    definition.escalations.rotate_right(1);
    let plan = crate::engine::Plan::new(definition).unwrap();
    let keys = plan.routes.with_derived().skip(1).map(|route| route.key.to_string());
    let key = r#"{}/unacknowledged("oncall"->"lead"){}"#;
    assert_eq!(Vec::from_iter(keys), ["", "/1m", "/1m/\"sms\""].map(|end| format!("{key}{end}")));
}
