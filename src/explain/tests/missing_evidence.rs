//! Where facts are missing, or are those of another firing.

use super::super::lookup::dropped_too;
use super::*;
use crate::history::{Gap, History, HistoryEvent, Rules, Settings};

fn at(seconds: u64) -> Timestamp {
    START + Duration::from_secs(seconds)
}

fn fired(from: u64, until: Option<u64>) -> Firing {
    let heard = [at(from), until.map_or(Timestamp::ZERO, at)];
    Firing {
        starts_at: at(from),
        accepted_at: at(from),
        resolved_at: until.map(at),
        timed_out: false,
        received_at: heard,
    }
}

fn event(seconds: u64, outcome: &str) -> AlertEvent {
    AlertEvent {
        at: at(seconds),
        flushed_at: at(seconds),
        outcome: outcome.to_owned(),
        to: "team".to_owned(),
        firing: outcome != "resolved",
        attempts: 1,
        ..AlertEvent::default()
    }
}

fn taken(host: &str) -> AlertEvent {
    AlertEvent { is_forwarded: true, to: to(host).url.to_string(), ..event(0, "delivered") }
}

fn past(firings: &[Firing], events: &[AlertEvent]) -> AlertHistory {
    let alert = Some(AlertContent { labels: labels("a"), ..AlertContent::default() });
    AlertHistory { alert, firings: firings.to_vec(), events: events.to_vec() }
}

/// Of the alert `a`, now or as of so many seconds.
fn evidence(fixture: &Fixture, past: AlertHistory, then: Option<u64>) -> Evidence {
    Evidence::new(&fixture.engine.live(fixture.now), past, &labels("a"), then.map(at), None)
        .unwrap()
}

/// It notifies, and a minute has passed.
fn later() -> Fixture {
    Fixture { now: at(60), ..Fixture::new(&[]).notifies() }
}

#[test]
fn notifications_that_are_gone_are_not_denied() {
    let with = |gap| {
        verdict(&Evidence {
            gaps: vec![gap],
            ..evidence(&later(), past(&[fired(5, Some(9))], &[]), None)
        })
    };
    says(&with(Gap::Removed(at(20))), "unknown", "have expired (--history.retention.*)");
    says(&with(Gap::Dropped(at(6), at(20))), "unknown", "were not recorded");
    says(&with(Gap::Removed(at(2))), "resolved", "Nobody was notified");
    says(&with(Gap::Downtime(at(6), at(20))), "resolved", "Nobody was notified");
}

#[test]
fn an_alert_with_only_an_end_fires_when_it_comes() {
    let mut fixture = later();
    let firing = |until| Firing { starts_at: at(600), ..fired(5, until) };
    let over = evidence(&fixture, past(&[firing(Some(9))], &[]), None);
    says(
        &verdict(&Evidence { gaps: vec![Gap::Removed(at(20))], ..over }),
        "unknown",
        "have expired",
    );
    fixture.push("a", at(660), at(660));
    says(
        &fixture.verdict("a", past(&[firing(None)], &[event(6, "notified")])),
        "notified",
        "team was notified",
    );
}

#[test]
fn a_history_that_is_not_written_does_not_answer_with_an_older_firing() {
    let mut fixture = later();
    let old = past(&[fired(0, Some(9))], &[event(1, "notified")]);
    let locked = || vec![Gap::Queued(at(10), "database is locked".to_owned())];
    let over = verdict(&Evidence { gaps: locked(), ..evidence(&fixture, old.clone(), None) });
    says(&over, "unknown", "(database is locked). Before that: team was notified");
    says(
        &verdict(&Evidence { gaps: locked(), ..evidence(&fixture, old.clone(), Some(5)) }),
        "notified",
        "team was",
    );

    fixture.handle(engine::Event::SilenceSet {
        silence: Box::new(silence("bob", START)),
        new_id: "1".into(),
    });
    fixture.fire("a");
    let again = Evidence { gaps: locked(), ..evidence(&fixture, old, None) };
    says(&verdict(&again), "silenced", "Nobody was notified: bob has silenced");
    assert!(again.notes()[0].contains("database is locked"));
}

#[test]
fn a_member_does_not_deny_what_its_peers_may_have_notified() {
    let member = |past, then, gaps| {
        verdict(&Evidence { has_peers: true, gaps, ..evidence(&later(), past, then) })
    };
    let short = member(past(&[fired(0, Some(3))], &[]), None, Vec::new());
    says(
        &short,
        "unknown",
        "ask the other members of the cluster too. From here: nobody was notified",
    );
    assert_eq!(short["known"], false);
    says(&member(past(&[fired(0, None)], &[]), Some(2), Vec::new()), "unknown", "other members");
    let silenced = past(&[fired(0, Some(50))], &[event(30, "silenced")]);
    says(&member(silenced.clone(), None, Vec::new()), "silenced", "Nobody was notified");
    says(&member(silenced, None, vec![Gap::Downtime(at(0), at(25))]), "unknown", "other members");
}

#[test]
fn who_heard_of_a_time_out_does_not_know_that_it_is_back() {
    let firings = [
        Firing { starts_at: START, ..fired(20, None) },
        Firing { timed_out: true, ..fired(0, Some(5)) },
    ];
    let events = [event(21, "silenced"), event(6, "resolved"), event(1, "notified")];
    let back = evidence(&later(), past(&firings, &events), Some(30));
    says(&verdict(&back), "silenced", "Nobody was notified");
    let shown = json!(back.shown_events()).to_string();
    assert!(
        shown.contains("Timed out") && shown.contains("Notified team that it is resolved"),
        "{shown}"
    );
    let never_resolved = evidence(&later(), past(&firings, &events[2..]), Some(30));
    says(&verdict(&never_resolved), "notified", "team was notified");
}

#[test]
fn the_past_has_its_reasons() {
    let fixture = later();
    let waiting = || evidence(&fixture, past(&[fired(0, None)], &[]), Some(10));
    says(
        &verdict(&Evidence { gaps: vec![Gap::Downtime(at(1), at(20))], ..waiting() }),
        "pending",
        "tocsin stopped at",
    );
    says(
        &verdict(&Evidence { failing: vec!["team".to_owned()], ..waiting() }),
        "pending",
        "to team were failing",
    );

    let silenced = AlertEvent {
        reason: "silenced by bob".to_owned(),
        until: Some(at(99)),
        ..event(5, "silenced")
    };
    let answer =
        evidence(&fixture, past(&[fired(0, None)], &[silenced, event(1, "notified")]), Some(10))
            .show(&fixture.engine.live(fixture.now), &Rules::default());
    says(&answer["verdict"], "notified", "Later it was silenced by bob.");
    assert_eq!(answer["alert"]["state"], "silenced");

    let reason = "sent; tocsin was stopped before the answer came".to_owned();
    let cut_off = AlertEvent { reason, unconfirmed: true, ..event(1, "failed") };
    let cut_off = verdict(&evidence(&fixture, past(&[fired(0, None)], &[cut_off]), Some(10)));
    says(&cut_off, "failed", "may have arrived or not: to team it was sent; tocsin was stopped");
    assert_eq!(cut_off["known"], false);
}

#[test]
fn an_end_that_nobody_said_is_not_called_resolved() {
    let events = evidence(&later(), past(&[fired(0, None)], &[]), None).shown_events();
    assert_eq!(events[0]["text"], "No longer firing here");
}

#[test]
fn what_alertmanagers_may_have_notified_is_not_denied() {
    let mut fixture = Fixture::new(&["am"]).notifies();
    let shadow = verdict(&evidence(
        &fixture,
        past(&[fired(0, None)], &[event(1, "withheld"), taken("am")]),
        Some(5),
    ));
    says(&shadow, "withheld", "am has acknowledged this alert");
    assert_eq!(shadow["known"], false);

    let state = fixture.fire("a");
    fixture.report("am", &state, Outcome::Delivered);
    let other = Evidence::new(
        &fixture.engine.live(fixture.now),
        AlertHistory::default(),
        &labels("a"),
        None,
        Some("b"),
    )
    .unwrap();
    says(&verdict(&other), "forwarded", "From here: b is not notified of this alert");
}

#[test]
fn one_alertmanager_does_not_speak_for_another_nor_for_the_time_before_an_inhibition() {
    let said = |asked: &[&str], silenced_by, inhibited_by| {
        let status = AlertStatus {
            inhibited_by,
            muted_by: None,
            silenced_by,
            state: "suppressed".to_owned(),
        };
        let there =
            UpstreamStatus { url: to("am").url, status, silence: Some(silence("bob", START)) };
        let asked: Vec<_> = asked.iter().map(|host| to(host).url).collect();
        let (mut verdict, source) =
            (json!({ "answer": "forwarded" }), Fixture::new(&[]).fire("Down").alert);
        add_statuses(&mut verdict, at(5), &asked, &[there], |_| Some(Arc::clone(&source)));
        verdict
    };
    let by = || Some(vec!["1".to_owned()]);
    says(&said(&["am", "dead"], by(), None), "forwarded", "dead had it too, and may have notified");
    says(&said(&["am"], None, by()), "forwarded", "where now Down is firing and inhibits it");
}

#[test]
fn an_alertmanager_is_only_named_for_what_it_did() {
    let mut fixture = Fixture::new(&["old"]);
    let state = fixture.fire("a");
    fixture.report("old", &state, Outcome::Delivered);
    fixture.handle(engine::Event::Destinations(vec![to("new")]));
    says(
        &fixture.verdict("a", past(&[fired(0, None)], &[taken("old")])),
        "forwarded",
        "old has acknowledged",
    );

    let mut fixture = Fixture::new(&["gone"]);
    fixture.fire("a");
    let alone =
        Evidence { lacks_alertmanagers: true, ..evidence(&fixture, AlertHistory::default(), None) };
    says(&verdict(&alone), "failed", "no Alertmanager is discovered");
}

#[test]
fn no_alertmanager_is_awaited_for_what_has_timed_out() {
    let mut fixture = Fixture::new(&["am"]);
    fixture.push("a", START, at(2));
    fixture.now = at(5);
    let started =
        engine::DeliveryEvent::Started { cluster: engine::Cluster::default(), stopped_at: at(1) };
    fixture.handle(engine::Event::Delivery(started));
    says(&fixture.verdict("a", past(&[fired(0, None)], &[])), "resolved", "it timed out");
}

#[tokio::test]
async fn a_drop_is_not_hidden_by_another_match() {
    let directory = tempfile::tempdir().unwrap();
    let (directory, time) = (directory.path().to_owned(), Duration::from_hours(1));
    let settings = Settings {
        directory,
        retention_time: time,
        retention_bytes: 1 << 30,
        rebuild_memory_bytes: usize::MAX,
        clock: || START,
    };
    let history = History::start(&settings, Rules::default(), false).unwrap();
    let dropped = engine::Report::Dropped { labels: labels("a"), by: "a rule".to_owned() };
    history.record([HistoryEvent::new(at(20), dropped, &Rules::default())]);
    let all = Matchers::default();
    let ask = |firing, then| {
        let evidence = evidence(&later(), past(&[firing], &[event(1, "notified")]), then);
        dropped_too(&evidence, Some(&history), &all, &[])
    };
    let began = tokio::time::Instant::now();
    while matches!(ask(fired(0, None), Some(30)), Ok(None)) {
        assert!(began.elapsed() < Duration::from_mins(1), "the drop is never written");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert!(ask(fired(0, None), Some(30)).ok().flatten().unwrap().starts_with("a rule dropped"));
    assert!(matches!(ask(fired(0, Some(9)), None), Err(ExplainError::Dropped(_))));
    history.stop();
}
