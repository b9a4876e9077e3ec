//! The alert store, the forwarding ledger and their journal records.

use std::sync::Arc;
use std::time::Duration;

use proptest::prelude::*;

use crate::engine::Audience;
use crate::engine::persist::record;
use crate::engine::*;
use crate::model::{
    Alert, Change, ChangeOutcome, Contact, Destination, Fetch, ForwardOutcome, LabelSet, Refill,
    Sequence, Timestamp,
};
use crate::seeds;

fn at(seconds: i64) -> Timestamp {
    Timestamp::from_unix(1_700_000_000 + seconds, 0)
}

fn alert(name: &str, starts: i64, ends: i64) -> Alert {
    Alert {
        labels: LabelSet::from_iter([("alertname", name), ("instance", "host:9100")]),
        annotations: LabelSet::from_iter([("summary", "it burns"), ("value", "1")]),
        starts_at: at(starts),
        ends_at: at(ends),
        updated_at: Timestamp::ZERO,
        generator_url: Arc::from("http://prometheus:9090/graph?g0.expr=up"),
        timeout: false,
    }
}

fn destination(name: &str) -> Destination {
    Destination { set: [7; 16], url: Arc::from(format!("http://{name}:9093/api/v2/alerts")) }
}

fn alerts(list: Vec<Alert>) -> Input {
    Input::Alerts { alerts: list, path: None }
}

fn active(names: &[&str]) -> Input {
    Input::Destinations(names.iter().map(|name| destination(name)).collect())
}

fn outcome(name: &str, accepted: &crate::model::Accepted, outcome: ChangeOutcome) -> Input {
    let outcome = ForwardOutcome {
        id: accepted.id,
        sequence: accepted.sequence,
        change: accepted.change,
        outcome,
    };
    Input::Outcomes { destination: destination(name), outcomes: vec![outcome], notifies: true }
}

fn count(engine: &Engine, outcome: ChangeOutcome) -> u64 {
    engine.ledger().balance().count(outcome)
}

#[test]
fn a_resend_costs_under_ten_bytes_and_a_changed_annotation_only_its_size() {
    let mut engine = Engine::new(StoreLimits::default());
    let many =
        |ends: i64| (0..100).map(|n| alert(&format!("alert{n}"), 0, ends)).collect::<Vec<_>>();
    engine.handle(at(0), alerts(many(240)));
    let empty = 20;
    let repeat = engine.handle(at(60), alerts(many(300))).record.expect("something changed");
    assert!(repeat.len() < empty + 100 * 6, "{} bytes", repeat.len());
    let off_the_millisecond = Timestamp::from_unix(1_700_000_120, 123_456_789);
    let repeat =
        engine.handle(off_the_millisecond, alerts(many(360))).record.expect("something changed");
    assert!(repeat.len() < empty + 100 * 10, "{} bytes", repeat.len());

    let mut changed = alert("alert7", 0, 420);
    changed.annotations = LabelSet::from_iter([("summary", "it burns"), ("value", "12345")]);
    let one = engine.handle(at(180), alerts(vec![changed])).record.expect("something changed");
    assert!(one.len() < empty + 10 + "value12345".len() + 4, "{} bytes", one.len());
}

#[test]
fn a_record_of_many_new_alerts_is_compressed() {
    let (mut engine, mut recovered) =
        (Engine::new(StoreLimits::default()), Engine::new(StoreLimits::default()));
    let many = (0..100).map(|n| alert(&format!("alert{n}"), 0, 240)).collect();
    let record = engine.handle(at(0), alerts(many)).record.unwrap();
    assert!(record.len() < 100 * 20, "{} bytes", record.len());
    assert!(recovered.replay(&record[..record.len() - 1]).is_err());
    recovered.replay(&record).unwrap();
    assert!(recovered.snapshot().into_bytes() == engine.snapshot().into_bytes());
}

#[test]
fn after_a_million_states_a_snapshot_is_due_once() {
    let mut engine = Engine::new(StoreLimits::default());
    engine.sequence = Sequence(999_999);
    assert!(!engine.take_snapshot_request());
    engine.handle(at(0), alerts(vec![alert("a", 0, 240)]));
    assert_eq!([engine.take_snapshot_request(), engine.take_snapshot_request()], [true, false]);

    engine.sequence = Sequence(2_000_000);
    drop(engine.begin_snapshot());
    assert!(!engine.take_snapshot_request(), "a snapshot for the journal counts too");
}

#[test]
fn rejects_new_alerts_beyond_the_limit() {
    let mut engine = Engine::new(StoreLimits { max_alerts: 2, ..StoreLimits::default() });
    let handled = engine
        .handle(at(0), alerts(vec![alert("a", 0, 240), alert("b", 0, 240), alert("c", 0, 240)]));
    assert_eq!((handled.accepted.len(), handled.rejected), (2, 1));
    let handled = engine.handle(at(60), alerts(vec![alert("a", 0, 300), alert("c", 0, 300)]));
    assert_eq!((handled.accepted.len(), handled.rejected), (1, 1));
}

/// A full store of 200 resolved alerts, all pending but the first.
fn full_of_resolves() -> Engine {
    let mut engine = Engine::new(StoreLimits { max_alerts: 200, ..StoreLimits::default() });
    engine.handle(at(0), active(&["am"]));
    let resolves = (0..200).map(|n| alert(&format!("alert{n}"), -10, -1)).collect();
    let accepted = engine.handle(at(0), alerts(resolves)).accepted;
    engine.handle(at(0), outcome("am", &accepted[0], ChangeOutcome::Delivered));
    engine
}

#[test]
fn the_resolve_of_an_unknown_alert_evicts_no_pending_alert() {
    let mut engine = full_of_resolves();
    let handled =
        engine.handle(at(1), alerts(vec![alert("fits", -10, -1), alert("unknown", -10, -1)]));
    assert_eq!((handled.accepted.len(), handled.rejected), (1, 1));
    assert_eq!(engine.ledger().balance().pending, 200);
}

#[test]
fn a_firing_alert_evicts_pending_resolves_only_when_nothing_else_is_left() {
    let mut engine = full_of_resolves();
    let evicted =
        |engine: &Engine| count(engine, ChangeOutcome::Expired(crate::model::Expiry::StoreFull));
    assert_eq!(engine.handle(at(1), alerts(vec![alert("first", 0, 240)])).rejected, 0);
    assert_eq!(evicted(&engine), 0);
    let handled =
        engine.handle(at(2), alerts(vec![alert("unknown", -10, -1), alert("second", 0, 240)]));
    assert_eq!((handled.accepted[0].alert.name(), handled.rejected), ("second", 1));
    assert!(evicted(&engine) > 0);
}

/// Firing alerts of one rule.
fn series(name: &str, numbers: std::ops::Range<usize>, ends: i64) -> Input {
    let one = |number: usize| Alert {
        labels: LabelSet::from_iter([("alertname", name), ("path", &format!("/{number}"))]),
        ..alert(name, 0, ends)
    };
    alerts(numbers.map(one).collect())
}

fn stored_of(engine: &Engine, name: &str) -> usize {
    engine.alerts().iter().filter(|stored| stored.alert.name() == name).count()
}

#[test]
fn a_noisy_rule_loses_its_newest_alerts_to_another_rule() {
    for limits in [
        StoreLimits { max_alerts: 200, ..StoreLimits::default() },
        StoreLimits { max_bytes: 150_000, ..StoreLimits::default() },
    ] {
        let mut engine = Engine::new(limits.clone());
        let mut records = Vec::new();
        let mut push = |input| {
            let handled = engine.handle(at(0), input);
            records.extend(handled.record);
            (handled.accepted.len(), handled.rejected)
        };
        push(series("Quiet", 0..2, 240));
        assert!(push(series("Noisy", 0..300, 240)).1 > 0);
        assert_eq!(push(series("SiteDown", 0..10, 240)), (10, 0));
        assert!(push(series("Noisy", 300..400, 240)).1 > 90);
        assert_eq!(push(series("Noisy", 0..100, 300)), (100, 0));
        assert_eq!([stored_of(&engine, "Quiet"), stored_of(&engine, "SiteDown")], [2, 10]);

        let mut recovered = Engine::new(limits);
        records.iter().for_each(|record| assert_eq!(recovered.replay(record).unwrap().skipped, 0));
        assert!(recovered.snapshot().into_bytes() == engine.snapshot().into_bytes());
    }
}

#[test]
fn two_noisy_rules_do_not_keep_evicting_each_other() {
    let mut engine = Engine::new(StoreLimits { max_alerts: 200, ..StoreLimits::default() });
    let mut changes = |now: i64| {
        let pushed = ["One", "Two"].map(|it| engine.handle(at(now), series(it, 0..300, now + 240)));
        pushed.iter().flat_map(|it| &it.accepted).filter(|it| it.change.is_some()).count()
    };
    assert!(changes(0) > 250);
    assert_eq!([changes(60), changes(120)], [0, 0]);
}

#[test]
fn a_noisy_rule_evicts_no_event_that_waits_for_an_alertmanager() {
    let mut engine = Engine::new(StoreLimits { max_alerts: 200, ..StoreLimits::default() });
    engine.handle(at(0), active(&["am"]));
    let event = Alert { generator_url: "".into(), timeout: true, ..alert("Job", 0, 300) };
    engine.handle(at(0), alerts(vec![event]));

    assert_eq!(engine.handle(at(600), series("Noisy", 0..300, 840)).rejected, 101);
    assert_eq!(engine.handle(at(600), series("SiteDown", 0..1, 840)).rejected, 0);
    assert_eq!(stored_of(&engine, "Job"), 1);
}

#[test]
fn a_resolved_alert_is_removed_once_every_destination_has_had_it_for_a_flush() {
    let mut engine = Engine::new(StoreLimits::default());
    engine.handle(at(0), active(&["am"]));
    engine.handle(at(0), alerts(vec![alert("a", 0, 240)]));
    let ended = engine.handle(at(100), alerts(vec![alert("a", 0, 100)])).accepted;
    engine.poll(at(100 + 3600));
    assert_eq!(engine.alerts().len(), 1, "its resolve is pending");
    engine.handle(at(3800), outcome("am", &ended[0], ChangeOutcome::Delivered));
    let contact = Contact::steady(engine.ledger().balances().next().unwrap().0, at(0));
    for (now, stored) in [(3900, 1), (6000, 0)] {
        engine.backlog(at(now), &contact, Fetch::new(Refill::Nothing, 10));
        engine.poll(at(now + 100));
        assert_eq!(engine.alerts().len(), stored);
    }
    assert_eq!(
        (count(&engine, ChangeOutcome::Unnoticed), count(&engine, ChangeOutcome::Delivered)),
        (1, 1)
    );
    assert_eq!(engine.alerts().iter().count(), 0);
}

#[test]
fn a_damaged_record_loses_only_the_alerts_that_it_introduced() {
    let mut engine = Engine::new(StoreLimits::default());
    let records: Vec<Vec<u8>> = [
        (0, alert("a", 0, 240)),
        (1, alert("b", 0, 240)),
        (2, alert("a", 0, 300)),
        (3, alert("b", 0, 300)),
        (4, alert("c", 0, 300)),
    ]
    .into_iter()
    .filter_map(|(now, state)| engine.handle(at(now), alerts(vec![state])).record)
    .collect();
    let mut recovered = Engine::new(StoreLimits::default());
    let replayed: Vec<_> = records
        .iter()
        .enumerate()
        .filter(|(position, _)| *position != 1)
        .map(|(_, record)| recovered.replay(record).expect("the data is intact"))
        .collect();
    assert_eq!(replayed.iter().map(|replayed| replayed.skipped).collect::<Vec<_>>(), [0, 0, 1, 0]);
    for name in ["a", "c"] {
        let labels = alert(name, 0, 0).labels;
        assert_eq!(
            recovered.alerts().get(&labels).map(|stored| &stored.alert),
            engine.alerts().get(&labels).map(|stored| &stored.alert)
        );
    }
    recovered.handle(at(60), alerts(vec![alert("b", 0, 360)]));
    assert_eq!(recovered.alerts().len(), 3);
}

/// What a rule engine, the Alertmanagers and service discovery can do.
#[derive(Debug, Clone)]
enum Step {
    Push { alert: u8, starts: i64, lasts: i64, annotation: u8, timeout: bool },
    Outcome { destination: u8, nth: usize, outcome: u8 },
    Active { which: u8 },
    Rejected { destination: u8, nth: usize },
    Backlog { destination: u8 },
    Poll,
}

fn inputs() -> impl Strategy<Value = Vec<(i64, Step)>> {
    let push = (0..6_u8, -200..10_i64, -60..400_i64, 0..4_u8, any::<bool>()).prop_map(
        |(alert, starts, lasts, annotation, timeout)| Step::Push {
            alert,
            starts,
            lasts,
            annotation,
            timeout,
        },
    );
    let outcomes = (0..3_u8, 0..100_usize, 0..16_u8)
        .prop_map(|(destination, nth, outcome)| Step::Outcome { destination, nth, outcome });
    let input = prop_oneof![
        6 => push,
        4 => outcomes,
        1 => (0..8_u8).prop_map(|which| Step::Active { which }),
        1 => (0..3_u8, 0..100_usize).prop_map(|(destination, nth)| Step::Rejected { destination, nth }),
        1 => (0..3_u8).prop_map(|destination| Step::Backlog { destination }),
        1 => Just(Step::Poll),
    ];
    prop::collection::vec((prop_oneof![0..90_i64, 0..90_000_i64], input), 1..80)
}

const NAMES: [&str; 3] = ["one", "two", "three"];

fn event(input: &Step, now: i64, outcomes: &[crate::model::Accepted]) -> Option<Input> {
    match *input {
        Step::Push { alert: number, starts, lasts, annotation, timeout } => {
            let mut state = alert(&format!("alert{number}"), now + starts, now + starts.max(lasts));
            state.annotations =
                (0..annotation).map(|n| (format!("a{n}"), format!("{now}"))).collect();
            state.timeout = timeout;
            Some(alerts(vec![state]))
        }
        Step::Outcome { destination: which, nth, outcome: index } => {
            let accepted =
                outcomes.get(outcomes.len().checked_sub(nth % outcomes.len().max(1) + 1)?)?;
            Some(outcome(NAMES[usize::from(which)], accepted, ChangeOutcome::from_index(index)?))
        }
        Step::Active { which } => {
            let named = NAMES.iter().enumerate().filter(|(position, _)| which & 1 << position != 0);
            let mut active: Vec<_> = named.map(|(_, name)| destination(name)).collect();
            if active.is_empty() {
                active.push(Destination { url: Arc::from(""), ..destination("") });
            }
            Some(Input::Destinations(active))
        }
        Step::Rejected { destination: which, nth } => {
            let id = outcomes.get(nth % outcomes.len().max(1))?.id;
            let reason = format!("no {nth}");
            Some(Input::Rejected {
                destination: destination(NAMES[usize::from(which)]),
                id,
                reason,
            })
        }
        Step::Backlog { .. } | Step::Poll => None,
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: seeds::count(400), ..ProptestConfig::default() })]

    /// A snapshot at any point plus the later records restores the exact state. The balance holds
    /// after every step.
    #[test]
    fn replay_gives_the_same_state(inputs in inputs(), cut in 0..80_usize) {
        let mut engine = Engine::new(StoreLimits::default());
        let (mut snapshot, mut records) = (engine.snapshot().into_bytes(), Vec::new());
        let (mut now, mut outcomes) = (0, Vec::new());
        for (step, (pause, input)) in inputs.iter().enumerate() {
            now += pause;
            if step == cut {
                engine.record_requests();
                (snapshot, records) = (engine.snapshot().into_bytes(), Vec::new());
            }
            if let Step::Backlog { destination: which } = input {
                engine.backlog(at(now), &Contact::steady(&destination(NAMES[usize::from(*which)]), at(0)), Fetch::new(if pause % 2 == 0 { Refill::All } else { Refill::Nothing }, 3));
            } else if let Some(event) = event(input, now, &outcomes) {
                let handled = engine.handle(at(now), event);
                records.extend(handled.record);
                outcomes.extend(handled.accepted);
            } else {
                engine.poll(at(now));
            }
            prop_assert!(engine.ledger().balance().is_balanced());
            for (_, balance) in engine.ledger().balances() {
                prop_assert!(balance.is_balanced());
            }
        }
        engine.poll(at(now));
        records.extend(engine.record_requests());
        let mut recovered = Engine::restore(StoreLimits::default(), &snapshot[..]).expect("the data is intact");
        for record in &records {
            let replayed = recovered.replay(record).expect("the data is intact");
            prop_assert_eq!(replayed.skipped, 0);
        }
        recovered.poll(at(now));
        prop_assert_eq!(recovered.snapshot().into_bytes(), engine.snapshot().into_bytes());
        prop_assert_eq!(recovered.ledger().balance(), engine.ledger().balance());
    }

    /// Arbitrary bytes are decoded or rejected, and a decoded state remains usable.
    #[test]
    fn decoding_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..200), flip in any::<prop::sample::Index>()) {
        let _result = record::decode(&bytes);
        let _result = Engine::restore(StoreLimits::default(), &bytes[..]);
        let mut engine = Engine::new(StoreLimits::default());
        engine.handle(at(0), active(&["one"]));
        let mut record = engine.handle(at(0), alerts(vec![alert("a", 0, 9), alert("b", 0, 9)])).record.unwrap_or_default();
        let mut snapshot = engine.snapshot().into_bytes();
        if let Some(byte) = bytes.first() {
            let position = flip.index(record.len());
            record[position] ^= byte;
            let position = flip.index(snapshot.len());
            snapshot[position] ^= byte;
        }
        if let Ok(mut damaged) = Engine::restore(StoreLimits::default(), &snapshot[..]) {
            let _result = damaged.replay(&record);
            damaged.handle(at(60), alerts(vec![alert("a", 0, 300)]));
            prop_assert!(damaged.ledger().balances().all(|(_, balance)| balance.is_balanced()));
        }
    }
}

#[test]
fn sweeps_catch_up_after_a_long_pause() {
    let mut engine = Engine::new(StoreLimits {
        keep_resolved_for: Duration::from_secs(900),
        ..StoreLimits::default()
    });
    engine.handle(at(0), alerts(vec![alert("a", 0, 60)]));
    let next = engine.next_timeout().expect("there is an alert");
    assert!(next > at(0) && next <= at(60));
    let again =
        engine.handle(at(86_400), alerts(vec![alert("a", 86_400, 86_640)])).accepted.remove(0);
    assert_eq!((again.change, again.sequence), (Some(Change::Firing), Sequence(2)));
    assert_ne!(again.id.0, 1, "the old alert was removed");
}

/// The alert fired again within the old retention, but after the new one would have removed it.
#[test]
fn a_shorter_retention_removes_no_firing_alert() {
    let limits = |seconds| StoreLimits {
        keep_resolved_for: Duration::from_secs(seconds),
        ..StoreLimits::default()
    };
    let mut engine = Engine::new(limits(900));
    let mut records = Vec::new();
    for (now, ends) in [(0, 240), (60, 60), (600, 1000)] {
        records.extend(engine.handle(at(now), alerts(vec![alert("a", 0, ends)])).record);
    }
    let mut engine = Engine::new(limits(10));
    for record in records {
        assert_eq!(engine.replay(&record).unwrap().skipped, 0);
    }
    engine.poll(at(700));
    assert_eq!(
        engine.alerts().iter().filter(|stored| stored.fires(Audience::Routes, at(700))).count(),
        1
    );
}

#[test]
fn the_limit_per_alertname_counts_only_firing_alerts() {
    let limits = StoreLimits { per_alertname: 2, ..StoreLimits::default() };
    let mut engine = Engine::new(limits.clone());
    let at = |seconds| Timestamp::from_unix(1_000_000 + seconds, 0);
    let alert = |instance: &str, name: &str, ends: i64| Alert {
        labels: [("alertname", name), ("instance", instance)].into_iter().collect(),
        annotations: LabelSet::default(),
        starts_at: at(0),
        ends_at: at(ends),
        updated_at: at(0),
        generator_url: Arc::from(""),
        timeout: false,
    };
    let push = |engine: &mut Engine, now: i64, alerts: Vec<Alert>| {
        let handled = engine.handle(at(now), Input::Alerts { alerts, path: None });
        (handled.accepted.len(), handled.limited, handled.rejected)
    };
    let three = vec![
        alert("1", "A", 100),
        alert("2", "A", 500),
        alert("3", "A", 500),
        alert("3", "B", 500),
    ];
    assert_eq!(push(&mut engine, 1, three), (3, 1, 0));
    // A known alert always passes, and a restart does not change the count.
    assert_eq!(push(&mut engine, 2, vec![alert("2", "A", 600)]), (1, 0, 0));
    let mut engine = Engine::restore(limits, &engine.snapshot().into_bytes()[..]).unwrap();
    assert_eq!(push(&mut engine, 99, vec![alert("3", "A", 500)]), (0, 1, 0));
    assert_eq!(push(&mut engine, 101, vec![alert("3", "A", 500), alert("4", "A", 500)]), (1, 1, 0));
}
