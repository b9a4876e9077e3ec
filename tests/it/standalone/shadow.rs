//! `--delivery.local=shadow` records what would be notified and sends nothing. Neither other peers
//! nor a later run treat those notifications as sent.

use serde_json::{Value, json};
use tokio::process::Command;

use crate::harness::{Sink, Tocsin, TocsinBuilder, ago, eventually, free_addr};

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
        (verdict["kind"] == "withheld" && verdict["line"] == 1).then_some(verdict)
    })
    .await;
    assert_eq!((&verdict["notified"], &verdict["label"]), (&json!(false), &json!("SHADOW")));
    let shown = shadow.printed(&["explain", "Down"]).await;
    // The answer is Unknown if the alert's start falls before the history's.
    assert!(shown.contains("   team would have been notified after"), "{shown}");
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

#[tokio::test]
async fn a_shadow_records_template_errors() {
    let sink = Sink::start().await;
    let config =
        alertmanager_yml(&sink, "0s").replace("{url:", "{payload: {text: '{{ .Nope }}'}, url:");
    let shadow = TocsinBuilder::new(&config)
        .flag("--delivery.local=shadow")
        .flag("--cluster.listen-address=")
        .flag(format!("--cluster.peer={}", sink.address()))
        .start()
        .await;
    shadow.wait_for_log(&["WARN", "--cluster.peer has no effect"]).await;
    shadow.push(&firing("Down")).await.unwrap();
    let listed = eventually("the history has the error", || async {
        Some(shadow.printed(&["history"]).await).filter(|listed| listed.contains("Nope"))
    })
    .await;
    assert!(listed.contains("cannot be rendered: the template of payload.text failed"), "{listed}");
    assert!(listed.contains("1 withheld."), "{listed}");
    assert!(sink.received().is_empty());
}

#[tokio::test]
async fn a_shadows_silences_stay_out_of_its_cluster() {
    let sink = Sink::start().await;
    let gossip = [free_addr(), free_addr()];
    let peer = |own: usize| {
        TocsinBuilder::new(&alertmanager_yml(&sink, "0s"))
            .flag(format!("--cluster.listen-address={}", gossip[own]))
            .flag(format!("--cluster.peer={}", gossip[1 - own]))
            .flag("--cluster.pushpull-interval=200ms")
    };
    let silence = async |tocsin: &Tocsin, name: &str| {
        let url = format!("--alertmanager.url={}", tocsin.url(""));
        let mut add = Command::new(env!("CARGO_BIN_EXE_tocsin"));
        add.args(["silence", "add", name, "--comment=test", "--author=test", &url]);
        assert!(add.output().await.unwrap().status.success());
    };
    let real = peer(0).start().await;
    silence(&real, "Shared").await;
    let mut shadow = peer(1).flag("--delivery.local=shadow").start().await;
    silence(&shadow, "BeforeRestart").await;
    assert_eq!(shadow.stop().await, Some(0));
    shadow.start().await;
    silence(&shadow, "AfterRestart").await;

    let exchanges = async || {
        let name = "alertmanager_cluster_messages_received_total";
        real.metric(name, &["full_state"]).await.unwrap_or_default()
    };
    let before = exchanges().await;
    eventually("the peers have exchanged their states", || async {
        let has_copy = shadow.get("/api/v2/silences").await?.contains("Shared");
        (has_copy && exchanges().await > before + 15.0).then_some(())
    })
    .await;
    let silences = real.json("/api/v2/silences").await;
    assert_eq!(silences.as_array().map(Vec::len), Some(1), "{silences}");
}
