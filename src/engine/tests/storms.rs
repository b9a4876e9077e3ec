//! More notifications than may be on their way at once.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::sim::{Answer, Sim, matcher, plan, receiver, root, secs, sent};
use crate::engine::{Cluster, DeliveryEvent, Event, RouteDefinition};
use crate::model::Outcome;

/// Four at once. `z` goes to a receiver of its own.
fn storm(names: &[&str]) -> Sim {
    let other = RouteDefinition {
        matchers: vec![matcher("name=z")],
        receiver: Some(Arc::from("other")),
        ..RouteDefinition::default()
    };
    let mut definition = plan(vec![root(&["name"]), other]);
    definition.receivers.push(receiver("other", &[true]));
    definition.options.max_requests = 4;
    let mut sim = Sim::new(definition);
    sim.latency = secs(200);
    names.iter().for_each(|name| sim.fire(&[("name", name)]));
    sim.advance(secs(30));
    sim
}

#[test]
fn requests_that_hang_leave_room_to_the_next_receiver() {
    let mut sim = storm(&[]);
    sim.answers.insert("team".to_owned(), Answer::Never);
    ["a", "b", "c", "d"].iter().for_each(|name| sim.fire(&[("name", name)]));
    sim.advance(secs(30));
    assert_eq!(sim.take_sent(), [sent(60, &["a"]), sent(60, &["b"])]);
    sim.fire(&[("name", "z")]);
    sim.advance(secs(30));
    assert_eq!(sim.take_sent(), [sent(90, &["z"])]);
}

#[test]
fn what_waits_is_notified_as_it_is_then_and_has_all_its_time() {
    let mut sim = storm(&["a", "b", "c", "d"]);
    assert_eq!(sim.take_sent(), [sent(30, &["a"]), sent(30, &["b"])]);
    sim.advance(secs(60));
    sim.resolve(&[("name", "c")]);
    sim.checkpoint();
    // The first two are answered at 230.
    sim.advance(secs(150));
    let [last] = &sim.sent[..] else { panic!("{:?}", sim.take_sent()) };
    assert_eq!(last.names(), ["d"]);
    assert!(last.notification.deadline >= last.at + secs(300));
    let mut recovered = sim.recovered();
    recovered.poll(sim.now);
    assert!(recovered.snapshot().into_bytes() == sim.engine.snapshot().into_bytes());
    let balance = sim.engine.delivery().balance();
    assert_eq!((balance.count(Outcome::Unnoticed), balance.count(Outcome::Superseded)), (1, 0));
    assert!(sim.notices.is_empty(), "{:?}", sim.notices);
}

#[test]
fn who_has_waited_longest_follows_as_soon_as_a_request_ends() {
    let mut sim = storm(&[]);
    sim.latency = secs(12);
    for name in ["a", "b", "c", "d", "e", "f"] {
        sim.fire(&[("name", name)]);
        sim.advance(secs(1));
    }
    sim.advance(secs(60));
    let turns = [(60, "a"), (61, "b"), (72, "c"), (73, "d"), (84, "e"), (85, "f")];
    assert_eq!(sim.take_sent(), turns.map(|(at, name)| sent(at, &[name])));
}

#[test]
fn who_is_queued_for_longer_than_a_flush_keeps_the_place_and_is_notified_of_what_has_come_since() {
    let mut sim = storm(&["a", "b", "c", "d", "e"]);
    sim.advance(secs(230));
    sim.fire(&[("name", "f")]);
    sim.fire(&[("name", "g")]);
    sim.fire(&[("name", "e"), ("disk", "2")]);
    sim.advance(secs(100));
    sim.checkpoint();
    sim.take_sent();
    sim.advance(secs(100));
    assert_eq!(sim.take_sent(), [sent(430, &["e", "e"]), sent(430, &["f"])]);
    let mut recovered = sim.recovered();
    recovered.poll(sim.now);
    assert!(recovered.snapshot().into_bytes() == sim.engine.snapshot().into_bytes());
}

#[test]
fn each_member_of_a_cluster_has_another_order() {
    let orders = [0, 1, 2].map(|position| {
        let mut sim = storm(&[]);
        sim.latency = secs(10);
        sim.handle(Event::Delivery(DeliveryEvent::ClusterChanged(Cluster {
            position,
            ..Cluster::default()
        })));
        ('a'..='j').for_each(|name| sim.fire(&[("name", &name.to_string())]));
        sim.advance(secs(120));
        assert_eq!(sim.sent.len(), 10);
        sim.take_sent().into_iter().flat_map(|(_, names)| names).collect::<String>()
    });
    assert_eq!(BTreeSet::from(orders).len(), 3);
}

#[test]
fn an_alert_that_has_taken_the_place_of_another_has_its_turn() {
    let mut sim = storm(&["a", "b", "c"]);
    sim.fire(&[("name", "c"), ("disk", "2")]);
    sim.resolve(&[("name", "c")]);
    sim.advance(secs(210));
    assert_eq!(sim.take_sent()[2..], [sent(230, &["c"])]);
}

#[test]
fn before_a_stop_nobody_has_a_turn() {
    let mut sim = storm(&["a", "b", "c"]);
    sim.handle(Event::Delivery(DeliveryEvent::Stopping));
    sim.advance(secs(250));
    assert_eq!(sim.take_sent(), [sent(30, &["a"]), sent(30, &["b"])]);
}

/// A receiver that fails for as long as the alert fires.
#[test]
fn an_incident_that_nobody_could_be_notified_of_is_unnoticed() {
    let mut sim = storm(&[]);
    sim.latency = secs(0);
    sim.answers.insert("team".to_owned(), Answer::Retry);
    sim.fire(&[("name", "a")]);
    sim.advance(secs(100));
    sim.resolve(&[("name", "a")]);
    sim.advance(secs(300));
    sim.answers.clear();
    sim.advance(secs(600));
    assert_eq!(sim.take_sent(), []);
    let balance = sim.engine.delivery().balance();
    assert!(balance.is_balanced() && balance.pending == 0);
    assert_eq!((balance.count(Outcome::Unnoticed), balance.count(Outcome::Superseded)), (1, 0));
}
