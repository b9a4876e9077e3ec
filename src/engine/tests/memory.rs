//! Stops, starts and gaps: what was remembered is no reason to notify, what is owed is sent.

use super::peers::a_peer_notified;
use super::sim::{Answer, Sim, matcher, plan, root, secs, sent};
use crate::engine::{
    Cluster, DeliveryEvent, Event, InhibitRuleDefinition, PlanDefinition, RouteDefinition,
};
use crate::model::Outcome;

/// One group for all alerts, which repeats after an hour.
fn hourly() -> PlanDefinition {
    plan(vec![RouteDefinition { repeat_interval: Some(secs(3600)), ..root(&[]) }])
}

/// Pushes an alert as Prometheus does: it counts for four minutes.
fn fire(sim: &mut Sim, name: &str) {
    sim.push(&[("name", name)], sim.now, sim.now + secs(240));
}

/// How long we are away, and how.
fn away(sim: &mut Sim, seconds: u64, killed: bool) {
    if killed {
        sim.now = sim.now + secs(seconds);
        sim.kill();
    } else {
        sim.freeze(secs(seconds));
    }
}

#[test]
fn an_absence_is_no_reason_to_notify() {
    for killed in [true, false] {
        let mut sim = Sim::new(hourly());
        fire(&mut sim, "a");
        sim.advance(secs(60));
        assert_eq!(sim.take_sent(), [sent(30, &["a"])]);
        away(&mut sim, 600, killed);
        // The alerts' `endsAt` has passed, and so has the group's tick.
        sim.advance(secs(300));
        fire(&mut sim, "a");
        sim.advance(secs(200));
        fire(&mut sim, "a");
        assert_eq!(sim.take_sent(), [], "killed: {killed}");
        sim.advance(secs(600));
        assert_eq!(sim.take_sent(), [sent(1560, &["-a"])], "it timed out: killed: {killed}");
    }
}

#[test]
fn what_is_not_heard_of_again_is_over_after_a_quarter_of_an_hour() {
    let mut sim = Sim::new(hourly());
    fire(&mut sim, "a");
    sim.advance(secs(60));
    away(&mut sim, 600, true);
    sim.take_sent();
    sim.advance(secs(899));
    assert_eq!(sim.take_sent(), []);
    sim.advance(secs(2));
    assert_eq!(sim.take_sent(), [sent(660 + 900, &["-a"])]);
    assert!(sim.engine.delivery().dispatcher().is_empty());
}

/// A message with the resolved alert alone would read as if all were over.
#[test]
fn the_first_change_after_a_start_comes_with_what_is_remembered() {
    let mut sim = Sim::new(hourly());
    fire(&mut sim, "a");
    fire(&mut sim, "b");
    sim.advance(secs(60));
    away(&mut sim, 600, true);
    sim.take_sent();
    sim.advance(secs(20));
    sim.resolve(&[("name", "b")]);
    sim.advance(secs(20));
    assert_eq!(sim.take_sent(), [sent(680, &["a", "-b"])]);
}

/// It was accepted just before the stop, and may be outdated by now: a rule engine has to say it again.
#[test]
fn a_resolve_that_is_only_remembered_is_pending_until_it_is_notified() {
    for (is_repeated, notified_at) in [(true, 630), (false, 1230)] {
        let mut sim = Sim::new(hourly());
        fire(&mut sim, "a");
        sim.advance(secs(60));
        sim.resolve(&[("name", "a")]);
        away(&mut sim, 60, true);
        sim.take_sent();
        sim.advance(secs(300));
        assert_eq!((sim.take_sent(), sim.engine.delivery().balance().pending), (vec![], 1));
        if is_repeated {
            sim.resolve(&[("name", "a")]);
        }
        sim.advance(secs(900));
        assert_eq!(sim.take_sent(), [sent(notified_at, &["-a"])]);
        let balance = sim.engine.delivery().balance();
        assert_eq!((balance.count(Outcome::Delivered), balance.pending), (2, 0), "{balance:?}");
    }
}

#[test]
fn a_first_page_is_owed_over_a_stop_while_its_alert_may_fire() {
    for (seconds, pages) in
        [(5, vec![sent(30, &["a"])]), (100, vec![sent(110, &["a"])]), (300, vec![])]
    {
        let mut sim = Sim::new(hourly());
        fire(&mut sim, "a");
        sim.advance(secs(10));
        away(&mut sim, seconds, true);
        sim.advance(secs(30));
        assert_eq!(sim.take_sent(), pages, "{seconds} s away");
        sim.advance(secs(2000));
        let balance = sim.engine.delivery().balance();
        assert_eq!(balance.count(Outcome::Unnoticed), u64::from(pages.is_empty()), "{balance:?}");
        assert!(balance.is_balanced() && balance.pending == 0, "{balance:?}");
    }
}

/// Also where its `endsAt` passes just after the start, before its group is due.
#[test]
fn what_nobody_was_notified_of_in_time_is_forgotten_everywhere() {
    for seconds in [300, 220] {
        let mut sim =
            Sim::new(plan(vec![RouteDefinition { group_wait: Some(secs(240)), ..root(&[]) }]));
        fire(&mut sim, "a");
        sim.advance(secs(10));
        away(&mut sim, seconds, true);
        sim.advance(secs(90));
        assert_eq!(sim.engine.live(sim.now).alerts.len(), 0, "{seconds} s away");
        assert_eq!(sim.engine.delivery().balance().count(Outcome::Unnoticed), 1);
        fire(&mut sim, "a");
        sim.advance(secs(239));
        fire(&mut sim, "a");
        sim.advance(secs(2));
        assert_eq!(sim.take_sent().len(), 1, "it is heard again");
    }
}

#[test]
fn what_timed_out_before_anybody_was_notified_is_in_no_message() {
    let mut sim = Sim::new(hourly());
    fire(&mut sim, "a");
    sim.advance(secs(10));
    away(&mut sim, 300, true);
    fire(&mut sim, "b");
    sim.advance(secs(60));
    let names: Vec<Vec<String>> = sim.take_sent().into_iter().map(|(_, names)| names).collect();
    assert_eq!(names, [["b"]]);
}

/// The receiver has the request; we die, or give it up, before it answers.
#[test]
fn after_a_resolved_without_an_answer_firing_again_is_notified() {
    for killed in [true, false] {
        let mut sim = Sim::new(hourly());
        fire(&mut sim, "a");
        sim.advance(secs(300));
        sim.latency = secs(20);
        sim.answers.insert("team".to_owned(), if killed { Answer::Ok } else { Answer::Lost });
        sim.resolve(&[("name", "a")]);
        sim.advance(secs(35));
        assert_eq!(sim.take_sent(), [sent(30, &["a"]), sent(330, &["-a"])]);
        fire(&mut sim, "a");
        if killed {
            sim.kill();
        }
        sim.latency = secs(0);
        sim.answers.clear();
        for _ in 0..4 {
            fire(&mut sim, "a");
            sim.advance(secs(100));
        }
        let names: Vec<Vec<String>> = sim.take_sent().into_iter().map(|(_, names)| names).collect();
        assert_eq!(names.last(), Some(&vec!["a".to_owned()]), "killed: {killed}: {names:?}");
    }
}

/// It takes what it is sent, and answers too late.
#[test]
fn a_resolve_without_an_answer_is_not_repeated_for_ever() {
    let mut sim = Sim::new(hourly());
    sim.answers.insert("team".to_owned(), Answer::Lost);
    fire(&mut sim, "a");
    sim.advance(secs(100));
    sim.resolve(&[("name", "a")]);
    sim.advance(secs(7200));
    let resolves = sim.take_sent().into_iter().filter(|(_, names)| *names == ["-a"]).count();
    assert!((3..=15).contains(&resolves), "{resolves}");
    assert!(sim.engine.delivery().dispatcher().is_empty());
}

#[test]
fn what_a_peer_notified_as_resolved_while_we_were_away_is_not_paged() {
    let mut sim = Sim::new(hourly());
    fire(&mut sim, "a");
    sim.advance(secs(325));
    fire(&mut sim, "a");
    sim.take_sent();
    away(&mut sim, 10, true);
    let unsettled = Cluster { position: 1, settled: false };
    sim.handle(Event::Delivery(DeliveryEvent::ClusterChanged(unsettled)));
    a_peer_notified(&mut sim, &[], &["a"]);
    sim.handle(Event::Delivery(DeliveryEvent::ClusterChanged(Cluster {
        settled: true,
        ..unsettled
    })));
    sim.advance(secs(3000));
    assert_eq!(sim.take_sent(), []);
    assert!(sim.engine.delivery().balance().is_balanced());
}

/// The log's newest entry is a peer's, which says nothing of an alert that only we still took for firing.
#[test]
fn what_a_peer_does_not_know_is_notified_as_resolved_unless_one_did() {
    for peer_did in [false, true] {
        let mut sim = Sim::new(hourly());
        fire(&mut sim, "a");
        sim.advance(secs(60));
        away(&mut sim, 600, true);
        sim.take_sent();
        if peer_did {
            a_peer_notified(&mut sim, &[], &["a"]);
        }
        sim.advance(secs(400));
        a_peer_notified(&mut sim, &["b"], &[]);
        sim.fire(&[("name", "b")]);
        sim.advance(secs(2000));
        let expected = if peer_did { vec![] } else { vec![sent(1660, &["-a", "b"])] };
        assert_eq!(sim.take_sent(), expected, "a peer did: {peer_did}");
    }
}

/// Longer than the log keeps its entries.
#[test]
fn a_long_stop_does_not_lose_a_resolve() {
    for killed in [true, false] {
        let mut sim =
            Sim::new(plan(vec![RouteDefinition { repeat_interval: Some(secs(300)), ..root(&[]) }]));
        fire(&mut sim, "heard");
        fire(&mut sim, "gone");
        sim.advance(secs(60));
        away(&mut sim, 3600, killed);
        sim.take_sent();
        sim.resolve(&[("name", "heard")]);
        sim.advance(secs(1800));
        let names: Vec<Vec<String>> = sim.take_sent().into_iter().map(|(_, names)| names).collect();
        assert_eq!(names, [vec!["gone", "-heard"], vec!["-gone"]], "killed: {killed}");
    }
}

/// The source inhibits the target, which is not notified.
fn inhibited() -> Sim {
    let mut definition = hourly();
    definition.inhibit_rules = vec![InhibitRuleDefinition {
        source_matchers: vec![matcher("name=source")],
        target_matchers: vec![matcher("name=target")],
        ..InhibitRuleDefinition::default()
    }];
    let mut sim = Sim::new(definition);
    fire(&mut sim, "source");
    fire(&mut sim, "target");
    sim.advance(secs(60));
    assert_eq!(sim.take_sent(), [sent(30, &["source"])]);
    sim
}

#[test]
fn a_second_stop_gives_what_inhibits_no_more_time_than_the_first() {
    let mut sim = inhibited();
    away(&mut sim, 600, true);
    sim.advance(secs(20));
    away(&mut sim, 20, false);
    for _ in 0..10 {
        fire(&mut sim, "target");
        sim.advance(secs(60));
    }
    assert_eq!(sim.take_sent(), [sent(1000, &["source", "target"])]);
}

#[test]
fn what_inhibited_before_a_stop_inhibits_after_it() {
    let mut sim = inhibited();
    away(&mut sim, 600, true);
    fire(&mut sim, "target");
    sim.advance(secs(200));
    assert_eq!(sim.take_sent(), []);
    // Whoever sends it would have repeated it by now.
    for _ in 0..6 {
        fire(&mut sim, "target");
        sim.advance(secs(60));
    }
    assert_eq!(sim.take_sent().len(), 1);
}

#[test]
fn a_start_with_other_routes_is_no_reason_to_notify_of_what_is_remembered() {
    let mut sim = Sim::new(hourly());
    fire(&mut sim, "a");
    fire(&mut sim, "b");
    sim.advance(secs(60));
    away(&mut sim, 20, true);
    sim.apply(plan(vec![root(&["name"])]));
    sim.take_sent();
    sim.advance(secs(20));
    assert_eq!(sim.take_sent(), []);
    // And `a` is over.
    fire(&mut sim, "b");
    sim.advance(secs(200));
    assert_eq!(sim.take_sent(), [sent(100, &["b"])]);
}

/// What was due was done without any event, so that no record tells of it but its own.
#[test]
fn a_request_that_left_just_before_a_crash_is_known() {
    let mut sim = Sim::new(hourly());
    sim.answers.insert("team".to_owned(), Answer::Never);
    fire(&mut sim, "a");
    sim.advance(secs(31));
    away(&mut sim, 600, true);
    sim.answers.clear();
    sim.advance(secs(1));
    assert_eq!(sim.take_sent(), [sent(30, &["a"]), sent(631, &["a"])]);
}

/// It was heard after the first start, so that the second stop says whether it fired.
#[test]
fn what_timed_out_between_two_stops_is_over() {
    let mut sim = Sim::new(hourly());
    sim.advance(secs(2000));
    away(&mut sim, 20, true);
    sim.answers.insert("team".to_owned(), Answer::Lost);
    fire(&mut sim, "a");
    sim.advance(secs(400));
    sim.take_sent();
    away(&mut sim, 20, true);
    sim.answers.clear();
    sim.advance(secs(300));
    assert_eq!(sim.take_sent().pop().map(|(_, names)| names), Some(vec!["-a".to_owned()]));
}

/// It is over while we are away, and the next stop comes before anybody could be notified of that.
#[test]
fn a_page_without_an_answer_is_followed_by_its_resolve_after_however_many_stops() {
    // Its group does not look just when what is remembered is over.
    let mut sim =
        Sim::new(plan(vec![RouteDefinition { group_interval: Some(secs(400)), ..root(&[]) }]));
    sim.answers.insert("team".to_owned(), Answer::Lost);
    fire(&mut sim, "a");
    sim.advance(secs(60));
    away(&mut sim, 1180, true);
    sim.advance(secs(1));
    away(&mut sim, 12, false);
    sim.advance(secs(975));
    assert!(sim.take_sent().iter().all(|(_, names)| names == &["a"]));
    away(&mut sim, 12, true);
    sim.answers.clear();
    sim.advance(secs(600));
    assert_eq!(sim.take_sent().into_iter().map(|(_, names)| names).collect::<Vec<_>>(), [["-a"]]);
}

/// A page is tried again and again when the machine falls asleep; its alert had been resolved just before.
#[test]
fn after_a_gap_nobody_hears_what_was_outdated_before_it() {
    for answer in [Answer::Lost, Answer::Retry] {
        let mut sim = Sim::new(hourly());
        sim.answers.insert("team".to_owned(), answer);
        fire(&mut sim, "a");
        sim.advance(secs(60));
        sim.push(&[("name", "a")], sim.now - secs(50), sim.now);
        sim.advance(secs(10));
        sim.take_sent();
        away(&mut sim, 1200, false);
        sim.answers.clear();
        sim.advance(secs(600));
        let names: Vec<Vec<String>> = sim.take_sent().into_iter().map(|(_, names)| names).collect();
        let expected: &[&[&str]] = if answer == Answer::Lost { &[&["-a"]] } else { &[] };
        assert_eq!(names, expected, "{answer:?}");
    }
}

#[test]
fn what_timed_out_seconds_before_a_stop_does_not_fire_after_it() {
    let mut sim = Sim::new(plan(vec![root(&[])]));
    sim.push(&[("name", "a")], sim.now, sim.now + secs(3));
    sim.advance(secs(10));
    sim.checkpoint();
    sim.kill();
    assert!(sim.engine.live(sim.now).alerts.is_empty());
}
