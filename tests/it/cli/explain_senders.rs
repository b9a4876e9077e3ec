//! What `explain` says about clients that contradict each other or their own clock, and about
//! resolves that wait for a restarted Alertmanager.

use serde_json::{Value, json};

use crate::harness::{Reply, Sink, Tocsin, TocsinBuilder, ago, eventually};

async fn standalone(sink: &Sink) -> Tocsin {
    let config = format!(
        "route: {{receiver: hook, group_wait: 0s, group_interval: 1s}}\n\
         receivers: [{{name: hook, webhook_configs: [{{url: 'http://{}/'}}]}}]\n",
        sink.address()
    );
    TocsinBuilder::new(&config).start().await
}

async fn push(tocsin: &Tocsin, name: &str, host: &str, ends_at: String) {
    let alert = json!([{
        "labels": { "alertname": name }, "generatorURL": format!("http://{host}:9090/graph"),
        "startsAt": "2026-01-01T00:00:00Z", "endsAt": ends_at,
    }]);
    assert_eq!(tocsin.push(&alert).await, Ok(200));
}

/// The output of `explain`, on one line.
async fn explain(tocsin: &Tocsin, name: &str) -> String {
    let printed = tocsin.command(&["explain", name]).await.stdout;
    String::from_utf8_lossy(&printed).split_whitespace().collect::<Vec<_>>().join(" ")
}

#[tokio::test]
async fn two_rule_engines_that_disagree_are_named() {
    let sink = Sink::start().await;
    let tocsin = standalone(&sink).await;
    push(&tocsin, "Disk", "one", ago(-3600)).await;
    push(&tocsin, "Disk", "two", ago(-3600)).await;
    sink.wait_for_body(|body| body["status"] == "firing").await;
    push(&tocsin, "Disk", "one", ago(0)).await;
    sink.wait_for_body(|body| body["status"] == "resolved").await;
    push(&tocsin, "Disk", "two", ago(-3600)).await;
    let text = explain(&tocsin, "Disk").await;
    assert!(text.contains("one:9090 resolves the alert, and two:9090 keeps it firing"), "{text}");
    assert!(!text.to_lowercase().contains("timed out"), "{text}");
}

#[tokio::test]
async fn an_alert_that_always_arrives_ended_names_its_client() {
    let sink = Sink::start().await;
    let tocsin = standalone(&sink).await;
    for _ in 0..3 {
        push(&tocsin, "Disk", "one", ago(5)).await;
    }
    let text = explain(&tocsin, "Disk").await;
    let (_, client) = text.split_once("Only the alert's resolve arrived from ").expect(&text);
    assert!(client.chars().take(60).collect::<String>().contains("127.0.0.1"), "{text}");
}

/// The Alertmanager keeps its start time. Without `targets.json`, tocsin must assume a restart.
#[tokio::test]
async fn only_a_restart_of_the_alertmanager_holds_a_resolve() {
    let alertmanager = Sink::start().await;
    let mut tocsin =
        TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]).start().await;
    for name in ["Restored", "First", "Second"] {
        push(&tocsin, name, "one", ago(-3600)).await;
    }
    alertmanager.wait_for(3).await;
    let file = tocsin.directory().join("data/targets.json");
    tocsin.wait_for_refill().await;
    let is_resolved = |name: &str| {
        let is_wanted = |alert: &&Value| alert["labels"]["alertname"] == name;
        let last = alertmanager.accepted().iter().rfind(is_wanted).cloned();
        last.is_some_and(|alert| alert["endsAt"].as_str() < Some(&*ago(-60)))
    };

    tocsin.stop().await;
    tocsin.start().await;
    push(&tocsin, "First", "one", ago(0)).await;
    eventually("the resolve arrives", || async { is_resolved("First").then_some(()) }).await;

    tocsin.stop().await;
    std::fs::remove_file(&file).expect("the file");
    tocsin.start().await;
    push(&tocsin, "Second", "one", ago(0)).await;
    eventually("explain and queues show the hold", || async {
        let is_explained = explain(&tocsin, "Second").await.contains("tocsin holds the resolve");
        (is_explained && tocsin.printed(&["queues"]).await.contains("resolves   held"))
            .then_some(())
    })
    .await;
    assert!(!is_resolved("Second"));
}

#[tokio::test]
async fn a_scripts_alert_is_not_attributed_to_prometheus() {
    let alertmanager = Sink::start().await;
    alertmanager.set_reply(Reply::Status(503));
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]).start().await;
    for (name, agent) in [("Export", "curl/8.14.1"), ("Disk", "Prometheus/3.5.3")] {
        let request =
            tocsin.request(reqwest::Method::POST, "/api/v2/alerts").header("user-agent", agent);
        let alerts = json!([{ "labels": { "alertname": name } }]);
        request.json(&alerts).send().await.expect("a response");
        let text = eventually("the doubt about a direct push", || async {
            Some(explain(&tocsin, name).await).filter(|it| it.contains("If its sender also pushes"))
        })
        .await;
        assert_eq!(text.contains("Prometheus"), agent.starts_with("Prometheus"), "{text}");
    }
}
