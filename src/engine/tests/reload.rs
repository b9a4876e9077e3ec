//! What a new plan changes, and what it leaves alone.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::sim::{Answer, Sent, Sim, matcher, plan, receiver, root, secs, sent};
use super::stages::silence;
use crate::engine::{
    DeliveryInput, Input, Integration, NotifyStatus, Plan, PlanDefinition, Receiver,
    RouteDefinition,
};

fn two_routes(group_interval: u64) -> PlanDefinition {
    let db = RouteDefinition {
        matchers: vec![matcher("team=db")],
        receiver: Some(Arc::from("db")),
        group_interval: Some(secs(group_interval)),
        ..RouteDefinition::default()
    };
    let mut definition = plan(vec![root(&["name"]), db]);
    definition.receivers.push(receiver("db", &[true]));
    definition
}

/// The second route has the receiver of the first.
fn all_to_team() -> PlanDefinition {
    let mut definition = two_routes(300);
    definition.routes[1].receiver = None;
    definition
}

#[test]
fn the_same_group_keeps_its_timers_and_notifies_nothing_twice() {
    let mut sim = Sim::new(two_routes(300));
    sim.fire(&[("name", "a"), ("team", "db")]);
    sim.advance(secs(20));
    sim.apply(two_routes(100));
    sim.advance(secs(10));
    assert_eq!(sim.take_sent(), [sent(30, &["a"])]);
    sim.advance(secs(50));
    sim.apply(two_routes(700));
    sim.resolve(&[("name", "a"), ("team", "db")]);
    sim.advance(secs(300));
    assert_eq!(sim.take_sent(), [sent(130, &["-a"])], "the tick set before the reload stands");
    assert!(sim.engine.delivery().balance().is_balanced());
}

#[test]
fn an_alert_that_a_reload_routes_to_a_second_group_is_resolved_in_both() {
    let mut sim = Sim::new(two_routes(300));
    sim.fire(&[("name", "a"), ("team", "db")]);
    let mut both = two_routes(300);
    both.routes[1].continues = true;
    both.routes.push(RouteDefinition::default());
    sim.apply(both);
    sim.advance(secs(30));
    assert_eq!(sim.take_sent(), [sent(30, &["a"]), sent(30, &["a"])]);
    sim.resolve(&[("name", "a"), ("team", "db")]);
    sim.advance(secs(300));
    assert_eq!(sim.take_sent(), [sent(330, &["-a"]), sent(330, &["-a"])]);
}

/// Both receivers may page the same service, which identifies the incident by the group key.
#[test]
fn an_old_group_does_not_resolve_the_incident_of_its_successor() {
    let mut sim = Sim::new(two_routes(300));
    let [first, second] =
        ["1", "2"].map(|instance| [("name", "a"), ("team", "db"), ("instance", instance)]);
    sim.fire(&first);
    sim.advance(secs(60));
    sim.apply(all_to_team());
    sim.fire(&second);
    sim.advance(secs(60));
    sim.resolve(&first);
    let statuses = |sim: &mut Sim| {
        sim.advance(secs(900));
        let status =
            |sent: &Sent| format!("{} {}", sent.notification.integration, sent.names().join(" "));
        sim.sent.drain(..).map(|sent| status(&sent)).collect::<Vec<_>>()
    };
    assert_eq!(statuses(&mut sim).last().map(String::as_str), Some("team/webhook/0 -a a"));
    sim.resolve(&second);
    assert_eq!(statuses(&mut sim), ["team/webhook/0 -a", "db/webhook/0 -a"]);
}

#[test]
fn the_resolve_of_an_old_group_is_not_retried_once_its_alert_fires_again() {
    let (mut sim, alert) = (Sim::new(two_routes(300)), [("name", "a"), ("team", "db")]);
    sim.fire(&alert);
    sim.advance(secs(60));
    sim.apply(all_to_team());
    sim.answers.insert("db".to_owned(), Answer::Retry);
    sim.resolve(&alert);
    sim.advance(secs(310));
    assert_eq!(sim.take_sent().pop().map(|(_, names)| names), Some(vec!["-a".to_owned()]));
    sim.fire(&alert);
    sim.answers.clear();
    sim.advance(secs(900));
    assert_eq!(sim.take_sent(), [sent(400, &["a"])]);
    sim.resolve(&alert);
    sim.advance(secs(900));
    assert_eq!(sim.take_sent().len(), 2, "both receivers get the resolve");
    assert!(sim.engine.delivery().balance().is_balanced());
}

#[test]
fn old_groups_do_not_count_towards_the_group_limit() {
    let grouped_by = |label| {
        let mut definition = plan(vec![root(&[label])]);
        definition.options.max_aggregation_groups = 2;
        definition
    };
    let mut sim = Sim::new(grouped_by("name"));
    sim.fire(&[("name", "a"), ("team", "db")]);
    sim.fire(&[("name", "b"), ("team", "db")]);
    sim.advance(secs(60));
    sim.take_sent();
    sim.apply(grouped_by("team"));
    sim.advance(secs(10));
    assert_eq!(sim.take_sent(), [sent(60, &["a", "b"])]);
    sim.checkpoint();
    sim.kill();
    sim.fire(&[("name", "c"), ("team", "web")]);
    sim.fire(&[("name", "d"), ("team", "one too many")]);
    sim.advance(secs(60));
    assert_eq!(sim.take_sent(), [sent(100, &["c"])]);
}

#[test]
fn a_request_in_flight_finishes() {
    let mut sim = Sim::new(two_routes(300));
    sim.latency = secs(5);
    sim.fire(&[("name", "a"), ("team", "db")]);
    sim.advance(secs(32));
    // A new integration is inserted first, so the one in flight becomes the second.
    let mut changed = two_routes(300);
    changed.receivers[1].integrations.insert(
        0,
        Integration { kind: Arc::from("email"), index: 0, send_resolved: true, has_timeout: false },
    );
    sim.apply(changed);
    sim.advance(secs(340));
    let notified: Vec<String> =
        sim.sent.iter().map(|sent| sent.notification.integration.to_string()).collect();
    assert_eq!(notified, ["db/webhook/0", "db/email/0"], "each is notified once");
}

#[test]
fn a_notified_receiver_gets_the_resolve_after_its_route_is_removed() {
    let mut sim = Sim::new(two_routes(300));
    sim.fire(&[("name", "a"), ("team", "db")]);
    sim.advance(secs(40));
    assert_eq!(sim.take_sent(), [sent(30, &["a"])]);
    let mut moved = two_routes(300);
    moved.routes[1].matchers = vec![matcher("team=other")];
    sim.apply(moved);
    sim.advance(secs(400));
    let to: Vec<String> =
        sim.sent.drain(..).map(|sent| sent.notification.integration.receiver.to_string()).collect();
    assert_eq!(to, ["team"], "the alert goes to the root's receiver now");
    sim.resolve(&[("name", "a"), ("team", "db")]);
    sim.advance(secs(700));
    let mut to: Vec<(String, Vec<String>)> = sim
        .sent
        .drain(..)
        .map(|sent| (sent.notification.integration.receiver.to_string(), sent.names()))
        .collect();
    to.sort();
    assert_eq!(
        to,
        [("db".to_owned(), vec!["-a".to_owned()]), ("team".to_owned(), vec!["-a".to_owned()])]
    );
    assert!(sim.engine.delivery().dispatcher().groups().next().is_none());
    let balance = sim.engine.delivery().balance();
    assert!(balance.is_balanced() && balance.pending == 0, "{balance:?}");
}

/// As for any other alert: Alertmanager drops the resolve of a silenced alert.
#[test]
fn a_silence_mutes_the_resolve_of_a_rerouted_alert() {
    let mut sim = Sim::new(two_routes(300));
    sim.fire(&[("name", "a"), ("team", "db")]);
    sim.advance(secs(40));
    let mut moved = two_routes(300);
    moved.routes[1].matchers = vec![matcher("team=other")];
    sim.apply(moved);
    sim.advance(secs(10));
    assert_eq!(sim.take_sent(), [sent(30, &["a"]), sent(40, &["a"])]);
    let silence = Box::new(silence(&["name=a"], 3600));
    sim.handle(Input::SilenceSet { silence, new_id: "id".into() });
    sim.resolve(&[("name", "a"), ("team", "db")]);
    sim.advance(secs(7200));
    assert_eq!(sim.take_sent(), []);
    assert!(sim.engine.delivery().dispatcher().groups().next().is_none());
}

#[test]
fn a_removed_receiver_is_not_notified() {
    let mut sim = Sim::new(two_routes(300));
    sim.fire(&[("name", "a"), ("team", "db")]);
    sim.advance(secs(40));
    sim.sent.clear();
    sim.apply(plan(vec![root(&["name"])]));
    sim.resolve(&[("name", "a"), ("team", "db")]);
    sim.advance(secs(700));
    assert!(sim.sent.iter().all(|sent| &*sent.notification.integration.receiver == "team"));
    let balance = sim.engine.delivery().balance();
    assert!(balance.is_balanced() && balance.pending == 0, "{balance:?}");
}

#[test]
fn a_new_route_gets_the_firing_alerts() {
    let mut sim = Sim::new(plan(vec![root(&["name"])]));
    sim.fire(&[("name", "a"), ("team", "db")]);
    sim.fire(&[("name", "b")]);
    sim.advance(secs(40));
    sim.sent.clear();
    sim.apply(two_routes(300));
    sim.advance(secs(1));
    let to: Vec<(String, Vec<String>)> = sim
        .sent
        .drain(..)
        .map(|sent| (sent.notification.integration.receiver.to_string(), sent.names()))
        .collect();
    assert_eq!(to, [("db".to_owned(), vec!["a".to_owned()])]);
}

#[test]
fn recovery_restores_the_plan_and_the_timers() {
    let mut sim = Sim::new(two_routes(300));
    sim.fire(&[("name", "a"), ("team", "db")]);
    sim.advance(secs(40));
    sim.checkpoint();
    sim.fire(&[("name", "b"), ("team", "db")]);
    sim.advance(secs(10));
    sim.kill();
    assert_eq!(sim.take_sent(), [sent(30, &["a"])]);
    sim.resolve(&[("name", "a"), ("team", "db")]);
    sim.advance(secs(400));
    assert_eq!(sim.take_sent(), [sent(70, &["b"]), sent(330, &["-a"])]);
}

#[test]
fn removing_the_plan_stops_notifications_and_leaves_nothing_pending() {
    let mut sim = Sim::new(two_routes(300));
    sim.latency = secs(5);
    sim.fire(&[("name", "a")]);
    sim.fire(&[("name", "b"), ("team", "db")]);
    sim.advance(secs(40));
    sim.take_sent();
    sim.fire(&[("name", "c")]);
    sim.handle(Input::PlanRemoved);
    sim.advance(secs(3600));
    assert_eq!(sim.engine.delivery().dispatcher().groups().count(), 0);
    assert!(sim.engine.delivery().balance().is_balanced());
    assert_eq!(sim.engine.delivery().balance().pending, 0);
    assert_eq!(sim.take_sent(), []);
    sim.apply(two_routes(300));
    sim.advance(secs(30));
    assert_eq!(sim.take_sent(), [sent(3640, &["c"])], "the log shows the others as notified");
}

/// Fifty groups flush each second, and a request takes one second.
#[test]
fn ten_reloads_in_ten_seconds_do_not_disturb_a_thousand_groups() {
    let mut sim = Sim::new(two_routes(300));
    sim.latency = secs(1);
    let step = Duration::from_millis(20);
    let names: Vec<String> = (0..1000).map(|number| format!("{number:03}")).collect();
    let start = sim.now;
    for (number, name) in names.iter().enumerate() {
        sim.advance((start + step * number as u32).since(sim.now));
        sim.fire(&[("name", name), ("team", if number % 2 == 0 { "db" } else { "web" })]);
    }
    sim.advance((start + secs(35)).since(sim.now));
    for reload in 0..10 {
        assert!(sim.in_flight() >= 49, "{} requests in flight", sim.in_flight());
        if reload == 5 {
            let mut bad = two_routes(300);
            bad.routes[1].receiver = Some(Arc::from("nobody"));
            assert!(Plan::new(bad).is_err());
        } else {
            sim.apply(two_routes(if reload % 2 == 0 { 100 } else { 300 }));
        }
        sim.advance(secs(1));
    }
    sim.advance(secs(1000));
    let mut notified: BTreeMap<String, Vec<Duration>> = BTreeMap::new();
    for sent in sim.sent.drain(..) {
        notified.entry(sent.names().join(" ")).or_default().push(sent.at.since(start));
    }
    for (number, name) in names.iter().enumerate() {
        assert_eq!(notified[name], [secs(30) + step * number as u32], "{name}");
    }
    assert_eq!((notified.len(), sim.attempts, sim.ambiguous), (1000, 1000, 0));
    let balance = sim.engine.delivery().balance();
    assert!(balance.is_balanced() && balance.pending == 0, "{balance:?}");
}

/// The time, receiver and alerts of each notification since the last call.
fn take_messages(sim: &mut Sim) -> Vec<(u64, String, Vec<String>)> {
    let message = |sent: Sent| {
        let at = sent.at.since(super::sim::START).as_secs();
        (at, sent.notification.integration.receiver.to_string(), sent.names())
    };
    sim.sent.drain(..).map(message).collect()
}

fn message(at: u64, receiver: &str, names: &[&str]) -> (u64, String, Vec<String>) {
    (at, receiver.to_owned(), names.iter().map(|name| (*name).to_owned()).collect())
}

#[test]
fn a_rerouted_alert_is_not_repeated_to_its_old_receiver() {
    let mut before = two_routes(300);
    before.routes[0].repeat_interval = Some(secs(600));
    before.routes[1].matchers = vec![matcher("team=other")];
    let mut after = before.clone();
    after.routes[1].matchers = vec![matcher("team=db")];
    let mut sim = Sim::new(before);
    sim.fire(&[("name", "a"), ("team", "db")]);
    sim.advance(secs(40));
    assert_eq!(take_messages(&mut sim), [message(30, "team", &["a"])]);
    sim.apply(after);
    sim.advance(secs(2));
    assert_eq!(take_messages(&mut sim), [message(40, "db", &["a"])]);
    sim.advance(secs(800));
    let repeats = take_messages(&mut sim);
    assert!(repeats.iter().all(|(_, receiver, _)| receiver == "db"), "{repeats:?}");
    // The alert flaps, and fires again before the old group would send the resolve.
    sim.resolve(&[("name", "a"), ("team", "db")]);
    sim.advance(secs(1));
    sim.fire(&[("name", "a"), ("team", "db")]);
    sim.advance(secs(1000));
    assert!(take_messages(&mut sim).iter().all(|(_, receiver, _)| receiver == "db"));
    let resolved_at = sim.now.since(super::sim::START).as_secs();
    sim.resolve(&[("name", "a"), ("team", "db")]);
    sim.advance(secs(1000));
    let last = take_messages(&mut sim);
    assert!(last.contains(&message(resolved_at + 300, "team", &["-a"])), "{last:?}");
    assert_eq!(last.len(), 2, "each once: {last:?}");
    assert!(sim.engine.delivery().dispatcher().is_empty());
}

#[test]
fn regrouped_alerts_are_repeated_only_under_their_new_keys() {
    let mut sim =
        Sim::new(plan(vec![RouteDefinition { repeat_interval: Some(secs(600)), ..root(&[]) }]));
    sim.fire(&[("name", "a")]);
    sim.fire(&[("name", "b")]);
    sim.advance(secs(40));
    sim.take_sent();
    sim.apply(plan(vec![RouteDefinition { repeat_interval: Some(secs(3600)), ..root(&["name"]) }]));
    sim.advance(secs(1500));
    assert_eq!(sim.take_sent(), [sent(40, &["a"]), sent(40, &["b"])]);
    sim.resolve(&[("name", "a")]);
    sim.advance(secs(1000));
    assert_eq!(sim.take_sent().len(), 1, "the old group waits for both");
    sim.resolve(&[("name", "b")]);
    sim.advance(secs(1000));
    let last: Vec<Vec<String>> = sim.take_sent().into_iter().map(|(_, names)| names).collect();
    assert_eq!(last, [vec!["-b".to_owned()], vec!["-a".to_owned(), "-b".to_owned()]]);
}

/// The old route's page may be in flight at the crash, and the new config lacks that route.
#[test]
fn a_route_removed_during_a_restart_still_sends_its_resolve() {
    for in_flight in [false, true] {
        let mut sim = Sim::new(two_routes(300));
        sim.latency = secs(20);
        sim.fire(&[("name", "a"), ("team", "db")]);
        sim.advance(secs(if in_flight { 32 } else { 60 }));
        assert_eq!(take_messages(&mut sim), [message(30, "db", &["a"])]);
        sim.latency = secs(0);
        let mut without = two_routes(300);
        without.routes.pop();
        sim.kill();
        sim.apply(without);
        sim.advance(secs(10));
        sim.resolve(&[("name", "a"), ("team", "db")]);
        sim.advance(secs(1000));
        let to_db: Vec<_> =
            take_messages(&mut sim).into_iter().filter(|(_, to, _)| to == "db").collect();
        assert_eq!(to_db.len(), 1, "in flight: {in_flight}: {to_db:?}");
        assert_eq!(to_db[0].2, ["-a"]);
        assert!(sim.engine.delivery().dispatcher().groups().next().is_none());
    }
}

/// The old route's page has timed out, and is being cancelled when the new config is applied.
#[test]
fn a_removed_route_resolves_an_unconfirmed_page() {
    let mut sim = Sim::new(two_routes(300));
    sim.answers.insert("db".to_owned(), Answer::Never);
    sim.fire(&[("name", "a"), ("team", "db")]);
    sim.advance(secs(332));
    assert_eq!(take_messages(&mut sim), [message(30, "db", &["a"])]);
    sim.answers.clear();
    let mut without = two_routes(300);
    without.routes.pop();
    sim.apply(without);
    sim.resolve(&[("name", "a"), ("team", "db")]);
    sim.advance(secs(1000));
    let last = take_messages(&mut sim);
    let to_db: Vec<_> =
        last.into_iter().filter(|(_, to, _)| to == "db").map(|(.., names)| names).collect();
    assert_eq!(to_db, [["-a"]]);
}

#[test]
fn a_corrected_receiver_is_retried_before_the_next_flush() {
    let definition = plan(vec![root(&["group"])]);
    let mut sim = Sim::new(definition.clone());
    sim.answers.insert("team".to_owned(), Answer::Refuse);
    sim.fire(&[("name", "a")]);
    sim.advance(secs(60));
    assert_eq!(sim.take_sent(), []);
    sim.answers.clear();
    sim.apply(definition);
    sim.advance(secs(1));
    assert_eq!(sim.take_sent(), [sent(60, &["a"])]);
}

/// Rule engines resend a resolved alert for 15 minutes.
#[test]
fn a_new_receiver_does_not_get_alerts_that_resolved_earlier() {
    let to = |receiver: &str| {
        let mut definition = two_routes(300);
        definition.routes =
            vec![RouteDefinition { receiver: Some(Arc::from(receiver)), ..root(&[]) }];
        definition
    };
    let mut sim = Sim::new(to("team"));
    sim.fire(&[("name", "a")]);
    sim.fire(&[("name", "b")]);
    sim.advance(secs(60));
    sim.resolve(&[("name", "a")]);
    sim.advance(secs(300));
    take_messages(&mut sim);
    sim.apply(to("db"));
    for _ in 0..12 {
        sim.resolve(&[("name", "a")]);
        sim.advance(secs(60));
    }
    let messages = take_messages(&mut sim);
    assert!(messages.len() == 1 && messages[0].2 == ["b"], "{messages:?}");
}

fn with_integrations(count: usize) -> PlanDefinition {
    PlanDefinition {
        receivers: vec![receiver("team", &vec![true; count])],
        ..plan(vec![root(&[])])
    }
}

#[test]
fn a_new_integration_is_notified_as_soon_as_no_flush_is_running() {
    for (answer, at) in [(Answer::Ok, 60), (Answer::Never, 335)] {
        let mut sim = Sim::new(with_integrations(1));
        sim.answers.insert("team".to_owned(), answer);
        sim.fire(&[("name", "a")]);
        sim.advance(secs(60));
        assert_eq!(sim.take_sent(), [sent(30, &["a"])]);
        sim.answers.clear();
        sim.apply(with_integrations(2));
        sim.advance(secs(300));
        sim.sent.retain(|sent| sent.notification.integration.index == 1);
        assert_eq!(sim.take_sent(), [sent(at, &["a"])], "{answer:?}");
    }
}

#[test]
fn a_new_integration_with_nothing_to_send_does_not_delay_the_flush() {
    let mut sim = Sim::new(with_integrations(1));
    sim.latency = secs(10);
    sim.fire(&[("name", "a")]);
    sim.advance(secs(60));
    sim.resolve(&[("name", "a")]);
    sim.advance(secs(275));
    assert_eq!(sim.in_flight(), 1);
    sim.apply(with_integrations(2));
    sim.advance(secs(10));
    assert!(sim.engine.delivery().dispatcher().is_empty());
}

#[test]
fn an_integration_removed_between_attempts_is_not_retried() {
    let mut sim = Sim::new(with_integrations(1));
    sim.answers.insert("team".to_owned(), Answer::Retry);
    sim.fire(&[("name", "a")]);
    sim.advance(secs(60));
    sim.apply(with_integrations(0));
    let attempts = sim.attempts;
    sim.advance(secs(600));
    assert_eq!(sim.attempts, attempts);
    assert!(
        sim.engine
            .delivery()
            .counts()
            .integrations
            .values()
            .all(|counts| counts.failure_streak.is_none())
    );
}

#[test]
fn a_reload_between_retries_does_not_send_newly_silenced_alerts() {
    let mut sim = Sim::new(plan(vec![root(&[])]));
    sim.answers.insert("team".to_owned(), Answer::Retry);
    sim.fire(&[("name", "a")]);
    sim.fire(&[("name", "b")]);
    sim.advance(secs(100));
    sim.handle(Input::SilenceSet {
        silence: Box::new(silence(&["name=a"], 3600)),
        new_id: "id".into(),
    });
    // A corrected URL is not part of the plan.
    sim.answers.clear();
    sim.handle(Input::Delivery(DeliveryInput::ReceiversReloaded));
    sim.advance(secs(600));
    assert_eq!(sim.take_sent(), [sent(100, &["b"])]);
}

#[test]
fn a_removed_integration_does_not_clear_the_failure_of_the_one_that_takes_its_place() {
    // slack fails, and moves to the bit of the webhook, which is removed.
    let receiver = |kinds: &[&str]| {
        let integrations = kinds.iter().map(|kind| Integration {
            kind: (*kind).into(),
            index: 0,
            send_resolved: true,
            has_timeout: false,
        });
        let receivers =
            vec![Receiver { name: "team".into(), integrations: integrations.collect() }];
        PlanDefinition { receivers, ..plan(vec![root(&[])]) }
    };
    let mut sim = Sim::new(receiver(&["slack", "webhook"]));
    sim.answers.insert("team/slack/0".to_owned(), Answer::Refuse);
    sim.answers.insert("team/webhook/0".to_owned(), Answer::Retry);
    sim.fire(&[("name", "a")]);
    sim.advance(secs(40));
    sim.answers.insert("team/slack/0".to_owned(), Answer::Never);
    sim.apply(receiver(&["email", "slack"]));
    let live = sim.engine.live(sim.now);
    let (alert, member) = live.members(&live.groups[0]).next().unwrap();
    let (_, slack) = live.groups[0].statuses(alert, member).nth(1).unwrap();
    assert!(matches!(slack, NotifyStatus::Failed { .. }), "{slack:?}");
}
