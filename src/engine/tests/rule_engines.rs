//! Rule engines that fall silent, and who hears of it.

use std::sync::Arc;

use super::sim::{START, Sim, labels, plan, root, secs};
use crate::engine::{Event, Notice};
use crate::model::Alert;

const ONE: &str = "http://one:9090/graph?g0.expr=up";
const OTHER: &str = "http://other:9090/graph?g0.expr=up";

/// A push of alerts as Prometheus makes it: those that fire count for four minutes. `-a` is resolved.
fn push(sim: &mut Sim, url: &str, names: &[&str]) {
    let alert = |name: &&str| {
        let (name, is_resolved) =
            name.strip_prefix('-').map_or((*name, false), |name| (name, true));
        Alert {
            labels: labels(&[("name", name)]),
            annotations: labels(&[]),
            starts_at: START,
            ends_at: if is_resolved { sim.now } else { sim.now + secs(240) },
            updated_at: sim.now,
            generator_url: Arc::from(url),
            timeout: false,
        }
    };
    let alerts = names.iter().map(alert).collect();
    sim.handle(Event::Alerts { alerts, path: None });
}

/// Repeats the push every minute for so many minutes.
fn repeat(sim: &mut Sim, url: &str, names: &[&str], minutes: usize) {
    for _ in 0..minutes {
        push(sim, url, names);
        sim.advance(secs(60));
    }
}

/// Which rule engines are silent, and how many alerts they left.
fn silent(sim: &Sim) -> Vec<(String, usize)> {
    sim.engine
        .silent_rule_engines()
        .map(|silent| (silent.name.into_string(), silent.alerts))
        .collect()
}

/// What people were notified of rule engines: when, which, and whether it is heard again.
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
fn people_hear_that_a_rule_engine_is_silent_and_that_it_is_back() {
    let mut sim = sim();
    repeat(&mut sim, ONE, &["a", "b", "-c"], 10);
    // Last heard at 540 s, so that its alerts time out at 780 s; after a start it may hold them back for some time.
    sim.advance(secs(659));
    assert_eq!(silent(&sim), []);
    sim.advance(secs(1));
    assert_eq!(silent(&sim), [("http://one:9090".to_owned(), 2)]);
    assert!(matches!(&sim.notices[..], [Notice::RuleEngineSilent(silent)] if silent.alerts == 2));
    sim.advance(secs(120));
    assert_eq!(notified(&mut sim), [(1290, "http://one:9090".to_owned(), false)]);
    push(&mut sim, ONE, &["d"]);
    assert_eq!(silent(&sim), []);
    sim.advance(secs(239));
    assert_eq!(notified(&mut sim), [(1590, "http://one:9090".to_owned(), true)]);
}

#[test]
fn who_has_resolved_its_alerts_or_drops_one_of_them_is_not_silent() {
    let mut sim = sim();
    repeat(&mut sim, ONE, &["a"], 3);
    repeat(&mut sim, ONE, &["-a"], 2);
    // The rule of `dropped` is removed, and `kept` goes on.
    repeat(&mut sim, OTHER, &["dropped", "kept"], 3);
    repeat(&mut sim, OTHER, &["kept"], 6);
    repeat(&mut sim, OTHER, &["-kept"], 3);
    sim.advance(secs(7200));
    assert_eq!((silent(&sim), notified(&mut sim)), (vec![], vec![]));
}

#[test]
fn a_start_with_a_long_for_and_what_another_repeats_are_nothing() {
    let mut sim = sim();
    repeat(&mut sim, ONE, &["a"], 3);
    sim.advance(secs(600));
    repeat(&mut sim, ONE, &["a"], 3);
    // Another one has the same rules, and takes over.
    repeat(&mut sim, OTHER, &["a"], 10);
    assert_eq!((silent(&sim), notified(&mut sim)), (vec![], vec![]));
}

/// A new pod has a new name, and what was over before it started is left with the old one.
#[test]
fn who_is_replaced_by_another_is_not_silent() {
    let mut sim = sim();
    repeat(&mut sim, ONE, &["a", "over"], 3);
    repeat(&mut sim, OTHER, &["a"], 10);
    assert_eq!((silent(&sim), notified(&mut sim)), (vec![], vec![]));
    // The third comes only when people have been notified.
    sim.advance(secs(900));
    assert_eq!(silent(&sim).len(), 1);
    repeat(&mut sim, "http://third:9090/graph", &["a"], 10);
    assert_eq!(silent(&sim), []);
    assert!(matches!(&notified(&mut sim)[..], [(_, _, false), (_, _, true)]));
}

#[test]
fn who_sends_an_alert_once_need_not_repeat_it() {
    let mut sim = sim();
    push(&mut sim, ONE, &["a"]);
    sim.advance(secs(7200));
    assert_eq!((silent(&sim), notified(&mut sim)), (vec![], vec![]));
}

#[test]
fn what_is_only_remembered_says_nothing() {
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
fn who_was_silent_before_a_restart_is_back_after_it() {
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
fn a_rule_engine_that_never_comes_back_is_gone_after_a_day() {
    let mut sim = sim();
    repeat(&mut sim, ONE, &["a"], 2);
    sim.advance(secs(24 * 3600));
    assert_eq!(silent(&sim).len(), 1);
    sim.advance(secs(1200));
    assert_eq!(silent(&sim), []);
}

#[test]
fn who_names_no_host_or_a_password_is_not_watched() {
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
