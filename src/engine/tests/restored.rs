//! Which notifications restored alerts cause after a startup.

use super::peers::a_peer_notified;
use super::sim::{Answer, Sim, plan, root, secs, sent};
use crate::engine::RouteDefinition;

#[test]
fn a_restored_alert_is_dropped_if_a_peer_has_notified_its_group_since() {
    let mut sim = Sim::new(plan(vec![root(&[])]));
    sim.fire(&[("name", "a")]);
    sim.advance(secs(10));
    sim.kill();
    a_peer_notified(&mut sim, &[], &["a"]);
    sim.advance(secs(600));
    assert_eq!(sim.take_sent(), []);
}

#[test]
fn a_restored_alert_is_not_repeated_until_it_is_resent() {
    let mut sim =
        Sim::new(plan(vec![RouteDefinition { repeat_interval: Some(secs(300)), ..root(&[]) }]));
    sim.fire(&[("name", "a")]);
    sim.advance(secs(60));
    assert_eq!(sim.take_sent(), [sent(30, &["a"])]);
    sim.kill();
    sim.advance(secs(600));
    assert_eq!(sim.take_sent(), []);
    sim.fire(&[("name", "a")]);
    sim.advance(secs(300));
    assert_eq!(sim.take_sent(), [sent(930, &["a"])]);
}

#[test]
fn a_resolve_without_a_response_is_repeated_at_startup() {
    let mut sim = Sim::new(plan(vec![root(&[])]));
    sim.fire(&[("name", "a")]);
    sim.advance(secs(60));
    sim.answers.insert("team".to_owned(), Answer::Never);
    sim.resolve(&[("name", "a")]);
    sim.advance(secs(280));
    assert_eq!(sim.take_sent(), [sent(30, &["a"]), sent(330, &["-a"])]);
    sim.answers.clear();
    sim.kill();
    sim.advance(secs(1));
    assert_eq!(sim.take_sent(), [sent(340, &["-a"])]);
}

#[test]
fn only_an_alert_that_fired_at_the_stop_is_restored_by_repeated_restarts() {
    let mut sim = Sim::new(plan(vec![root(&[])]));
    sim.push(&[("name", "timed out")], sim.now, sim.now + secs(40));
    sim.push(&[("name", "restored")], sim.now, sim.now + secs(70));
    for _ in 0..4 {
        sim.advance(secs(60));
        sim.checkpoint();
        sim.kill();
        let grace = sim.engine.delivery.grace;
        let firing = sim.engine.alerts().iter().filter(|stored| grace.is_firing(*stored, sim.now));
        let names: Vec<_> = firing.filter_map(|stored| stored.alert.labels.get("name")).collect();
        assert_eq!(names, ["restored"]);
    }
}
