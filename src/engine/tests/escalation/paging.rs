//! When a page is due: new firings, acknowledgements that end, and migrations.

use super::*;
use crate::engine::tests::sim::sent;
use crate::engine::{Cluster, InhibitRuleDefinition, NotifyStatus, VirtualRun as _};

fn without_rules(send_resolved: bool) -> PlanDefinition {
    let mut definition = PlanDefinition { escalations: Vec::new(), ..definition() };
    definition.receivers[0] = receiver("oncall", &[send_resolved]);
    definition
}

impl World {
    /// Ends the acknowledgement that was made at `since`.
    fn unacknowledge(&mut self, name: &str, since: &str) {
        let mut event = mute_event(name, START + secs(time(since)), self.elapsed, true);
        if let DeliveryInput::PeerSilence { silence, .. } = &mut event {
            silence.updated_at = self.now();
        }
        self.send(&event);
    }

    /// The host of the rule engine and tocsin is down from now until `until`.
    fn reboot(&mut self, until: &str) {
        self.kill(0);
        self.firing.clear();
        self.at(until).restart(0);
    }

    fn refire_after_a_silence(&mut self) {
        self.at("10:00").silence("a", "40:00");
        self.at("20:00").resolve("a");
        self.at("60:00").fire("a");
    }
}

#[test]
fn a_new_firing_is_paged_after_a_silenced_resolve() {
    let mut world = World::new(without_rules(true));
    world.refire_after_a_silence();
    assert_eq!(world.sent_by("120:00"), ["0:30 oncall a", "60:30 oncall a"]);
}

#[test]
fn a_restart_does_not_forget_a_silenced_resolve() {
    for is_from_snapshot in [false, true] {
        let mut world = World::new(without_rules(true));
        world.at("10:00").silence("a", "40:00");
        world.at("20:00").resolve("a");
        if is_from_snapshot {
            world.at("58:00").peers[0].checkpoint();
        }
        world.at("59:00").restart(0);
        world.at("60:00").fire("a");
        assert_eq!(world.sent_by("120:00"), ["0:30 oncall a", "60:30 oncall a"]);
    }
}

#[test]
fn a_new_firing_is_paged_after_an_inhibited_resolve() {
    let mut definition = without_rules(true);
    let source = vec![matcher("name=source")];
    definition.inhibit_rules.push(InhibitRuleDefinition {
        source_matchers: source.clone(),
        target_matchers: vec![matcher("name=a")],
        ..InhibitRuleDefinition::default()
    });
    let receiver = Some("sms".into());
    definition.routes.push(RouteDefinition {
        matchers: source,
        receiver,
        ..RouteDefinition::default()
    });
    let mut world = World::new(definition);
    world.at("10:00").fire("source");
    world.at("20:00").resolve("a");
    world.at("40:00").resolve("source");
    world.at("60:00").fire("a");
    assert_eq!(world.sent_to("oncall", "120:00"), ["0:30 oncall a", "60:30 oncall a"]);
}

#[test]
fn a_new_firing_reaches_the_backup_after_a_rejected_resolve() {
    let mut world = World::new(definition());
    world.at("10:00").respond("oncall", Answer::Refuse);
    world.at("12:00").resolve("a");
    world.at("120:00").fire("a");
    assert_eq!(world.sent_by("180:00"), ["0:30 oncall a", "122:30 sms a", "135:30 lead a"]);
}

#[test]
fn unacknowledging_pages_the_first_receiver_and_escalates_again() {
    for peers in [1, 3] {
        let mut world = World::cluster(vec![definition(); peers]);
        world.fire("a");
        world.at("20:00").acknowledge("a", "999:00");
        world.at("42:00").unacknowledge("a", "20:00");
        assert_eq!(
            world.sent_by("120:00"),
            ["0:30 oncall a", "15:30 lead a", "45:30 oncall a", "60:30 lead a"]
        );
    }
}

#[test]
fn undoing_an_acknowledgement_at_once_pages_no_one_and_still_escalates() {
    // The group is flushed at 5:30, between the second pair.
    for (made, undone, escalated) in [("6:00", "6:08", "15:30"), ("5:25", "5:33", "25:30")] {
        let mut world = World::new(definition());
        world.at(made).acknowledge("a", "999:00");
        world.at(undone).unacknowledge("a", made);
        assert_eq!(world.sent_by("120:00"), ["0:30 oncall a", &format!("{escalated} lead a")]);
    }
}

#[test]
fn an_acknowledgement_that_expires_pages_again() {
    let mut world = World::new(definition());
    world.at("10:00").acknowledge("a", "32:00");
    assert_eq!(world.sent_by("120:00"), ["0:30 oncall a", "35:30 oncall a", "50:30 lead a"]);
}

#[test]
fn an_acknowledgement_between_two_flushes_restarts_the_clock() {
    let mut world = World::new(definition());
    world.at("11:00").acknowledge("a", "12:00");
    let live = world.at("13:00").peers[0].engine.live(START + secs(time("13:00")));
    let (alert, group) = (&live.alerts[0], &live.groups[0]);
    let next = Some(START + secs(time("15:30")));
    assert_eq!(
        group.statuses(alert, group.members[0]).next().unwrap().1,
        NotifyStatus::Pending { next }
    );
    assert!(live.next_escalations(alert).is_empty());
    assert_eq!(world.sent_by("120:00"), ["0:30 oncall a", "15:30 oncall a", "30:30 lead a"]);
}

fn acknowledged_until_it_resolves() -> World {
    let mut world = World::new(definition());
    world.at("3:00").acknowledge("a", "999:00");
    world.at("21:00").resolve("a");
    world
}

#[test]
fn an_acknowledgement_outlasts_a_flap_between_two_flushes() {
    let mut world = acknowledged_until_it_resolves();
    world.at("23:00").fire("a");
    assert_eq!(world.sent_by("120:00"), ["0:30 oncall a"]);
}

#[test]
fn an_acknowledgement_ends_with_its_firing() {
    let mut world = acknowledged_until_it_resolves();
    world.at("27:00").fire("a");
    assert_eq!(
        world.sent_by("120:00"),
        ["0:30 oncall a", "25:30 oncall -a", "27:30 oncall a", "42:30 lead a"]
    );
}

#[test]
fn an_acknowledgement_ends_when_any_routed_group_finds_the_alert_resolved() {
    let mut definition = definition();
    let (receiver, group_interval) = (Some("sms".into()), Some(secs(60)));
    definition.routes.extend([
        RouteDefinition { receiver, group_interval, continues: true, ..RouteDefinition::default() },
        RouteDefinition::default(),
    ]);
    let mut world = World::new(definition);
    world.at("3:00").acknowledge("a", "999:00");
    world.at("21:00").resolve("a");
    world.at("23:00").fire("a");
    assert_eq!(world.sent_to("oncall", "60:00"), ["0:30 oncall a", "25:30 oncall a"]);
    assert_eq!(world.sent_to("lead", "60:00"), ["40:30 lead a"]);
}

#[test]
fn an_acknowledgement_does_not_cover_an_old_alert_that_arrives_later() {
    let mut world = World::cluster(vec![definition()]);
    world.at("3:00").acknowledge("a", "999:00");
    world.at("4:00").firing.insert("a", START);
    world.fire("a");
    assert_eq!(world.sent_by("60:00"), ["4:00 oncall a", "19:00 lead a"]);
}

#[test]
fn an_acknowledgement_outlasts_a_reboot_and_a_reload() {
    let mut world = World::new(definition());
    world.at("3:00").acknowledge("a", "999:00");
    world.at("10:00").reboot("16:00");
    world.at("17:00").fire("a");
    assert_eq!(world.sent_by("120:00"), ["0:30 oncall a"]);
    let mut regrouped = definition();
    regrouped.routes[0].group_by = root(&["name"]).group_by;
    world.peers[0].apply(regrouped);
    assert_eq!(world.sent_to("lead", "180:00"), NOTHING);
}

#[test]
fn unacknowledging_after_a_restart_pages_without_a_resend() {
    let mut world = World::cluster(vec![without_rules(true)]);
    world.peers[0].fire(&[("name", "a")]);
    world.at("3:00").acknowledge("a", "999:00");
    world.at("10:00").reboot("16:00");
    world.at("17:00").unacknowledge("a", "3:00");
    assert_eq!(world.sent_by("60:00"), ["0:30 oncall a", "21:00 oncall a"]);
}

#[test]
fn an_undelivered_alert_keeps_its_acknowledgement_across_a_restart() {
    let mut world = World::new(definition());
    world.respond("oncall", Answer::Refuse);
    world.at("1:00").acknowledge("a", "999:00");
    world.at("10:00").reboot("16:00");
    world.at("25:00").fire("a");
    assert_eq!(world.sent_by("90:00"), NOTHING);
}

#[test]
fn an_alert_is_new_after_a_long_downtime() {
    let mut world = World::new(definition());
    world.at("3:00").acknowledge("a", "999:00");
    world.at("10:00").reboot("370:00");
    world.at("371:00").fire("a");
    assert_eq!(world.sent_by("420:00"), ["0:30 oncall a", "371:00 oncall a", "386:00 lead a"]);
}

#[test]
fn a_new_peer_keeps_an_acknowledgement_only_if_it_can_tell_that_it_applies() {
    let paged_again = ["21:45 oncall a", "36:45 lead a"];
    for (has_new_start, expected) in [(false, &[][..]), (true, &paged_again)] {
        let mut world = World::new(definition());
        world.at("3:00").acknowledge("a", "999:00");
        if has_new_start {
            world.firing.insert("a", START + secs(time("3:30")));
        }
        let now = world.at("20:30").now();
        let mut peer = Sim::starting(definition(), Cluster { position: 1, settled: true }, now);
        import(&world.peers[0], &mut peer);
        peer.submit(Input::Delivery(mute_event("a", START + secs(180), time("999:00"), true)));
        world.peers.push(peer);
        world.is_up.push(true);
        assert_eq!(world.sent_by("60:00")[1..], *expected);
    }
}

#[test]
fn the_backup_is_notified_if_the_page_after_an_acknowledgement_fails() {
    let mut world = World::new(definition());
    world.at("10:00").acknowledge("a", "32:00");
    world.at("20:00").respond("oncall", Answer::Refuse);
    assert_eq!(world.sent_by("120:00"), ["0:30 oncall a", "37:30 sms a", "50:30 lead a"]);
}

#[test]
fn without_resolves_an_alert_that_returns_beside_another_is_a_repeat() {
    let run = |definition, is_acknowledged| {
        let mut world = World::new(definition);
        world.fire("b");
        if is_acknowledged {
            world.at("3:00").acknowledge("a", "999:00");
        }
        world.at("12:00").resolve("a");
        world.at("22:00").fire("a");
        world.sent_to("oncall", "120:00")
    };
    assert_eq!(run(without_rules(false), false), ["0:30 oncall a b"]);
    let again = ["0:30 oncall a b", "25:30 oncall a b"];
    assert_eq!(run(without_rules(false), true), again);
    let escalations = definition().escalations;
    assert_eq!(run(PlanDefinition { escalations, ..without_rules(false) }, false), again);
}

#[test]
fn a_silenced_alert_does_not_make_another_a_repeat() {
    let mut world = World::new(without_rules(false));
    world.silence("b", "999:00");
    world.fire("b");
    world.refire_after_a_silence();
    assert_eq!(world.sent_by("120:00"), ["0:30 oncall a", "60:30 oncall a"]);
}

/// Passes the notification log on, as a state file or a peer does.
fn import(from: &Sim, to: &mut Sim) {
    for (key, entry) in from.engine.delivery().nflog().sorted() {
        let entry = crate::model::LogEntry { by: NotifiedBy::Peer, ..entry.clone() };
        to.submit(Input::Delivery(DeliveryInput::PeerEntry { key, entry }));
    }
}

/// An instance that starts at 10:00 with a log that lists `a` and `b`, and is told that `b` has
/// resolved.
fn after_a_cutover() -> Sim {
    let mut before = World::new(without_rules(true));
    before.fire("b");
    let now = before.at("10:00").now();
    let mut sim = Sim::starting(without_rules(true), Cluster::default(), now);
    import(&before.peers[0], &mut sim);
    sim.push(&[("name", "b")], START, now);
    sim
}

#[test]
fn a_cutover_does_not_resolve_a_group_before_all_its_alerts_have_arrived() {
    let mut sim = after_a_cutover();
    sim.advance(secs(50));
    assert_eq!(sim.engine.delivery().balance().pending, 1);
    sim.push(&[("name", "a")], START, Timestamp::MAX);
    sim.advance(secs(3600));
    let reason = sim.sent[0].notification.reason;
    assert_eq!(reason, crate::model::NotificationReason::SomeAlertsResolved);
    assert_eq!(sim.take_sent(), [sent(time("15:30"), &["a", "-b"])]);
}

#[test]
fn a_held_resolve_is_sent_if_the_other_alert_never_arrives() {
    let mut sim = after_a_cutover();
    sim.advance(secs(3600));
    assert_eq!(sim.take_sent(), [sent(time("25:30"), &["-b"])]);
}

#[test]
fn an_alert_that_ended_before_a_cutover_is_paged_when_it_fires_after_a_restart() {
    let mut before = World::new(without_rules(true));
    let now = before.at("10:00").now();
    let mut sim = Sim::starting(without_rules(true), Cluster::default(), now);
    import(&before.peers[0], &mut sim);
    sim.advance(secs(1200));
    sim.fire(&[("name", "other"), ("group", "other")]);
    sim.kill();
    sim.fire(&[("name", "a")]);
    sim.advance(secs(30));
    assert_eq!(sim.take_sent(), [sent(time("30:30"), &["other"]), sent(time("30:30"), &["a"])]);
}

#[test]
fn a_notification_after_a_cutover_keeps_the_missing_alerts_in_the_log() {
    let mut sim = after_a_cutover();
    sim.fire(&[("name", "c")]);
    sim.advance(secs(50));
    sim.push(&[("name", "a")], START, Timestamp::MAX);
    sim.advance(secs(3600));
    assert_eq!(sim.take_sent(), [sent(time("10:30"), &["-b", "c"])]);
}

#[test]
fn a_peer_does_not_resolve_a_group_that_an_alert_has_joined_during_its_wait() {
    let mut world = World::cluster(vec![without_rules(true); 2]);
    world.fire("a");
    world.at("20:00").resolve("a");
    // The first peer resolves the group, and notifies an old alert at once.
    world.at("20:35").firing.insert("b", START);
    world.fire("b");
    assert_eq!(world.sent_by("25:00"), ["0:30 oncall a", "20:30 oncall -a", "20:35 oncall b"]);
    // The log has forgotten the resolve, so the second peer repeats it, but never without `b`.
    assert_eq!(world.sent_by("60:00")[3..], ["25:45 oncall -a b"]);
}
