//! Which notifications restored alerts cause after a startup.

use super::peers::a_peer_notified;
use super::sim::{Answer, START, Sim, matcher, plan, root, secs, sent};
use crate::engine::{InhibitRuleDefinition, PlanDefinition, RouteDefinition};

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

/// The event `a` is pushed at these seconds, and is valid for 2m. It inhibits `b`. Groups flush every 30s.
fn with_event(pushes: &[u64]) -> Sim {
    let inhibit_rules = vec![InhibitRuleDefinition {
        name: String::new(),
        source_matchers: vec![matcher("name=a")],
        target_matchers: vec![matcher("name=b")],
        equal: Vec::new(),
    }];
    let route = RouteDefinition { group_interval: Some(secs(30)), ..root(&["name"]) };
    let mut sim = Sim::new(PlanDefinition { inhibit_rules, ..plan(vec![route]) });
    sim.sender = "";
    for second in pushes {
        sim.advance((START + secs(*second)).since(sim.now));
        sim.push(&[("name", "a")], START, sim.now + secs(120));
    }

    sim.advance((START + secs(60)).since(sim.now));
    assert_eq!(sim.take_sent(), [sent(30, &["a"])]);
    sim
}

fn restart(sim: &mut Sim, downtime: u64) {
    sim.checkpoint();
    sim.now = sim.now + secs(downtime);
    sim.kill();
}

#[test]
fn a_restart_prolongs_only_a_repeated_event_and_by_one_validity() {
    for (pushes, downtime, resolved_at) in
        [(&[0][..], 0, 120), (&[0], 40, 120), (&[0], 600, 660), (&[0, 10], 600, 780)]
    {
        // The second startup reads a snapshot that was taken after the first.
        for is_restored_again in [false, true] {
            let mut sim = with_event(pushes);
            restart(&mut sim, downtime);
            if is_restored_again {
                restart(&mut sim, 0);
            }
            sim.advance(secs(180));
            assert_eq!(sim.take_sent(), [sent(resolved_at, &["-a"])], "{pushes:?} {downtime}");

            sim.push(&[("name", "a")], sim.now, sim.now + secs(120));
            sim.advance(secs(30));
            assert_eq!(sim.sent.len(), 1, "the next firing: {pushes:?} {downtime}");
        }
    }
}

#[test]
fn an_event_that_has_ended_inhibits_nothing_after_a_restart() {
    for (pushes, runs_for) in [(&[0][..], 0), (&[0, 10], 150)] {
        let mut sim = with_event(pushes);
        restart(&mut sim, 600);
        sim.advance(secs(runs_for));
        restart(&mut sim, 0);
        sim.fire(&[("name", "b")]);
        sim.advance(secs(30));
        assert_eq!(sim.take_sent().pop(), Some(sent(690 + runs_for, &["b"])), "{pushes:?}");
    }
}
