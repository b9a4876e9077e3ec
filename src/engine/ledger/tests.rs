//! What each Alertmanager is sent, and that every change has its outcome.

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::prelude::*;

use crate::engine::{Cluster, DeliveryEvent, Engine, Event, StoreLimits};
use crate::model::{
    Accepted, Alert, AlertId, Balance, Change, Destination, Expiry, ForwardOutcome, LabelSet,
    Outcome, Suppression, Timestamp,
};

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
        generator_url: Arc::from(""),
        timeout: false,
    }
}

fn to(set: u8, name: &str) -> Destination {
    Destination { set: [set; 16], url: Arc::from(name) }
}

struct Rig(Engine);

impl Rig {
    fn with(destinations: &[Destination]) -> Self {
        let mut engine = Engine::new(StoreLimits::default());
        engine.handle(at(0), Event::Destinations(destinations.to_vec()));
        Self(engine)
    }

    fn push(&mut self, now: i64, alert: Alert) -> AlertId {
        self.0.handle(at(now), Event::Alerts { alerts: vec![alert], path: None }).accepted[0].id
    }

    fn destinations(&mut self, now: i64, destinations: &[Destination]) {
        self.0.handle(at(now), Event::Destinations(destinations.to_vec()));
    }

    fn owed(&mut self, now: i64, to: &Destination) -> Vec<Accepted> {
        let owed = self.0.owed(at(now), to, at(0), false, 100);
        self.0.batch(at(now), to, &owed.ids, at(0))
    }

    fn names(&mut self, now: i64, to: &Destination) -> Vec<String> {
        let owed = self.0.owed(at(now), to, at(0), false, 100);
        let name = |id: &AlertId| {
            self.0.alerts().get_by_id(*id).expect("it is there").alert.name().to_owned()
        };
        owed.ids.iter().map(name).collect()
    }

    fn report(&mut self, now: i64, to: &Destination, states: &[Accepted], outcome: Outcome) {
        let outcomes = states.iter().map(|state| ForwardOutcome {
            id: state.id,
            sequence: state.sequence,
            change: state.change,
            outcome,
        });
        self.0.handle(
            at(now),
            Event::Outcomes {
                destination: to.clone(),
                outcomes: outcomes.collect(),
                notifies: true,
            },
        );
        assert!(self.balance().holds());
    }

    /// Whether an Alertmanager has acknowledged the newest change of the alert.
    fn is_acknowledged(&self, id: AlertId) -> bool {
        self.0.alerts().slot_of_id(id).is_some_and(|slot| self.0.ledger().is_acknowledged(slot))
    }

    fn balance(&self) -> Balance {
        self.0.ledger().balance()
    }

    fn count(&self, outcome: Outcome) -> u64 {
        self.balance().count(outcome)
    }
}

#[test]
fn an_acknowledgement_belongs_to_the_state_that_was_sent() {
    let am = to(1, "am");
    let mut rig = Rig::with(std::slice::from_ref(&am));
    rig.push(0, alert("a", 0, 240));
    let firing = rig.owed(0, &am);
    rig.push(1, alert("a", 0, 1));
    // The answer to the firing comes after the resolve: it was noticed, and the resolve is still owed.
    rig.report(2, &am, &firing, Outcome::Delivered);
    assert_eq!((rig.balance().pending, rig.count(Outcome::Delivered)), (1, 1));
    assert!(!rig.is_acknowledged(firing[0].id));
    let resolved = rig.owed(3, &am);
    rig.report(3, &am, &resolved, Outcome::Delivered);
    assert!(rig.is_acknowledged(firing[0].id));
    assert_eq!((rig.balance().pending, rig.count(Outcome::Delivered)), (0, 2));
    assert!(rig.owed(4, &am).is_empty());
}

#[test]
fn what_was_rejected_is_sent_again_if_there_is_something_to_say() {
    let am = to(1, "am");
    let mut rig = Rig::with(std::slice::from_ref(&am));
    let ids = ["a", "b"].map(|name| rig.push(0, alert(name, 0, 240)));
    let states = rig.owed(0, &am);
    rig.report(1, &am, &states, Outcome::Rejected);
    for id in ids {
        rig.0.handle(
            at(1),
            Event::Rejected { destination: am.clone(), id, reason: "no".to_owned() },
        );
    }
    rig.push(2, alert("b", 0, 1));
    let resolved = rig.owed(2, &am);
    rig.report(2, &am, &resolved, Outcome::Rejected);
    assert!(rig.owed(3, &am).is_empty());

    let all: Vec<LabelSet> =
        rig.0.ledger().rejected().map(|rejected| rejected.labels.clone()).collect();
    assert_eq!(rig.0.retry_rejected(at(3), &all), [ids[0]], "nobody ever heard of the other");
    let again = rig.owed(3, &am);
    assert_eq!(again.len(), 1);
    rig.report(4, &am, &again, Outcome::Delivered);
    assert!(rig.is_acknowledged(ids[0]) && rig.owed(5, &am).is_empty());
    assert_eq!(rig.count(Outcome::Delivered), 0, "its change has had its outcome");
    assert_eq!(rig.0.ledger().rejected().count(), 1);
    assert!(rig.0.retry_rejected(at(241), &all).is_empty(), "it has timed out");
}

#[test]
fn what_nobody_of_the_entry_noticed_is_unnoticed() {
    let (one, two, other) = (to(1, "one"), to(1, "two"), to(2, "other"));
    let mut rig = Rig::with(&[one.clone(), two.clone(), other]);
    rig.push(0, alert("a", 0, 240));
    let firing = rig.owed(0, &one);
    rig.report(0, &one, &firing, Outcome::Delivered);
    rig.push(10, alert("a", 0, 10));
    rig.0.poll(at(130));
    // `two` did not hear that it fires, but `one` did; of the other entry nobody has.
    assert_eq!((rig.count(Outcome::Superseded), rig.count(Outcome::Unnoticed)), (1, 1));
    rig.push(140, alert("b", 140, 200));
    rig.0.poll(at(260));
    assert_eq!(rig.count(Outcome::Unnoticed), 4, "it timed out everywhere");
    assert_eq!(rig.balance().pending, 3, "the resolve of the first is owed to all");
    rig.0.poll(at(86_500));
    assert_eq!((rig.balance().pending, rig.count(Outcome::Expired(Expiry::TooLate))), (0, 3));
}

#[test]
fn what_fires_comes_first_and_time_outs_never() {
    let am = to(1, "am");
    let mut rig = Rig::with(std::slice::from_ref(&am));
    for (now, name, ends) in
        [(0, "over", 240), (1, "stays", 240), (2, "times out", 30), (3, "over", 3)]
    {
        rig.push(now, alert(name, 0, ends));
    }
    assert_eq!(rig.names(10, &am), ["stays", "times out", "over"]);
    assert_eq!(rig.names(31, &am), ["stays", "over"]);
    let owed = rig.0.owed(at(31), &am, at(0), false, 1);
    assert_eq!((owed.ids.len(), owed.more), (1, true));
}

#[test]
fn an_alertmanager_that_started_anew_hears_what_was_heard_since_our_own_start() {
    let am = to(1, "am");
    let mut rig = Rig::with(std::slice::from_ref(&am));
    for name in ["a", "b"] {
        rig.push(0, alert(name, 0, 600));
    }
    let all = rig.owed(0, &am);
    rig.report(0, &am, &all, Outcome::Delivered);
    assert!(rig.0.owed(at(5), &am, at(0), false, 10).ids.is_empty());
    assert_eq!(rig.0.owed(at(5), &am, at(0), true, 10).ids.len(), 2);
    rig.report(5, &am, &all, Outcome::Delivered);
    // What it may not have notified as resolved comes after what fires.
    rig.push(6, alert("a", 0, 6));
    let resolved = rig.owed(6, &am);
    rig.report(6, &am, &resolved, Outcome::Delivered);
    let first = rig.0.owed(at(7), &am, at(0), true, 10);
    assert_eq!((first.ids.len(), first.more, first.ask_again.is_some()), (1, false, true));
    assert_eq!(rig.names(7, &am), ["b"]);
    rig.report(7, &am, &all[1..], Outcome::Delivered);
    assert!(rig.names(7, &am).is_empty(), "it needs a moment to group what fires");
    assert_eq!(rig.names(8, &am), ["a"]);
    rig.report(8, &am, &resolved, Outcome::Delivered);
    let (cluster, stopped_at) = (Cluster::default(), at(60));
    rig.0.handle(at(60), Event::Delivery(DeliveryEvent::Started { cluster, stopped_at }));
    assert!(rig.0.owed(at(61), &am, at(0), true, 10).ids.is_empty());
    rig.push(62, alert("b", 0, 700));
    assert_eq!(rig.names(63, &am), ["b"]);
}

#[test]
fn resends_of_alerts_that_a_restarted_alertmanager_has_accepted_do_not_hold_resolves() {
    let am = to(1, "am");
    let mut rig = Rig::with(std::slice::from_ref(&am));
    rig.push(0, alert("firing", 0, 600));
    rig.push(0, alert("resolved", 0, 0));
    rig.0.owed(at(1), &am, at(0), true, 10);
    let refill = rig.owed(1, &am);
    rig.report(1, &am, &refill, Outcome::Delivered);
    rig.push(2, alert("firing", 0, 700));
    assert_eq!(rig.names(2, &am), ["firing"]);
    assert_eq!(rig.names(3, &am), ["firing", "resolved"]);
}

/// As after a kill: what was acknowledged is in the records, and a repeat is owed to nobody.
#[test]
fn after_a_restart_nothing_is_owed_that_was_acknowledged() {
    let am = to(1, "am");
    let mut rig = Rig::with(&[]);
    let mut records = vec![rig.0.handle(at(0), Event::Destinations(vec![am.clone()])).record];
    for (now, name, ends) in
        [(0, "acknowledged", 600), (1, "repeated", 600), (2, "repeated", 700), (3, "pending", 600)]
    {
        let alerts = vec![alert(name, 0, ends)];
        records.push(rig.0.handle(at(now), Event::Alerts { alerts, path: None }).record);
        let outcomes = rig.owed(now, &am).into_iter().map(|state| ForwardOutcome {
            id: state.id,
            sequence: state.sequence,
            change: state.change,
            outcome: Outcome::Delivered,
        });
        let outcomes = outcomes.filter(|_| now < 2).collect();
        records.push(
            rig.0
                .handle(
                    at(now),
                    Event::Outcomes { destination: am.clone(), outcomes, notifies: true },
                )
                .record,
        );
    }
    let mut recovered = Rig(Engine::new(StoreLimits::default()));
    for record in records.into_iter().flatten() {
        recovered.0.replay(&record).expect("it is intact");
    }
    let started = DeliveryEvent::Started { cluster: Cluster::default(), stopped_at: at(3) };
    recovered.0.handle(at(60), Event::Delivery(started));
    assert_eq!(recovered.names(60, &am), ["pending"]);
}

#[test]
fn states_are_sent_in_the_order_in_which_they_were_heard() {
    let am = to(1, "am");
    let mut rig = Rig::with(std::slice::from_ref(&am));
    let ids: Vec<AlertId> = ["a", "b", "c"].map(|name| rig.push(0, alert(name, 0, 600))).to_vec();
    rig.push(1, alert("a", 0, 700));
    let batch = rig.0.batch(at(2), &am, &[ids[0], ids[2], ids[1], ids[2]], at(0));
    assert_eq!(batch.iter().map(|state| state.id).collect::<Vec<_>>(), [ids[1], ids[2], ids[0]]);
}

#[test]
fn a_new_alertmanager_is_owed_what_nobody_beside_it_has() {
    let (one, two, new) = (to(1, "one"), to(1, "two"), to(2, "new"));
    let mut rig = Rig::with(std::slice::from_ref(&one));
    rig.push(0, alert("had", 0, 600));
    let had = rig.owed(0, &one);
    rig.report(0, &one, &had, Outcome::Delivered);
    rig.push(1, alert("pending", 0, 600));
    rig.destinations(2, &[one.clone(), two.clone(), new.clone()]);
    assert_eq!(rig.names(3, &two), ["pending"]);
    assert_eq!(rig.names(3, &new), ["had", "pending"], "the first of its entry");
    // With the last of an entry goes what it was owed; beside others it is theirs.
    rig.destinations(4, &[one]);
    let gone = Outcome::Expired(Expiry::DestinationGone);
    assert_eq!((rig.count(gone), rig.count(Outcome::Superseded)), (2, 1));
}

#[test]
fn an_alertmanager_keeps_what_it_is_owed_whatever_else_changes() {
    let mut rig = Rig::with(&[to(1, "a")]);
    rig.push(0, alert("x", 0, 600));
    rig.push(10, alert("x", 0, 5));
    let changed = to(3, "a");
    rig.destinations(20, &[to(2, "b"), changed.clone()]);
    assert_eq!(rig.names(20, &changed), ["x"]);
}

/// After a start nobody is discovered yet, and the entries may have changed meanwhile.
#[test]
fn an_alertmanager_is_found_again_under_whatever_entry_it_is_discovered() {
    let nobody = |set: u8| to(set, "");
    let (others, firsts, seconds) = (to(2, "other"), to(3, "a"), to(3, "b"));
    let together = vec![vec![nobody(2), nobody(3)]];
    let one_by_one = vec![vec![nobody(2), nobody(3)], vec![others.clone(), nobody(3)]];
    for rounds in [together, one_by_one] {
        let mut rig = Rig::with(&[to(1, "a"), to(1, "b")]);
        rig.push(0, alert("x", 0, 600));
        for url in ["a", "b"] {
            let states = rig.owed(1, &to(1, url));
            rig.report(1, &to(1, url), &states, Outcome::Delivered);
        }
        rig.push(10, alert("x", 0, 5));
        rig.push(10, alert("fires", 0, 600));
        for round in rounds {
            rig.destinations(20, &round);
        }
        rig.destinations(21, &[others.clone(), firsts.clone(), seconds.clone()]);
        assert_eq!(rig.names(22, &firsts), ["fires", "x"]);
        assert_eq!(rig.names(22, &seconds), ["fires", "x"]);
        assert_eq!(rig.names(22, &others), ["fires"]);
        assert_eq!(rig.0.ledger().destinations().len(), 3);
        assert!(rig.balance().holds());
    }
}

#[test]
fn relabelling_that_drops_an_alert_is_an_outcome_of_both_changes() {
    let am = to(1, "am");
    let mut rig = Rig::with(std::slice::from_ref(&am));
    rig.push(0, alert("a", 0, 240));
    rig.push(1, alert("a", 0, 1));
    let dropped = Outcome::Suppressed(Suppression::Relabel);
    let states = rig.owed(2, &am);
    rig.report(2, &am, &states, dropped);
    assert_eq!((rig.balance().pending, rig.count(dropped)), (0, 2));
}

#[test]
fn what_is_over_makes_room_whoever_is_owed_it() {
    let dead = to(1, "dead");
    let limits = StoreLimits { alerts_max: 1000, ..StoreLimits::default() };
    let mut engine = Engine::new(limits.clone());
    let mut records = vec![engine.handle(at(0), Event::Destinations(vec![dead])).record];
    let snapshot = engine.snapshot().into_bytes();
    for number in 0..5000 {
        for ends in [7000, number] {
            let alerts = vec![alert(&format!("alert{number}"), 0, ends)];
            let handled = engine.handle(at(number), Event::Alerts { alerts, path: None });
            assert_eq!(handled.refused, 0, "{number}");
            records.push(handled.record);
        }
    }
    assert!(engine.ledger().balance().holds());
    assert!(engine.ledger().balance().count(Outcome::Expired(Expiry::StoreFull)) >= 4000);
    assert!(engine.alerts().get(&alert("alert4999", 0, 0).labels).is_some());
    let mut recovered = Engine::restore(limits, &snapshot[..]).expect("it is intact");
    for record in records.into_iter().flatten() {
        assert_eq!(recovered.replay(&record).expect("it is intact").skipped, 0);
    }
    assert_eq!(recovered.snapshot().into_bytes(), engine.snapshot().into_bytes());
    // What fires is refused only when everything fires.
    let firing = (0..2000).map(|number| alert(&format!("firing{number}"), 0, 9000)).collect();
    assert_eq!(engine.handle(at(5001), Event::Alerts { alerts: firing, path: None }).refused, 1000);
}

/// What can happen between rule engines, us and the Alertmanager of an entry.
#[derive(Debug, Clone)]
enum Deed {
    Fire {
        alert: u8,
    },
    Resolve {
        alert: u8,
    },
    /// A batch is read and arrives, or not; its answer comes with the next deed, or never.
    Send {
        most: usize,
        arrives: bool,
        answered: bool,
    },
    /// The Alertmanager forgets its alerts.
    Restart,
    /// We do: what was not answered never is.
    Kill,
    Vanish,
    Move,
    Reconfigure,
}

fn deeds() -> impl Strategy<Value = Vec<Deed>> {
    let alert = 0..5_u8;
    let deed = prop_oneof![
        5 => alert.clone().prop_map(|alert| Deed::Fire { alert }),
        5 => alert.prop_map(|alert| Deed::Resolve { alert }),
        8 => (1..4_usize, any::<bool>(), any::<bool>())
            .prop_map(|(most, arrives, answered)| Deed::Send { most, arrives, answered }),
        1 => Just(Deed::Restart),
        1 => Just(Deed::Kill),
        1 => Just(Deed::Vanish),
        1 => Just(Deed::Move),
        1 => Just(Deed::Reconfigure),
    ];
    prop::collection::vec(deed, 1..60)
}

struct Life {
    engine: Engine,
    now: i64,
    records: Vec<Vec<u8>>,
    destination: Destination,
    is_there: bool,
    has_restarted: bool,
    /// What the Alertmanager was sent last of each alert.
    heard: BTreeMap<String, Alert>,
    unanswered: Vec<Accepted>,
}

impl Life {
    fn handle(&mut self, event: Event) {
        let handled = self.engine.handle(at(self.now), event);
        self.records.extend(handled.record);
        assert!(self.engine.ledger().balance().holds());
    }

    fn discover(&mut self) {
        let url = if self.is_there { Arc::clone(&self.destination.url) } else { Arc::from("") };
        self.handle(Event::Destinations(vec![Destination { url, ..self.destination.clone() }]));
    }

    fn push(&mut self, number: u8, ends: i64) {
        let alerts = vec![alert(&format!("alert{number}"), 0, ends)];
        self.handle(Event::Alerts { alerts, path: None });
    }

    fn report(&mut self, outcome: Outcome) {
        let outcomes = std::mem::take(&mut self.unanswered).into_iter().map(|state| {
            ForwardOutcome { id: state.id, sequence: state.sequence, change: state.change, outcome }
        });
        self.handle(Event::Outcomes {
            destination: self.destination.clone(),
            outcomes: outcomes.collect(),
            notifies: true,
        });
    }

    /// Sends what is owed, at most so many alerts; says how many there were.
    fn send(&mut self, most: usize, arrives: bool) -> usize {
        if !self.is_there {
            return 0;
        }
        let owed =
            self.engine.owed(at(self.now), &self.destination, at(0), self.has_restarted, most);
        let states = self.engine.batch(at(self.now), &self.destination, &owed.ids, at(0));
        assert_eq!(states.len(), owed.ids.len());
        self.has_restarted &= !arrives;
        if arrives {
            for state in &states {
                self.heard.insert(state.alert.name().to_owned(), Alert::clone(&state.alert));
            }
            self.unanswered.clone_from(&states);
        }
        states.len()
    }

    fn act(&mut self, deed: &Deed) {
        self.now += 1;
        match *deed {
            Deed::Fire { alert } => self.push(alert, 100_000),
            Deed::Resolve { alert } => self.push(alert, self.now),
            Deed::Send { most, arrives, answered } => {
                self.report(Outcome::Delivered);
                self.send(most, arrives);
                if !answered {
                    self.unanswered.clear();
                }
            }
            Deed::Restart => {
                self.heard.clear();
                self.has_restarted = true;
                self.unanswered.clear();
            }
            Deed::Kill => {
                self.unanswered.clear();
                let mut engine = Engine::new(StoreLimits::default());
                for record in &self.records {
                    assert_eq!(engine.replay(record).expect("it is intact").skipped, 0);
                }
                engine.poll(at(self.now));
                assert_eq!(engine.ledger().balance(), self.engine.ledger().balance());
                self.engine = engine;
                let (cluster, stopped_at) = (Cluster::default(), at(self.now));
                self.handle(Event::Delivery(DeliveryEvent::Started { cluster, stopped_at }));
            }
            Deed::Vanish => {
                self.is_there = !self.is_there;
                self.discover();
            }
            Deed::Move => {
                self.act(&Deed::Restart);
                self.destination.url = Arc::from(format!("am{}", self.now));
                self.discover();
            }
            Deed::Reconfigure => {
                self.destination.set[0] = self.destination.set[0].wrapping_add(1);
                self.discover();
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 600, ..ProptestConfig::default() })]

    /// At rest, what an Alertmanager was sent last of each alert is what the rule engines say.
    #[test]
    fn the_last_word_is_true(deeds in deeds()) {
        let mut life = Life {
            engine: Engine::new(StoreLimits::default()),
            now: 0,
            records: Vec::new(),
            destination: to(1, "am"),
            is_there: true,
            has_restarted: true,
            heard: BTreeMap::new(),
            unanswered: Vec::new(),
        };
        life.discover();
        deeds.iter().for_each(|deed| life.act(deed));
        if !life.is_there {
            life.act(&Deed::Vanish);
        }
        // Rule engines repeat what fires, and nothing else is said again.
        let stored: Vec<(String, Change)> =
            life.engine.alerts().iter().map(|stored| (stored.alert.name().to_owned(), stored.phase)).collect();
        for (name, phase) in &stored {
            if *phase == Change::Firing {
                life.push(name.trim_start_matches("alert").parse().expect("a number"), 100_000);
            }
        }
        for _ in 0..stored.len() + 4 {
            life.now += 1;
            life.report(Outcome::Delivered);
            life.send(2, true);
        }
        life.report(Outcome::Delivered);
        prop_assert_eq!(life.send(100, true), 0, "it comes to rest");
        for (name, phase) in stored {
            let fires = life.heard.get(&name).is_some_and(|alert| !alert.is_resolved_at(at(life.now)));
            prop_assert_eq!(fires, phase == Change::Firing, "{}", name);
        }
        life.engine.poll(at(life.now + 200_000));
        prop_assert_eq!(life.engine.ledger().balance().pending, 0);
    }
}
