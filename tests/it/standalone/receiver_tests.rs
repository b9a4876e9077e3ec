//! `receiver_tests`, and when each integration last delivered.

use serde_json::{Value, json};

use crate::harness::{Reply, Sink, Tocsin, TocsinBuilder, eventually};

const FAILING: &str = "tocsin_receiver_failing";
const DELIVERED: &str = "tocsin_receiver_last_delivered_timestamp_seconds";

/// Each receiver posts to the path of its name. Only `oncall` has a route.
fn alertmanager_yml(sink: &Sink) -> String {
    let receivers = ["oncall", "backup", "marker"].map(|name| {
        format!("{{name: {name}, webhook_configs: [{{url: 'http://{}/{name}'}}]}}", sink.address())
    });
    format!(
        "route: {{receiver: oncall, group_wait: 0s}}\nreceivers: [{}]\n\
         time_intervals: [{{name: past, time_intervals: [{{years: ['2001']}}]}}]\n",
        receivers.join(", ")
    )
}

fn with_tests(builder: TocsinBuilder, entries: &str) -> TocsinBuilder {
    builder
        .file("tocsin.yml", format!("receiver_tests: [{entries}]"))
        .flag("--config.file=tocsin.yml")
}

fn bodies(sink: &Sink, path: &str) -> Vec<Value> {
    let received = sink.received().into_iter().filter(|request| request.path == path);
    received.map(|request| request.body).collect()
}

fn firing_count(sink: &Sink, path: &str) -> usize {
    bodies(sink, path).iter().filter(|body| body["status"] == "firing").count()
}

async fn readiness(tocsin: &Tocsin) -> String {
    tocsin.get("/-/ready?verbose").await.expect("a response")
}

async fn wait_for_readiness(tocsin: &Tocsin, text: &str) {
    eventually(text, || async { readiness(tocsin).await.contains(text).then_some(()) }).await;
}

async fn wait_for_history(tocsin: &Tocsin, text: &str) -> String {
    let listed =
        || async { Some(tocsin.printed(&["history"]).await).filter(|all| all.contains(text)) };
    eventually(text, listed).await
}

/// Waits for a whole test of `marker`, so that any test that was due before it has been sent.
async fn wait_for_marker(sink: &Sink) {
    let wanted = bodies(sink, "/marker").len() + 3;
    eventually("a test of marker", || async {
        (bodies(sink, "/marker").len() >= wanted).then_some(())
    })
    .await;
}

#[tokio::test]
async fn an_idle_backup_reports_a_dead_receiver_until_a_test_succeeds() {
    let (alertmanager, sink) = (Sink::start().await, Sink::start().await);
    sink.set_reply_at("/oncall", Reply::Status(404));
    let builder = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()])
        .file("alertmanager.yml", alertmanager_yml(&sink))
        .flag("--config.file=alertmanager.yml")
        .flag("--delivery.local=fallback");
    let mut tocsin = with_tests(builder, "{receiver: oncall, every: 1w}").start().await;
    wait_for_readiness(&tocsin, "oncall has been failing since").await;
    let failed = wait_for_history(&tocsin, "receiver test").await;
    for part in ["oncall/webhook[0]", "TocsinTestNotification", "status code 404"] {
        assert!(failed.contains(part), "{part}: {failed}");
    }

    tocsin.stop().await;
    tocsin.start().await;
    let ready = readiness(&tocsin).await;
    for part in ["fallback: idle", "status code 404", "oncall/webhook[0] never"] {
        assert!(ready.contains(part), "{part}: {ready}");
    }
    let gauge = async |name| eventually(name, || tocsin.metric(name, &["oncall"])).await;
    assert_eq!((gauge(FAILING).await, gauge(DELIVERED).await), (1.0, 0.0));

    sink.set_reply_at("/oncall", Reply::Ok);
    assert_eq!(tocsin.reload().await.0, 200);
    wait_for_readiness(&tocsin, "receivers: none is failing").await;
    tocsin.wait_for_metric(FAILING, 0.0).await;
    assert!(gauge(DELIVERED).await > 0.0);
    assert_eq!(alertmanager.accepted(), [Value::Null; 0]);
}

#[tokio::test]
async fn a_restart_sends_no_extra_test() {
    let sink = Sink::start().await;
    let entries = "{receiver: backup, every: 1w}, {receiver: marker, every: 1s}, \
                   {receiver: oncall, every: 1s, active_time_intervals: [past]}";
    let mut tocsin =
        with_tests(TocsinBuilder::new(&alertmanager_yml(&sink)), entries).start().await;
    let state = tocsin.directory().join("data/receivers.json");
    let is_sent = || async { (firing_count(&sink, "/backup") > 0 && state.exists()).then_some(()) };
    eventually("a test", is_sent).await;
    tocsin.kill().await;
    tocsin.start().await;
    wait_for_marker(&sink).await;
    tocsin.stop().await;
    tocsin.start().await;
    wait_for_marker(&sink).await;
    assert_eq!([firing_count(&sink, "/backup"), firing_count(&sink, "/oncall")], [1, 0]);
}

#[tokio::test]
async fn a_test_is_resolved_and_is_no_alert() {
    let sink = Sink::start().await;
    let entry = "{receiver: backup, every: 1s, labels: {severity: critical}}";
    let tocsin = with_tests(TocsinBuilder::new(&alertmanager_yml(&sink)), entry).start().await;
    tocsin.push(&json!([{ "labels": { "alertname": "Down" } }])).await.unwrap();
    sink.wait_for_body(|body| body["status"] == "resolved").await;
    let sent = bodies(&sink, "/backup");
    assert_eq!([&sent[0]["status"], &sent[1]["status"]], ["firing", "resolved"]);
    assert_eq!(sent[0]["groupKey"], sent[1]["groupKey"]);
    assert_eq!(sent[1]["commonLabels"]["severity"], "critical");

    wait_for_readiness(&tocsin, "oncall/webhook[0] at").await;
    wait_for_history(&tocsin, "Down").await;
    wait_for_history(&tocsin, "receiver test").await;
    tocsin.assert_replayed().await;
    let explained = tocsin.printed(&["explain", "TocsinTestNotification"]).await;
    assert!(explained.contains("UNKNOWN") && !explained.contains("backup"), "{explained}");
}

#[tokio::test]
async fn the_last_delivery_survives_a_restart() {
    let sink = Sink::start().await;
    let mut tocsin = TocsinBuilder::new(&alertmanager_yml(&sink)).start().await;
    tocsin.push(&json!([{ "labels": { "alertname": "Down" } }])).await.unwrap();
    wait_for_readiness(&tocsin, "oncall/webhook[0] at").await;
    let last = async |tocsin: &Tocsin| {
        tocsin.json("/api/v1/queues").await["data"]["receivers"][0]["lastDelivered"].clone()
    };
    let before = last(&tocsin).await;
    assert!(before[0]["integration"] == "webhook[0]" && before[0]["at"].is_string(), "{before}");
    tocsin.stop().await;
    tocsin.start().await;
    assert_eq!(last(&tocsin).await, before);
}

#[tokio::test]
async fn a_shadow_sends_no_test() {
    let sink = Sink::start().await;
    let builder = TocsinBuilder::new(&alertmanager_yml(&sink).replace("0s", "2s"));
    let builder = with_tests(builder, "{receiver: backup, every: 1s}");
    let tocsin = builder.flag("--delivery.local=shadow").start().await;
    tocsin.push(&json!([{ "labels": { "alertname": "Down" } }])).await.unwrap();
    tocsin.wait_for_metric("tocsin_notifications_withheld_total", 1.0).await;
    assert_eq!(sink.count(), 0);
}

#[tokio::test]
async fn a_receiver_is_tested_again_when_its_settings_change() {
    let sink = Sink::start().await;
    let config = |keys: &str| {
        alertmanager_yml(&sink)
            .replace("/backup'", &format!("/backup', send_resolved: false, {keys}"))
    };
    let entries = "{receiver: backup, every: 1w}, {receiver: marker, every: 1s}";
    let mut tocsin = with_tests(TocsinBuilder::new(&config("")), entries).start().await;
    wait_for_marker(&sink).await;
    for (keys, restarts, tests) in [
        ("headers: {X-Key: a}", false, 2),
        ("\n  headers: {X-Key: a}", true, 2),
        ("headers: {X-Key: b}", true, 3),
    ] {
        if restarts {
            tocsin.stop().await;
            tocsin.set_config(&config(keys));
            tocsin.start().await;
        } else {
            tocsin.set_config(&config(keys));
            assert_eq!(tocsin.reload().await.0, 200);
        }
        wait_for_marker(&sink).await;
        assert_eq!(firing_count(&sink, "/backup"), tests, "{keys}");
    }
}
