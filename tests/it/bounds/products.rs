//! What is small as it comes, and would cost as much as the product of two of its numbers.

use reqwest::Method;
use serde_json::{Value, json};

use super::{assert_serves, bounded, notifying};
use crate::harness::{Sink, eventually};

#[tokio::test]
async fn routes_that_inherit_much_are_refused() {
    let tocsin = notifying().start().await;
    let (long, children) = ("x".repeat(100_000), "{},".repeat(10_000));
    let config = format!(
        "route: {{receiver: r, routes: [{{match: {{a: {long}}}, routes: [{children}]}}]}}\nreceivers: [name: r]"
    );
    let request =
        tocsin.request(Method::POST, "/api/v1/preview/config").json(&json!({ "config": config }));
    let text = request.send().await.expect("an answer").text().await.expect("a text");
    assert!(text.contains("the routes take too much memory"), "{text}");
}

#[tokio::test]
async fn thousands_of_annotations_that_change_hold_up_nobody() {
    let tocsin = notifying().start().await;
    let alert = |letter: char| {
        let annotations: Value =
            (0..4000).map(|number| (format!("{letter}{number}"), "v")).collect();
        json!({ "labels": { "alertname": "Wide" }, "annotations": annotations })
    };
    let alerts: Value = ('a'..='z').map(alert).collect();
    assert_eq!(tocsin.push(&alerts).await, Ok(200));
    // Comparing every annotation with every other one would take 400 million steps.
    let cpu_seconds = tocsin.metric("process_cpu_seconds_total", &[]).await.expect("its CPU time");
    assert!(cpu_seconds < 10.0, "{cpu_seconds}s of CPU time");
}

#[tokio::test]
async fn a_notification_that_is_too_large_has_the_short_alerts() {
    let sink = Sink::start().await;
    let payload = "'{{ len .Alerts }} {{ range .Alerts }}{{ .Labels.short }}{{ end }}'";
    let yaml = format!(
        "route: {{receiver: r, group_wait: 0s}}\n\
         receivers: [{{name: r, webhook_configs: [{{url: 'http://{}/', payload: {{text: {payload}}}}}]}}]",
        sink.address()
    );
    let tocsin = bounded(&yaml).start().await;
    let long = |n: u8| json!({ "labels": { "n": n.to_string() }, "annotations": { "summary": "<".repeat(60_000) } });
    let alerts: Value =
        (0..200).map(long).chain([json!({ "labels": { "n": "x", "short": "too" } })]).collect();
    assert_eq!(tocsin.push(&alerts).await, Ok(200));
    assert_eq!(
        eventually("the notification", || async { sink.bodies().pop() }).await["text"],
        "187 too"
    );
    tocsin.wait_for_log(&["too large for all of its alerts", "left_out=14"]).await;
    let page = tocsin.get("/api/v1/groups?group=n&limit=1000").await.expect("the page's list");
    assert!(page.len() < 1 << 20, "{}", page.len());
    assert_serves(&tocsin, "After").await;
}
