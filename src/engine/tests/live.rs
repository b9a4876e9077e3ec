//! The live view must predict what the engine then does.

use std::sync::Arc;

use tokio::time::Instant;

use super::sim::{Answer, START, Sim, matcher, plan, root, secs, silence_matcher};
use crate::engine::routing::definition::InhibitRuleDefinition;
use crate::engine::{
    Input, MuteReason, NotifyStatus, Options, PlanDefinition, Report, ReportLevel, RouteDefinition,
    StatusView,
};
use crate::model::{
    Contact, Destination, Fetch, NamedTimeInterval, Refill, Silence, TimeInterval, TimeRange,
    Timestamp,
};

fn live(sim: &Sim) -> StatusView {
    sim.engine.live(sim.now)
}

/// The status of the first integration in each group of the alert `name`.
fn notify_statuses(sim: &Sim, name: &str) -> Vec<NotifyStatus> {
    let live = live(sim);
    let alert =
        live.alerts.iter().find(|alert| alert.alert.labels.get("name") == Some(name)).unwrap();
    let groups = live.groups_of(alert.id);
    groups
        .filter_map(|(group, member)| {
            group.statuses(alert, member).next().map(|(_, status)| status)
        })
        .collect()
}

fn at(seconds: u64) -> Timestamp {
    START + secs(seconds)
}

#[test]
fn predicts_the_next_notification() {
    let mut sim = Sim::new(plan(vec![root(&["group"])]));
    sim.fire(&[("name", "a")]);
    assert_eq!(notify_statuses(&sim, "a"), [NotifyStatus::Pending { next: Some(at(30)) }]);
    sim.advance(secs(40));
    sim.fire(&[("name", "b")]);
    assert_eq!(notify_statuses(&sim, "b"), [NotifyStatus::Pending { next: Some(at(330)) }]);
    sim.advance(secs(600));
    let [NotifyStatus::Notified { at: Some(notified_at), next: Some(next) }] =
        notify_statuses(&sim, "a")[..]
    else {
        panic!("{:?}", notify_statuses(&sim, "a"));
    };
    assert_eq!(notified_at, at(330));
    sim.take_sent();
    sim.advance(secs(5 * 3600));
    assert_eq!(sim.take_sent()[0].0, next.since(START).as_secs());
}

#[test]
fn predicts_the_next_retry() {
    let mut sim = Sim::new(plan(vec![root(&["group"])]));
    sim.answers.insert("team".to_owned(), Answer::Retry);
    sim.fire(&[("name", "a")]);
    sim.advance(secs(31));
    let [NotifyStatus::Failed { next: Some(next), error: Some(error), .. }] =
        &notify_statuses(&sim, "a")[..]
    else {
        panic!("{:?}", notify_statuses(&sim, "a"));
    };
    assert_eq!(&**error, "503 Service Unavailable");
    let attempts = sim.attempts;
    sim.advance(next.since(sim.now));
    assert_eq!(sim.attempts, attempts + 1);
    sim.answers.clear();
    sim.advance(secs(60));
    assert!(matches!(notify_statuses(&sim, "a")[..], [NotifyStatus::Notified { .. }]));
}

#[test]
fn shows_what_mutes_an_alert() {
    let rule = InhibitRuleDefinition {
        source_matchers: vec![matcher("name=source")],
        target_matchers: vec![matcher("name=target")],
        ..InhibitRuleDefinition::default()
    };
    let mut sim =
        Sim::new(PlanDefinition { inhibit_rules: vec![rule], ..plan(vec![root(&["group"])]) });
    for name in ["source", "target", "silenced"] {
        sim.fire(&[("name", name)]);
    }
    let silence = Silence {
        matcher_sets: vec![vec![silence_matcher("name=silenced")]].into(),
        starts_at: sim.now,
        ends_at: at(100),
        created_by: "ana".to_owned(),
        comment: "why".to_owned(),
        ..Silence::default()
    };
    sim.handle(Input::SilenceSet { silence: Box::new(silence), new_id: "1".into() });
    let live = live(&sim);
    let reasons: Vec<String> = live
        .alerts
        .iter()
        .map(|alert| match live.mute_reason(alert, &live.targets(alert, None)) {
            Some(MuteReason::Silenced(silence)) => format!("by {}", silence.created_by),
            Some(MuteReason::Inhibited(by)) => {
                format!("by {}", by.labels.get("name").unwrap_or_default())
            }
            None => "free".to_owned(),
        })
        .collect();
    assert_eq!(reasons, ["free", "by source", "by ana"]);
}

#[test]
fn shows_until_when_a_route_is_muted() {
    let name: Arc<str> = Arc::from("lunch");
    // `START` is at noon.
    let interval = TimeInterval {
        times: Some(vec![TimeRange { start: 12 * 60, end: 13 * 60 + 5 }]),
        ..TimeInterval::default()
    };
    let route =
        RouteDefinition { mute_time_intervals: vec![Arc::clone(&name)], ..root(&["group"]) };
    let quiet = RouteDefinition { matchers: vec![matcher("name=a")], ..route };
    let time_intervals =
        vec![NamedTimeInterval { name: Arc::clone(&name), intervals: vec![interval] }];
    let mut sim =
        Sim::new(PlanDefinition { time_intervals, ..plan(vec![root(&["group"]), quiet]) });
    sim.fire(&[("name", "a")]);
    let live = live(&sim);
    let muted = live.delivery.as_ref().unwrap().muted(&live.groups[0].options, sim.now);
    assert_eq!(muted, Some((vec![name], Some(at(65 * 60)))));
}

/// A backup whose Alertmanager never responds.
fn backup(definition: PlanDefinition) -> Sim {
    let options = Options {
        fallback_after: Some(secs(120)),
        fallback_name: Some("eu".into()),
        ..Options::default()
    };
    let mut sim = Sim::new(PlanDefinition { options, ..definition });
    sim.handle(Input::Destinations(vec![Destination { set: [1; 16], url: "http://am".into() }]));
    sim
}

#[test]
fn a_covered_alert_is_forwarded_and_not_pending() {
    let mut sim = backup(plan(vec![root(&["group"])]));
    sim.fire(&[("name", "a")]);
    assert_eq!(notify_statuses(&sim, "a"), [NotifyStatus::Forwarded]);
    sim.advance(secs(200));
    assert!(
        matches!(notify_statuses(&sim, "a")[..], [NotifyStatus::Notified { .. }]),
        "no Alertmanager responded"
    );
}

#[test]
fn a_notification_of_an_earlier_episode_shows_as_notified_before() {
    let mut sim = Sim::new(plan(vec![root(&["group"])]));
    sim.fire(&[("name", "a")]);
    sim.advance(secs(60));
    // It fires again before a flush has found it resolved.
    sim.resolve(&[("name", "a")]);
    sim.advance(secs(100));
    sim.take_sent();
    sim.fire(&[("name", "a")]);
    for _ in 0..2 {
        let [NotifyStatus::NotifiedBefore { at: before, next: Some(next) }] =
            notify_statuses(&sim, "a")[..]
        else {
            panic!("{:?}", notify_statuses(&sim, "a"));
        };
        assert_eq!(before, at(30));
        assert!(next > at(4 * 3600), "{next:?}");
        sim.advance(secs(60));
    }
    sim.advance(secs(3 * 3600));
    assert_eq!(sim.take_sent(), []);
    sim.advance(secs(3600 + 600));
    assert_eq!(sim.take_sent().len(), 1);
}

#[test]
fn a_receiver_that_never_responds_is_failing() {
    let mut sim = Sim::new(plan(vec![root(&["group"])]));
    sim.answers.insert("team".to_owned(), Answer::Never);
    sim.fire(&[("name", "a")]);
    sim.advance(secs(31));
    assert_eq!(
        notify_statuses(&sim, "a"),
        [NotifyStatus::Pending { next: Some(at(90)) }],
        "the request is in flight, and is retried after a minute"
    );
    // The next flush is in flight.
    sim.advance(secs(400));
    let [NotifyStatus::Failed { next: Some(next), error: Some(error), .. }] =
        &notify_statuses(&sim, "a")[..]
    else {
        panic!("{:?}", notify_statuses(&sim, "a"));
    };
    assert_eq!((*next >= sim.now, &**error), (true, "no response in time"));
}

#[test]
fn local_inhibit_rules_mute_nothing_while_alertmanagers_notify() {
    let rule = InhibitRuleDefinition {
        source_matchers: vec![matcher("name=source")],
        target_matchers: vec![matcher("name=target")],
        ..InhibitRuleDefinition::default()
    };
    let mut sim =
        backup(PlanDefinition { inhibit_rules: vec![rule], ..plan(vec![root(&["group"])]) });
    sim.engine.set_report_level(ReportLevel::Changes);
    sim.fire(&[("name", "source")]);
    sim.fire(&[("name", "target")]);
    let is_muted = |sim: &Sim| {
        let live = live(sim);
        live.alerts.iter().any(|it| live.mute_reason(it, &live.targets(it, None)).is_some())
    };
    let is_reported = |sim: &mut Sim| {
        sim.engine.take_reports().iter().any(|(_, report)| matches!(report, Report::Muted { .. }))
    };
    sim.advance(secs(60));
    assert_eq!((is_muted(&sim), is_reported(&mut sim)), (false, false));
    sim.advance(secs(400));
    assert_eq!((is_muted(&sim), is_reported(&mut sim)), (true, true), "no Alertmanager responded");
}

#[test]
fn an_alert_that_several_alertmanagers_missed_counts_once() {
    let mut sim = Sim::new(plan(vec![root(&["group"])]));
    let to = |url: &str| Destination { set: [1; 16], url: Arc::from(url) };
    sim.handle(Input::Destinations(vec![to("http://one"), to("http://two")]));
    sim.fire(&[("name", "a")]);
    sim.resolve(&[("name", "a")]);
    assert_eq!(sim.engine.undelivered(sim.now).unnoticed, 0, "a request may still be in flight");
    let contact = Contact::steady(&to("http://one"), sim.now);
    sim.engine.backlog(sim.now, &contact, Fetch::new(Refill::Nothing, 10));
    sim.advance(secs(180));
    assert_eq!(sim.engine.undelivered(sim.now).unnoticed, 1);
}

/// The query blocks the engine while it runs.
#[test]
fn counting_undelivered_alerts_does_not_scan_the_store() {
    let took = |count: usize| {
        let mut sim = Sim::new(plan(vec![root(&["group"])]));
        sim.handle(Input::Destinations(vec![Destination {
            set: [1; 16],
            url: Arc::from("http://one"),
        }]));
        let names: Vec<String> = (0..count).map(|number| number.to_string()).collect();
        names.iter().for_each(|name| sim.fire(&[("name", name)]));
        let one = |_time| {
            let began = Instant::now();
            for _time in 0..10 {
                assert_eq!(sim.engine.undelivered(sim.now).unnoticed, 0);
            }
            began.elapsed()
        };
        (0..20).map(one).min().unwrap()
    };
    let (few, many) = (took(10), took(10_000));
    assert!(many < few * 100, "{few:?} {many:?}");
}

#[test]
fn a_restored_alert_is_shown_until_its_grace_period_ends() {
    let mut sim = Sim::new(plan(vec![root(&["group"])]));
    sim.push(&[("name", "a")], sim.now, sim.now + secs(240));
    sim.advance(secs(60));
    sim.kill();
    sim.engine.set_report_level(ReportLevel::Changes);
    let has_timed_out = |sim: &mut Sim| {
        sim.engine.take_reports().iter().any(|(_, report)| matches!(report, Report::TimedOut(_)))
    };
    sim.advance(secs(600));
    assert_eq!((live(&sim).alerts.len(), has_timed_out(&mut sim)), (1, false));
    assert_eq!(live(&sim).alerts[0].restored_until, Some(at(60 + 900)));
    sim.advance(secs(600));
    assert_eq!((live(&sim).alerts.len(), has_timed_out(&mut sim)), (0, true));
}
