//! The `RuleEngineSilent` alert, for rule engines that stop sending.

use std::sync::Arc;

use super::sim::{START, Sim, labels, plan, root, secs};
use crate::engine::Audience;
use crate::engine::{Input, Notice};
use crate::model::Alert;

const ONE: &str = "http://one:9090/graph?g0.expr=up";
const OTHER: &str = "http://other:9090/graph?g0.expr=up";

/// Pushes alerts as Prometheus does, valid for four minutes. `-a` is resolved.
fn push(sim: &mut Sim, url: &str, names: &[&str]) {
    let alert = |name: &&str| {
        let (name, is_resolved) =
            name.strip_prefix('-').map_or((*name, false), |name| (name, true));
        Alert {
            labels: labels(&[(if name == "DeadMansSwitch" { "alertname" } else { "name" }, name)]),
            annotations: labels(&[]),
            starts_at: START,
            ends_at: if is_resolved { sim.now } else { sim.now + secs(240) },
            updated_at: sim.now,
            generator_url: Arc::from(url),
            timeout: false,
        }
    };
    let alerts = names.iter().map(alert).collect();
    sim.handle(Input::Alerts { alerts, path: None });
}

/// Repeats the push once a minute.
fn repeat(sim: &mut Sim, url: &str, names: &[&str], minutes: usize) {
    for _ in 0..minutes {
        push(sim, url, names);
        sim.advance(secs(60));
    }
}

/// The silent rule engines, each with the number of alerts that it left.
fn silent(sim: &Sim) -> Vec<(String, usize)> {
    sim.engine
        .silent_rule_engines()
        .map(|silent| (silent.name.into_string(), silent.alerts))
        .collect()
}

/// The `RuleEngineSilent` notifications: time, rule engine, and whether the alert is resolved.
fn notified(sim: &mut Sim) -> Vec<(u64, String, bool)> {
    let mut notified = Vec::new();
    for sent in sim.sent.drain(..) {
        for alert in
            sent.notification.alerts.iter().filter(|alert| alert.name() == "RuleEngineSilent")
        {
            let name = alert.labels.get("rule_engine").unwrap_or_default().to_owned();
            notified.push((
                sent.at.since(START).as_secs(),
                name,
                sent.notification.is_resolved(alert),
            ));
        }
    }
    notified
}

fn sim() -> Sim {
    Sim::new(plan(vec![root(&["alertname"])]))
}

#[test]
fn a_silent_rule_engine_is_notified_and_resolved_when_it_returns() {
    let mut sim = sim();
    repeat(&mut sim, ONE, &["a", "b", "-c"], 10);
    // The last push was at 540s, so the alerts time out at 780s. tocsin waits longer, because a
    // restarted rule engine may hold alerts back.
    sim.advance(secs(179));
    assert_eq!(sim.engine.late_rule_engines().count(), 0);
    sim.advance(secs(1));
    let late = Vec::from_iter(sim.engine.late_rule_engines());
    assert_eq!(late, [("http://one:9090", START + secs(540))]);
    sim.advance(secs(479));
    assert_eq!(silent(&sim), []);
    sim.advance(secs(1));
    assert_eq!(silent(&sim), [("http://one:9090".to_owned(), 2)]);
    assert_eq!(sim.engine.late_rule_engines().count(), 0);
    assert!(matches!(&sim.notices[..], [Notice::RuleEngineSilent(silent)] if silent.alerts == 2));
    sim.advance(secs(120));
    assert_eq!(notified(&mut sim), [(1290, "http://one:9090".to_owned(), false)]);
    push(&mut sim, ONE, &["d"]);
    assert_eq!(silent(&sim), []);
    sim.advance(secs(239));
    assert_eq!(notified(&mut sim), [(1590, "http://one:9090".to_owned(), true)]);
}

#[test]
fn with_a_polled_sender_all_are_left_to_the_daemon() {
    let mut sim = sim();
    sim.handle(Input::PolledSender { name: Some("http://one:9090".into()) });
    repeat(&mut sim, ONE, &["a"], 3);
    repeat(&mut sim, OTHER, &["b"], 3);
    sim.advance(secs(1800));
    assert_eq!(silent(&sim), []);
}

#[test]
fn a_shadow_logs_a_silent_rule_engine_and_raises_no_alert() {
    let mut definition = plan(vec![root(&["alertname"])]);
    definition.options.shadow = true;
    let mut sim = Sim::new(definition);
    repeat(&mut sim, ONE, &["a"], 10);
    sim.advance(secs(700));
    assert!(matches!(&sim.notices[..], [Notice::RuleEngineSilent(_)]));
    assert!(sim.engine.firing(sim.now).is_empty());
}

/// The store remembers the extension, so this also holds for a snapshot and the journal.
#[test]
fn the_timeout_grace_does_not_delay_the_silent_alert() {
    let mut sim = sim();
    sim.engine.limits.timeout_grace = Some(secs(900));
    repeat(&mut sim, ONE, &["a", "b", "-c"], 5);
    sim.checkpoint();
    repeat(&mut sim, ONE, &["a", "-c", "d"], 5);
    let recovered = sim.recovered();
    for (name, valid_until, ends_at) in [("b", 480, 1380), ("c", 540, 540), ("d", 780, 1680)] {
        let stored = recovered.alerts().get(&labels(&[("name", name)])).unwrap();
        let expected = (START + secs(valid_until), START + secs(ends_at));
        assert_eq!(
            (stored.end(Audience::Sender), stored.end(Audience::Routes)),
            expected,
            "{name}"
        );
    }
    sim.advance(secs(659));
    assert_eq!(silent(&sim), []);
    sim.advance(secs(1));
    assert_eq!(silent(&sim), [("http://one:9090".to_owned(), 2)]);
}

#[test]
fn a_rule_engine_that_resolves_or_drops_an_alert_is_not_silent() {
    let mut sim = sim();
    repeat(&mut sim, ONE, &["a"], 3);
    repeat(&mut sim, ONE, &["-a"], 2);
    // The rule for `dropped` is removed, and `kept` keeps firing.
    repeat(&mut sim, OTHER, &["dropped", "kept"], 3);
    repeat(&mut sim, OTHER, &["kept"], 6);
    repeat(&mut sim, OTHER, &["-kept"], 3);
    sim.advance(secs(7200));
    assert_eq!((silent(&sim), notified(&mut sim)), (vec![], vec![]));
}

#[test]
fn a_restart_with_a_long_for_or_a_takeover_is_not_silence() {
    let mut sim = sim();
    repeat(&mut sim, ONE, &["a"], 3);
    sim.advance(secs(600));
    repeat(&mut sim, ONE, &["a"], 3);
    // Another rule engine with the same rules takes over.
    repeat(&mut sim, OTHER, &["a"], 10);
    assert_eq!((silent(&sim), notified(&mut sim)), (vec![], vec![]));
}

/// A new pod has a new name. Alerts that resolved before it started stay with the old name.
#[test]
fn a_replaced_rule_engine_is_not_silent() {
    let mut sim = sim();
    repeat(&mut sim, ONE, &["a", "over"], 3);
    repeat(&mut sim, OTHER, &["a"], 10);
    assert_eq!((silent(&sim), notified(&mut sim)), (vec![], vec![]));
    // The third one starts only after the notification.
    sim.advance(secs(900));
    assert_eq!(silent(&sim).len(), 1);
    repeat(&mut sim, "http://third:9090/graph", &["a"], 10);
    assert_eq!(silent(&sim), []);
    assert!(matches!(&notified(&mut sim)[..], [(_, _, false), (_, _, true)]));
}

#[test]
fn a_client_that_sends_an_alert_once_is_not_silent() {
    let mut sim = sim();
    push(&mut sim, ONE, &["a"]);
    sim.advance(secs(7200));
    assert_eq!((silent(&sim), notified(&mut sim)), (vec![], vec![]));
}

#[test]
fn restored_alerts_do_not_make_a_rule_engine_silent() {
    for killed in [true, false] {
        let mut sim = sim();
        repeat(&mut sim, ONE, &["a"], 3);
        if killed {
            sim.now = sim.now + secs(600);
            sim.kill();
        } else {
            sim.freeze(secs(600));
        }
        sim.advance(secs(7200));
        assert_eq!((silent(&sim), notified(&mut sim)), (vec![], vec![]), "killed: {killed}");
    }
}

#[test]
fn the_silent_alert_resolves_after_a_restart() {
    let mut sim = sim();
    repeat(&mut sim, ONE, &["a"], 3);
    sim.advance(secs(900));
    assert_eq!(notified(&mut sim).len(), 1);
    sim.kill();
    sim.advance(secs(600));
    assert_eq!(notified(&mut sim), []);
    push(&mut sim, ONE, &["-a"]);
    sim.advance(secs(300));
    assert!(matches!(&notified(&mut sim)[..], [(_, _, true)]));
}

#[test]
fn each_tenant_of_a_silent_ruler_has_its_own_alert() {
    let push = |sim: &mut Sim, tenant: &str| {
        let alert = Alert {
            ends_at: sim.now + secs(240),
            generator_url: ONE.into(),
            ..Alert::ended(labels(&[("name", "a"), ("__tenant__", tenant)]), START)
        };
        sim.handle(Input::Alerts { alerts: vec![alert], path: None });
        sim.advance(secs(30));
    };
    let tenants = |sim: &Sim| {
        let mut firing = sim.engine.firing(sim.now);
        firing.retain(|it| it.alert.name() == "RuleEngineSilent");
        let tenants = firing.iter().map(|it| it.alert.labels.get("__tenant__").unwrap_or("none"));
        Vec::from_iter(std::collections::BTreeSet::from_iter(tenants)).join(" ")
    };

    let mut sim = sim();
    for restarts in [false, true] {
        ["a", "b"].into_iter().for_each(|tenant| push(&mut sim, tenant));
        sim.advance(secs(900));
        assert_eq!(tenants(&sim), "a b");
        if restarts {
            sim.kill();
        }
        ["a", "b"].into_iter().for_each(|tenant| push(&mut sim, tenant));
        assert_eq!(tenants(&sim), "");
    }
}

#[test]
fn a_silent_rule_engine_is_forgotten_after_a_day() {
    let mut sim = sim();
    repeat(&mut sim, ONE, &["a"], 2);
    sim.advance(secs(24 * 3600));
    assert_eq!(silent(&sim).len(), 1);
    sim.advance(secs(1200));
    assert_eq!(silent(&sim), []);
}

#[test]
fn invalid_generator_urls_and_those_with_passwords_are_not_watched() {
    let mut sim = sim();
    for url in [
        "",
        "graph",
        "http://",
        "http://user:secret@one/graph",
        &format!("http://{}/", "a".repeat(300)),
    ] {
        repeat(&mut sim, url, &["a"], 2);
        sim.advance(secs(900));
        assert_eq!(silent(&sim), [], "{url}");
    }
}

#[test]
fn a_sender_with_a_dead_mans_switch_is_left_to_the_daemon() {
    let mut sim = sim();
    sim.engine.limits.switches = vec!["DeadMansSwitch".to_owned()];
    repeat(&mut sim, OTHER, &["a"], 3);
    repeat(&mut sim, "/explore?left=up", &["b", "DeadMansSwitch"], 3);
    sim.advance(secs(1800));
    assert_eq!(silent(&sim), [("http://other:9090".to_owned(), 1)]);
}
