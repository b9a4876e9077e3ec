//! Tests of what each Alertmanager is sent, and that every change gets one outcome.

mod events;

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::prelude::*;

use crate::engine::cluster::Cluster;
use crate::engine::engine::Engine;
use crate::engine::input::{DeliveryInput, Input};
use crate::engine::store::limits::StoreLimits;
use crate::model::{
    Accepted, Alert, AlertId, Balance, Change, ChangeOutcome, Contact, Destination, Expiry, Fetch,
    ForwardOutcome, LabelSet, Refill, Suppression, Timestamp,
};
use crate::seeds;

fn at(seconds: i64) -> Timestamp {
    Timestamp::from_unix(1_700_000_000 + seconds, 0)
}

fn alert(name: &str, starts: i64, ends: i64) -> Alert {
    Alert {
        labels: LabelSet::from_iter([("alertname", name)]),
        annotations: LabelSet::default(),
        starts_at: at(starts),
        ends_at: at(ends),
        updated_at: Timestamp::ZERO,
        generator_url: Arc::from("http://prometheus/graph"),
        timeout: false,
    }
}

fn to(set: u8, name: &str) -> Destination {
    Destination { set: [set; 16], url: Arc::from(name) }
}

struct Fixture(Engine);

impl Fixture {
    fn with(destinations: &[Destination]) -> Self {
        let mut engine = Engine::new(StoreLimits::default());
        engine.handle(at(0), Input::Destinations(destinations.to_vec()));
        Self(engine)
    }

    fn push(&mut self, now: i64, alert: Alert) -> AlertId {
        self.0.handle(at(now), Input::Alerts { alerts: vec![alert], path: None }).accepted[0].id
    }

    fn destinations(&mut self, now: i64, destinations: &[Destination]) {
        self.0.handle(at(now), Input::Destinations(destinations.to_vec()));
    }

    fn due(&mut self, now: i64, to: &Destination) -> Vec<Accepted> {
        let backlog =
            self.0.backlog(at(now), &Contact::steady(to, at(0)), Fetch::new(Refill::Nothing, 100));
        self.0.batch(at(now), &Contact::steady(to, at(0)), &backlog.ids()).states
    }

    fn names(&mut self, now: i64, to: &Destination) -> Vec<String> {
        let backlog =
            self.0.backlog(at(now), &Contact::steady(to, at(0)), Fetch::new(Refill::Nothing, 100));
        let name = |id: &AlertId| {
            self.0.alerts().get_by_id(*id).expect("the alert is stored").alert.name().to_owned()
        };
        backlog.ids().iter().map(name).collect()
    }

    fn report(&mut self, now: i64, to: &Destination, states: &[Accepted], outcome: ChangeOutcome) {
        let outcomes = states.iter().map(|state| ForwardOutcome {
            id: state.id,
            sequence: state.sequence,
            change: state.change,
            outcome,
        });
        self.0.handle(
            at(now),
            Input::Outcomes {
                destination: to.clone(),
                outcomes: outcomes.collect(),
                notifies: true,
            },
        );
        assert!(self.balance().is_balanced());
    }

    fn is_accepted(&self, id: AlertId) -> bool {
        self.0.alerts().slot_of_id(id).is_some_and(|slot| self.0.ledger().is_accepted(slot))
    }

    fn balance(&self) -> Balance {
        self.0.ledger().balance()
    }

    fn count(&self, outcome: ChangeOutcome) -> u64 {
        self.balance().count(outcome)
    }
}

#[test]
fn an_outcome_applies_to_the_state_that_was_sent() {
    let am = to(1, "am");
    let mut fixture = Fixture::with(std::slice::from_ref(&am));
    fixture.push(0, alert("a", 0, 240));
    let firing = fixture.due(0, &am);
    fixture.push(1, alert("a", 0, 1));
    // The firing is accepted after the alert has resolved. It counts as delivered, and the resolve
    // stays pending.
    fixture.report(2, &am, &firing, ChangeOutcome::Delivered);
    assert_eq!((fixture.balance().pending, fixture.count(ChangeOutcome::Delivered)), (1, 1));
    assert!(!fixture.is_accepted(firing[0].id));
    let resolved = fixture.due(3, &am);
    fixture.report(3, &am, &resolved, ChangeOutcome::Delivered);
    assert!(fixture.is_accepted(firing[0].id));
    assert_eq!((fixture.balance().pending, fixture.count(ChangeOutcome::Delivered)), (0, 2));
    assert!(fixture.due(4, &am).is_empty());
}

#[test]
fn changes_during_a_request_are_pending_after_its_outcome_and_a_restart() {
    let am = to(1, "am");
    // The ends of the pushes. The first is in flight during the others, and 0 is a resolve.
    for ends in [&[600, 0][..], &[0, 600], &[600, 0, 600], &[0, 600, 0]] {
        for outcome in [ChangeOutcome::Delivered, ChangeOutcome::Rejected] {
            let mut fixture = Fixture::with(std::slice::from_ref(&am));
            fixture.push(0, alert("a", 0, ends[0]));
            let in_flight = fixture.due(0, &am);
            for (now, end) in (1..).zip(&ends[1..]) {
                fixture.push(now, alert("a", now, now + end));
            }
            fixture.report(5, &am, &in_flight, outcome);

            let started = DeliveryInput::Started { cluster: Cluster::default(), stopped_at: at(5) };
            fixture.0.handle(at(60), Input::Delivery(started));
            let due = Vec::from_iter(fixture.due(60, &am).iter().map(|state| state.change));
            let last = if ends.ends_with(&[0]) { Change::Resolved } else { Change::Firing };
            assert_eq!(due, [Some(last)], "{ends:?}, {outcome:?}");
        }
    }
}

#[test]
fn a_retry_resends_only_rejected_alerts_that_still_matter() {
    let am = to(1, "am");
    let mut fixture = Fixture::with(std::slice::from_ref(&am));
    let ids = ["a", "b"].map(|name| fixture.push(0, alert(name, 0, 240)));
    let states = fixture.due(0, &am);
    fixture.report(1, &am, &states, ChangeOutcome::Rejected);
    for id in ids {
        fixture.0.handle(
            at(1),
            Input::Rejected { destination: am.clone(), id, reason: "no".to_owned() },
        );
    }
    fixture.push(2, alert("b", 0, 1));
    let resolved = fixture.due(2, &am);
    fixture.report(2, &am, &resolved, ChangeOutcome::Rejected);
    assert!(fixture.due(3, &am).is_empty());

    let all: Vec<LabelSet> =
        fixture.0.ledger().rejected().map(|rejected| rejected.labels.clone()).collect();
    assert_eq!(fixture.0.retry_rejected(at(3), &all), [ids[0]], "b was never accepted as firing");
    let again = fixture.due(3, &am);
    assert_eq!(again.len(), 1);
    fixture.report(4, &am, &again, ChangeOutcome::Delivered);
    assert!(fixture.is_accepted(ids[0]) && fixture.due(5, &am).is_empty());
    assert_eq!(fixture.count(ChangeOutcome::Delivered), 0, "the change was counted as rejected");
    assert_eq!(fixture.0.ledger().rejected().count(), 1);
    assert!(fixture.0.retry_rejected(at(241), &all).is_empty(), "a has timed out");
}

#[test]
fn a_firing_that_a_whole_entry_missed_is_unnoticed() {
    let one = to(1, "one");
    let two = to(1, "two");
    let other = to(2, "other");
    let mut fixture = Fixture::with(&[one.clone(), two.clone(), other]);
    fixture.push(0, alert("a", 0, 240));
    let firing = fixture.due(0, &one);
    fixture.report(0, &one, &firing, ChangeOutcome::Delivered);
    fixture.push(10, alert("a", 0, 10));
    fixture.0.poll(at(130));
    // `two` missed the firing but `one` accepted it. No Alertmanager of the other entry did.
    assert_eq!(
        (fixture.count(ChangeOutcome::Superseded), fixture.count(ChangeOutcome::Unnoticed)),
        (1, 1)
    );
    fixture.push(140, alert("b", 140, 200));
    fixture.0.poll(at(260));
    assert_eq!(fixture.count(ChangeOutcome::Unnoticed), 4, "b timed out for all");
    let unnoticed = fixture.0.take_unnoticed().unwrap();
    assert_eq!(unnoticed.count, 3, "once for each entry");
    assert_eq!(Vec::from_iter(unnoticed.names), ["a", "b"]);
    assert_eq!(fixture.balance().pending, 3, "the resolve of a is pending for all");
    fixture.0.poll(at(86_500));
    assert_eq!(
        (fixture.balance().pending, fixture.count(ChangeOutcome::Expired(Expiry::TooLate))),
        (0, 3)
    );
}

#[test]
fn firing_alerts_are_sent_first_and_timeouts_never() {
    let am = to(1, "am");
    let mut fixture = Fixture::with(std::slice::from_ref(&am));
    for (now, name, ends) in
        [(0, "over", 240), (1, "stays", 240), (2, "times out", 30), (3, "over", 3)]
    {
        fixture.push(now, alert(name, 0, ends));
    }
    assert_eq!(fixture.names(10, &am), ["stays", "times out", "over"]);
    assert_eq!(fixture.names(31, &am), ["stays", "over"]);
    let backlog =
        fixture.0.backlog(at(31), &Contact::steady(&am, at(0)), Fetch::new(Refill::Nothing, 1));
    assert_eq!((backlog.ids().len(), backlog.left.is_some()), (1, true));
}

#[test]
fn a_restarted_alertmanager_gets_the_alerts_received_since_startup() {
    let am = to(1, "am");
    let mut fixture = Fixture::with(std::slice::from_ref(&am));
    fixture.0.limits.timeout_grace = Some(std::time::Duration::from_mins(15));
    for name in ["a", "b"] {
        fixture.push(0, alert(name, 0, 600));
    }
    let all = fixture.due(0, &am);
    fixture.report(0, &am, &all, ChangeOutcome::Delivered);
    assert!(
        fixture
            .0
            .backlog(at(5), &Contact::steady(&am, at(0)), Fetch::new(Refill::Nothing, 10))
            .ids()
            .is_empty()
    );
    assert_eq!(
        fixture
            .0
            .backlog(at(5), &Contact::steady(&am, at(0)), Fetch::new(Refill::All, 10))
            .ids()
            .len(),
        2
    );
    fixture.report(5, &am, &all, ChangeOutcome::Delivered);
    // A resolve that the Alertmanager may not have notified is resent after the firing alerts.
    fixture.push(6, alert("a", 0, 6));
    let resolved = fixture.due(6, &am);
    fixture.report(6, &am, &resolved, ChangeOutcome::Delivered);
    let first = fixture.0.backlog(at(7), &Contact::steady(&am, at(0)), Fetch::new(Refill::All, 10));
    assert_eq!((first.ids().len(), first.left.is_some(), first.held.is_some()), (1, false, true));
    assert_eq!(fixture.names(7, &am), ["b"]);
    fixture.report(7, &am, &all[1..], ChangeOutcome::Delivered);
    assert!(fixture.names(7, &am).is_empty(), "resolves wait for GROUPING_DELAY");
    assert_eq!(fixture.names(8, &am), ["a"]);
    fixture.report(8, &am, &resolved, ChangeOutcome::Delivered);
    let cluster = Cluster::default();
    let stopped_at = at(60);
    fixture.0.handle(at(60), Input::Delivery(DeliveryInput::Started { cluster, stopped_at }));
    assert!(
        fixture
            .0
            .backlog(at(61), &Contact::steady(&am, at(0)), Fetch::new(Refill::All, 10))
            .ids()
            .is_empty()
    );
    fixture.push(62, alert("b", 0, 700));
    assert_eq!(fixture.names(63, &am), ["b"]);
}

#[test]
fn resends_of_alerts_that_a_restarted_alertmanager_has_accepted_do_not_hold_resolves() {
    let am = to(1, "am");
    let mut fixture = Fixture::with(std::slice::from_ref(&am));
    fixture.push(0, alert("firing", 0, 600));
    fixture.push(0, alert("resolved", 0, 0));
    fixture.0.backlog(at(1), &Contact::steady(&am, at(0)), Fetch::new(Refill::All, 10));
    let refill = fixture.due(1, &am);
    fixture.report(1, &am, &refill, ChangeOutcome::Delivered);
    fixture.push(2, alert("firing", 0, 700));
    assert_eq!(fixture.names(2, &am), ["firing"]);
    assert_eq!(fixture.names(3, &am), ["resolved", "firing"]);
}

/// After a crash, the records show what was accepted, and resends are not retried.
#[test]
fn accepted_changes_are_not_pending_after_a_restart() {
    let am = to(1, "am");
    let mut fixture = Fixture::with(&[]);
    let mut records = vec![fixture.0.handle(at(0), Input::Destinations(vec![am.clone()])).record];
    for (now, name, ends) in
        [(0, "acknowledged", 600), (1, "repeated", 600), (2, "repeated", 700), (3, "pending", 600)]
    {
        let alerts = vec![alert(name, 0, ends)];
        records.push(fixture.0.handle(at(now), Input::Alerts { alerts, path: None }).record);
        let outcomes = fixture.due(now, &am).into_iter().map(|state| ForwardOutcome {
            id: state.id,
            sequence: state.sequence,
            change: state.change,
            outcome: ChangeOutcome::Delivered,
        });
        let outcomes = outcomes.filter(|_| now < 2).collect();
        records.push(
            fixture
                .0
                .handle(
                    at(now),
                    Input::Outcomes { destination: am.clone(), outcomes, notifies: true },
                )
                .record,
        );
    }
    let mut recovered = Fixture(Engine::new(StoreLimits::default()));
    for record in records.into_iter().flatten() {
        recovered.0.replay(&record).expect("the data is valid");
    }
    let started = DeliveryInput::Started { cluster: Cluster::default(), stopped_at: at(3) };
    recovered.0.handle(at(60), Input::Delivery(started));
    assert_eq!(recovered.names(60, &am), ["pending"]);
}

#[test]
fn a_resend_does_not_move_an_alert_within_its_request() {
    let am = to(1, "am");
    let mut fixture = Fixture::with(std::slice::from_ref(&am));
    let ids: Vec<AlertId> =
        ["a", "b", "c"].map(|name| fixture.push(0, alert(name, 0, 600))).to_vec();
    fixture.push(1, alert("a", 0, 700));
    let batch = fixture
        .0
        .batch(at(2), &Contact::steady(&am, at(0)), &[ids[0], ids[2], ids[1], ids[2]])
        .states;
    assert_eq!(batch.iter().map(|state| state.id).collect::<Vec<_>>(), ids);
}

#[test]
fn a_new_alertmanager_gets_what_its_entry_has_not_accepted() {
    let one = to(1, "one");
    let two = to(1, "two");
    let new = to(2, "new");
    let mut fixture = Fixture::with(std::slice::from_ref(&one));
    fixture.push(0, alert("had", 0, 600));
    let had = fixture.due(0, &one);
    fixture.report(0, &one, &had, ChangeOutcome::Delivered);
    fixture.push(1, alert("pending", 0, 600));
    fixture.destinations(2, &[one.clone(), two.clone(), new.clone()]);
    assert_eq!(fixture.names(3, &two), ["pending"]);
    assert_eq!(fixture.names(3, &new), ["had", "pending"], "the first of its entry");
    // Pending changes expire with the last Alertmanager of an entry. If others remain, they are
    // superseded.
    fixture.destinations(4, &[one]);
    let gone = ChangeOutcome::Expired(Expiry::DestinationGone);
    assert_eq!((fixture.count(gone), fixture.count(ChangeOutcome::Superseded)), (2, 1));
}

#[test]
fn pending_changes_survive_a_changed_entry() {
    let mut fixture = Fixture::with(&[to(1, "a")]);
    fixture.push(0, alert("x", 0, 600));
    fixture.push(10, alert("x", 0, 5));
    let changed = to(3, "a");
    fixture.destinations(20, &[to(2, "b"), changed.clone()]);
    assert_eq!(fixture.names(20, &changed), ["x"]);
}

/// Right after startup nothing is discovered yet, and the entries may have changed.
#[test]
fn an_alertmanager_is_found_again_under_whatever_entry_it_is_discovered() {
    let undiscovered = |set: u8| to(set, "");
    let others = to(2, "other");
    let firsts = to(3, "a");
    let seconds = to(3, "b");
    let together = vec![vec![undiscovered(2), undiscovered(3)]];
    let one_by_one =
        vec![vec![undiscovered(2), undiscovered(3)], vec![others.clone(), undiscovered(3)]];
    for rounds in [together, one_by_one] {
        let mut fixture = Fixture::with(&[to(1, "a"), to(1, "b")]);
        fixture.push(0, alert("x", 0, 600));
        for url in ["a", "b"] {
            let states = fixture.due(1, &to(1, url));
            fixture.report(1, &to(1, url), &states, ChangeOutcome::Delivered);
        }
        fixture.push(10, alert("x", 0, 5));
        fixture.push(10, alert("fires", 0, 600));
        for round in rounds {
            fixture.destinations(20, &round);
        }
        fixture.destinations(21, &[others.clone(), firsts.clone(), seconds.clone()]);
        assert_eq!(fixture.names(22, &firsts), ["fires", "x"]);
        assert_eq!(fixture.names(22, &seconds), ["fires", "x"]);
        assert_eq!(fixture.names(22, &others), ["fires"]);
        assert_eq!(fixture.0.ledger().destinations().len(), 3);
        assert!(fixture.balance().is_balanced());
    }
}

#[test]
fn relabelling_that_drops_an_alert_is_an_outcome_of_both_changes() {
    let am = to(1, "am");
    let mut fixture = Fixture::with(std::slice::from_ref(&am));
    fixture.push(0, alert("a", 0, 240));
    fixture.push(1, alert("a", 0, 1));
    let dropped = ChangeOutcome::Suppressed(Suppression::Relabel);
    let states = fixture.due(2, &am);
    fixture.report(2, &am, &states, dropped);
    assert_eq!((fixture.balance().pending, fixture.count(dropped)), (0, 2));
}

#[test]
#[ignore = "slow"]
fn a_full_store_evicts_resolved_alerts_even_if_pending() {
    let dead = to(1, "dead");
    let limits = StoreLimits { max_alerts: 1000, ..StoreLimits::default() };
    let mut engine = Engine::new(limits.clone());
    let mut records = vec![engine.handle(at(0), Input::Destinations(vec![dead])).record];
    let snapshot = engine.snapshot().into_bytes();
    for number in 0..5000 {
        for ends in [7000, number] {
            let alerts = vec![alert(&format!("alert{number}"), 0, ends)];
            let handled = engine.handle(at(number), Input::Alerts { alerts, path: None });
            assert_eq!(handled.rejected, 0, "{number}");
            records.push(handled.record);
        }
    }
    assert!(engine.ledger().balance().is_balanced());
    assert!(engine.ledger().balance().count(ChangeOutcome::Expired(Expiry::StoreFull)) >= 4000);
    assert!(engine.alerts().get(&alert("alert4999", 0, 0).labels).is_some());
    let mut recovered = Engine::restore(limits, &snapshot[..]).expect("the data is valid");
    for record in records.into_iter().flatten() {
        assert_eq!(recovered.replay(&record).expect("the data is valid").skipped, 0);
    }
    assert_eq!(recovered.snapshot().into_bytes(), engine.snapshot().into_bytes());
    // A firing alert is rejected only when every stored alert is firing.
    let firing = (0..2000).map(|number| alert(&format!("firing{number}"), 0, 9000)).collect();
    assert_eq!(
        engine.handle(at(5001), Input::Alerts { alerts: firing, path: None }).rejected,
        1000
    );
}

/// A step in a simulation of rule engines, tocsin and one Alertmanager.
#[derive(Debug, Clone)]
enum Step {
    Fire {
        alert: u8,
    },
    Resolve {
        alert: u8,
    },
    /// A batch is sent and may arrive. Its response comes with the next `Send`, or never.
    Send {
        limit: usize,
        arrives: bool,
        responds: bool,
    },
    /// The Alertmanager forgets its alerts.
    Restart,
    /// tocsin crashes, and responses in flight are lost.
    Kill,
    Vanish,
    Move,
    Reconfigure,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let alert = 0..5_u8;
    let step = prop_oneof![
        5 => alert.clone().prop_map(|alert| Step::Fire { alert }),
        5 => alert.prop_map(|alert| Step::Resolve { alert }),
        8 => (1..4_usize, any::<bool>(), any::<bool>())
            .prop_map(|(limit, arrives, responds)| Step::Send { limit, arrives, responds }),
        1 => Just(Step::Restart),
        1 => Just(Step::Kill),
        1 => Just(Step::Vanish),
        1 => Just(Step::Move),
        1 => Just(Step::Reconfigure),
    ];
    prop::collection::vec(step, 1..60)
}

struct Simulation {
    engine: Engine,
    now: i64,
    records: Vec<Vec<u8>>,
    destination: Destination,
    is_discovered: bool,
    has_restarted: bool,
    /// The last state of each alert that the Alertmanager received.
    received: BTreeMap<String, Alert>,
    in_flight: Vec<Accepted>,
}

impl Simulation {
    fn handle(&mut self, event: Input) {
        let handled = self.engine.handle(at(self.now), event);
        self.records.extend(handled.record);
        assert!(self.engine.ledger().balance().is_balanced());
    }

    fn discover(&mut self) {
        let url =
            if self.is_discovered { Arc::clone(&self.destination.url) } else { Arc::from("") };
        self.handle(Input::Destinations(vec![Destination { url, ..self.destination.clone() }]));
    }

    fn push(&mut self, number: u8, ends: i64) {
        let alerts = vec![alert(&format!("alert{number}"), 0, ends)];
        self.handle(Input::Alerts { alerts, path: None });
    }

    fn report(&mut self, outcome: ChangeOutcome) {
        let outcomes = std::mem::take(&mut self.in_flight).into_iter().map(|state| {
            ForwardOutcome { id: state.id, sequence: state.sequence, change: state.change, outcome }
        });
        self.handle(Input::Outcomes {
            destination: self.destination.clone(),
            outcomes: outcomes.collect(),
            notifies: true,
        });
    }

    /// Sends up to `limit` due alerts, and returns how many.
    fn send(&mut self, limit: usize, arrives: bool) -> usize {
        if !self.is_discovered {
            return 0;
        }
        let backlog = self.engine.backlog(
            at(self.now),
            &Contact::steady(&self.destination, at(0)),
            Fetch::new(if self.has_restarted { Refill::All } else { Refill::Nothing }, limit),
        );
        let states = self
            .engine
            .batch(at(self.now), &Contact::steady(&self.destination, at(0)), &backlog.ids())
            .states;
        assert_eq!(states.len(), backlog.ids().len());
        self.has_restarted &= !arrives;
        if arrives {
            for state in &states {
                self.received.insert(state.alert.name().to_owned(), Alert::clone(&state.alert));
            }
            self.in_flight.clone_from(&states);
        }
        states.len()
    }

    fn act(&mut self, step: &Step) {
        self.now += 1;
        match *step {
            Step::Fire { alert } => self.push(alert, 100_000),
            Step::Resolve { alert } => self.push(alert, self.now),
            Step::Send { limit, arrives, responds } => {
                self.report(ChangeOutcome::Delivered);
                self.send(limit, arrives);
                if !responds {
                    self.in_flight.clear();
                }
            }
            Step::Restart => {
                self.received.clear();
                self.has_restarted = true;
                self.in_flight.clear();
            }
            Step::Kill => {
                self.in_flight.clear();
                let mut engine = Engine::new(StoreLimits::default());
                for record in &self.records {
                    assert_eq!(engine.replay(record).expect("the data is valid").skipped, 0);
                }
                engine.poll(at(self.now));
                assert_eq!(engine.ledger().balance(), self.engine.ledger().balance());
                self.engine = engine;
                let cluster = Cluster::default();
                let stopped_at = at(self.now);
                self.handle(Input::Delivery(DeliveryInput::Started { cluster, stopped_at }));
            }
            Step::Vanish => {
                self.is_discovered = !self.is_discovered;
                self.discover();
            }
            Step::Move => {
                self.act(&Step::Restart);
                self.destination.url = Arc::from(format!("am{}", self.now));
                self.discover();
            }
            Step::Reconfigure => {
                self.destination.set[0] = self.destination.set[0].wrapping_add(1);
                self.discover();
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: seeds::count(600), ..ProptestConfig::default() })]

    /// At rest, the last state that the Alertmanager received matches the rule engines.
    #[test]
    fn the_last_state_sent_is_current(steps in steps()) {
        let mut simulation = Simulation {
            engine: Engine::new(StoreLimits::default()),
            now: 0,
            records: Vec::new(),
            destination: to(1, "am"),
            is_discovered: true,
            has_restarted: true,
            received: BTreeMap::new(),
            in_flight: Vec::new(),
        };
        simulation.discover();
        steps.iter().for_each(|step| simulation.act(step));
        if !simulation.is_discovered {
            simulation.act(&Step::Vanish);
        }
        // Rule engines resend only the firing alerts.
        let stored: Vec<(String, Change)> =
            simulation.engine.alerts().iter().map(|stored| (stored.alert.name().to_owned(), stored.phase)).collect();
        for (name, phase) in &stored {
            if *phase == Change::Firing {
                simulation.push(name.trim_start_matches("alert").parse().expect("a number"), 100_000);
            }
        }
        // The resolve of a late firing follows after a hold.
        for _ in 0..stored.len() + 16 {
            simulation.now += 60;
            simulation.report(ChangeOutcome::Delivered);
            let destination = simulation.destination.clone();
            simulation.handle(Input::Attempted { destination, accepted: true });
            simulation.send(2, true);
        }
        simulation.report(ChangeOutcome::Delivered);
        prop_assert_eq!(simulation.send(100, true), 0, "nothing is left to send");
        for (name, phase) in stored {
            let fires = simulation.received.get(&name).is_some_and(|alert| !alert.is_resolved_at(at(simulation.now)));
            prop_assert_eq!(fires, phase == Change::Firing, "{}", name);
        }
        simulation.engine.poll(at(simulation.now + 200_000));
        prop_assert_eq!(simulation.engine.ledger().balance().pending, 0);
    }
}
