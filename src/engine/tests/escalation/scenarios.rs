//! One instance, from the first notification to the last resolve.

use super::*;
use crate::model::ChangeOutcome;

#[test]
fn an_unacknowledged_alert_escalates_and_both_receivers_get_the_resolve() {
    let mut world = World::new(definition());
    world.at("22:00").resolve("a");
    assert_eq!(
        world.sent_by("60:00"),
        ["0:30 oncall a", "15:30 lead a", "25:30 lead -a", "25:30 oncall -a"]
    );
    let (source, escalated) = (world.first_to("oncall"), world.first_to("lead"));
    assert_eq!(
        &*escalated.group_key,
        r#"{}/unacknowledged("oncall"->"lead"){severity!="warning"}:{}"#
    );
    assert_eq!(escalated.group_labels, source.group_labels);
    assert_eq!(escalated.route_labels["escalated_from"], "oncall");
    assert_eq!(escalated.route_labels["escalated_when"], "unacknowledged");
    let delivery = world.peers[0].engine.delivery();
    assert!(delivery.dispatcher().is_empty());
    assert_eq!(delivery.balance().count(ChangeOutcome::Delivered), 4);
    let counted = ("oncall".into(), "lead".into(), EscalateWhen::Unacknowledged);
    assert_eq!(delivery.counts().escalations, [(counted, 1)].into());
}

#[test]
fn an_acknowledged_alert_does_not_escalate() {
    let mut world = World::new(definition());
    world.at("10:00").acknowledge("a", "999:00");
    world.at("22:00").resolve("a");
    assert_eq!(world.sent_by("60:00"), ["0:30 oncall a", "25:30 oncall -a"]);
}

#[test]
fn the_backup_is_notified_while_the_receiver_rejects() {
    let mut world = World::new(definition());
    world.respond("oncall", Answer::Refuse);
    world.at("8:00").respond("oncall", Answer::Ok);
    world.at("12:00").acknowledge("a", "999:00");
    world.at("22:00").resolve("a");
    assert_eq!(
        world.sent_by("60:00"),
        ["2:30 sms a", "10:30 oncall a", "22:30 sms -a", "25:30 oncall -a"]
    );
}

#[test]
fn a_retry_that_succeeds_in_time_needs_no_backup() {
    let mut world = World::new(definition());
    world.respond("oncall", Answer::Retry);
    world.at("0:45").respond("oncall", Answer::Ok);
    assert_eq!(world.sent_to("oncall", "2:25").len(), 1);
    world.at("12:00").resolve("a");
    assert_eq!(world.sent_by("60:00")[1..], ["15:30 oncall -a"]);
}

#[test]
fn a_silence_holds_the_clock_but_not_the_resolve() {
    let mut world = World::new(definition());
    world.silence("a", "20:00");
    world.at("37:00").silence("a", "999:00");
    world.at("42:00").resolve("a");
    assert_eq!(world.sent_by("60:00"), ["20:30 oncall a", "35:30 lead a", "45:30 lead -a"]);
}

#[test]
fn each_alert_of_a_group_has_its_own_clock() {
    let mut world = World::new(definition());
    world.at("7:00").fire("b");
    world.at("12:00").acknowledge("a", "999:00");
    assert_eq!(world.sent_by("60:00"), ["0:30 oncall a", "10:30 oncall a b", "25:30 lead b"]);
}

#[test]
fn a_clock_survives_a_crash_and_a_removed_rule_sends_its_resolve() {
    for is_from_snapshot in [false, true] {
        let mut world = World::new(definition());
        if is_from_snapshot {
            world.at("14:00").peers[0].checkpoint();
        }
        world.at("14:30").kill(0);
        world.at("16:00").restart(0);
        let mut without_lead = definition();
        without_lead.escalations.pop();
        world.at("18:00").peers[0].apply(without_lead);
        world.peers[0].checkpoint();
        world.restart(0);
        world.at("22:00").resolve("a");
        assert_eq!(world.sent_to("lead", "60:00"), ["16:00 lead a", "27:00 lead -a"]);
        assert_eq!(world.sent_to("oncall", "60:00").len(), 2);
    }
}

#[test]
fn a_crash_does_not_undo_the_reset_of_a_clock() {
    let mut world = World::new(definition());
    world.at("5:10").acknowledge("a", "5:40");
    world.at("5:50").restart(0);
    assert_eq!(world.sent_to("lead", "26:00"), ["25:30 lead a"]);
}

#[test]
fn after_long_downtime_an_overdue_alert_escalates_once_it_is_resent() {
    for (is_resent, expected) in [(true, &["31:01 lead a"][..]), (false, &[])] {
        let mut definition = definition();
        definition.routes[0].group_interval = Some(secs(3600));
        let mut world = World::new(definition);
        world.at("10:00").kill(0);
        world.at("30:10").restart(0);
        world.firing.retain(|_, _| is_resent);
        assert_eq!(world.sent_to("lead", "70:00"), expected);
    }
}

#[test]
fn what_happens_between_the_last_flush_and_the_deadline_counts() {
    let mut definition = definition();
    definition.escalations[1].after = secs(14 * 60);
    let reactions: [fn(&mut World); 3] = [
        |world| world.acknowledge("a", "999:00"),
        |world| world.silence("a", "999:00"),
        |world| world.resolve("a"),
    ];
    for react in reactions {
        let mut world = World::new(definition.clone());
        react(world.at("14:25"));
        assert_eq!(world.sent_to("lead", "14:35"), NOTHING);
        assert_eq!(world.peers[0].engine.delivery().dispatcher().groups().count(), 1);
        assert_eq!(world.sent_to("lead", "60:00"), NOTHING);
    }
    assert_eq!(World::new(definition).sent_to("lead", "60:00"), ["14:30 lead a"]);
}

#[test]
fn an_acknowledgement_ends_the_retries_of_an_escalation() {
    let mut world = World::new(definition());
    world.respond("lead", Answer::Retry);
    world.at("16:00").acknowledge("a", "999:00");
    world.respond("lead", Answer::Ok);
    assert_eq!(world.sent_to("lead", "60:00"), NOTHING);
    assert_eq!(world.peers[0].engine.delivery().balance().pending, 0);
}

#[test]
fn one_integration_without_a_response_makes_an_alert_undelivered() {
    let mut definition = definition();
    definition.receivers[0] = receiver("oncall", &[true, true]);
    let mut world = World::new(definition);
    world.respond("oncall/webhook/1", Answer::Never);
    assert_eq!(world.sent_to("sms", "10:00"), ["2:30 sms a"]);
}

#[test]
fn escalations_repeat_only_while_their_reason_holds() {
    let mut definition = definition();
    definition.routes[0].repeat_interval = Some(secs(9 * 60));
    let mut world = World::new(definition);
    world.respond("oncall", Answer::Refuse);
    world.at("14:00").respond("oncall", Answer::Ok);
    // The repeats fail for longer than a log entry lasts.
    world.at("16:00").respond("oncall", Answer::Refuse);
    world.at("27:00").acknowledge("a", "60:00");
    assert_eq!(world.sent_to("lead", "75:00"), ["15:30 lead a", "25:30 lead a"]);
    assert_eq!(world.sent_to("lead", "80:00")[2..], ["75:30 lead a"]);
    // The page after the acknowledgement fails, which is a new reason.
    let sms = ["2:30 sms a", "12:30 sms a", "62:30 sms a", "72:30 sms a"];
    assert_eq!(world.sent_to("sms", "80:00"), sms);
}

#[test]
fn escalations_do_not_chain_and_a_second_rule_is_a_second_level() {
    let mut definition = definition();
    let from_lead = vec!["lead".into()];
    definition.escalations.extend([
        EscalationDefinition { from: from_lead, ..rule("sms", EscalateWhen::Unacknowledged, 60) },
        EscalationDefinition { after: secs(1800), ..definition.escalations[1].clone() },
    ]);
    assert_eq!(
        World::new(definition).sent_by("60:00"),
        ["0:30 oncall a", "15:30 lead a", "30:30 lead a"]
    );
}

#[test]
fn matchers_select_the_alerts_of_a_rule() {
    let mut sim = Sim::new(definition());
    sim.fire(&[("name", "a"), ("severity", "warning")]);
    sim.fire(&[("name", "b")]);
    sim.advance(secs(3600));
    assert_eq!(transcript(&sim.sent), ["0:30 oncall b a", "15:30 lead b"]);
}

#[test]
fn derived_groups_are_hidden_from_the_api_and_the_group_limit() {
    let mut definition = definition();
    definition.options.max_aggregation_groups = 2;
    let mut sim = Sim::new(definition);
    sim.fire(&[("name", "a"), ("group", "1")]);
    sim.advance(secs(1200));
    sim.fire(&[("name", "b"), ("group", "2")]);
    sim.advance(secs(1200));
    assert_eq!(
        transcript(&sim.sent),
        ["0:30 oncall a", "15:30 lead a", "20:30 oncall b", "35:30 lead b"]
    );
    assert_eq!(sim.engine.delivery().groups().len(), 2);
    assert_eq!(sim.engine.delivery().dispatcher().len(), 2);
}

#[test]
fn a_clock_step_back_moves_the_deadline_with_it() {
    let mut sim = Sim::new(definition());
    sim.fire(&[("name", "a")]);
    sim.advance(secs(14 * 60));
    sim.set_clock_back(secs(10 * 60));
    sim.advance(secs(3600));
    assert_eq!(transcript(&sim.sent), ["0:30 oncall a", "5:30 lead a"]);
}

#[test]
fn the_status_shows_the_next_escalations() {
    let next = |world: &mut World| -> Vec<(u64, String)> {
        let live = world.peers[0].engine.live(world.now());
        let next = live.next_escalations(&live.alerts[0]).into_iter();
        next.map(|next| (next.at.since(START).as_secs(), next.rule.to.to_string())).collect()
    };
    let mut world = World::new(definition());
    world.respond("oncall", Answer::Retry);
    let (sms, lead) = ((time("2:30"), "sms".to_owned()), (time("15:30"), "lead".to_owned()));
    assert_eq!(next(world.at("0:30")), [sms, lead.clone()]);
    world.respond("oncall", Answer::Ok);
    assert_eq!(next(world.at("1:00")), [lead]);
    world.acknowledge("a", "999:00");
    assert_eq!(next(&mut world), []);
}
