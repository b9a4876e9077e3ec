//! Small inputs whose cost could grow as the product of two of their sizes.

use serde_json::{Value, json};

use super::{assert_serves, bounded, notifying};
use crate::harness::{Sink, TocsinBuilder, eventually};

#[tokio::test]
async fn routes_that_inherit_too_much_are_rejected() {
    let (long, children) = ("x".repeat(100_000), "{},".repeat(10_000));
    let config = format!(
        "route: {{receiver: r, routes: [{{match: {{a: {long}}}, routes: [{children}]}}]}}\nreceivers: [name: r]"
    );
    let mut tocsin = TocsinBuilder::new(&config).build();
    tocsin.spawn();
    assert_eq!(tocsin.exit_code().await, Some(1));
    assert!(tocsin.log().contains("the routes take too much memory"), "{}", tocsin.log());
}

#[tokio::test]
#[ignore = "slow"]
async fn thousands_of_changing_annotations_take_little_cpu_time() {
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
#[ignore = "slow"]
async fn an_oversized_notification_keeps_the_small_alerts() {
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
    tocsin.wait_for_log(&["64 MiB size limit left out 14 of 201 alerts"]).await;
    let list = tocsin.get("/api/v1/groups?group=n&limit=1000").await.expect("the web UI's list");
    assert!(list.len() < 1 << 20, "{}", list.len());
    assert_serves(&tocsin, "After").await;
}
