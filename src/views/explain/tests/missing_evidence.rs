//! "Not notified" needs complete evidence.

use std::time::Duration;

use rusqlite::Connection;

use super::instance::{Instance, Reply, assert_verdict, at, question, rendered};
use crate::engine::Options;
use crate::views::explain::gather;

const PAGER: &str = "route: {receiver: pager}";

/// An alert has fired from 5s to 9s, without a notification.
fn after_a_short_firing() -> Instance {
    let mut tocsin = Instance::new(PAGER);
    tocsin.run_until(at(5));
    tocsin.fire("Disk");
    tocsin.run_until(at(9));
    tocsin.resolve("Disk", 5);
    tocsin.run_until(at(60));
    tocsin
}

fn edit_history(tocsin: &Instance, sql: &str) {
    tocsin.sources();
    Connection::open(tocsin.directory.path().join("history.db"))
        .unwrap()
        .execute_batch(sql)
        .unwrap();
}

#[test]
fn only_a_gap_that_lost_events_of_the_firing_makes_it_unknown() {
    for (cause, [since, end], kind, exit_code, text) in [
        ("removed", [0, 20], "unknown", 3, "The history is incomplete"),
        ("dropped", [6, 20], "unknown", 3, "were not recorded"),
        ("removed", [0, 2], "resolved", 1, "ended within group_wait"),
        ("away", [6, 20], "resolved", 1, "tocsin stopped at"),
    ] {
        let tocsin = after_a_short_firing();
        let [since, end] = [since, end].map(|second| at(second).unix_millis());
        edit_history(&tocsin, &format!("INSERT INTO gaps VALUES ({since}, {end}, '{cause}', 0)"));
        let response = tocsin.explain("Disk");
        assert_verdict(&response, kind, exit_code, text);
    }
}

#[test]
fn the_running_config_does_not_stand_in_for_an_unrecorded_one() {
    let mut tocsin = after_a_short_firing();
    edit_history(&tocsin, "UPDATE plans SET digest = 0, plan = ''");
    tocsin.reload("route: {receiver: void}");
    let response = tocsin.explain("Disk");
    assert_verdict(&response, "unknown", 3, "it lacks the configuration of that time");
    assert_eq!(response["routes"], serde_json::json!([]));
}

#[test]
fn a_stalled_history_does_not_answer_with_an_older_firing() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.fire("Disk");
    tocsin.run_until(at(40));
    tocsin.resolve("Disk", 0);
    assert_verdict(&tocsin.explain("Disk"), "notified", 0, "");

    // The writer cannot record the next firing.
    let sources = tocsin.sources();
    let lock = Connection::open(tocsin.directory.path().join("history.db")).unwrap();
    lock.execute_batch("BEGIN IMMEDIATE").unwrap();
    tocsin.run_until(at(900));
    tocsin.fire("Disk");
    tocsin.resolve("Disk", 900);
    let evidence = gather(&sources.into(), &question("Disk")).unwrap();
    assert_verdict(&rendered(&evidence), "unknown", 3, "the history has nothing after");
}

#[test]
fn without_a_history_only_a_delivery_is_certain() {
    let mut tocsin = Instance::new("route: {receiver: pager, repeat_interval: 5m}");
    tocsin.history.take().unwrap().stop();
    tocsin.fire("Disk");
    tocsin.run_until(at(40));
    assert_verdict(
        &tocsin.explain("Disk"),
        "notified",
        0,
        "pager was notified according to the notification log.",
    );
    tocsin.replies.insert(("pager", 0), Reply::BadRequest);
    tocsin.run_until(at(1000));
    assert_verdict(
        &tocsin.explain("Disk"),
        "unknown",
        3,
        "failed: 400. The history is incomplete: it is disabled",
    );
}

#[test]
fn a_peer_may_have_notified_unless_the_alert_was_muted() {
    let mut tocsin = after_a_short_firing();
    tocsin.has_peers = true;
    assert_verdict(&tocsin.explain("Disk"), "unknown", 3, "A cluster peer may have notified");
    tocsin.silence("Quiet", Duration::from_hours(1));
    tocsin.fire("Quiet");
    tocsin.run_until(at(400));
    assert_verdict(&tocsin.explain("Quiet"), "silenced", 1, "silenced by ana");
    tocsin.restart(Duration::from_secs(10));
    assert_verdict(&tocsin.explain("Quiet"), "unknown", 3, "A cluster peer may have notified");
}

#[test]
fn a_request_without_a_response_may_have_arrived() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.replies.insert(("pager", 0), Reply::Lost);
    tocsin.fire("Disk");
    tocsin.run_until(at(35));
    assert_verdict(&tocsin.explain("Disk"), "unknown", 3, "failed, but may have arrived");
    tocsin.replies.clear();
    tocsin.run_until(at(100));
    assert_verdict(&tocsin.explain("Disk"), "notified", 0, "pager was notified");
}

#[test]
fn a_request_that_a_kill_interrupts_may_have_arrived() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.latency = Duration::from_secs(9);
    tocsin.fire("Disk");
    tocsin.run_until(at(35));
    assert_verdict(&tocsin.explain("Disk"), "pending", 3, "pager is being notified.");
    tocsin.restart(Duration::from_secs(1));
    assert_verdict(&tocsin.explain("Disk"), "unknown", 3, "tocsin stopped before the response");
}

#[test]
fn an_alert_that_timed_out_during_downtime_is_not_pending() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.push_rule("Disk", at(0), at(20));
    tocsin.run_until(at(1));
    tocsin.restart(Duration::from_mins(5));
    assert_verdict(&tocsin.explain("Disk"), "resolved", 1, "timed out while tocsin was down");
    assert_eq!(tocsin.explain("Disk")["verdict"]["timedOut"], true);
    for second in [600, 700] {
        tocsin.run_until(at(second));
        let response = tocsin.explain("Disk");
        assert_verdict(&response, "resolved", 1, "");
        assert!(response["events"].to_string().contains("tocsin was down"), "{response:#}");
    }
}

#[test]
fn a_shadow_is_certain_only_without_alertmanagers() {
    for (alertmanagers, exit_code) in [(None, 1), (Some(&["am"][..]), 3)] {
        let mut tocsin = Instance::with(None, alertmanagers);
        tocsin.reload_with(PAGER, Options { shadow: true, ..Options::default() });
        tocsin.fire("Disk");
        tocsin.run_until(at(40));
        assert_verdict(
            &tocsin.explain("Disk"),
            "withheld",
            exit_code,
            "pager would have been notified",
        );
    }
}
