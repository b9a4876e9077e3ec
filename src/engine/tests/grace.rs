//! The timeout grace of inhibitors and of constant rules.

use super::sim::{START, Sim, labels, matcher, plan, root, secs};
use crate::engine::store::constant_rules::ConstantRules;
use crate::engine::{Audience, InhibitRuleDefinition, Input, PlanDefinition};

const RULE: &str = "http://prometheus/graph?g0.expr=up";
const CONSTANT: &str = "http://prometheus/graph?g0.expr=vector%281%29+%3E+0";
const VMALERT: &str = "http://vmalert/vmalert/alert?group_id=1&alert_id=2";
const VALIDITY: u64 = 240;

/// `Zone` inhibits `Node` on the same host, and that inhibits `Service`.
fn start() -> Sim {
    let rule = |source: &str, target: &str| InhibitRuleDefinition {
        name: String::new(),
        source_matchers: vec![matcher(&format!("alertname={source}"))],
        target_matchers: vec![matcher(&format!("alertname={target}"))],
        equal: vec!["host".into()],
    };
    let inhibit_rules = vec![rule("Zone", "Node"), rule("Node", "Service")];
    let mut sim = Sim::new(PlanDefinition { inhibit_rules, ..plan(vec![root(&[])]) });
    sim.engine.limits.timeout_grace = Some(secs(900));
    sim
}

/// Returns true if the alert has the grace after this push.
fn push(sim: &mut Sim, link: &'static str, name: &str, host: &str) -> bool {
    let pairs = [("alertname", name), ("host", host)];
    sim.sender = link;
    sim.push(&pairs, START, sim.now + secs(VALIDITY));
    sim.engine.alerts().get(&labels(&pairs)).unwrap().end(Audience::Anyone)
        > sim.now + secs(VALIDITY)
}

/// The names of the alerts whose grace ends, if the rule engine has dropped these.
fn ending(sim: &Sim, dropped: &[&str]) -> Vec<String> {
    let dropped = sim.engine.alerts().iter().filter(|it| dropped.contains(&it.alert.name()));
    let dropped = dropped.filter_map(|it| sim.engine.state_in_grace(it, sim.now)).collect();
    let ending = sim.engine.graces_to_end(dropped, sim.now);
    ending.iter().map(|it| it.alert.name().to_owned()).collect()
}

#[test]
fn an_inhibitors_grace_ends_no_sooner_than_that_of_its_timed_out_targets() {
    let mut sim = start();
    for name in ["Zone", "Node", "Service"] {
        push(&mut sim, RULE, name, "a");
    }
    sim.advance(secs(VALIDITY));

    assert_eq!(ending(&sim, &["Zone", "Node"]), [""; 0]);
    assert_eq!(ending(&sim, &["Zone", "Service"]), ["Service"]);
    assert_eq!(ending(&sim, &["Node", "Service"]), ["Service", "Node"]);
}

#[test]
fn only_a_target_that_is_no_longer_resent_keeps_its_inhibitor() {
    for (host, pushed_at, ends) in [("a", 60, false), ("a", 180, true), ("b", 60, true)] {
        let mut sim = start();
        push(&mut sim, RULE, "Node", "a");
        sim.advance(secs(pushed_at));
        push(&mut sim, RULE, "Service", host);
        sim.advance(secs(VALIDITY - pushed_at));
        assert_eq!(ending(&sim, &["Node"]).len(), usize::from(ends), "{host} {pushed_at}");
    }
}

#[test]
fn a_constant_rule_has_the_grace_only_while_it_inhibits_a_stored_alert() {
    let mut sim = start();
    assert!(!push(&mut sim, CONSTANT, "Heartbeat", "a"));
    push(&mut sim, RULE, "Service", "b");
    assert!(!push(&mut sim, CONSTANT, "Node", "a"));
    push(&mut sim, RULE, "Service", "a");
    assert!(push(&mut sim, CONSTANT, "Node", "a"));

    sim.advance(secs(VALIDITY));
    assert_eq!(ending(&sim, &[]), [""; 0]);
    sim.push(&[("alertname", "Service"), ("host", "a")], START, START + secs(1));
    assert_eq!(ending(&sim, &[]), ["Node"]);
}

#[test]
fn the_polled_rules_reveal_a_constant_rule_also_after_its_first_push() {
    let mut sim = start();
    assert!(push(&mut sim, VMALERT, "Heartbeat", "a"));
    let rules = ConstantRules::new([("Heartbeat", true), ("Disk", false)].into_iter());
    sim.handle(Input::ConstantRules(rules));
    assert!(!push(&mut sim, VMALERT, "Heartbeat", "b"));
    assert!(push(&mut sim, VMALERT, "Disk", "a"));

    sim.advance(secs(VALIDITY - 1));
    assert_eq!(ending(&sim, &[]), [""; 0]);
    sim.advance(secs(1));
    assert_eq!(ending(&sim, &[]), ["Heartbeat"]);
}
