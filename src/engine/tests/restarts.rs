//! Restarts and suspensions: restored state causes no notifications, and pending ones are sent.

use super::peers::a_peer_notified;
use super::sim::{Answer, Sim, matcher, plan, root, secs, sent};
use crate::engine::{
    Cluster, DeliveryInput, InhibitRuleDefinition, Input, PlanDefinition, RouteDefinition,
};
use crate::model::ChangeOutcome;

/// One group for all alerts, which repeats after an hour.
fn hourly() -> PlanDefinition {
    plan(vec![RouteDefinition { repeat_interval: Some(secs(3600)), ..root(&[]) }])
}

/// Pushes an alert as Prometheus does, valid for four minutes.
fn fire(sim: &mut Sim, name: &str) {
    sim.push(&[("name", name)], sim.now, sim.now + secs(240));
}

/// Kills or suspends tocsin for `seconds`.
fn downtime(sim: &mut Sim, seconds: u64, killed: bool) {
    if killed {
        sim.now = sim.now + secs(seconds);
        sim.kill();
    } else {
        sim.freeze(secs(seconds));
    }
}

#[test]
fn downtime_causes_no_notification() {
    for killed in [true, false] {
        let mut sim = Sim::new(hourly());
        fire(&mut sim, "a");
        sim.advance(secs(60));
        assert_eq!(sim.take_sent(), [sent(30, &["a"])]);
        downtime(&mut sim, 600, killed);
        // Both the alert's `endsAt` and the group's tick have passed.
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
fn a_restored_alert_that_is_not_resent_resolves_after_15_minutes() {
    let mut sim = Sim::new(hourly());
    fire(&mut sim, "a");
    sim.advance(secs(60));
    downtime(&mut sim, 600, true);
    sim.take_sent();
    sim.advance(secs(899));
    assert_eq!(sim.take_sent(), []);
    sim.advance(secs(2));
    assert_eq!(sim.take_sent(), [sent(660 + 900, &["-a"])]);
    assert!(sim.engine.delivery().dispatcher().is_empty());
}

/// A notification with only the resolved alert would suggest that the whole group has resolved.
#[test]
fn the_first_change_after_startup_includes_restored_alerts() {
    let mut sim = Sim::new(hourly());
    fire(&mut sim, "a");
    fire(&mut sim, "b");
    sim.advance(secs(60));
    downtime(&mut sim, 600, true);
    sim.take_sent();
    sim.advance(secs(20));
    sim.resolve(&[("name", "b")]);
    sim.advance(secs(20));
    assert_eq!(sim.take_sent(), [sent(680, &["a", "-b"])]);
}

/// The resolve was accepted just before the crash and may be outdated, so tocsin waits for a
/// resend.
#[test]
fn a_restored_resolve_is_pending_until_it_is_notified() {
    for (is_repeated, notified_at) in [(true, 630), (false, 1230)] {
        let mut sim = Sim::new(hourly());
        fire(&mut sim, "a");
        sim.advance(secs(60));
        sim.resolve(&[("name", "a")]);
        downtime(&mut sim, 60, true);
        sim.take_sent();
        sim.advance(secs(300));
        assert_eq!((sim.take_sent(), sim.engine.delivery().balance().pending), (vec![], 1));
        if is_repeated {
            sim.resolve(&[("name", "a")]);
        }
        sim.advance(secs(900));
        assert_eq!(sim.take_sent(), [sent(notified_at, &["-a"])]);
        let balance = sim.engine.delivery().balance();
        assert_eq!(
            (balance.count(ChangeOutcome::Delivered), balance.pending),
            (2, 0),
            "{balance:?}"
        );
    }
}

#[test]
fn a_first_page_survives_a_restart_until_its_alert_times_out() {
    for (seconds, pages) in
        [(5, vec![sent(30, &["a"])]), (100, vec![sent(110, &["a"])]), (300, vec![])]
    {
        let mut sim = Sim::new(hourly());
        fire(&mut sim, "a");
        sim.advance(secs(10));
        downtime(&mut sim, seconds, true);
        sim.advance(secs(30));
        assert_eq!(sim.take_sent(), pages, "down for {seconds}s");
        sim.advance(secs(2000));
        let balance = sim.engine.delivery().balance();
        assert_eq!(
            balance.count(ChangeOutcome::Unnoticed),
            u64::from(pages.is_empty()),
            "{balance:?}"
        );
        assert!(balance.is_balanced() && balance.pending == 0, "{balance:?}");
    }
}

/// This also holds if `endsAt` passes just after startup, before the group is due.
#[test]
fn an_alert_that_times_out_before_its_first_notification_is_removed() {
    for seconds in [300, 220] {
        let mut sim =
            Sim::new(plan(vec![RouteDefinition { group_wait: Some(secs(240)), ..root(&[]) }]));
        fire(&mut sim, "a");
        sim.advance(secs(10));
        downtime(&mut sim, seconds, true);
        sim.advance(secs(90));
        assert_eq!(sim.engine.live(sim.now).alerts.len(), 0, "down for {seconds}s");
        assert_eq!(sim.engine.delivery().balance().count(ChangeOutcome::Unnoticed), 1);
        fire(&mut sim, "a");
        sim.advance(secs(239));
        fire(&mut sim, "a");
        sim.advance(secs(2));
        assert_eq!(sim.take_sent().len(), 1, "the resent alert is notified");
    }
}

#[test]
fn an_alert_that_timed_out_unnotified_is_left_out_of_notifications() {
    let mut sim = Sim::new(hourly());
    fire(&mut sim, "a");
    sim.advance(secs(10));
    downtime(&mut sim, 300, true);
    fire(&mut sim, "b");
    sim.advance(secs(60));
    let names: Vec<Vec<String>> = sim.take_sent().into_iter().map(|(_, names)| names).collect();
    assert_eq!(names, [["b"]]);
}

/// The receiver has the request, but tocsin crashes or loses the connection before the response.
#[test]
fn firing_again_after_an_unconfirmed_resolve_is_notified() {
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

/// The receiver gets every request, but no response arrives.
#[test]
fn an_unconfirmed_resolve_is_not_repeated_forever() {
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
fn an_alert_that_a_peer_resolved_during_downtime_is_not_paged() {
    let mut sim = Sim::new(hourly());
    fire(&mut sim, "a");
    sim.advance(secs(325));
    fire(&mut sim, "a");
    sim.take_sent();
    downtime(&mut sim, 10, true);
    let unsettled = Cluster { position: 1, settled: false };
    sim.handle(Input::Delivery(DeliveryInput::ClusterChanged(unsettled)));
    a_peer_notified(&mut sim, &[], &["a"]);
    sim.handle(Input::Delivery(DeliveryInput::ClusterChanged(Cluster {
        settled: true,
        ..unsettled
    })));
    sim.advance(secs(3000));
    assert_eq!(sim.take_sent(), []);
    assert!(sim.engine.delivery().balance().is_balanced());
}

/// The newest log entry is a peer's. It omits an alert that only this instance considers firing.
#[test]
fn an_alert_missing_from_a_peers_entry_is_resolved_unless_a_peer_has_resolved_it() {
    for peer_did in [false, true] {
        let mut sim = Sim::new(hourly());
        fire(&mut sim, "a");
        sim.advance(secs(60));
        downtime(&mut sim, 600, true);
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

/// The downtime is longer than the notification log keeps its entries.
#[test]
fn a_long_stop_does_not_lose_a_resolve() {
    for killed in [true, false] {
        let mut sim =
            Sim::new(plan(vec![RouteDefinition { repeat_interval: Some(secs(300)), ..root(&[]) }]));
        fire(&mut sim, "heard");
        fire(&mut sim, "gone");
        sim.advance(secs(60));
        downtime(&mut sim, 3600, killed);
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
fn a_second_downtime_does_not_extend_a_restored_inhibition() {
    let mut sim = inhibited();
    downtime(&mut sim, 600, true);
    sim.advance(secs(20));
    downtime(&mut sim, 20, false);
    for _ in 0..10 {
        fire(&mut sim, "target");
        sim.advance(secs(60));
    }
    assert_eq!(sim.take_sent(), [sent(1000, &["source", "target"])]);
}

#[test]
fn inhibition_survives_a_restart() {
    let mut sim = inhibited();
    downtime(&mut sim, 600, true);
    fire(&mut sim, "target");
    sim.advance(secs(200));
    assert_eq!(sim.take_sent(), []);
    // By the end of this, a rule engine would have resent the source.
    for _ in 0..6 {
        fire(&mut sim, "target");
        sim.advance(secs(60));
    }
    assert_eq!(sim.take_sent().len(), 1);
}

#[test]
fn new_routes_at_startup_do_not_notify_restored_alerts() {
    let mut sim = Sim::new(hourly());
    fire(&mut sim, "a");
    fire(&mut sim, "b");
    sim.advance(secs(60));
    downtime(&mut sim, 20, true);
    sim.apply(plan(vec![root(&["name"])]));
    sim.take_sent();
    sim.advance(secs(20));
    assert_eq!(sim.take_sent(), []);
    // Only `b` is resent: `a` resolved during the downtime.
    fire(&mut sim, "b");
    sim.advance(secs(200));
    assert_eq!(sim.take_sent(), [sent(100, &["b"])]);
}

/// A timer started the request, not an event, so only the request's own record shows it.
#[test]
fn a_request_sent_just_before_a_crash_is_recovered() {
    let mut sim = Sim::new(hourly());
    sim.answers.insert("team".to_owned(), Answer::Never);
    fire(&mut sim, "a");
    sim.advance(secs(31));
    downtime(&mut sim, 600, true);
    sim.answers.clear();
    sim.advance(secs(1));
    assert_eq!(sim.take_sent(), [sent(30, &["a"]), sent(631, &["a"])]);
}

/// The alert was pushed after the first restart, so its state at the second crash decides.
#[test]
fn an_alert_that_timed_out_between_two_restarts_stays_resolved() {
    let mut sim = Sim::new(hourly());
    sim.advance(secs(2000));
    downtime(&mut sim, 20, true);
    sim.answers.insert("team".to_owned(), Answer::Lost);
    fire(&mut sim, "a");
    sim.advance(secs(400));
    sim.take_sent();
    downtime(&mut sim, 20, true);
    sim.answers.clear();
    sim.advance(secs(300));
    assert_eq!(sim.take_sent().pop().map(|(_, names)| names), Some(vec!["-a".to_owned()]));
}

/// The alert resolves while tocsin is down, and tocsin stops again before it can send the resolve.
#[test]
fn an_unconfirmed_page_is_resolved_after_several_restarts() {
    // The group does not flush at the moment when the restored alert times out.
    let mut sim =
        Sim::new(plan(vec![RouteDefinition { group_interval: Some(secs(400)), ..root(&[]) }]));
    sim.answers.insert("team".to_owned(), Answer::Lost);
    fire(&mut sim, "a");
    sim.advance(secs(60));
    downtime(&mut sim, 1180, true);
    sim.advance(secs(1));
    downtime(&mut sim, 12, false);
    sim.advance(secs(975));
    assert!(sim.take_sent().iter().all(|(_, names)| names == &["a"]));
    downtime(&mut sim, 12, true);
    sim.answers.clear();
    sim.advance(secs(600));
    assert_eq!(sim.take_sent().into_iter().map(|(_, names)| names).collect::<Vec<_>>(), [["-a"]]);
}

/// A page is being retried when the machine is suspended. Its alert resolved just before.
#[test]
fn an_outdated_notification_is_not_retried_after_a_suspension() {
    for answer in [Answer::Lost, Answer::Retry] {
        let mut sim = Sim::new(hourly());
        sim.answers.insert("team".to_owned(), answer);
        fire(&mut sim, "a");
        sim.advance(secs(60));
        sim.push(&[("name", "a")], sim.now - secs(50), sim.now);
        sim.advance(secs(10));
        sim.take_sent();
        downtime(&mut sim, 1200, false);
        sim.answers.clear();
        sim.advance(secs(600));
        let names: Vec<Vec<String>> = sim.take_sent().into_iter().map(|(_, names)| names).collect();
        let expected: &[&[&str]] = if answer == Answer::Lost { &[&["-a"]] } else { &[] };
        assert_eq!(names, expected, "{answer:?}");
    }
}

#[test]
fn an_alert_that_timed_out_just_before_a_restart_does_not_fire_after_it() {
    let mut sim = Sim::new(plan(vec![root(&[])]));
    sim.push(&[("name", "a")], sim.now, sim.now + secs(3));
    sim.advance(secs(10));
    sim.checkpoint();
    sim.kill();
    assert!(sim.engine.live(sim.now).alerts.is_empty());
}
