//! `when: acknowledged`, from `oncall` to `chat`.

use super::*;

fn with_chat(send_resolved: bool) -> PlanDefinition {
    let mut definition = definition();
    definition.receivers.push(receiver("chat", &[send_resolved]));
    definition.escalations.push(rule("chat", EscalateWhen::Acknowledged, 0));
    definition
}

/// Acknowledges as the API does.
fn post(world: &mut World, name: &str, author: &str, until: &str) {
    let event = mute_event(name, world.now(), time(until), true);
    let DeliveryInput::PeerSilence { mut silence, .. } = event else { unreachable!() };
    let new_id = std::mem::take(&mut silence.id);
    silence.created_by = author.to_owned();
    world.peers[0].handle(Input::SilenceSet { silence, new_id });
}

/// The count, authors and end in each notification to `chat`.
fn announced(world: &World) -> Vec<String> {
    let all = world.peers[0].sent.iter().map(|sent| &sent.notification);
    let labels = all.filter(|sent| &*sent.integration.receiver == "chat").map(|sent| {
        let keys = ["acknowledged_count", "acknowledged_by", "acknowledged_until"];
        Vec::from_iter(keys.into_iter().filter_map(|key| sent.route_labels.get(key).cloned()))
    });
    labels.map(|values| values.join("|")).collect()
}

#[test]
fn an_acknowledgement_is_announced_once_and_then_resolved() {
    let mut world = World::new(with_chat(true));
    post(world.at("17:00"), "a", "ana", "600:00");
    world.at("30:00").kill(0);
    world.at("31:00").restart(0);
    // Longer than two `repeat_interval`s, after which a log entry expires.
    world.at("550:00").resolve("a");
    let sent = world.sent_to("chat", "560:00");
    assert!(sent.len() == 2 && sent[0] == "17:01 chat a" && sent[1].ends_with(" -a"), "{sent:?}");
    assert_eq!(announced(&world), ["1|ana|2026-01-06 22:00 UTC", ""]);
    assert!(world.peers[0].engine.delivery().dispatcher().is_empty());
}

#[test]
fn the_rule_changes_no_other_notification() {
    let others = |definition| {
        let mut world = World::new(definition);
        world.at("20:00").acknowledge("a", "42:00");
        world.at("70:00").resolve("a");
        let mut sent = world.sent_by("80:00");
        sent.retain(|line| !line.contains("chat"));
        sent
    };
    assert_eq!(others(with_chat(true)), others(definition()));
}

#[test]
fn each_new_acknowledgement_is_announced() {
    for send_resolved in [true, false] {
        let mut world = World::new(with_chat(send_resolved));
        post(world.at("2:00"), "a", "ana", "12:00");
        post(world.at("22:00"), "a", "{{ ben }}", "60:00");
        assert_eq!(world.sent_to("chat", "90:00"), ["2:01 chat a", "22:01 chat a"]);
        assert_eq!(announced(&world)[1], r#"1|{{ "{{ ben }}" }}|2026-01-06 13:00 UTC"#);
    }
}

#[test]
fn a_notification_describes_only_the_acknowledgements_that_hold() {
    let mut world = World::new(with_chat(true));
    ["b", "c", "d"].into_iter().for_each(|name| world.fire(name));
    post(world.at("2:00"), "a", "ana", "10:00");
    post(&mut world, "b", "ben", "50:00");
    post(world.at("20:00"), "c", "cy", "40:00");
    assert_eq!(world.sent_to("chat", "30:00"), ["2:01 chat a b", "20:01 chat a b c"]);
    let expected = ["2|ana, ben|2026-01-06 12:10 UTC", "2|ben, cy|2026-01-06 12:40 UTC"];
    assert_eq!(announced(&world), expected);
}

#[test]
fn a_silence_and_an_acknowledgement_of_an_earlier_firing_are_not_announced() {
    let mut world = World::new(with_chat(true));
    world.fire("b");
    world.at("1:00").silence("b", "60:00");
    world.at("2:00").acknowledge("a", "60:00");
    world.acknowledge("b", "50:00");
    world.at("3:00").resolve("a");
    world.at("12:00").fire("a");
    assert_eq!(world.sent_to("chat", "70:00"), ["2:01 chat a", "7:01 chat -a"]);
}

#[test]
fn a_cluster_announces_once_and_another_peer_resolves() {
    let mut world = World::cluster(vec![with_chat(true); 3]);
    world.fire("a");
    world.at("2:00").acknowledge("a", "60:00");
    world.at("10:00").kill(0);
    world.at("20:00").resolve("a");
    assert_eq!(world.sent_to("chat", "40:00"), ["2:01 chat a", "22:16 chat -a"]);
}
