//! Local routes beside forwarding: the timeout grace, incident keys and resolves.

use super::sim::{START, Sim, labels, plan, root, secs, sent};
use crate::engine::{DeliveryInput, DirectPath, Input, Options, PlanDefinition};
use crate::model::{Alert, Contact, Destination, Timestamp};

const MINUTE: u64 = 60;
const RULE: &str = "http://db-1/graph?g0.expr=up";
const JOB: &str = "http://ci/jobs/1";
const DISK: &[(&str, &str)] = &[("name", "disk")];
const LOAD: &[(&str, &str)] = &[("name", "load")];

fn with(options: Options) -> PlanDefinition {
    PlanDefinition { options, ..plan(vec![root(&["name"])]) }
}

fn local_routes(name: &str) -> PlanDefinition {
    with(Options { local_name: Some(name.into()), ..Options::default() })
}

fn start(definition: PlanDefinition, sender: &'static str) -> Sim {
    let mut sim = Sim::new(definition);
    sim.sender = sender;
    sim
}

/// Pushes an alert once a minute, as Prometheus does.
fn resend(sim: &mut Sim, alert: &[(&str, &str)], minutes: u64) {
    for _ in 0..minutes {
        sim.push(alert, START, sim.now + secs(4 * MINUTE));
        sim.advance(secs(MINUTE));
    }
}

fn alert(sim: &Sim, minutes: u64) -> Alert {
    Alert {
        labels: labels(DISK),
        annotations: labels(&[]),
        starts_at: START,
        ends_at: sim.now + secs(minutes * MINUTE),
        updated_at: sim.now,
        generator_url: sim.sender.into(),
        timeout: false,
    }
}

fn alertmanager() -> Destination {
    Destination { set: [0; 16], url: "http://alertmanager/api/v2/alerts".into() }
}

/// For how many minutes the alert is valid locally, and in what Alertmanager is sent.
fn validities(sim: &Sim) -> (u64, Option<u64>) {
    let minutes = |end: Timestamp| end.since(START).as_secs() / MINUTE;
    let stored = sim.engine.alerts().get(&labels(DISK)).unwrap();
    let batch =
        sim.engine.batch(sim.now, &Contact::steady(&alertmanager(), START), &[stored.id]).states;
    (
        minutes(stored.end(crate::engine::Audience::Routes)),
        batch.first().map(|state| minutes(state.alert.ends_at)),
    )
}

#[derive(Debug, Clone, Copy)]
enum Via {
    Tcp,
    Socket,
    PolledPrometheus {
        is_only_path: bool,
    },
    /// Another tocsin, with an alert that is valid for this many minutes.
    Tocsin(u64),
}

fn pushed(definition: Option<PlanDefinition>, sender: &'static str, via: Via) -> Sim {
    let mut sim = start(definition.clone().unwrap_or_else(|| local_routes("a")), sender);
    if definition.is_none() {
        sim.handle(Input::PlanRemoved);
    }
    sim.handle(Input::Destinations(vec![alertmanager()]));

    let alerts = vec![alert(&sim, 4)];
    let input = match via {
        Via::Tcp => Input::Alerts { alerts, path: None },
        Via::Socket => Input::SocketAlerts(alerts),
        Via::Tocsin(minutes) => {
            Input::Alerts { alerts: vec![alert(&sim, minutes)], path: Some("first".into()) }
        }
        Via::PolledPrometheus { is_only_path } => {
            let sender = Some("http://db-1".into());
            let path = DirectPath { sender, has_list: true, is_only_path, ..DirectPath::default() };
            sim.handle(Input::Delivery(DeliveryInput::DirectPath(Box::new(path))));
            Input::Alerts { alerts, path: None }
        }
    };
    sim.handle(input);
    sim
}

#[test]
fn local_routes_always_get_the_grace_and_alertmanagers_only_from_an_only_path() {
    let local = || Some(local_routes("a"));
    let backup = Options {
        fallback_after: Some(secs(2 * MINUTE)),
        fallback_name: Some("a".into()),
        ..Options::default()
    };
    let shadow = Options { shadow: true, ..Options::default() };
    for (definition, sender, via, locally, forwarded) in [
        (None, RULE, Via::Socket, 19, 19),
        (None, RULE, Via::PolledPrometheus { is_only_path: true }, 19, 19),
        (None, RULE, Via::PolledPrometheus { is_only_path: false }, 4, 4),
        (None, "http://db-2/graph", Via::PolledPrometheus { is_only_path: true }, 4, 4),
        (None, RULE, Via::Tcp, 4, 4),
        (None, RULE, Via::Tocsin(19), 19, 19),
        (None, JOB, Via::Socket, 4, 4),
        (local(), RULE, Via::Socket, 19, 19),
        (local(), RULE, Via::Tcp, 19, 4),
        (local(), RULE, Via::Tocsin(4), 19, 4),
        (local(), RULE, Via::Tocsin(19), 19, 19),
        (local(), JOB, Via::Socket, 4, 4),
        (Some(with(backup.clone())), RULE, Via::Socket, 19, 19),
        (Some(with(backup)), RULE, Via::Tcp, 4, 4),
        (Some(with(shadow)), RULE, Via::Socket, 4, 4),
        (Some(with(Options::default())), RULE, Via::Socket, 4, 4),
    ] {
        let case = format!("{sender} {via:?} {:?}", definition.as_ref().map(|it| &it.options));
        let mut sim = pushed(definition, sender, via);
        let paths = |sim: &Sim| {
            sim.engine.alerts().get(&labels(DISK)).map(|it| (it.grace, it.is_only_path))
        };
        let expected = ((locally, Some(forwarded)), paths(&sim));
        assert_eq!(validities(&sim), expected.0, "{case}");
        if sender == RULE {
            let is_only_path = sim.engine.alerts().get(&labels(DISK)).unwrap().is_only_path;
            let is_known =
                matches!(via, Via::Socket | Via::PolledPrometheus { is_only_path: true });
            assert_eq!(is_only_path, is_known, "{case}");
        }

        sim.kill();
        assert_eq!((validities(&sim), paths(&sim)), expected, "from records: {case}");
        sim.checkpoint();
        sim.kill();
        assert_eq!((validities(&sim), paths(&sim)), expected, "from a snapshot: {case}");
    }
}

#[test]
fn an_alert_that_fires_only_locally_is_not_forwarded_as_a_timeout() {
    let mut sim = pushed(Some(local_routes("a")), RULE, Via::Tcp);
    sim.advance(secs(4 * MINUTE));
    assert_eq!(validities(&sim), (19, None));
}

#[test]
fn the_flag_sets_the_grace_of_both_paths() {
    for (minutes, expected) in [(0, 4), (5, 9)] {
        let mut sim = start(local_routes("a"), RULE);
        sim.engine.limits.timeout_grace = Some(secs(minutes * MINUTE));
        sim.handle(Input::Destinations(vec![alertmanager()]));
        sim.push(DISK, START, START + secs(4 * MINUTE));
        assert_eq!(validities(&sim), (expected, Some(expected)));
    }
}

#[test]
fn a_restart_of_the_rule_engine_neither_resolves_nor_pages() {
    let mut sim = start(local_routes("a"), RULE);
    resend(&mut sim, DISK, 2);
    sim.advance(secs(10 * MINUTE));
    resend(&mut sim, DISK, 10);
    assert_eq!(sim.take_sent(), [sent(30, &["disk"])]);

    sim.resolve(DISK);
    sim.advance(secs(5 * MINUTE));
    assert_eq!(sim.take_sent(), [sent(25 * MINUTE + 30, &["-disk"])]);
}

#[test]
fn the_incident_of_a_dead_rule_engine_stays_open_until_it_pushes_without_the_alert() {
    let mut sim = start(local_routes("a"), RULE);
    let of_disk = |sim: &mut Sim| {
        let names = sim.take_sent().into_iter().flat_map(|(_, names)| names);
        Vec::from_iter(names.filter(|name| name.ends_with("disk")))
    };
    resend(&mut sim, DISK, 2);
    sim.advance(secs(60 * MINUTE));
    sim.checkpoint();
    sim.kill();
    // Longer than a log entry lasts.
    sim.advance(secs(600 * MINUTE));
    resend(&mut sim, LOAD, 11);
    assert_eq!(of_disk(&mut sim), ["disk"]);

    resend(&mut sim, LOAD, 10);
    assert_eq!(of_disk(&mut sim), ["-disk"]);
}

#[test]
fn an_event_resolves_at_its_end_even_if_it_predates_the_local_routes() {
    let mut sim = start(with(Options::default()), JOB);
    sim.push(DISK, START, START + secs(4 * MINUTE));
    sim.advance(secs(MINUTE));
    sim.apply(local_routes("a"));
    sim.push(LOAD, sim.now, START + secs(4 * MINUTE));
    sim.advance(secs(6 * MINUTE));
    assert_eq!(sim.take_sent()[2..], [sent(330, &["-disk"]), sent(390, &["-load"])]);
}

#[test]
fn an_open_incident_keeps_its_key_and_the_next_one_gets_the_new_name() {
    let one_group = |definition| PlanDefinition { routes: vec![root(&[])], ..definition };
    let mut sim = start(one_group(with(Options::default())), RULE);
    let incident = |sim: &mut Sim, next: PlanDefinition| {
        sim.fire(DISK);
        sim.advance(secs(5 * MINUTE));
        sim.apply(one_group(next));
        sim.checkpoint();
        sim.kill();
        sim.fire(DISK);
        sim.advance(secs(10 * MINUTE));
        sim.resolve(DISK);
        sim.advance(secs(5 * MINUTE));

        assert!(sim.sent.iter().all(|it| it.notification.group_labels.is_empty()));
        Vec::from_iter(sim.sent.drain(..).map(|it| it.notification.group_key.to_string()))
    };
    assert_eq!(incident(&mut sim, local_routes("a")), ["{}:{}"; 2]);
    let key = r#"{}:{tocsin="local:a"}"#;
    assert_eq!(incident(&mut sim, local_routes("b")), [key; 2]);

    // This group has opened no incident under the name `b` yet.
    sim.fire(DISK);
    sim.apply(one_group(local_routes("c")));
    sim.advance(secs(MINUTE));
    assert_eq!(&*sim.sent[0].notification.group_key, r#"{}:{tocsin="local:c"}"#);
}

#[test]
fn only_a_rule_engines_resolve_waits_for_a_resend_after_a_restart() {
    for (sender, resolved_at) in [(JOB, 11 * MINUTE), (RULE, 26 * MINUTE)] {
        let mut sim = start(local_routes("a"), sender);
        resend(&mut sim, DISK, 1);
        sim.resolve(DISK);
        sim.now = sim.now + secs(10 * MINUTE);
        sim.kill();
        sim.advance(secs(30 * MINUTE));
        assert_eq!(sim.take_sent(), [sent(30, &["disk"]), sent(resolved_at, &["-disk"])]);
    }
}
