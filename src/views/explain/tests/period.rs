//! What surrounds the verdict: earlier firings, other matches, near misses and similar names.

use std::time::Duration;

use serde_json::json;

use super::instance::{Instance, Reply, assert_verdict, at, labels, question};
use crate::engine::{Input, Report};
use crate::model::{MatcherMode, Silence};
use crate::views::explain::Question;

const PAGER: &str = "route: {receiver: pager, group_interval: 1m}";

#[test]
fn a_later_short_firing_does_not_hide_the_page() {
    let mut tocsin = Instance::new(PAGER);
    for (start, end) in [(0, 40), (200, 201), (300, 301)] {
        tocsin.run_until(at(start));
        tocsin.fire("Disk");
        tocsin.run_until(at(end));
        tocsin.resolve("Disk", start);
    }
    let response = tocsin.explain("Disk");
    let text = "ended within group_wait (30s)";
    assert_verdict(&response, "resolved", 1, text);
    let firings = &response["firings"];
    assert_eq!(
        json!([firings[1]["pages"], firings[2]["pages"], firings[2]["receivers"]]),
        json!([0, 1, ["pager"]])
    );
    let other = tocsin.ask(&Question { receiver: Some("quiet"), ..question("Disk") });
    assert_eq!(other["firings"][2]["pages"], 0);
}

#[test]
fn each_matching_alert_has_a_verdict() {
    let mut tocsin = Instance::new(PAGER);
    silence(&mut tocsin, "a", "{pod=\"a\"}", 3600);
    tocsin.fire("PodDown pod=a");
    tocsin.fire("PodDown pod=b");
    tocsin.run_until(at(60));
    let response = tocsin.explain("PodDown");
    assert_verdict(&response, "silenced", 1, "");
    assert_verdict(&response["matches"][0], "notified", 0, "tocsin notified pager.");
}

fn silence(tocsin: &mut Instance, id: &str, matchers: &str, seconds: u64) {
    let matchers = MatcherMode::default().parse_list(matchers).unwrap().value;
    let silence = Box::new(Silence {
        matcher_sets: vec![Vec::from_iter(matchers.iter().map(Into::into))].into(),
        starts_at: tocsin.now,
        ends_at: tocsin.now + Duration::from_secs(seconds),
        created_by: "ana".to_owned(),
        ..Silence::default()
    });
    tocsin.handle(Input::SilenceSet { silence, new_id: id.into() });
}

#[test]
fn a_silence_that_nearly_matches_is_shown_with_the_difference() {
    let cases = [
        (
            "{instance=\"db1\"}",
            900,
            "does not match: it has instance=\"db1\", and the alert has \"db1:9100\".",
        ),
        (
            "{alertname=\"diskfull\"}",
            900,
            "it has alertname=\"diskfull\", and the alert has \"DiskFull\".",
        ),
        ("{alertname=\"DiskFull\",host=~\"db.*\"}", 900, "and the alert has no such label."),
        ("{alertname=\"DiskFull\"}", 40, "matches, but ended 20s before the alert started."),
        ("{instance=\"db2:9100\"}", 900, ""),
        ("{alertname=\"Load\",instance=\"db1:9100\"}", 900, ""),
        ("{instance=\"db1\"}", 40, ""),
    ];
    for (matchers, seconds, expected) in cases {
        let mut tocsin = Instance::new(PAGER);
        silence(&mut tocsin, "3f2c", matchers, seconds);
        tocsin.run_until(at(60));
        tocsin.fire("DiskFull instance=db1:9100");
        tocsin.run_until(at(100));
        let response = tocsin.explain("DiskFull");
        let note = response["notes"][0].as_str().unwrap_or_default();
        assert!(
            note.ends_with(expected) && note.is_empty() == expected.is_empty(),
            "{matchers}: {note}"
        );
    }
}

#[test]
fn an_unknown_alert_gets_hints() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.fire("DiskFull");
    tocsin.fire("Load");
    tocsin.resolve("DiskFull", 0);
    tocsin.run_until(at(12));
    for name in ["diskfull", "DiskFlul", "Disk"] {
        assert_verdict(&tocsin.explain(name), "unknown", 3, "Did you mean DiskFull?");
    }
    tocsin.has_peers = true;
    let text = "The last known push of any alert was 12s ago. A cluster peer may";
    assert_verdict(&tocsin.explain("Swap"), "unknown", 3, text);
}

#[test]
fn a_timeout_is_no_push() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.push("Disk", at(0), at(240));
    tocsin.run_until(at(420));
    assert_verdict(&tocsin.explain("Shop"), "unknown", 3, "push of any alert was 7m ago");
}

#[test]
fn a_peer_says_that_it_misses_repeats() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.fire("Disk");
    tocsin.run_until(at(60));
    tocsin.has_peers = true;
    assert!(tocsin.explain("Disk")["notes"][0].as_str().unwrap().starts_with("A cluster peer"));
}

#[test]
fn a_silence_that_starts_too_late_is_shown() {
    let mut tocsin = Instance::new(PAGER);
    let silence = Box::new(Silence {
        matcher_sets: vec![Vec::from_iter(question("Disk").matchers.iter().map(Into::into))].into(),
        starts_at: at(3600),
        ends_at: at(7200),
        ..Silence::default()
    });
    tocsin.handle(Input::SilenceSet { silence, new_id: "3f2c".into() });
    tocsin.fire("Disk");
    let note = tocsin.explain("Disk")["notes"][0].to_string();
    assert!(note.contains("matches, but starts only at 2026-01-06 13:00:00 UTC."), "{note}");
}

#[test]
fn a_mistyped_label_leads_to_the_nearest_alert() {
    let mut tocsin = Instance::new(PAGER);
    for alert in ["Disk instance=db1:9100", "Disk instance=web1:9100"] {
        tocsin.fire(alert);
        tocsin.run_until(tocsin.now + Duration::from_secs(1));
        tocsin.resolve(alert, 0);
    }
    for alert in ["Disk instance=db1", "Disk instnace=db1:9100"] {
        assert_verdict(&tocsin.explain(alert), "unknown", 3, "db1:9100\"} has fired.");
    }
}

#[test]
fn each_dropped_match_has_a_note() {
    let mut tocsin = Instance::new(PAGER);
    for alert in ["Disk node=b", "Disk node=c"] {
        tocsin.note(Report::Dropped { labels: labels(alert), by: "a limit".to_owned() });
    }
    tocsin.run_until(at(60));
    tocsin.fire("Disk node=b");
    assert_eq!(tocsin.explain("Disk")["notes"].as_array().unwrap().len(), 2);
}

#[test]
fn a_restored_alert_may_have_resolved() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.fire("Disk");
    tocsin.restart(Duration::from_secs(1));
    let response = tocsin.explain("Disk");
    assert_eq!(response["next"][0]["text"], "Notify pager if still firing");
    assert!(response["notes"].to_string().contains("has not resent the alert"), "{response:#}");
}

#[test]
fn a_page_from_before_a_timeout_counts() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.push("Disk", at(0), at(60));
    tocsin.run_until(at(900));
    tocsin.push("Disk", at(0), at(5000));
    tocsin.run_until(at(1000));
    let response = tocsin.explain("Disk");
    assert_verdict(&response, "notified", 0, "pager was notified after 30s.");
    assert_eq!(response["verdict"]["pages"], 2);
    assert_eq!(response["firings"].as_array().unwrap().len(), 1, "{response:#}");
}

#[test]
fn a_firing_during_a_downtime_is_shown_at_its_own_time() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.fire("Again");
    tocsin.run_until(at(10));
    tocsin.resolve("Again", 0);
    tocsin.run_until(at(100));
    tocsin.restart(Duration::from_secs(500));
    tocsin.push("Short", at(200), at(300));
    tocsin.push("Again", at(200), at(5000));
    for alert in ["Short", "Again"] {
        let response = tocsin.explain_at(alert, 250);
        assert_eq!(response["alert"]["startsAt"], at(200).to_rfc3339_millis());
        assert!(response["notes"].to_string().contains("restarted at 12:10:00"), "{response:#}");
    }
    assert_verdict(&tocsin.explain_at("Short", 150), "unknown", 3, "It is unknown whether");
    assert_eq!(tocsin.explain_at("Again", 150)["alert"]["startsAt"], at(0).to_rfc3339_millis());
}

#[test]
fn the_longest_downtime_is_named() {
    let mut tocsin = Instance::new(PAGER);
    tocsin.replies.insert(("pager", 0), Reply::BadRequest);
    tocsin.fire("Disk");
    tocsin.run_until(at(100));
    tocsin.replies.clear();
    tocsin.run_until(at(200));
    [600, 1].into_iter().for_each(|seconds| tocsin.restart(Duration::from_secs(seconds)));
    let response = tocsin.explain("Disk").to_string();
    assert!(response.contains("restarted at 12:13:20 UTC"), "{response}");
}
