//! Peers keep their own clocks, and the notification log removes the duplicates.

use super::*;

fn pair() -> World {
    World::cluster(vec![definition(), definition()])
}

/// An instance without rules plays the Alertmanager.
#[test]
fn in_a_mixed_cluster_one_tocsin_escalates() {
    let alertmanager = PlanDefinition { escalations: Vec::new(), ..definition() };
    let mut world = World::cluster(vec![alertmanager, definition(), definition()]);
    world.fire("a");
    assert_eq!(world.sent_by("60:00"), ["0:30 oncall a", "15:45 lead a"]);
}

#[test]
fn an_acknowledgement_or_a_silence_during_the_wait_for_peers_counts() {
    for mute in [World::acknowledge, World::silence] {
        let mut world = pair();
        world.fire("a");
        world.at("10:00").kill(0);
        mute(world.at("15:40"), "a", "999:00");
        assert_eq!(world.sent_to("lead", "60:00"), NOTHING);
    }
}

#[test]
fn a_delivery_by_any_peer_counts() {
    let mut world = pair();
    world.peers[0].answers.insert("oncall".to_owned(), Answer::Refuse);
    world.fire("a");
    assert_eq!(world.sent_by("10:00"), ["0:45 oncall a"]);
}

/// The second peer misses the alert's first ten minutes, so its clock never comes due.
#[test]
fn a_peer_resolves_the_escalation_of_a_dead_peer() {
    let mut world = pair();
    world.kill(1);
    world.fire("a");
    world.at("10:00").restart(1);
    world.at("15:35").kill(0);
    world.resolve("a");
    assert_eq!(world.sent_to("lead", "60:00"), ["15:30 lead a", "16:15 lead -a"]);
}

/// The first peer escalates `b` while the second waits to resolve `a`, the only alert due there.
#[test]
fn a_peer_with_a_later_clock_does_not_resolve_an_open_escalation() {
    let mut world = pair();
    world.fire("a");
    world.at("5:25").kill(1);
    world.fire("b");
    world.is_up[1] = true;
    world.at("18:00").resolve("a");
    assert_eq!(world.sent_to("lead", "60:00"), ["15:30 lead a", "20:30 lead -a b"]);
}
