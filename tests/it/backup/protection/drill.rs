//! What a drill sends, and what it proves when a request fails.

use std::time::Duration;

use super::paging;
use crate::harness::{Reply, Sink, Tocsin, TocsinBuilder, wait_for_check};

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
async fn a_shadow_sends_no_drill() {
    let sink = Sink::start().await;
    let tocsin = sidecar(&paging(&sink, "/pager")).flag("--delivery.local=shadow").start().await;
    let response = drill(&tocsin).await;
    assert!(response.contains("a shadow sends no notifications"), "{response}");
    assert_eq!(sink.count(), 0);
}
