//! How `history` names a group's notifications, and what it records about acknowledgements.

use rusqlite::Connection;
use serde_json::{Value, json};

use crate::harness::{Sink, Tocsin, TocsinBuilder, ago, eventually, free_addr};

fn builder(sink: &Sink, group_interval: &str) -> TocsinBuilder {
    TocsinBuilder::new(&format!(
        "route: {{receiver: team, group_by: [namespace], group_wait: 0s, group_interval: {group_interval}}}\n\
         receivers: [{{name: team, webhook_configs: [{{url: 'http://{}/'}}]}}]\n",
        sink.address()
    ))
}

async fn push(tocsin: &Tocsin, alerts: &[(&str, &str)]) {
    let alert = |(name, pod): &(&str, &str)| {
        let labels = json!({ "alertname": name, "namespace": "db", "pod": pod });
        json!({ "labels": labels, "startsAt": ago(5), "endsAt": ago(-3600) })
    };
    assert_eq!(tocsin.push(&alerts.iter().map(alert).collect()).await, Ok(200));
}

async fn wait_for_history(tocsin: &Tocsin, filter: &str, text: &str) {
    eventually(text, || async {
        tocsin.printed(&["history", filter]).await.contains(text).then_some(())
    })
    .await;
}

/// Waits until the export has `count` acknowledged firings, and returns their authors and pods.
async fn acknowledged(tocsin: &Tocsin, count: usize) -> Vec<String> {
    eventually("the export lists the acknowledged firings", || async {
        let directory = tempfile::tempdir().expect("a directory");
        let copy = directory.path().join("copy.db");
        tocsin.command(&["history", "export", copy.to_str().expect("UTF-8")]).await;
        let connection = Connection::open(copy).expect("the export");
        let query = "SELECT created_by || ' ' || (labels ->> 'pod') AS row FROM acknowledged \
            JOIN silences ON silences.id = silence JOIN alerts ON alerts.id = acknowledged.alert \
            JOIN firings ON firings.alert = alerts.id AND accepted_at = since \
            WHERE at = silences.starts_at ORDER BY row";
        let mut query = connection.prepare(query).ok()?;
        let rows = query.query_map([], |row| row.get(0)).expect("rows");
        let rows: Vec<String> = rows.map(|row| row.expect("a row")).collect();
        (rows.len() >= count).then_some(rows)
    })
    .await
}

async fn acknowledge(tocsin: &Tocsin, author: &str, name: &str) {
    let more = json!({
        "createdBy": author, "comment": "", "annotations": { "acknowledgement": "true" },
    });
    super::post_silence(tocsin, name, 3600, more).await;
}

#[tokio::test]
async fn an_alert_that_joins_a_group_names_its_notification() {
    let sink = Sink::start().await;
    let tocsin = builder(&sink, "1s").start().await;
    push(&tocsin, &[("CPUThrottlingHigh", "a"), ("CPUThrottlingHigh", "b")]).await;
    wait_for_history(&tocsin, "CPUThrottlingHigh", r#"CPUThrottlingHigh ×2 {namespace="db"}"#)
        .await;
    push(&tocsin, &[("PostgresDown", "c")]).await;
    let joined = r#"PostgresDown ×1 (new), CPUThrottlingHigh ×2 {namespace="db"}"#;
    wait_for_history(&tocsin, "PostgresDown", joined).await;

    let printed = tocsin.printed(&["history", "PostgresDown", "--json"]).await;
    let event = &serde_json::from_str::<Value>(&printed).expect("JSON")["events"][0];
    assert_eq!(event["groupLabels"], json!({ "namespace": "db" }));
    assert_eq!([&event["alertname"], &event["names"][0]["name"]], ["PostgresDown"; 2]);
    assert_eq!([&event["names"][0]["new"], &event["names"][1]["new"]], [1, 0]);

    // Once this push is accepted, the journal has the notification.
    push(&tocsin, &[("PostgresDown", "c")]).await;
    std::fs::remove_file(tocsin.directory().join("data/history.db")).expect("the history");
    wait_for_history(&tocsin, "namespace=db", joined).await;
}

#[tokio::test]
async fn each_peer_records_an_acknowledgement_without_waiting_for_a_flush() {
    let (sink, gossip) = (Sink::start().await, [free_addr(), free_addr()]);
    let mut peers = Vec::new();
    for address in gossip {
        let peer = builder(&sink, "1h")
            .flag(format!("--cluster.listen-address={address}"))
            .flag(format!("--cluster.peer={}", gossip[0]))
            .flag("--cluster.gossip-interval=50ms");
        peers.push(peer.start().await);
    }
    for peer in &peers {
        peer.wait_for_metric("alertmanager_cluster_members", 2.0).await;
        push(peer, &[("Down", "a"), ("Down", "b"), ("Slow", "c")]).await;
    }
    acknowledge(&peers[0], "ana", "Down").await;
    for peer in &peers {
        assert_eq!(acknowledged(peer, 2).await, ["ana a", "ana b"]);
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn acknowledged_firings_survive_a_restart_and_a_rebuild() {
    let sink = Sink::start().await;
    let mut tocsin = builder(&sink, "1s").start().await;
    push(&tocsin, &[("Down", "a"), ("Slow", "b")]).await;
    acknowledge(&tocsin, "ana", "Down").await;
    acknowledged(&tocsin, 1).await;
    // The acknowledgement matches this alert, but does not cover it.
    push(&tocsin, &[("Down", "later")]).await;
    sink.wait_for_body(|body| body["alerts"].as_array().is_some_and(|all| all.len() == 3)).await;

    assert_eq!(tocsin.stop().await, Some(0));
    tocsin.start().await;
    acknowledge(&tocsin, "bo", "Slow").await;
    assert_eq!(acknowledged(&tocsin, 2).await, ["ana a", "bo b"]);

    // The rebuild finds an acknowledgement at the next flush.
    push(&tocsin, &[("Marker", "d")]).await;
    wait_for_history(&tocsin, "Marker", "Marker").await;
    push(&tocsin, &[("Marker", "d")]).await;
    std::fs::remove_file(tocsin.directory().join("data/history.db")).expect("the history");
    assert_eq!(acknowledged(&tocsin, 2).await, ["ana a", "bo b"]);
}
