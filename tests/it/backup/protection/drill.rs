//! What a drill sends, and what it proves when a request fails.

use std::time::Duration;

use super::paging;
use crate::harness::{Reply, Sink, Tocsin, TocsinBuilder, eventually, wait_for_check};

const RESOLVE_DELAY: Duration = Duration::from_millis(300);

/// A sidecar with `config` as its backup.
fn sidecar(config: &str) -> TocsinBuilder {
    TocsinBuilder::forwarding_to(&[])
        .file("am.yml", config)
        .flag("--config.file=am.yml")
        .flag(format!("--prometheus.poll-interval={RESOLVE_DELAY:?}"))
}

async fn drill(tocsin: &Tocsin) -> String {
    let request = tocsin.request(reqwest::Method::POST, "/api/v1/check/drill");
    request.send().await.expect("a response").text().await.expect("a body")
}

#[tokio::test]
async fn a_drill_resolves_only_an_incident_that_it_may_have_opened() {
    for (reply, send_resolved) in [(Reply::Status(401), true), (Reply::Ok, false)] {
        let sink = Sink::start().await;
        sink.set_reply(reply);
        let keys = format!("{{send_resolved: {send_resolved}, url:");
        let tocsin = sidecar(&paging(&sink, "/pager").replace("{url:", &keys)).start().await;
        let results = drill(&tocsin).await;
        assert_eq!(sink.count(), 1, "{results}");
    }
}

#[tokio::test]
async fn a_page_without_a_response_is_resolved_after_a_pause_and_proves_nothing() {
    let sink = Sink::start().await;
    sink.set_handler(|request| match request.body["status"].as_str() {
        Some("firing") => Reply::Close,
        _ => Reply::Ok,
    });
    let tocsin = sidecar(&paging(&sink, "/pager")).start().await;
    let results = drill(&tocsin).await;

    let [.., page, resolve] = &sink.received()[..] else { panic!("{results}") };
    assert_eq!(resolve.body["status"], "resolved");
    assert!(resolve.at >= page.at + RESOLVE_DELAY);
    wait_for_check(&tocsin, 1, &["✗ Backup"]).await;
}

#[tokio::test]
async fn a_drill_has_the_labels_of_the_receivers_scheduled_test() {
    let sink = Sink::start().await;
    let tests = "receiver_tests: [{receiver: pager, every: 1w, labels: {team: db}}]";
    let builder = sidecar(&paging(&sink, "/pager")).file("tocsin.yml", tests);
    let tocsin = builder.flag("--config.file=tocsin.yml").start().await;
    let results = drill(&tocsin).await;
    assert!(sink.count() >= 2, "{results}");
    for body in sink.bodies() {
        assert_eq!(body["commonLabels"]["team"], "db");
    }
}

#[tokio::test]
async fn a_drill_right_after_a_reload_proves_the_new_settings() {
    let sink = Sink::start().await;
    let config = |path| paging(&sink, path).replace("{url:", "{send_resolved: false, url:");
    // With the default interval, no periodic check sees the new settings before the drill.
    let builder = TocsinBuilder::forwarding_to(&[]).file("am.yml", config("/old"));
    let tocsin = builder.flag("--config.file=am.yml").start().await;
    wait_for_check(&tocsin, 1, &["has never delivered"]).await;
    tocsin.set_file("am.yml", &config("/new"));
    assert_eq!(tocsin.reload().await.0, 200);
    drill(&tocsin).await;
    wait_for_check(&tocsin, 1, &["✓ Backup"]).await;
}

#[tokio::test]
async fn the_result_of_a_drill_or_a_scheduled_test_survives_a_crash() {
    let delivered = (200, "deliveredAt", ["✓ Backup", "delivered"]);
    let rejected = (401, "401", ["✗ Backup", "401"]);
    for (is_drill, (status, stored, lines)) in
        [(true, delivered), (true, rejected), (false, delivered), (false, rejected)]
    {
        let sink = Sink::start().await;
        sink.set_handler(move |_| Reply::Status(status));
        let config = paging(&sink, "/pager").replace("{url:", "{send_resolved: false, url:");
        let builder = sidecar(&config).file("tocsin.yml", "receiver_tests:");
        let mut tocsin = builder.flag("--config.file=tocsin.yml").start().await;
        wait_for_check(&tocsin, 1, &["has never delivered"]).await;

        if is_drill {
            drill(&tocsin).await;
        } else {
            tocsin.set_file("tocsin.yml", "receiver_tests: [{receiver: pager, every: 1w}]");
        }
        for (file, part) in [("data/receivers.json", stored), ("data/check.json", "pager/")] {
            let read = || std::fs::read_to_string(tocsin.directory().join(file)).ok();
            eventually(file, || async { read().filter(|text| text.contains(part)) }).await;
        }

        // No new test may supply the result.
        tocsin.kill().await;
        tocsin.set_file("tocsin.yml", "receiver_tests:");
        tocsin.start().await;
        wait_for_check(&tocsin, 1, &lines).await;
    }
}

#[tokio::test]
async fn a_shadow_sends_no_drill() {
    let sink = Sink::start().await;
    let tocsin = sidecar(&paging(&sink, "/pager")).flag("--delivery.local=shadow").start().await;
    let response = drill(&tocsin).await;
    assert!(response.contains("a shadow sends no notifications"), "{response}");
    assert_eq!(sink.count(), 0);
}
