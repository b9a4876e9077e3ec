//! `--delivery.local=shadow` records what would be notified and sends nothing. Neither other peers
//! nor a later run treat those notifications as sent.

use serde_json::{Value, json};

use crate::harness::{Sink, TocsinBuilder, ago, eventually, free_addr};

fn alertmanager_yml(sink: &Sink, group_wait: &str) -> String {
    format!(
        "route: {{receiver: team, group_by: [alertname], group_wait: {group_wait}, group_interval: 1s}}\n\
         receivers: [{{name: team, webhook_configs: [{{url: 'http://{}'}}]}}]\n",
        sink.address()
    )
}

fn firing(name: &str) -> Value {
    json!([{ "labels": { "alertname": name }, "startsAt": ago(1) }])
}

#[tokio::test]
async fn shadow_mode_records_notifications_without_sending_them() {
    let (sink, others) = (Sink::start().await, Sink::start().await);
    let gossip = [free_addr(), free_addr()];
    let mut shadow = TocsinBuilder::new(&alertmanager_yml(&sink, "0s"))
        .flag("--delivery.local=shadow")
        .flag(format!("--cluster.listen-address={}", gossip[0]))
        .flag("--cluster.settle-timeout=0s")
        .start()
        .await;
    for name in ["Down", "Only"] {
        shadow.push(&firing(name)).await.unwrap();
    }
    let verdict = eventually("explain reports the withheld notification", || async {
        let response = shadow.json("/api/v1/explain?filter=alertname=Down").await;
        // The config line appears only once the history has the event.
        let verdict = response["verdict"].clone();
        (verdict["answer"] == "withheld" && verdict["line"] == 1).then_some(verdict)
    })
    .await;
    assert_eq!(verdict["notified"], false);
    let shown = shadow.printed(&["explain", "Down"]).await;
    assert!(shown.starts_with("SHADOW   team would have been notified after"), "{shown}");
    eventually("the history lists both", || async {
        let listed = shadow.printed(&["history"]).await;
        (listed.contains("--delivery.local=shadow") && listed.contains("2 withheld.")).then_some(())
    })
    .await;
    let groups = shadow.json("/api/v1/groups").await;
    assert_eq!(groups["notifies"], "shadow");
    assert_eq!(groups["groups"][0]["notifications"][0]["state"], "withheld", "{groups:#}");
    assert_eq!(shadow.metric("tocsin_notifications_withheld_total", &["webhook"]).await, Some(2.0));
    assert_eq!(shadow.metric("alertmanager_notifications_total", &["webhook"]).await, Some(0.0));
    assert!(
        shadow.get("/-/ready?verbose").await.unwrap().contains("tocsin sends no notifications")
    );
    shadow.assert_balance().await;

    // A peer that really notifies joins, and ignores what the shadow has withheld.
    let real = TocsinBuilder::new(&alertmanager_yml(&others, "1s"))
        .flag(format!("--cluster.listen-address={}", gossip[1]))
        .flag(format!("--cluster.peer={}", gossip[0]))
        .flag("--cluster.settle-timeout=0s")
        .start()
        .await;
    eventually("the peers have formed a cluster", || async {
        let peers = real.json("/api/v2/status").await["cluster"]["peers"].as_array().map(Vec::len);
        (peers == Some(2)).then_some(())
    })
    .await;
    for name in ["Down", "New"] {
        real.push(&firing(name)).await.unwrap();
        shadow.push(&firing(name)).await.unwrap();
        others.wait_for_body(|body| body["groupLabels"]["alertname"] == name).await;
    }
    drop(real);
    assert!(sink.received().is_empty());

    // After a restart without shadow mode, it notifies the firing alerts that no peer has notified.
    assert_eq!(shadow.stop().await, Some(0));
    shadow.set_flags(&["--cluster.listen-address="]);
    shadow.start().await;
    shadow.push(&firing("Late")).await.unwrap();
    sink.wait_for_body(|body| body["groupLabels"]["alertname"] == "Late").await;
    sink.wait_for_body(|body| body["groupLabels"]["alertname"] == "Only").await;
    assert!(!sink.bodies().iter().any(|body| body["groupLabels"]["alertname"] == "Down"));
}
