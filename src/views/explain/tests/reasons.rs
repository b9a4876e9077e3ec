//! The recorded reasons for sending and withholding.

use std::time::Duration;

use serde_json::Value;

use super::instance::{Instance, Reply, assert_verdict, at, labels, question, timeline};
use crate::engine::{Cluster, DeliveryInput, Input, Options};
use crate::history::Search;

const PAGER: &str = "route: {receiver: pager}";

/// Returns the reason of each page, oldest first.
fn reasons(response: &Value) -> Vec<&str> {
    let events = response["events"].as_array().unwrap().iter().rev();
    events.filter_map(|event| event["why"].as_str()).collect()
}

/// Fires `Disk` now, resolves it at `end`, and explains it much later.
fn unpaged(tocsin: &mut Instance, end: u64) -> Value {
    let start = tocsin.now.since(at(0)).as_secs();
    tocsin.fire("Disk");
    tocsin.run_until(at(end));
    tocsin.resolve("Disk", start);
    tocsin.run_until(at(end + 3600));
    tocsin.explain("Disk")
}

#[test]
fn the_group_limit_is_named_instead_of_the_timers() {
    let mut tocsin = Instance::new(PAGER);
    let options = Options { max_aggregation_groups: 1, ..Options::default() };
    tocsin.reload_with("route: {receiver: pager, group_by: [alertname]}", options);
    tocsin.fire("Load");
    let response = unpaged(&mut tocsin, 900);
    let text = "pager was waiting for another group to end (--dispatch.max-aggregation-groups).";
    assert_verdict(&response, "resolved", 1, text);
    assert!(timeline(&response).contains(&"12:00:00 Delayed for pager".to_owned()), "{response:#}");
}

#[test]
fn the_start_delay_is_named_during_the_firing_and_after_it() {
    let mut tocsin = Instance::new(PAGER);
    let options = Options { start_delay: Duration::from_mins(10), ..Options::default() };
    tocsin.reload_with(PAGER, options);
    tocsin.fire("Load");
    assert_verdict(
        &tocsin.explain("Load"),
        "pending",
        1,
        "waiting for --dispatch.start-delay (10m).",
    );
    assert_verdict(&unpaged(&mut tocsin, 400), "resolved", 1, "for --dispatch.start-delay (10m).");
}

#[test]
fn an_unsettled_cluster_and_the_turn_of_the_peers_are_named() {
    for (settled, end, text) in [(false, 200, "to settle."), (true, 40, "that notify first.")] {
        let mut tocsin = Instance::new(PAGER);
        let cluster = Cluster { settled, position: 2 };
        tocsin.handle(Input::Delivery(DeliveryInput::ClusterChanged(cluster)));
        tocsin.fire("Disk");
        tocsin.run_until(at(end));
        assert_verdict(&tocsin.explain("Disk"), "pending", 1, text);
    }
}

#[test]
fn a_flap_that_joins_an_open_incident_says_so_after_it_has_resolved() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.fire("Disk");
    tocsin.run_until(at(60));
    tocsin.resolve("Disk", 0);
    tocsin.run_until(at(70));
    let response = unpaged(&mut tocsin, 2000);
    assert_verdict(&response, "resolved", 1, "an earlier incident was still open");
    assert_eq!(response["firings"][1]["firstPageAt"], at(30).to_rfc3339_millis());
}

#[test]
fn a_timer_that_the_firing_outlasted_is_not_blamed() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.fire("Disk");
    tocsin.restart(Duration::from_mins(10));
    tocsin.push("Disk", at(0), at(300));
    let text = "Receivers: No notification to pager is recorded. tocsin stopped";
    assert_verdict(&tocsin.explain("Disk"), "resolved", 1, text);
}

#[test]
fn a_silence_that_has_ended_is_not_the_verdict() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.silence("Disk", Duration::from_mins(1));
    tocsin.fire("Disk");
    tocsin.run_until(at(100));
    assert_verdict(&tocsin.explain("Disk"), "pending", 1, "");
    tocsin.run_until(at(110));
    tocsin.resolve("Disk", 0);
    assert_verdict(&tocsin.explain("Disk"), "silenced", 1, "The alert was silenced by ana");
}

#[test]
fn each_page_has_its_reason() {
    let mut tocsin = Instance::new("route: {receiver: pager, repeat_interval: 30m}");
    tocsin.fire("Load");
    tocsin.run_until(at(60));
    tocsin.fire("Disk");
    tocsin.run_until(at(400));
    tocsin.fire("Lag");
    tocsin.run_until(at(700));
    tocsin.resolve("Lag", 400);
    tocsin.run_until(at(3100));
    tocsin.acknowledge("Disk", Duration::from_mins(1));
    tocsin.run_until(at(3400));
    tocsin.silence("Disk", Duration::from_mins(5));
    tocsin.fire("Swap");
    tocsin.run_until(at(4000));
    tocsin.reload("route: {receiver: pager, group_by: [alertname]}");
    tocsin.run_until(at(4100));
    let response = tocsin.explain("Disk");
    let expected = [
        "the alert joined its group",
        "other alerts joined its group",
        "other alerts of its group resolved",
        "repeat interval elapsed",
        "the acknowledgement ended",
        "the alert was muted during the last notification",
        "first notification",
    ];
    assert_eq!(reasons(&response), expected);
    assert_eq!(response["verdict"]["pages"], 7);
    let entries = tocsin.sources().history.unwrap().search(&Search::default()).unwrap().entries;
    assert_eq!(entries.iter().filter(|entry| entry.why == "acknowledgement ended").count(), 1);
}

#[test]
fn a_page_after_a_lost_response_says_so() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.replies.insert(("pager", 0), Reply::Lost);
    tocsin.fire("Disk");
    tocsin.run_until(at(31));
    tocsin.replies.clear();
    tocsin.restart(Duration::from_secs(1));
    tocsin.run_until(at(60));
    assert_eq!(reasons(&tocsin.explain("Disk")), ["the previous request may not have arrived"]);
}

#[test]
fn an_alert_that_stays_muted_adds_no_rows() {
    let rows = |tocsin: &Instance| {
        let past = tocsin.evidence("Disk").past;
        (past.decisions.len(), past.notifications.len())
    };
    let mut tocsin = Instance::new(PAGER);
    tocsin.silence("Disk", Duration::from_hours(50));
    tocsin.fire("Disk");
    tocsin.fire("Load");
    for hour in 1..4 {
        tocsin.run_until(at(hour * 3600));
        tocsin.push("Disk", at(0), at(50 * 3600));
        assert_eq!(rows(&tocsin), (1, 1));
    }
}

#[test]
fn the_inputs_of_a_notification_include_the_inhibitor_that_delayed_it() {
    let mut tocsin = Instance::new(
        "route: {receiver: pager, group_by: [alertname]}\ninhibit_rules: \
         [{source_matchers: [alertname=Down], target_matchers: [alertname=Disk]}]",
    );
    for alert in ["Down", "Disk", "Load"] {
        tocsin.fire(alert);
    }
    tocsin.run_until(at(60));
    tocsin.resolve("Down", 0);
    tocsin.run_until(at(400));
    let history = tocsin.sources().history.unwrap();
    let search = Search { labels: question("Disk").matchers, ..Search::default() };
    let page = history.search(&search).unwrap().entries[0].id;
    let firings = history.notification_detail(page).unwrap().unwrap().firings;
    assert_eq!(
        Vec::from_iter(firings.into_iter().map(|(labels, _)| labels)),
        ["Down", "Disk"].map(labels)
    );
}
