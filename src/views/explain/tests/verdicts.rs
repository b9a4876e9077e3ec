//! The verdicts of an instance that notifies receivers itself.

use std::time::Duration;

use serde_json::{Value, json};

use super::instance::{Instance, Reply, assert_verdict, at, labels, question, rendered};
use crate::engine::Report;
use crate::views::explain::{Question, Sources, gather};

const PAGER: &str = "route: {receiver: pager}";
const HOUR: Duration = Duration::from_hours(1);

fn details(response: &Value, kind: &str) -> Vec<String> {
    let events =
        response["events"].as_array().unwrap().iter().filter(|event| event["kind"] == kind);
    events.map(|event| event["detail"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn fixing_a_route_does_not_change_the_past() {
    let mut tocsin = Instance::new("route: {receiver: void, group_wait: 1s}");
    tocsin.fire("Disk");
    tocsin.run_until(at(7));
    tocsin.resolve("Disk", 0);
    tocsin.run_until(at(60));
    tocsin.reload(PAGER);
    for response in [tocsin.explain("Disk"), tocsin.explain_at("Disk", 5)] {
        assert_verdict(&response, "nobody", 1, "The receiver void had no integrations.");
        assert_eq!(response["routes"][0]["receiver"], "void");
        assert_eq!(response["verdict"]["decidedBy"], "root route");
        let note = "The configuration last changed at 2026-01-06 12:01:00 UTC and now routes this alert to pager.";
        assert_eq!(response["notes"], json!([note]));
    }
}

#[test]
fn a_reload_during_the_firing_is_in_the_timeline() {
    let mut tocsin = Instance::new("route: {receiver: void}");
    tocsin.fire("Disk");
    tocsin.run_until(at(60));
    tocsin.reload(PAGER);
    tocsin.run_until(at(120));
    assert_eq!(details(&tocsin.explain("Disk"), "configured"), ["Routed to pager instead of void"]);
}

#[test]
fn sibling_routes_are_listed_separately() {
    let mut tocsin = Instance::new(
        "route: {receiver: void, routes: [{matchers: [team=db], receiver: pager, continue: true}, {receiver: both}]}",
    );
    tocsin.fire("Disk team=db");
    let response = tocsin.explain("Disk");
    let paths = [0, 1].map(|index| &response["routes"][index]["path"]);
    assert_eq!(
        json!(paths),
        json!([["root route", "team=\"db\""], ["root route", "(no matchers)"]])
    );
}

#[test]
fn a_pending_notification_names_its_timer() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.fire("First");
    let first = tocsin.explain("First");
    assert_verdict(&first, "pending", 1, "pager is waiting for group_wait (30s).");
    let next = json!([{ "at": at(30).to_rfc3339_millis(), "text": "Notify pager" }]);
    assert_eq!([&first["next"], &first["paths"][0]["next"]], [&next; 2]);

    tocsin.run_until(at(40));
    tocsin.fire("Second");
    assert_verdict(&tocsin.explain("Second"), "pending", 1, "waiting for group_interval (5m).");
    tocsin.run_until(at(47));
    tocsin.resolve("Second", 40);
    let text = "The alert ended while pager was waiting for group_interval (5m).";
    assert_verdict(&tocsin.explain("Second"), "resolved", 1, text);
}

#[test]
fn a_truncated_alert_was_not_notified() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.replies.insert(("pager", 0), Reply::FirstAlertOnly);
    tocsin.fire("A");
    tocsin.fire("B");
    tocsin.run_until(at(40));
    assert_verdict(&tocsin.explain("A"), "notified", 0, "pager was notified after 30s.");
    assert_verdict(&tocsin.explain("B"), "truncated", 1, "pager/webhook[0] left this alert out");
}

#[test]
fn partial_delivery_is_amber_and_names_the_failure_on_the_first_line() {
    let mut tocsin = Instance::new("route: {receiver: both}");
    tocsin.replies.insert(("both", 1), Reply::BadRequest);
    tocsin.fire("Disk");
    tocsin.run_until(at(40));
    let response = tocsin.explain("Disk");
    assert_verdict(&response, "partial", 0, "");
    let verdict = &response["verdict"];
    assert_eq!(verdict["summary"], "tocsin notified both. both/webhook[1] failed: 400.");
    assert_eq!(verdict["answer"]["tone"], "amber");
    assert_eq!(verdict["partial"], true);
    assert_eq!(details(&response, "notified"), ["webhook[0]: 200 OK in 10 ms; first notification"]);
}

#[test]
fn each_failing_integration_is_named_once() {
    let mut tocsin = Instance::new(
        "route: {receiver: void, routes: [{receiver: both, continue: true}, {receiver: pager}]}",
    );
    tocsin
        .replies
        .extend([("both", 0), ("pager", 0), ("both", 1)].map(|to| (to, Reply::BadRequest)));
    tocsin.fire("Disk");
    tocsin.run_until(at(1000));
    let text = "both/webhook[0], both/webhook[1] and pager/webhook[0] failed: 400.";
    assert_eq!(tocsin.explain("Disk")["paths"][0]["text"], text);
}

#[test]
fn a_time_before_a_retry_succeeded_leads_to_the_same_record() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.replies.insert(("pager", 0), Reply::Unavailable);
    tocsin.fire("Disk");
    tocsin.run_until(at(38));
    assert_verdict(&tocsin.explain("Disk"), "failed", 1, "pager/webhook[0] failed: 503.");
    tocsin.replies.clear();
    tocsin.run_until(at(100));
    let response = tocsin.explain("Disk");
    assert_verdict(&response, "notified", 0, "pager was notified after");
    assert!(details(&response, "notified")[0].contains("s; last error: 503;"), "{response:#}");
    assert_eq!(tocsin.explain_at("Disk", 35), response);
}

#[test]
fn the_first_success_survives_any_number_of_failures() {
    let mut tocsin = Instance::new("route: {receiver: pager, repeat_interval: 5m}");
    tocsin.fire("Disk");
    tocsin.run_until(at(40));
    tocsin.replies.insert(("pager", 0), Reply::BadRequest);
    tocsin.run_until(at(300 * 300));
    let response = tocsin.explain("Disk");
    let text = "was notified after 30s. The latest notification to pager/webhook[0] failed: 400.";
    assert_verdict(&response, "notified", 0, text);
    assert!(
        response["notes"][0].as_str().unwrap().starts_with("The timeline omits 9"),
        "{response:#}"
    );
    assert_eq!(details(&response, "failed").len(), 2, "identical failures are folded");
}

#[test]
fn a_failed_resolve_is_partial() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.fire("Disk");
    tocsin.run_until(at(40));
    tocsin.replies.insert(("pager", 0), Reply::BadRequest);
    tocsin.resolve("Disk", 0);
    tocsin.run_until(at(400));
    let response = tocsin.explain("Disk");
    assert_verdict(&response, "partial", 0, "The resolve to pager/webhook[0] failed: 400.");
}

#[test]
fn inhibition_explains_its_equal_labels() {
    let mut tocsin = Instance::new(
        "route: {receiver: pager}\ninhibit_rules: \
         [{source_matchers: [alertname=Down], target_matchers: [alertname=Disk], equal: [node, host]}]",
    );
    for alert in ["Down node=n1", "Disk node=n1", "Disk node=n3"] {
        tocsin.fire(alert);
    }
    tocsin.run_until(at(60));
    for at in [None, Some(at(50))] {
        let inhibited = tocsin.ask(&Question { at, ..question("Disk node=n1") });
        let text = r#"inhibited by Down (equal: node="n1", host="")"#;
        assert_verdict(&inhibited, "inhibited", 1, text);
        assert_eq!(inhibited["verdict"]["line"], 2);
        let other = tocsin.ask(&Question { at, verbose: true, ..question("Disk node=n3") });
        assert_eq!(other["unmatched"][0]["why"], "equal: node differs (n1, n3)");
    }
}

#[test]
fn a_silence_is_named_by_its_id() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.silence("Disk", HOUR);
    tocsin.fire("Disk");
    tocsin.run_until(at(60));
    for response in [tocsin.explain("Disk"), tocsin.explain_at("Disk", 50)] {
        assert_verdict(&response, "silenced", 1, "silenced by ana (silence 1767700800)");
        assert_eq!(
            json!([response["verdict"]["label"], response["alert"]["state"]]),
            json!(["SILENCED", "silenced"])
        );
    }
}

#[test]
fn a_muted_resolve_leaves_the_incident_open() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.fire("Disk");
    tocsin.run_until(at(60));
    tocsin.silence("Disk", HOUR);
    tocsin.resolve("Disk", 0);
    tocsin.run_until(at(400));
    let response = tocsin.explain("Disk");
    assert_verdict(&response, "notified", 0, "No resolve to pager is recorded yet.");
    assert!(response["events"].to_string().contains("Silence by ana started"), "{response:#}");
}

#[test]
fn a_timeout_and_a_failed_template_are_in_the_verdict() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.replies.insert(("pager", 0), Reply::PlainText);
    tocsin.push("Disk", at(0), at(240));
    tocsin.run_until(at(250));
    let response = tocsin.explain("Disk");
    assert_eq!(details(&response, "resolved"), ["Its sender did not resend it"]);
    assert_verdict(&response, "notified", 0, "Warning for pager/webhook[0]: template failed.");
    assert_eq!(response["verdict"]["timedOut"], true);
}

#[test]
fn a_time_that_is_too_early_names_the_firing() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.run_until(at(10));
    tocsin.fire("Disk");
    let text = "by 2026-01-06 12:00:08 UTC. {alertname=\"Disk\"} arrived 2s later";
    assert_verdict(&tocsin.explain_at("Disk", 8), "unknown", 3, text);
    tocsin.run_until(at(20));
    tocsin.resolve("Disk", 10);
    tocsin.run_until(at(900));
    tocsin.fire("Disk");
    let note = "The alert fired again at 2026-01-06 12:15:00 UTC.";
    assert_eq!(tocsin.explain_at("Disk", 898)["notes"], json!([note]));
}

#[test]
fn the_undelivered_match_is_explained_and_the_others_are_listed() {
    let mut tocsin =
        Instance::new("route: {receiver: pager, routes: [{matchers: [node=a], receiver: void}]}");
    for (second, alert) in (1..).zip(["Disk node=a", "Disk node=b", "Disk node=c"]) {
        tocsin.run_until(at(second));
        tocsin.fire(alert);
    }
    tocsin.run_until(at(60));
    tocsin.resolve("Disk node=c", 3);
    let response = tocsin.explain("Disk");
    assert_eq!(response["alert"]["labels"]["node"], "a");
    let others = [0, 1]
        .map(|index| &response["matches"][index])
        .map(|one| [&one["labels"]["node"], &one["firing"]]);
    assert_eq!(json!(others), json!([["b", true], ["c", false]]));
    assert_verdict(&tocsin.explain("Disk replica=x"), "unknown", 3, "external_labels");
}

#[test]
fn a_resumed_alert_is_one_firing() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.push("Disk", at(0), at(60));
    tocsin.run_until(at(900));
    tocsin.silence("Disk", HOUR);
    tocsin.push("Disk", at(0), at(5000));
    tocsin.run_until(at(1000));
    let response = tocsin.explain("Disk");
    assert_verdict(&response, "notified", 0, "The alert is now silenced by ana");
    assert_eq!(details(&response, "notified").len(), 2, "the earlier notifications are shown");
}

#[test]
fn a_drop_is_not_hidden_by_an_earlier_firing() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.fire("Disk");
    tocsin.run_until(at(40));
    let dropped = || Report::Dropped { labels: labels("Disk"), by: "a rule".to_owned() };
    tocsin.note(dropped());
    assert!(tocsin.explain("Disk")["notes"][0].as_str().unwrap().starts_with("a rule dropped"));
    tocsin.resolve("Disk", 0);
    tocsin.run_until(at(50));
    tocsin.note(dropped());
    assert_verdict(&tocsin.explain("Disk"), "dropped", 1, "fired until 2026-01-06 12:00:40 UTC");
}

#[test]
fn each_receiver_has_its_own_delay_and_route() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.fire("Disk");
    tocsin.run_until(at(60));
    tocsin
        .reload("route: {receiver: pager, routes: [{matchers: [alertname=Disk], receiver: both}]}");
    tocsin.run_until(at(200));
    let response = tocsin.explain("Disk");
    assert_verdict(
        &response,
        "notified",
        0,
        "pager was notified after 30s. both was notified after 1m",
    );
    let rules = [0, 1].map(|index| &response["verdict"]["rules"][index]["decidedBy"]);
    assert_eq!(json!(rules), json!(["root route", "route alertname=\"Disk\""]));
}

#[test]
fn an_open_incident_is_named_unless_no_resolve_is_due() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.fire("Disk");
    tocsin.run_until(at(40));
    tocsin.resolve("Disk", 0);
    tocsin.run_until(at(41));
    tocsin.fire("Disk");
    assert_verdict(&tocsin.explain("Disk"), "pending", 1, "an earlier incident is still open");

    let mut tocsin = Instance::new("route: {receiver: quiet}");
    tocsin.fire("Disk");
    tocsin.run_until(at(40));
    tocsin.resolve("Disk", 0);
    assert_eq!(tocsin.explain("Disk")["paths"][0]["text"], "quiet was notified after 30s.");
}

#[test]
fn an_unreachable_peer_gets_a_note() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.fire("Disk");
    tocsin.run_until(at(60));
    for has_failed_peers in [false, true] {
        let sources = Sources { has_failed_peers, ..tocsin.sources() };
        let notes =
            rendered(&gather(&sources.into(), &question("Disk")).unwrap())["notes"].to_string();
        assert_eq!(notes.contains("A cluster peer is unreachable"), has_failed_peers, "{notes}");
    }
}

#[test]
fn a_rate_limited_page_is_retrying_while_the_alert_fires() {
    let mut tocsin = Instance::new("route: {receiver: both}");
    tocsin.replies.extend([0, 1].map(|index| (("both", index), Reply::RateLimited)));
    tocsin.fire("Disk");
    tocsin.run_until(at(40));
    let response = tocsin.explain("Disk");
    assert_verdict(&response, "failed", 1, "tocsin is rate limited at both/webhook[0] and");
    assert_eq!(response["verdict"]["label"], "RETRYING");

    tocsin.replies.insert(("both", 1), Reply::BadRequest);
    tocsin.run_until(at(200));
    assert_eq!(tocsin.explain("Disk")["verdict"]["label"], "FAILED");
    tocsin.resolve("Disk", 0);
    assert_verdict(&tocsin.explain("Disk"), "failed", 1, "both/webhook[0] failed: ");
}
