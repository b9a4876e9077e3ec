//! What is said of an alert, given what the engine and the history know.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};

use super::decide::verdict;
use super::error::ExplainError;
use super::evidence::Evidence;
use super::lookup::choose;
use super::upstream::add_statuses;
use crate::daemon::UpstreamStatus;
use crate::engine::{
    self, Engine, Integration, Plan, PlanDefinition, Receiver, RouteDefinition, StoreLimits,
};
use crate::history::{AlertContent, AlertEvent, AlertHistory, Firing};
use crate::model::{
    Accepted, Alert, AlertStatus, Destination, ForwardOutcome, LabelSet, MatchType, Matcher,
    Matchers, Outcome, Silence, SilenceMatcher, Suppression, Timestamp,
};

mod missing_evidence;

const START: Timestamp = Timestamp::from_unix(1_767_700_800, 0);

fn labels(name: &str) -> LabelSet {
    LabelSet::from_iter([("alertname", name)])
}

fn to(host: &str) -> Destination {
    Destination { set: [host.len() as u8; 16], url: format!("http://{host}/api/v2/alerts").into() }
}

fn silence(author: &str, starts_at: Timestamp) -> Silence {
    let matcher =
        SilenceMatcher { kind: MatchType::Regex, name: "alertname".into(), value: ".+".into() };
    Silence {
        matcher_sets: vec![vec![matcher]].into(),
        starts_at,
        ends_at: START + Duration::from_hours(1),
        created_by: author.to_owned(),
        ..Silence::default()
    }
}

/// An engine with these Alertmanagers.
struct Fixture {
    engine: Engine,
    now: Timestamp,
}

impl Fixture {
    fn new(hosts: &[&str]) -> Self {
        let mut fixture = Self { engine: Engine::new(StoreLimits::default()), now: START };
        fixture.handle(engine::Event::Destinations(hosts.iter().map(|host| to(host)).collect()));
        fixture
    }

    /// People are notified from here too.
    fn notifies(mut self) -> Self {
        let webhook = Integration { kind: "webhook".into(), index: 0, send_resolved: true };
        let receiver = Receiver { name: "team".into(), integrations: vec![webhook] };
        let route = RouteDefinition { receiver: Some("team".into()), ..RouteDefinition::default() };
        let plan = PlanDefinition {
            routes: vec![route],
            receivers: vec![receiver],
            ..PlanDefinition::default()
        };
        self.handle(engine::Event::PlanApplied(Arc::new(Plan::new(plan).unwrap())));
        self
    }

    fn handle(&mut self, event: engine::Event) -> Vec<Accepted> {
        let handled = self.engine.handle(self.now, event);
        self.engine.poll(self.now);
        handled.accepted
    }

    fn push(&mut self, name: &str, starts_at: Timestamp, ends_at: Timestamp) -> Accepted {
        let alert = Alert {
            labels: labels(name),
            annotations: LabelSet::default(),
            starts_at,
            ends_at,
            updated_at: self.now,
            generator_url: Arc::from(""),
            timeout: false,
        };
        self.handle(engine::Event::Alerts { alerts: vec![alert], path: None }).remove(0)
    }

    fn fire(&mut self, name: &str) -> Accepted {
        self.push(name, self.now, self.now + Duration::from_hours(1))
    }

    fn report(&mut self, host: &str, state: &Accepted, outcome: Outcome) {
        let outcome = ForwardOutcome {
            id: state.id,
            sequence: state.sequence,
            change: state.change,
            outcome,
        };
        self.handle(engine::Event::Outcomes {
            destination: to(host),
            outcomes: vec![outcome],
            notifies: true,
        });
    }

    fn verdict(&self, name: &str, past: AlertHistory) -> Value {
        let live = self.engine.live(self.now);
        let mut evidence = Evidence::new(&live, past, &labels(name), None, None).unwrap();
        evidence.lacks_alertmanagers = live.alertmanagers.is_empty() && live.delivery.is_none();
        verdict(&evidence)
    }
}

fn says(verdict: &Value, answer: &str, text: &str) {
    assert_eq!(verdict["answer"], answer, "{verdict}");
    assert!(verdict["text"].as_str().is_some_and(|said| said.contains(text)), "{verdict}");
}

#[test]
fn an_alertmanager_that_may_still_take_it_counts_before_one_that_never_gets_it() {
    let mut fixture = Fixture::new(&["down", "picky"]);
    let state = fixture.fire("a");
    fixture.report("picky", &state, Outcome::Suppressed(Suppression::Relabel));
    says(
        &fixture.verdict("a", AlertHistory::default()),
        "pending",
        "down has not acknowledged this alert",
    );
}

#[test]
fn a_refusal_is_known_without_a_history() {
    let mut fixture = Fixture::new(&["strict"]);
    let state = fixture.fire("a");
    fixture.report("strict", &state, Outcome::Rejected);
    fixture.handle(engine::Event::Rejected {
        destination: to("strict"),
        id: state.id,
        reason: "400: no".to_owned(),
    });
    says(
        &fixture.verdict("a", AlertHistory::default()),
        "failed",
        "strict refuses this alert: 400: no",
    );
}

#[test]
fn without_any_alertmanager_nobody_is_notified() {
    let mut fixture = Fixture::new(&[]);
    fixture.fire("a");
    says(&fixture.verdict("a", AlertHistory::default()), "failed", "no Alertmanager is discovered");
}

#[test]
fn what_is_held_back_here_only_may_be_notified_by_an_alertmanager() {
    let mut fixture = Fixture::new(&["am"]).notifies();
    fixture.handle(engine::Event::SilenceSet {
        silence: Box::new(silence("bob", START)),
        new_id: "1".into(),
    });
    let state = fixture.fire("a");
    says(
        &fixture.verdict("a", AlertHistory::default()),
        "silenced",
        "Nobody was notified: bob has silenced this alert",
    );
    fixture.report("am", &state, Outcome::Delivered);
    let verdict = fixture.verdict("a", AlertHistory::default());
    says(&verdict, "forwarded", "am has acknowledged this alert");
    says(&verdict, "forwarded", "From here: nobody was notified: bob has silenced this alert");
}

#[test]
fn whether_somebody_was_notified_before_a_silence_elsewhere_is_known_there() {
    let held = |since| {
        let status = AlertStatus {
            inhibited_by: None,
            muted_by: None,
            silenced_by: Some(vec!["3f2c".to_owned()]),
            state: "suppressed".to_owned(),
        };
        let there =
            UpstreamStatus { url: to("am").url, status, silence: Some(silence("bob", since)) };
        let mut verdict = json!({ "answer": "forwarded" });
        add_statuses(&mut verdict, START, &[to("am").url], &[there], |_| None);
        verdict
    };
    says(
        &held(START - Duration::from_mins(1)),
        "silenced",
        "Nobody was notified: am has this alert, where bob",
    );
    let later = held(START + Duration::from_mins(1));
    says(
        &later,
        "forwarded",
        "where now bob has silenced it. Who was notified before is known there: http://am",
    );
}

#[test]
fn of_several_alerts_the_one_is_meant_of_which_nobody_knows() {
    let mut fixture = Fixture::new(&["am"]);
    fixture.fire("unknown");
    for name in ["known", "over"] {
        fixture.now = fixture.now + Duration::from_mins(1);
        let state = fixture.fire(name);
        fixture.report("am", &state, Outcome::Delivered);
    }
    fixture.push("over", fixture.now, fixture.now);
    let choose = |fixture: &Fixture| {
        choose(&fixture.engine.live(fixture.now), None, &Matchers::default(), None, &[])
            .map(|(labels, _)| labels)
            .ok()
    };
    assert_eq!(choose(&fixture), Some(labels("unknown")));
    fixture.push("unknown", START, fixture.now);
    assert_eq!(choose(&fixture), Some(labels("known")));
}

#[test]
fn an_alert_that_was_heard_of_late_fired_all_the_time() {
    let fixture = Fixture::new(&["am"]);
    let firing = Firing {
        starts_at: START - Duration::from_hours(2),
        accepted_at: START,
        resolved_at: Some(START - Duration::from_mins(5)),
        ..Firing::default()
    };
    let alert = Some(AlertContent { labels: labels("a"), ..AlertContent::default() });
    let verdict =
        fixture.verdict("a", AlertHistory { alert, firings: vec![firing], events: Vec::new() });
    says(&verdict, "resolved", "resolved after 1h55m");
    says(&verdict, "resolved", "tocsin heard of it 2h after it began.");
}

#[test]
fn whoever_asks_by_other_labels_hears_which_there_are() {
    let mut fixture = Fixture::new(&["am"]);
    fixture.fire("a");
    let matcher = |name, value| Matcher::new(MatchType::Equal, name, value).unwrap();
    let matchers = Matchers::from(vec![matcher("alertname", "a"), matcher("replica", "x")]);
    let refused =
        choose(&fixture.engine.live(fixture.now), None, &matchers, None, &[]).unwrap_err();
    assert!(
        matches!(&refused, ExplainError::NotFound(why) if why.contains(r#"but {alertname="a"} fires."#)),
        "{refused:?}"
    );
}

#[test]
fn a_resolve_that_nobody_takes_is_said_first() {
    let fixture = Fixture::new(&[]).notifies();
    let event = |outcome: &str, firing| AlertEvent {
        at: START,
        outcome: outcome.to_owned(),
        to: "team".to_owned(),
        firing,
        attempts: 1,
        ..AlertEvent::default()
    };
    let firing = Firing {
        starts_at: START,
        accepted_at: START,
        resolved_at: Some(START),
        ..Firing::default()
    };
    let alert = AlertContent { labels: labels("a"), ..AlertContent::default() };
    let refused =
        AlertEvent { reason: "503 Service Unavailable".to_owned(), ..event("failed", false) };
    let events = vec![refused, event("notified", true)];
    let past = |events| AlertHistory { alert: Some(alert.clone()), firings: vec![firing], events };
    let verdict = fixture.verdict("a", past(events));
    let text = "team could not be notified that it is resolved: 503 Service Unavailable. team was notified after 0 s.";
    says(&verdict, "failed", text);
    assert_eq!(verdict["notified"], true, "that it fired");
    let verdict = fixture.verdict("a", past(vec![event("notified", false)]));
    says(
        &verdict,
        "notified",
        "team was notified that it is resolved, and that it fires before the history began.",
    );
    let firings = vec![Firing { resolved_at: Some(START + Duration::from_secs(40)), ..firing }];
    let verdict =
        fixture.verdict("a", AlertHistory { firings, ..past(vec![event("notified", false)]) });
    says(
        &verdict,
        "resolved",
        "Nobody was notified that it fires. team heard that it was resolved, after 40 s.",
    );
}

#[test]
fn a_receiver_that_goes_on_failing_does_not_fill_the_page() {
    let fixture = Fixture::new(&[]).notifies();
    let failed = |minute| {
        let at = START + Duration::from_mins(minute);
        AlertEvent {
            at,
            flushed_at: at,
            outcome: "failed".to_owned(),
            to: "team".to_owned(),
            integration: "webhook[0]".to_owned(),
            firing: true,
            reason: "503".to_owned(),
            ..AlertEvent::default()
        }
    };
    let alert = AlertContent { labels: labels("a"), ..AlertContent::default() };
    let firing = Firing { starts_at: START, accepted_at: START, ..Firing::default() };
    let past = AlertHistory {
        alert: Some(alert),
        firings: vec![firing],
        events: (0..12).rev().map(failed).collect(),
    };
    let evidence =
        Evidence::new(&fixture.engine.live(fixture.now), past, &labels("a"), None, None).unwrap();
    let shown = evidence.shown_events();
    let failures = shown.iter().filter(|event| event["kind"] == "failed");
    let failures: Vec<_> = failures.map(|event| [&event["at"], &event["detail"]]).collect();
    let time = |minute| (START + Duration::from_mins(minute)).to_rfc3339_millis();
    assert_eq!(
        failures,
        [
            [&json!(time(11)), &json!("webhook[0]: 503, and 10 times before")],
            [&json!(time(0)), &json!("webhook[0]: 503")]
        ]
    );
}

#[test]
fn a_notification_without_an_answer_may_have_arrived() {
    let fixture = Fixture::new(&[]).notifies();
    let event = AlertEvent {
        outcome: "failed".to_owned(),
        firing: true,
        unconfirmed: true,
        ..AlertEvent::default()
    };
    let alert = Some(AlertContent { labels: labels("a"), ..AlertContent::default() });
    let past = AlertHistory { alert, firings: vec![Firing::default()], events: vec![event] };
    says(&fixture.verdict("a", past), "failed", "may have arrived or not");
}

#[test]
fn no_page_is_promised_for_what_timed_out_while_we_were_away() {
    let mut fixture = Fixture::new(&[]).notifies();
    fixture.fire("a");
    fixture.now = START + Duration::from_hours(2);
    fixture.handle(engine::Event::Delivery(engine::DeliveryEvent::Gap(Duration::from_hours(2))));
    fixture.engine.poll(fixture.now + Duration::from_secs(1));
    let past = AlertHistory { firings: vec![Firing::default()], ..AlertHistory::default() };
    says(&fixture.verdict("a", past), "resolved", "it timed out while tocsin was away");
}
