//! Fallback: Alertmanagers notify as long as they answer, and we step in for them.

use std::sync::Arc;

use super::peers::a_peer_notified;
use super::sim::{Answer, Sim, plan, receiver, root, secs, sent};
use super::stages::silence;
use crate::engine::{
    Cluster, DeliveryEvent, Event, Options, PlanDefinition, Receiver, RouteDefinition, SilenceError,
};
use crate::model::{Accepted, Destination, ForwardOutcome, Outcome, Silence, Suppression, Timestamp};

/// Groups wait 30 s and flush every 5 min; the fallback waits 2 min.
struct Pair {
    sim: Sim,
    alertmanager_answers: bool,
}

impl Pair {
    fn new() -> Self {
        Self::with(receiver("team", &[true]))
    }

    fn with(receiver: Receiver) -> Self {
        let options = Options { fallback_after: Some(secs(120)), ..Options::default() };
        let definition = plan(vec![root(&["group"])]);
        let mut sim = Sim::new(PlanDefinition { options, receivers: vec![receiver], ..definition });
        let url = Arc::from("http://am/api/v2/alerts");
        sim.handle(Event::Destinations(vec![Destination { set: [1; 16], url }]));
        Self { sim, alertmanager_answers: true }
    }

    fn push(&mut self, name: &str, fires: bool) {
        let (now, labels) = (self.sim.now, [("name", name)]);
        let (starts_at, ends_at) = if fires { (now, now + secs(240)) } else { (now - secs(1), now) };
        let accepted = self.sim.push(&labels, starts_at, ends_at);
        if self.alertmanager_answers {
            self.report(&accepted, Outcome::Delivered);
        }
    }

    fn report(&mut self, accepted: &[Accepted], outcome: Outcome) {
        let destination = Destination { set: [1; 16], url: Arc::from("http://am/api/v2/alerts") };
        let reported = accepted.iter().map(|state| ForwardOutcome {
            id: state.id,
            sequence: state.sequence,
            change: state.change,
            outcome,
        });
        self.sim.handle(Event::Outcomes { destination, outcomes: reported.collect(), notifies: true });
        // What the journal has gives the engine that is there.
        let mut recovered = self.sim.recovered();
        recovered.poll(self.sim.now);
        assert!(recovered.snapshot().into_bytes() == self.sim.engine.snapshot().into_bytes());
    }

    /// Lets minutes pass, in which these alerts are repeated.
    fn minutes(&mut self, minutes: u64, firing: &[&str]) {
        for _ in 0..minutes {
            if self.alertmanager_answers {
                self.sim.handle(Event::Delivery(DeliveryEvent::AlertmanagerAnswers));
            }
            firing.iter().for_each(|name| self.push(name, true));
            self.sim.advance(secs(60));
        }
        assert!(self.sim.engine.delivery().balance().holds());
    }
}

#[test]
fn while_an_alertmanager_answers_nobody_is_notified_from_here() {
    let mut pair = Pair::new();
    pair.minutes(12, &["a"]);
    pair.push("a", false);
    pair.minutes(12, &[]);
    assert_eq!(pair.sim.take_sent(), []);
    let balance = pair.sim.engine.delivery().balance();
    let idle = balance.count(Outcome::Suppressed(Suppression::FallbackIdle));
    assert_eq!((balance.pending, idle), (0, 2));
    assert!(pair.sim.engine.delivery().dispatcher().groups().next().is_none());
}

#[test]
fn it_has_heard_of_an_end_that_we_have_missed_and_dies() {
    for begins_anew in [false, true] {
        let mut pair = Pair::new();
        let began = pair.sim.now;
        pair.minutes(12, &["a"]);
        pair.sim.freeze(secs(60));
        let starts_at = if begins_anew { pair.sim.now - secs(10) } else { began };
        for _ in 0..8 {
            pair.sim.push(&[("name", "a")], starts_at, pair.sim.now + secs(240));
            pair.sim.advance(secs(60));
        }
        assert_eq!(pair.sim.take_sent(), Vec::from_iter(begins_anew.then(|| sent(900, &["a"]))));
    }
}

#[test]
fn it_dies_before_it_notifies() {
    let mut pair = Pair::new();
    pair.alertmanager_answers = false;
    pair.minutes(6, &["a"]);
    assert_eq!(pair.sim.take_sent(), [sent(120, &["a"])]);
    pair.push("a", false);
    pair.minutes(6, &[]);
    assert_eq!(pair.sim.take_sent(), [sent(420, &["-a"])]);
}

#[test]
fn a_silence_can_be_made_only_while_people_are_notified_from_here() {
    let mut pair = Pair::new();
    let make = |pair: &mut Pair| {
        let silence = Box::new(silence(&["name=b"], 3600));
        pair.sim.handle(Event::SilenceSet { silence, new_id: "id".into() }).silence.unwrap().map(drop)
    };
    assert_eq!(make(&mut pair), Err(SilenceError::NotHere));
    pair.alertmanager_answers = false;
    pair.minutes(3, &["a"]);
    assert_eq!(make(&mut pair), Ok(()));
}

#[test]
fn it_is_back_while_we_still_try() {
    let mut pair = Pair::new();
    pair.alertmanager_answers = false;
    pair.sim.answers.insert("team".to_owned(), Answer::Retry);
    pair.minutes(3, &["a"]);
    assert_ne!(pair.sim.attempts, 0);
    pair.alertmanager_answers = true;
    pair.push("a", true);
    pair.sim.answers.clear();
    pair.minutes(12, &["a"]);
    assert_eq!(pair.sim.take_sent(), [], "the Alertmanager notifies");
}

#[test]
fn it_dies_after_it_has_notified() {
    let mut pair = Pair::new();
    pair.minutes(12, &["a"]);
    pair.alertmanager_answers = false;
    pair.minutes(5, &["a"]);
    assert_eq!(pair.sim.take_sent(), [], "the log says that it was notified");
    pair.push("a", false);
    pair.minutes(6, &[]);
    assert_eq!(pair.sim.take_sent().len(), 1, "it is resolved");
}

#[test]
fn it_dies_just_after_it_took_an_alert_that_is_resolved_meanwhile() {
    let mut pair = Pair::new();
    pair.minutes(1, &["a"]);
    pair.alertmanager_answers = false;
    pair.push("a", false);
    pair.minutes(6, &[]);
    assert_eq!(pair.sim.take_sent(), [sent(180, &["-a"])], "it may have been notified as firing");
}

#[test]
fn it_is_back_and_knows_nothing_of_what_we_notified() {
    let mut pair = Pair::new();
    pair.alertmanager_answers = false;
    pair.minutes(6, &["a"]);
    assert_eq!(pair.sim.take_sent(), [sent(120, &["a"])]);
    pair.alertmanager_answers = true;
    pair.push("a", false);
    pair.minutes(11, &["b"]);
    assert_eq!(pair.sim.take_sent(), [sent(720, &["-a", "b"])]);
}

/// The Alertmanager looks at its groups every five minutes, and would say nothing.
#[test]
fn it_is_back_and_does_not_notice_that_what_we_notified_was_over_for_a_moment() {
    let mut pair = Pair::new();
    pair.alertmanager_answers = false;
    pair.minutes(6, &["a"]);
    assert_eq!(pair.sim.take_sent(), [sent(120, &["a"])]);
    pair.alertmanager_answers = true;
    pair.minutes(1, &["a"]);
    pair.minutes(5, &[]);
    pair.sim.advance(secs(10));
    pair.minutes(20, &["a"]);
    assert_eq!(pair.sim.take_sent(), []);
}

#[test]
fn each_integration_hears_that_what_we_notified_is_resolved() {
    let mut pair = Pair::with(receiver("team", &[true, true]));
    pair.alertmanager_answers = false;
    pair.minutes(6, &["a"]);
    assert_eq!(pair.sim.take_sent(), [sent(120, &["a"]), sent(120, &["a"])]);
    pair.alertmanager_answers = true;
    pair.sim.answers.insert("team/webhook/1".to_owned(), Answer::Refuse);
    pair.push("a", false);
    pair.minutes(8, &[]);
    assert_eq!(pair.sim.take_sent(), [sent(720, &["-a"])]);
    pair.sim.answers.clear();
    pair.minutes(10, &[]);
    assert_eq!(pair.sim.take_sent(), [sent(1020, &["-a"])]);
}

/// Groups wait 10 s and flush every 10 s: all that is less than the fallback waits.
#[test]
fn quick_groups_do_not_take_a_dead_alertmanager_for_one_that_notifies() {
    for resolves in [false, true] {
        let mut pair = Pair::new();
        let quick =
            RouteDefinition { group_wait: Some(secs(10)), group_interval: Some(secs(10)), ..root(&[]) };
        let options = Options { fallback_after: Some(secs(120)), ..Options::default() };
        pair.sim.apply(PlanDefinition { options, ..plan(vec![quick]) });
        if resolves {
            pair.minutes(2, &["a"]);
        }
        pair.push("a", !resolves);
        // It dies as soon as it has that.
        pair.alertmanager_answers = false;
        pair.sim.advance(secs(55));
        for _ in 0..6 {
            pair.push("a", !resolves);
            pair.sim.advance(secs(60));
        }
        let sent = pair.sim.take_sent();
        let last = if resolves { "-a" } else { "a" };
        assert!(sent.len() == 1 && sent[0].1 == [last], "{sent:?}");
    }
}

#[test]
fn what_fires_again_after_we_said_that_it_is_resolved_is_notified() {
    let mut pair = Pair::new();
    pair.minutes(12, &["a"]);
    pair.alertmanager_answers = false;
    pair.minutes(1, &["a"]);
    pair.push("a", false);
    pair.minutes(6, &["b"]);
    assert!(pair.sim.take_sent().iter().any(|(_, names)| names.contains(&"-a".to_owned())));
    // It is back, has never heard that it was resolved, and has its log.
    pair.alertmanager_answers = true;
    pair.minutes(6, &["a", "b"]);
    let sent = pair.sim.take_sent();
    assert!(sent.len() == 1 && sent[0].1.contains(&"a".to_owned()), "{sent:?}");
}

/// The Alertmanager's log says all the time that it fires, which nobody has said since.
#[test]
fn what_fires_again_long_after_we_said_that_it_is_resolved_is_notified_too() {
    let mut pair = Pair::new();
    pair.minutes(12, &["a"]);
    pair.alertmanager_answers = false;
    pair.minutes(4, &["a"]);
    pair.minutes(60, &[]);
    assert_eq!(pair.sim.take_sent().pop().map(|(_, names)| names), Some(vec!["-a".to_owned()]));
    assert!(pair.sim.engine.alerts().is_empty());
    pair.alertmanager_answers = true;
    pair.minutes(12, &["b"]);
    pair.minutes(12, &["a", "b"]);
    let names: Vec<Vec<String>> = pair.sim.take_sent().into_iter().map(|(_, names)| names).collect();
    assert!(names.len() == 1 && names[0].contains(&"a".to_owned()), "{names:?}");
}

#[test]
fn what_it_refuses_for_good_does_not_make_it_silent() {
    let mut pair = Pair::new();
    let bad = pair.sim.push(&[("name", "bad")], pair.sim.now, pair.sim.now + secs(36_000));
    pair.report(&bad, Outcome::Rejected);
    pair.push("a", true);
    pair.sim.advance(secs(60));
    pair.sim.take_sent();
    // Whoever sent these repeats them every five minutes.
    pair.push("a", true);
    pair.sim.advance(secs(200));
    assert_eq!(pair.sim.take_sent(), [], "nothing was sent to the Alertmanager that it did not answer");
}

#[test]
fn what_it_took_of_an_older_state_is_no_answer_to_the_newest() {
    let mut pair = Pair::new();
    pair.minutes(1, &["a"]);
    let now = pair.sim.now;
    let resolved = pair.sim.push(&[("name", "a")], now - secs(1), now);
    pair.sim.push(&[("name", "a")], now, now + secs(36_000));
    pair.report(&resolved, Outcome::Delivered);
    pair.sim.advance(secs(900));
    let sent = pair.sim.take_sent();
    assert!(sent.len() == 1 && sent[0].1 == ["a"], "{sent:?}");
}

#[test]
fn one_that_was_switched_off_and_on_begins_anew() {
    let mut pair = Pair::new();
    let with_fallback = pair.sim.engine.delivery().plan().unwrap().definition().clone();
    pair.alertmanager_answers = false;
    pair.minutes(1, &["a"]);
    pair.sim.apply(PlanDefinition { options: Options::default(), ..with_fallback.clone() });
    pair.minutes(60, &["a"]);
    pair.sim.take_sent();
    pair.alertmanager_answers = true;
    pair.sim.apply(with_fallback);
    pair.minutes(10, &["a"]);
    assert_eq!(pair.sim.take_sent(), []);
    assert_eq!(pair.sim.notices, []);
}

#[test]
fn what_every_alertmanager_rejects_is_notified_from_here() {
    let mut pair = Pair::new();
    let reject = |pair: &mut Pair, name| {
        let now = pair.sim.now;
        let accepted = pair.sim.push(&[("name", name)], now, now + secs(4000));
        pair.sim.advance(secs(10));
        pair.report(&accepted, Outcome::Rejected);
    };
    reject(&mut pair, "a");
    pair.minutes(11, &["b"]);
    assert_eq!(pair.sim.take_sent(), [sent(30, &["a", "b"])]);
    reject(&mut pair, "c");
    pair.minutes(11, &["b"]);
    assert_eq!(pair.sim.take_sent(), [sent(680, &["a", "b", "c"])], "its group had flushed before");
    pair.push("c", false);
    pair.minutes(10, &["b"]);
    assert_eq!(pair.sim.take_sent().len(), 1, "the Alertmanager knows of no incident that is over");
}

#[test]
fn what_relabelling_drops_for_everybody_does_not_open_the_gate() {
    let mut pair = Pair::new();
    pair.alertmanager_answers = false;
    for _ in 0..12 {
        let now = pair.sim.now;
        let accepted = pair.sim.push(&[("name", "a")], now, now + secs(240));
        pair.report(&accepted, Outcome::Suppressed(Suppression::Relabel));
        pair.sim.advance(secs(60));
    }
    assert_eq!(pair.sim.take_sent(), []);
}

/// Nobody sent the Alertmanager that it was over, and it may have forgotten the alert meanwhile.
#[test]
fn what_fires_again_after_it_timed_out_and_we_said_so_is_notified() {
    let mut pair = Pair::new();
    pair.alertmanager_answers = false;
    pair.minutes(6, &["a"]);
    assert_eq!(pair.sim.take_sent(), [sent(120, &["a"])]);
    pair.alertmanager_answers = true;
    pair.push("a", true);
    pair.sim.advance(secs(700));
    assert_eq!(pair.sim.take_sent(), [sent(1020, &["-a"])]);
    pair.minutes(6, &["a"]);
    assert_eq!(pair.sim.take_sent(), [sent(1090, &["a"])]);
}

/// Each time it takes the alert, and dies before it has notified.
#[test]
fn it_starts_anew_again_and_again() {
    let mut pair = Pair::new();
    for _ in 0..6 {
        pair.push("a", true);
        pair.sim.advance(secs(35));
        let url = Arc::from("http://am/api/v2/alerts");
        pair.sim.handle(Event::Delivery(DeliveryEvent::AlertmanagerRestarted(url)));
    }
    let sent = pair.sim.take_sent();
    assert!(sent.len() == 1 && sent[0].1 == ["a"], "{sent:?}");
}

#[test]
fn it_dies_when_nobody_has_anything_more_to_say() {
    let mut pair = Pair::new();
    pair.sim.handle(Event::Delivery(DeliveryEvent::AlertmanagerAnswers));
    pair.push("a", true);
    pair.sim.advance(secs(200));
    assert_eq!(pair.sim.take_sent(), [sent(120, &["a"])]);
}

#[test]
fn only_we_can_notify_a_receiver_that_no_alertmanager_has() {
    for (theirs, expected) in [("team", vec![]), ("another", vec!["-a"])] {
        let mut pair = Pair::new();
        let receivers = [Arc::from(theirs)].into();
        pair.sim.handle(Event::Delivery(DeliveryEvent::AlertmanagerReceivers(receivers)));
        pair.alertmanager_answers = false;
        pair.minutes(6, &["a"]);
        assert_eq!(pair.sim.take_sent(), [sent(120, &["a"])]);
        pair.alertmanager_answers = true;
        pair.minutes(12, &["a"]);
        pair.push("a", false);
        pair.minutes(24, &[]);
        let names: Vec<String> = pair.sim.take_sent().into_iter().flat_map(|(_, names)| names).collect();
        assert_eq!(names, expected);
    }
}

#[test]
fn what_relabelling_drops_for_everybody_is_not_notified_from_here_either() {
    let mut pair = Pair::new();
    pair.alertmanager_answers = false;
    for _ in 0..12 {
        let now = pair.sim.now;
        let accepted = pair.sim.push(&[("name", "unwanted")], now, now + secs(240));
        pair.report(&accepted, Outcome::Suppressed(Suppression::Relabel));
        pair.minutes(1, &["a"]);
    }
    assert_eq!(pair.sim.take_sent(), [sent(120, &["a"])]);
}

/// Only our own file has the receiver.
#[test]
fn a_receiver_that_no_alertmanager_has_hears_of_what_fires_before_it_is_resolved() {
    for outage in [0, 5] {
        let mut pair = Pair::new();
        pair.sim.handle(Event::Delivery(DeliveryEvent::AlertmanagerReceivers([Arc::from("another")].into())));
        pair.minutes(12, &["a"]);
        assert_eq!(pair.sim.take_sent(), []);
        pair.alertmanager_answers = false;
        pair.minutes(outage, &["a"]);
        pair.push("a", false);
        pair.minutes(12, &[]);
        let names: Vec<String> = pair.sim.take_sent().into_iter().flat_map(|(_, names)| names).collect();
        let expected: &[&str] = if outage == 0 { &[] } else { &["a", "-a"] };
        assert_eq!(names, expected);
    }
}

/// It has died since, and the Alertmanagers know nothing of it.
#[test]
fn what_a_peer_has_notified_in_place_of_the_alertmanagers_is_resolved_from_here() {
    // One may be back before our own group is flushed.
    for minutes in [0, 3] {
        let mut pair = Pair::new();
        let cluster = Cluster { position: 1, ..Cluster::default() };
        pair.sim.handle(Event::Delivery(DeliveryEvent::ClusterChanged(cluster)));
        pair.alertmanager_answers = false;
        pair.minutes(2, &["a"]);
        a_peer_notified(&mut pair.sim, &["a"], &[]);
        pair.minutes(minutes, &["a"]);
        assert_eq!(pair.sim.take_sent(), []);
        pair.alertmanager_answers = true;
        pair.push("a", false);
        pair.minutes(24, &[]);
        let names: Vec<String> = pair.sim.take_sent().into_iter().flat_map(|(_, names)| names).collect();
        assert_eq!(names, ["-a"], "{minutes} minutes");
    }
}

/// It has had that for long enough when the alert fires again, which our group hears only then.
#[test]
fn what_a_peer_has_notified_as_resolved_and_an_alertmanager_knows_is_not_notified_from_here_again() {
    let mut pair = Pair::new();
    let cluster = Cluster { position: 1, ..Cluster::default() };
    pair.sim.handle(Event::Delivery(DeliveryEvent::ClusterChanged(cluster)));
    pair.minutes(12, &["a"]);
    pair.alertmanager_answers = false;
    pair.push("a", false);
    pair.sim.advance(secs(125));
    a_peer_notified(&mut pair.sim, &[], &["a"]);
    pair.alertmanager_answers = true;
    pair.push("a", false);
    pair.minutes(12, &[]);
    pair.minutes(12, &["a"]);
    assert_eq!(pair.sim.take_sent(), []);
}

/// An Alertmanager that was killed was two places before us, and so was another one.
#[test]
fn members_of_a_cluster_take_turns_from_the_moment_when_no_alertmanager_answers() {
    let mut pair = Pair::new();
    let place = |position| {
        let cluster = Cluster { position, ..Cluster::default() };
        Event::Delivery(DeliveryEvent::ClusterChanged(cluster))
    };
    pair.sim.handle(place(3));
    pair.alertmanager_answers = false;
    pair.push("a", true);
    pair.sim.advance(secs(85));
    let now = pair.sim.now;
    pair.sim.push(&[("name", "b"), ("group", "2")], now, now + secs(240));
    pair.sim.advance(secs(33));
    pair.sim.handle(place(1));
    pair.sim.advance(secs(100));
    assert_eq!(pair.sim.take_sent(), [sent(135, &["a"]), sent(135, &["b"])]);
}

/// The gates of a cluster's members do not open at the same moment if each hears another rule engine.
#[test]
fn what_a_peer_has_notified_in_place_of_the_alertmanagers_is_not_repeated() {
    let mut pair = Pair::new();
    pair.minutes(12, &["a"]);
    pair.alertmanager_answers = false;
    pair.push("a", false);
    pair.sim.advance(secs(60));
    a_peer_notified(&mut pair.sim, &[], &["a"]);
    pair.minutes(12, &[]);
    assert_eq!(pair.sim.take_sent(), []);
    // One that has just started hears that an alert fires which had timed out.
    pair.alertmanager_answers = true;
    pair.minutes(12, &["c"]);
    pair.alertmanager_answers = false;
    pair.sim.now = pair.sim.now + secs(1000);
    pair.sim.kill();
    pair.sim.advance(secs(1));
    a_peer_notified(&mut pair.sim, &["c"], &[]);
    pair.minutes(12, &["c"]);
    assert_eq!(pair.sim.take_sent(), []);
}

/// An Alertmanager has said meanwhile that both are over.
#[test]
fn after_a_start_what_is_only_remembered_is_not_said_in_place_of_an_alertmanager() {
    let mut pair = Pair::new();
    pair.alertmanager_answers = false;
    pair.minutes(3, &["a", "b"]);
    assert_eq!(pair.sim.take_sent(), [sent(120, &["a", "b"])]);
    pair.alertmanager_answers = true;
    pair.minutes(1, &["a", "b"]);
    pair.sim.now = pair.sim.now + secs(1000);
    pair.sim.kill();
    pair.push("a", false);
    pair.minutes(30, &[]);
    assert_eq!(pair.sim.take_sent(), []);
}

/// It is back, and hears of the resolve and that the alert fires again before it looks at its groups: to its log it has
/// fired all the time.
#[test]
fn what_fires_again_before_an_alertmanager_has_looked_at_the_resolve_is_notified() {
    let mut pair = Pair::new();
    pair.minutes(12, &["a"]);
    pair.alertmanager_answers = false;
    pair.minutes(4, &["a"]);
    pair.push("a", false);
    pair.minutes(20, &["b"]);
    assert!(pair.sim.take_sent().iter().any(|(_, names)| names.contains(&"-a".to_owned())));
    pair.alertmanager_answers = true;
    pair.push("a", false);
    pair.minutes(3, &["b"]);
    pair.minutes(12, &["a", "b"]);
    let sent = pair.sim.take_sent();
    assert!(sent.len() == 1 && sent[0].1.contains(&"a".to_owned()), "{sent:?}");
}

#[test]
fn what_was_resolved_just_before_a_stop_is_said_after_it() {
    let mut pair = Pair::new();
    pair.alertmanager_answers = false;
    pair.minutes(3, &["a"]);
    assert_eq!(pair.sim.take_sent(), [sent(120, &["a"])]);
    pair.alertmanager_answers = true;
    pair.push("a", false);
    pair.sim.advance(secs(10));
    pair.sim.now = pair.sim.now + secs(1000);
    pair.sim.kill();
    pair.minutes(30, &[]);
    let sent = pair.sim.take_sent();
    assert!(sent.len() == 1 && sent[0].1 == ["-a"], "{sent:?}");
}

/// A member of the cluster of an Alertmanager that has had an alert for twelve minutes.
fn member(has_notified: bool) -> Pair {
    let mut pair = Pair::new();
    let cluster = Cluster { position: 1, has_notifiers: true, settled: true };
    pair.sim.handle(Event::Delivery(DeliveryEvent::ClusterChanged(cluster)));
    pair.minutes(1, &["a"]);
    if has_notified {
        a_peer_notified(&mut pair.sim, &["a"], &[]);
    }
    pair.minutes(11, &["a"]);
    pair
}

/// Others may still reach one that we do not: as long as it is in the cluster it has the first turn.
#[test]
fn a_member_of_the_alertmanagers_cluster_goes_by_their_log() {
    for has_notified in [true, false] {
        let mut pair = member(has_notified);
        pair.alertmanager_answers = false;
        pair.minutes(8, &["a"]);
        assert_eq!(pair.sim.take_sent(), (!has_notified).then(|| sent(855, &["a"])).as_slice());
    }
}

/// The Alertmanager has notified the resolve while we were away, and has died.
#[test]
fn a_member_that_was_away_does_not_go_by_a_log_that_may_be_old() {
    // Behind ten peers a flush still waits for its turn when the gate opens.
    for position in [0, 10] {
        let mut pair = member(true);
        pair.minutes(2, &["a"]);
        pair.alertmanager_answers = false;
        pair.sim.cluster.position = position;
        pair.sim.kill();
        pair.push("a", false);
        pair.sim.advance(secs(10));
        pair.minutes(8, &["a"]);
        assert_eq!(pair.sim.take_sent(), [sent(960 + 15 * u64::from(position), &["a"])]);
    }
}

#[test]
fn what_we_paged_by_a_route_that_is_gone_is_resolved_from_here() {
    let mut pair = Pair::new();
    pair.alertmanager_answers = false;
    pair.minutes(3, &["a"]);
    let options = Options { fallback_after: Some(secs(120)), ..Options::default() };
    pair.sim.apply(PlanDefinition { options, ..plan(vec![root(&["name"])]) });
    pair.minutes(1, &["a"]);
    pair.alertmanager_answers = true;
    pair.minutes(15, &["a"]);
    pair.sim.take_sent();
    pair.push("a", false);
    pair.minutes(12, &[]);
    let said: Vec<_> =
        pair.sim.sent.iter().map(|sent| (&*sent.notification.group_key, sent.names())).collect();
    assert_eq!(said, [("{}:{}", vec!["-a".to_owned()])]);
}

/// We were about to say that it is resolved, in case the Alertmanager had not.
#[test]
fn what_fires_again_while_a_member_waits_for_its_turn_is_not_taken_for_known() {
    let mut pair = member(true);
    pair.alertmanager_answers = false;
    pair.sim.cluster.position = 1;
    pair.sim.now = pair.sim.now + secs(600);
    pair.sim.kill();
    pair.sim.push(&[("name", "a")], pair.sim.now - secs(2000), pair.sim.now - secs(500));
    pair.sim.advance(secs(10));
    pair.minutes(8, &["a"]);
    assert_eq!(pair.sim.take_sent(), [sent(1455, &["a"])]);
}

#[test]
fn the_time_without_an_answer_adds_up_over_crashes() {
    let mut pair = Pair::new();
    pair.alertmanager_answers = false;
    pair.push("a", true);
    for _ in 0..30 {
        pair.sim.advance(secs(5));
        pair.sim.kill();
    }
    assert_eq!(pair.sim.sent.len(), 1);
}

#[test]
fn our_own_restarts_are_no_crash_loop_of_the_alertmanager() {
    let mut pair = Pair::new();
    for _ in 0..8 {
        pair.minutes(1, &["a"]);
        pair.sim.kill();
        pair.sim.handle(Event::Delivery(DeliveryEvent::AlertmanagerRestarted(Arc::from(
            "http://am/api/v2/alerts",
        ))));
    }
    assert_eq!(pair.sim.take_sent(), []);
}

/// The Alertmanager has had it for long, and dies before it can have noticed.
#[test]
fn what_is_no_longer_silenced_when_it_has_died_is_notified() {
    for dies in [true, false] {
        let mut pair = Pair::new();
        let silence =
            Box::new(Silence { id: "theirs".into(), updated_at: pair.sim.now, ..silence(&["name=a"], 920) });
        pair.sim.handle(Event::Delivery(DeliveryEvent::PeerSilence { silence, expires_at: Timestamp::MAX }));
        pair.minutes(if dies { 15 } else { 27 }, &["a"]);
        pair.alertmanager_answers = false;
        pair.minutes(12, &["a"]);
        assert_eq!(pair.sim.take_sent(), dies.then(|| sent(1020, &["a"])).as_slice());
    }
}

#[test]
fn what_times_out_when_it_has_died_is_notified_as_resolved() {
    for dies in [true, false] {
        let mut pair = Pair::new();
        pair.minutes(12, &["a"]);
        pair.minutes(if dies { 3 } else { 15 }, &[]);
        pair.alertmanager_answers = false;
        pair.minutes(12, &[]);
        let names: Vec<String> = pair.sim.take_sent().into_iter().flat_map(|(_, names)| names).collect();
        assert_eq!(names, dies.then_some("-a").as_slice());
    }
}

#[test]
fn an_integration_that_is_added_when_it_has_died_is_notified() {
    let mut pair = Pair::new();
    pair.minutes(12, &["a"]);
    pair.alertmanager_answers = false;
    let before = pair.sim.engine.delivery().plan().unwrap().definition().clone();
    pair.sim.apply(PlanDefinition { receivers: vec![receiver("team", &[true, true])], ..before });
    pair.minutes(12, &["a"]);
    let heard: Vec<_> = pair.sim.sent.iter().map(|sent| sent.notification.integration.index).collect();
    assert_eq!(heard, [1]);
}
