//! What a verdict says about the course of a firing: its start, delays and resolve.

use std::time::Duration;

use super::instance::{Instance, Reply, assert_verdict, at, question, rendered, timeline};
use crate::history::Search;
use crate::views::explain::{Sources, gather};

const PAGER: &str = "route: {receiver: pager}";

#[test]
fn a_resolve_is_pending_until_it_is_sent() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.fire("Disk");
    tocsin.run_until(at(60));
    tocsin.resolve("Disk", 0);
    let text = "No resolve to pager is recorded yet.";
    assert_verdict(&tocsin.explain("Disk"), "notified", 0, text);
    tocsin.run_until(at(3600));
    assert_eq!(tocsin.explain("Disk")["paths"][0]["text"], "pager was notified after 30s.");
}

#[test]
fn an_alert_with_a_future_start_fires_on_arrival() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.push("Disk", at(600), at(600));
    tocsin.run_until(at(60));
    let response = tocsin.explain("Disk");
    assert_verdict(&response, "notified", 0, "pager was notified after 30s.");
    assert_eq!(timeline(&response)[0], "12:00:00 Started firing");
    tocsin.history.take().unwrap().stop();
    assert_verdict(&tocsin.explain("Disk"), "notified", 0, "according to the notification log");
}

#[test]
fn a_failure_stops_counting_when_a_reload_moves_the_alert() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.replies.insert(("pager", 0), Reply::BadRequest);
    tocsin.fire("Disk");
    tocsin.run_until(at(60));
    assert_verdict(&tocsin.explain("Disk"), "failed", 1, "pager/webhook[0] failed: 400.");
    tocsin.reload("route: {receiver: quiet}");
    tocsin.run_until(at(120));
    assert_verdict(&tocsin.explain("Disk"), "notified", 0, "quiet was notified");
}

#[test]
fn a_silence_that_delays_a_notification_is_shown_with_its_own_times() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.fire("Disk");
    tocsin.run_until(at(10));
    tocsin.silence("Disk", Duration::from_mins(1));
    tocsin.run_until(at(400));
    let response = tocsin.explain("Disk");
    assert_verdict(&response, "notified", 0, "pager was notified after 5m30s.");
    let expected = [
        "12:00:10 Silence by ana started",
        "12:00:30 Silenced by ana for pager",
        "12:01:10 Silence by ana ended",
        "12:05:30 Notified pager",
    ];
    assert_eq!(timeline(&response)[2..], expected);
}

#[test]
fn a_receiver_that_is_muted_alone_is_named() {
    let mut tocsin = Instance::new(
        "route: {receiver: void, routes: [{receiver: pager, continue: true}, \
         {receiver: quiet, mute_time_intervals: [always]}]}\n\
         time_intervals: [{name: always, time_intervals: [{years: ['2026']}]}]",
    );
    tocsin.fire("Disk");
    tocsin.run_until(at(60));
    let text = "The alert is muted by always, so quiet is not notified.";
    assert_verdict(&tocsin.explain("Disk"), "notified", 0, text);
}

#[test]
fn a_request_without_a_response_may_have_arrived() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.replies.insert(("pager", 0), Reply::Lost);
    tocsin.fire("Disk");
    tocsin.run_until(at(40));
    let response = tocsin.explain("Disk");
    let detail = response["events"][0]["detail"].as_str().unwrap();
    assert!(detail.ends_with(" attempts since 12:00:30 UTC"), "{detail}");
    let lines = timeline(&response);
    assert!(lines.last().unwrap().ends_with("May have notified pager"), "{lines:?}");
}

#[test]
fn a_failed_reload_is_noted() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.fire("Disk");
    let sources = Sources { has_failed_reload: true, ..tocsin.sources() };
    let evidence = gather(&sources.into(), &question("Disk")).unwrap();
    assert!(
        rendered(&evidence)["notes"][0].as_str().unwrap().starts_with("The last reload failed")
    );
}

#[test]
fn an_alert_that_expired_during_downtime_is_not_promised_a_resolve() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.push_rule("Disk", at(0), at(60));
    tocsin.restart(Duration::from_mins(2));
    let response = tocsin.explain("Disk");
    assert_verdict(&response, "resolved", 1, "Unless it is resent, it ends at");
    assert_eq!(response["next"], serde_json::json!([]));
}

#[test]
fn an_alert_that_is_older_than_the_history_may_have_been_notified() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.silence("Disk", Duration::from_hours(1));
    tocsin.push("Disk", at(0) - Duration::from_mins(5), at(600));
    assert_verdict(&tocsin.explain("Disk"), "unknown", 3, "it begins after the alert's startsAt");
}

#[test]
fn a_receiver_that_the_alert_did_not_last_for_is_named() {
    let mut tocsin = Instance::new(
        "route: {receiver: void, routes: [{receiver: quiet, continue: true}, {receiver: pager, group_wait: 5m}]}",
    );
    tocsin.fire("Disk");
    tocsin.run_until(at(60));
    tocsin.resolve("Disk", 0);
    assert_verdict(
        &tocsin.explain("Disk"),
        "notified",
        0,
        "ended within group_wait (5m), so pager was not notified.",
    );
}

#[test]
fn the_history_marks_a_notification_that_had_the_searched_alert_only_as_resolved() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.fire("Disk node=a");
    tocsin.fire("Disk node=b");
    tocsin.run_until(at(60));
    tocsin.resolve("Disk node=a", 0);
    tocsin.run_until(at(400));
    let search = Search { labels: question("Disk node=a").matchers, ..Search::default() };
    let entries = tocsin.sources().history.unwrap().search(&search).unwrap().entries;
    assert_eq!(
        Vec::from_iter(entries.iter().map(|entry| entry.are_matches_resolved)),
        [true, false]
    );
}

#[test]
fn a_notified_alert_that_expired_during_downtime_says_so() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.push_rule("Disk", at(0), at(90));
    tocsin.run_until(at(60));
    tocsin.restart(Duration::from_mins(1));
    let text = "timed out while tocsin was down. Unless it is resent, it ends at 12:17:00 UTC.";
    assert_verdict(&tocsin.explain("Disk"), "notified", 0, text);
}
