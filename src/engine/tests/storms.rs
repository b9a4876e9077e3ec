//! More notifications than may be in flight at once.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::sim::{Answer, Sim, matcher, plan, receiver, root, secs, sent};
use super::stages::silence;
use crate::engine::persist::delivery_record::DeliveryRecord;
use crate::engine::persist::legacy::v5;
use crate::engine::persist::record::{self, Record};
use crate::engine::{Cluster, DeliveryInput, Input, RouteDefinition};
use crate::model::{ChangeOutcome, DeliveryId};

/// Allows four concurrent requests. `z` is routed to its own receiver.
fn storm(names: &[&str]) -> Sim {
    let other = RouteDefinition {
        matchers: vec![matcher("name=z")],
        receiver: Some(Arc::from("other")),
        ..RouteDefinition::default()
    };
    let mut definition = plan(vec![root(&["name"]), other]);
    definition.receivers.push(receiver("other", &[true]));
    definition.options.max_requests = 4;
    // Requests take longer than the default timeout.
    definition.receivers[0].integrations[0].has_timeout = true;
    let mut sim = Sim::new(definition);
    sim.latency = secs(200);
    names.iter().for_each(|name| sim.fire(&[("name", name)]));
    sim.advance(secs(30));
    sim
}

#[test]
fn hanging_requests_leave_capacity_for_another_receiver() {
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
fn a_queued_page_outlasts_its_alert_and_gets_a_full_timeout() {
    let mut sim = storm(&["a", "b", "c", "d"]);
    assert_eq!(sim.take_sent(), [sent(30, &["a"]), sent(30, &["b"])]);
    sim.advance(secs(60));
    sim.resolve(&[("name", "c")]);
    sim.checkpoint();
    // The first two get their responses at 230s.
    sim.advance(secs(150));
    let [first, last] = &sim.sent[..] else { panic!("{:?}", sim.take_sent()) };
    assert_eq!([first.names(), last.names()], [["c"], ["d"]]);
    assert!(last.notification.deadline >= last.at + secs(300));
    let mut recovered = sim.recovered();
    recovered.poll(sim.now);
    assert!(recovered.snapshot().into_bytes() == sim.engine.snapshot().into_bytes());
    let balance = sim.engine.delivery().balance();
    assert_eq!(
        (balance.count(ChangeOutcome::Unnoticed), balance.count(ChangeOutcome::Superseded)),
        (0, 0)
    );
    assert!(sim.notices.is_empty(), "{:?}", sim.notices);
}

#[test]
fn the_newest_queued_page_starts_when_a_request_ends() {
    let mut sim = storm(&[]);
    sim.latency = secs(12);
    for name in ["a", "b", "c", "d", "e", "f"] {
        sim.fire(&[("name", name)]);
        sim.advance(secs(1));
    }
    sim.advance(secs(60));
    let turns = [(60, "a"), (61, "b"), (72, "f"), (73, "e"), (84, "d"), (85, "c")];
    assert_eq!(sim.take_sent(), turns.map(|(at, name)| sent(at, &[name])));
}

#[test]
fn a_notification_queued_past_its_flush_keeps_its_position_and_includes_new_alerts() {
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
fn each_peer_uses_a_different_order() {
    let orders = [0, 1, 2].map(|position| {
        let mut sim = storm(&[]);
        sim.latency = secs(10);
        sim.handle(Input::Delivery(DeliveryInput::ClusterChanged(Cluster {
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
fn a_queued_group_is_notified_after_its_alert_was_replaced() {
    let mut sim = storm(&["a", "b", "c"]);
    sim.fire(&[("name", "c"), ("disk", "2")]);
    sim.resolve(&[("name", "c")]);
    sim.advance(secs(210));
    assert_eq!(sim.take_sent()[2..], [sent(230, &["c"])]);
}

#[test]
fn a_rate_limited_resolve_is_dropped_when_its_alert_fires_again() {
    let mut sim = storm(&[]);
    sim.latency = secs(0);
    sim.fire(&[("name", "a")]);
    sim.advance(secs(40));
    sim.answers.insert("team".to_owned(), Answer::RateLimited);
    sim.resolve(&[("name", "a")]);
    sim.advance(secs(300));
    sim.fire(&[("name", "a")]);
    sim.answers.clear();
    sim.advance(secs(600));
    let messages = Vec::from_iter(sim.take_sent().into_iter().flat_map(|(_, names)| names));
    assert_eq!(messages, ["a", "a"]);
}

/// The group's resolve has been failing since 330s, and it is 400s.
fn waiting_resolve(answer: Answer) -> Sim {
    let mut sim = Sim::new(plan(vec![root(&[])]));
    sim.fire(&[("name", "a")]);
    sim.advance(secs(40));
    sim.take_sent();
    sim.answers.insert("team".to_owned(), answer);
    sim.resolve(&[("name", "a")]);
    sim.advance(secs(360));
    sim
}

#[test]
fn a_waiting_resolve_is_sent_at_once_when_another_alert_fires() {
    for answer in [Answer::Retry, Answer::RateLimited] {
        let mut sim = waiting_resolve(answer);
        sim.answers.clear();
        sim.fire(&[("name", "b")]);
        sim.advance(secs(600));
        assert_eq!(sim.take_sent(), [sent(400, &["-a"]), sent(430, &["b"])], "{answer:?}");
    }
}

#[test]
fn a_resolve_that_is_unsent_after_group_wait_becomes_part_of_the_page() {
    for answer in [Answer::Retry, Answer::RateLimited, Answer::Refuse] {
        let mut sim = waiting_resolve(answer);
        sim.fire(&[("name", "b")]);
        sim.advance(secs(30) - Duration::from_nanos(1));
        sim.answers.clear();
        sim.advance(secs(600));
        assert_eq!(sim.take_sent(), [sent(430, &["-a", "b"])], "{answer:?}");
        assert!(sim.engine.delivery().balance().is_balanced());
    }
}

#[test]
fn a_page_waits_for_a_resolve_that_is_in_flight() {
    let mut sim = waiting_resolve(Answer::Retry);
    sim.answers.clear();
    sim.latency = secs(50);
    sim.fire(&[("name", "b")]);
    sim.advance(secs(100));
    assert_eq!(sim.take_sent(), [sent(400, &["-a"]), sent(450, &["b"])]);
}

#[test]
fn a_rate_limited_page_still_goes_first_after_a_restart() {
    let mut sim = storm(&[]);
    sim.latency = secs(1);
    sim.answers.insert("team".to_owned(), Answer::RateLimited);
    ["a", "b", "c"].iter().for_each(|name| sim.fire(&[("name", name)]));
    sim.advance(secs(60));
    sim.fire(&[("name", "page")]);
    sim.advance(secs(32));
    sim.kill();
    sim.advance(Duration::from_millis(1200));
    sim.answers.clear();
    sim.advance(secs(10));
    assert_eq!(sim.take_sent()[0].1, ["page"]);
}

#[test]
fn a_retry_leaves_out_a_silenced_alert_which_is_sent_when_the_silence_ends() {
    let mut sim = storm(&[]);
    sim.latency = secs(0);
    sim.answers.insert("team".to_owned(), Answer::Retry);
    ["1", "2"].iter().for_each(|disk| sim.fire(&[("name", "a"), ("disk", disk)]));
    sim.advance(secs(31));
    let silence = Box::new(silence(&["disk=2"], 300));
    sim.handle(Input::SilenceSet { silence, new_id: "id".into() });
    sim.answers.clear();
    sim.advance(secs(400));
    let sizes =
        Vec::from_iter(sim.take_sent().into_iter().map(|(at, names)| (at / 60, names.len())));
    assert_eq!(sizes, [(1, 1), (6, 2)]);
    assert!(sim.engine.delivery().balance().is_balanced());
}

/// Rewrites the journal's successes as version 5, with IDs from another order of requests.
fn renumber_as_version_5(sim: &mut Sim, renumber: impl Fn(&mut DeliveryRecord)) {
    for bytes in &mut sim.records {
        if let Ok((at, Record::Delivery(mut success @ DeliveryRecord::Delivered(..)))) =
            record::decode(bytes)
        {
            renumber(&mut success);
            *bytes = record::delivery(at, &success);
            bytes[0] = v5::VERSION;
        }
    }
}

#[test]
fn a_success_of_version_5_counts_only_for_the_request_with_its_content() {
    for (lists_another_alert, repeated) in [(false, 0), (true, 2)] {
        let mut sim = storm(&["a", "b"]);
        sim.advance(secs(201));
        assert_eq!(sim.take_sent().len(), 2);
        renumber_as_version_5(&mut sim, |success| match success {
            DeliveryRecord::Delivered(.., entry) if lists_another_alert => {
                entry.firing = [7].into()
            }
            DeliveryRecord::Delivered(id, ..) => *id = DeliveryId(id.0 ^ 1),
            _ => {}
        });
        sim.kill();
        sim.advance(secs(1));
        assert_eq!(sim.take_sent().len(), repeated);
    }
}

#[test]
fn queued_notifications_do_not_start_during_shutdown() {
    let mut sim = storm(&["a", "b", "c"]);
    sim.handle(Input::Delivery(DeliveryInput::Stopping));
    sim.advance(secs(250));
    assert_eq!(sim.take_sent(), [sent(30, &["a"]), sent(30, &["b"])]);
}

/// The receiver fails for as long as the alert fires.
#[test]
fn an_alert_that_was_never_delivered_counts_as_unnoticed() {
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
    assert_eq!(
        (balance.count(ChangeOutcome::Unnoticed), balance.count(ChangeOutcome::Superseded)),
        (1, 0)
    );
}
