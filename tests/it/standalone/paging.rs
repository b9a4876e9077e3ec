//! A page that is due is sent, and nothing else is: real processes with short timers.
//!
//! Escalation rules arrive by a reload wherever a slow machine could otherwise let them fire early.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use crate::harness::{
    Alertmanager, Api, Release, Reply, Sink, Tocsin, TocsinBuilder, ago, eventually,
    eventually_within, free_addr,
};

const TO_SMS: &str = "{from: [oncall], to: sms, when: undelivered, after: 1s}";
const TO_LEAD: &str = "{from: [oncall], to: lead, when: unacknowledged, after: 1s}";
/// A validity, in seconds, that outlasts every test.
const HOUR: i64 = 3600;

fn alertmanager_yml(sink: &Sink) -> String {
    let receivers = ["oncall", "sms", "lead", "marker"].map(|name| {
        format!(
            "- {{name: {name}, webhook_configs: [{{url: 'http://{}/{name}'}}]}}",
            sink.address()
        )
    });
    format!(
        "route:
  receiver: oncall
  group_by: [alertname]
  group_wait: 0s
  group_interval: 1s
  routes:
  - {{matchers: [marker=yes], receiver: marker, group_interval: 1500ms, repeat_interval: 1s}}
receivers:
{}
",
        receivers.join("\n")
    )
}

fn tocsin_yml(rules: &[&str]) -> String {
    format!("escalations: [{}]\n", rules.join(", "))
}

fn builder(alertmanager_yml: &str, rules: &[&str]) -> TocsinBuilder {
    TocsinBuilder::new(alertmanager_yml)
        .file("tocsin.yml", tocsin_yml(rules))
        .flag("--config.file=tocsin.yml")
}

async fn set_rules(tocsin: &Tocsin, rules: &[&str]) {
    tocsin.set_file("tocsin.yml", &tocsin_yml(rules));
    assert_eq!(tocsin.reload().await.0, 200);
}

fn now() -> String {
    jiff::Timestamp::now().to_string()
}

/// Pushes the alert `Down` of a node. Without `ends_at`, it lasts for `resolve_timeout`.
async fn push(to: &Api, node: &str, starts_at: &str, ends_at: Option<String>) {
    let mut alert =
        json!({ "labels": { "alertname": "Down", "node": node }, "startsAt": starts_at });
    if let Some(ends_at) = ends_at {
        alert["endsAt"] = json!(ends_at);
    }
    assert_eq!(to.push(&json!([alert])).await, Ok(200));
}

/// The notifications that a receiver has accepted, such as `+a -b`: `a` fires and `b` has resolved.
fn messages(sink: &Sink, receiver: &str) -> Vec<String> {
    let word = |alert: &Value| {
        let sign = if alert["status"] == "firing" { '+' } else { '-' };
        format!("{sign}{}", alert["labels"]["node"].as_str().expect("a node"))
    };
    let message = |body: &Value| {
        let mut words = Vec::from_iter(body["alerts"].as_array().expect("alerts").iter().map(word));
        words.sort();
        words.join(" ")
    };
    let requests = sink.received().into_iter();
    let own = requests.filter(|request| request.accepted && request.path == format!("/{receiver}"));
    own.map(|request| message(&request.body)).collect()
}

/// Waits for as many notifications as `expected` has, and compares them.
async fn expect(sink: &Sink, receiver: &str, expected: &[&str]) {
    let what = format!("{receiver} gets {expected:?}");
    let got = eventually(&what, || async {
        Some(messages(sink, receiver)).filter(|got| got.len() >= expected.len())
    });
    assert_eq!(got.await, expected, "{receiver}");
}

/// Waits until a new marker alert has been notified and repeated. Every other group flushes in
/// between.
async fn let_groups_flush(at: &Api, sink: &Sink) {
    static MARKERS: AtomicUsize = AtomicUsize::new(0);
    let name = format!("Marker{}", MARKERS.fetch_add(1, Ordering::Relaxed));
    let marker = json!([{ "labels": { "alertname": name, "marker": "yes" } }]);
    assert_eq!(at.push(&marker).await, Ok(200));
    eventually("the marker is repeated", || async {
        sink.bodies().into_iter().filter(|body| body["groupLabels"]["alertname"] == name).nth(1)
    })
    .await;
}

async fn succeed(tocsin: &Tocsin, arguments: &[&str]) {
    let output = tocsin.command(arguments).await;
    assert!(output.status.success(), "{output:?}");
}

async fn assert_a_firing_after_a_silenced_resolve_is_paged(send_resolved: bool) {
    let sink = Sink::start().await;
    let config = alertmanager_yml(&sink)
        .replace("/oncall'", &format!("/oncall', send_resolved: {send_resolved}"));
    let tocsin = builder(&config, &[]).start().await;
    let first = ago(60);
    push(&tocsin, "a", &first, None).await;
    expect(&sink, "oncall", &["+a"]).await;

    let silence = json!({
        "matchers": [{ "name": "node", "value": "a", "isRegex": false }],
        "startsAt": ago(0), "endsAt": ago(-HOUR), "createdBy": "ops", "comment": "maintenance",
    });
    let created = tocsin.request(Method::POST, "/api/v2/silences").json(&silence).send().await;
    let created: Value = created.expect("a response").json().await.expect("JSON");
    push(&tocsin, "a", &first, Some(now())).await;
    let_groups_flush(&tocsin, &sink).await;
    let path = format!("/api/v2/silence/{}", created["silenceID"].as_str().expect("an ID"));
    let expired = tocsin.request(Method::DELETE, &path).send().await;
    assert_eq!(expired.expect("a response").status(), 200);

    push(&tocsin, "a", &now(), None).await;
    let expected: &[&str] = if send_resolved { &["+a", "-a", "+a"] } else { &["+a", "+a"] };
    expect(&sink, "oncall", expected).await;
}

#[tokio::test]
async fn a_firing_after_a_silenced_resolve_is_paged() {
    tokio::join!(
        assert_a_firing_after_a_silenced_resolve_is_paged(true),
        assert_a_firing_after_a_silenced_resolve_is_paged(false)
    );
}

#[tokio::test]
async fn a_firing_after_a_rejected_resolve_escalates() {
    let sink = Sink::start().await;
    let tocsin = builder(&alertmanager_yml(&sink), &[]).start().await;
    let first = ago(60);
    push(&tocsin, "a", &first, None).await;
    expect(&sink, "oncall", &["+a"]).await;
    sink.set_reply_at("/oncall", Reply::Status(401));
    push(&tocsin, "a", &first, Some(now())).await;
    sink.wait_for_body(|body| body["status"] == "resolved").await;
    set_rules(&tocsin, &[TO_SMS, TO_LEAD]).await;

    push(&tocsin, "a", &now(), None).await;
    expect(&sink, "sms", &["+a"]).await;
    expect(&sink, "lead", &["+a"]).await;
    expect(&sink, "oncall", &["+a"]).await;
}

#[tokio::test]
async fn an_acknowledgement_outlasts_a_reboot() {
    let sink = Sink::start().await;
    let mut tocsin = builder(&alertmanager_yml(&sink), &[]).start().await;
    let first = ago(60);
    push(&tocsin, "a", &first, None).await;
    expect(&sink, "oncall", &["+a"]).await;
    succeed(&tocsin, &["ack", "Down"]).await;
    set_rules(&tocsin, &[TO_SMS, TO_LEAD]).await;
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;

    // The last push expires while the host is down.
    push(&tocsin, "a", &first, Some(ago(-5))).await;
    tocsin.kill().await;
    tokio::time::sleep(Duration::from_secs(5)).await;
    tocsin.start().await;
    push(&tocsin, "a", &now(), None).await;
    // A clock would start at the first flush, and run out by the next.
    let_groups_flush(&tocsin, &sink).await;
    let_groups_flush(&tocsin, &sink).await;
    let sent = ["oncall", "sms", "lead"].map(|receiver| messages(&sink, receiver));
    assert_eq!(sent, [&["+a"][..], &[], &[]]);
    assert_eq!(tocsin.json("/api/v1/groups").await["counts"]["acknowledged"], 1);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_cluster_pages_once_more_after_unacknowledge() {
    let sink = Sink::start().await;
    let gossip = [free_addr(), free_addr(), free_addr()];
    let mut peers = Vec::new();
    for (index, address) in gossip.iter().enumerate() {
        let peer = builder(&alertmanager_yml(&sink), &[TO_LEAD])
            .flag(format!("--cluster.listen-address={address}"))
            .flag(format!("--cluster.peer={}", gossip[0]))
            .flag(format!("--cluster.peer-name=peer-{index}"))
            .flag("--cluster.gossip-interval=50ms")
            .flag("--cluster.peer-timeout=2s");
        peers.push(peer.start().await);
    }
    for peer in &peers {
        peer.wait_for_metric("alertmanager_cluster_members", 3.0).await;
    }
    let starts_at = ago(60);
    for peer in &peers {
        push(peer, "a", &starts_at, None).await;
    }
    expect(&sink, "lead", &["+a"]).await;

    succeed(&peers[1], &["ack", "Down"]).await;
    let undo_time = tokio::time::sleep(Duration::from_secs(30));
    for peer in &peers {
        eventually("the peer has the acknowledgement", || async {
            (peer.json("/api/v1/groups").await["counts"]["acknowledged"] == 1).then_some(())
        })
        .await;
    }
    let_groups_flush(&peers[0], &sink).await;
    expect(&sink, "oncall", &["+a"]).await;

    undo_time.await;
    succeed(&peers[2], &["unack", "Down"]).await;
    expect(&sink, "oncall", &["+a", "+a"]).await;
    expect(&sink, "lead", &["+a", "+a"]).await;
    // The last peer waits longest for its turn.
    let_groups_flush(&peers[2], &sink).await;
    assert_eq!(["oncall", "lead"].map(|receiver| messages(&sink, receiver)), [["+a", "+a"]; 2]);
}

#[tokio::test]
async fn an_old_alert_waits_for_its_inhibitor_after_the_first_startup() {
    let sink = Sink::start().await;
    let config = alertmanager_yml(&sink)
        .replace("  routes:\n", "  routes:\n  - {matchers: [node=guest], group_wait: 1h}\n")
        + "inhibit_rules: [{source_matchers: [node=host], target_matchers: [node=guest]}]\n";
    let tocsin = builder(&config, &[]).start().await;
    push(&tocsin, "guest", &ago(2 * HOUR), None).await;
    let_groups_flush(&tocsin, &sink).await;
    push(&tocsin, "host", &ago(2 * HOUR), None).await;
    expect(&sink, "oncall", &["+host"]).await;
    assert_eq!(tocsin.json("/api/v1/groups").await["counts"]["inhibited"], 1);
}

/// The Alertmanager notifies `a` and `b`, and then the resolve of `b`. Returns their start and the
/// end of `b`.
async fn notify_before_the_cutover(alertmanager: &Alertmanager, sink: &Sink) -> [String; 2] {
    let (api, starts_at) = (Api::new(alertmanager.port()), ago(60));
    for (node, message) in [("a", "+a"), ("b", "+a +b")] {
        push(&api, node, &starts_at, None).await;
        let is_last = || messages(sink, "oncall").last().is_some_and(|last| last == message);
        eventually(message, || async { is_last().then_some(()) }).await;
    }
    let ends_at = now();
    push(&api, "b", &starts_at, Some(ends_at.clone())).await;
    expect(sink, "oncall", &["+a", "+a +b", "+a -b"]).await;
    // The Alertmanager writes its notification log after the webhook has responded.
    let_groups_flush(&api, sink).await;
    [starts_at, ends_at]
}

/// Prometheus resends the resolve of `b` well before it resends `a`.
async fn assert_a_quiet_cutover(tocsin: &Tocsin, sink: &Sink, [starts_at, ends_at]: [String; 2]) {
    push(tocsin, "b", &starts_at, Some(ends_at)).await;
    let_groups_flush(tocsin, sink).await;
    push(tocsin, "a", &starts_at, None).await;
    let_groups_flush(tocsin, sink).await;
    let after = messages(sink, "oncall").split_off(3);
    assert!(after.iter().all(|message| message == "+a -b"), "{after:?}");

    push(tocsin, "a", &starts_at, Some(now())).await;
    sink.wait_for_body(|body| body["status"] == "resolved").await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_cutover_from_alertmanager_resolves_no_group_that_still_fires() {
    let sink = Sink::start().await;
    let config = alertmanager_yml(&sink);
    let mut alertmanager = Alertmanager::start(Release::Newest, &config).await;
    let times = notify_before_the_cutover(&alertmanager, &sink).await;
    alertmanager.stop().await;

    let builder = builder(&config, &[]);
    std::fs::rename(alertmanager.directory().join("data"), builder.directory().join("data"))
        .expect("the Alertmanager's data");
    assert_a_quiet_cutover(&builder.start().await, &sink, times).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_new_peer_of_an_alertmanager_resolves_no_group_that_still_fires() {
    let (sink, gossip) = (Sink::start().await, free_addr());
    let config = alertmanager_yml(&sink);
    let flags = |address| {
        let own = format!("--cluster.listen-address={address}");
        let timers =
            ["gossip-interval=50ms", "peer-timeout=1s"].map(|flag| format!("--cluster.{flag}"));
        timers.into_iter().chain([own]).collect::<Vec<_>>()
    };
    let alertmanager = Alertmanager::start_with(Release::Newest, &config, &flags(gossip)).await;
    let times = notify_before_the_cutover(&alertmanager, &sink).await;

    let peer = builder(&config, &[]).flag(format!("--cluster.peer={gossip}"));
    let tocsin = flags(free_addr()).into_iter().fold(peer, TocsinBuilder::flag).start().await;
    tocsin.wait_for_metric("alertmanager_cluster_members", 2.0).await;
    assert_a_quiet_cutover(&tocsin, &sink, times).await;
}

#[tokio::test]
#[ignore = "long"]
async fn long_a_hung_request_is_retried_after_a_minute() {
    let sink = Sink::start().await;
    sink.set_reply(Reply::Never);
    let config = alertmanager_yml(&sink).replace("group_interval: 1s", "group_interval: 1h");
    let tocsin = builder(&config, &[]).start().await;
    push(&tocsin, "a", &now(), Some(ago(-HOUR))).await;
    sink.wait_for_body(|_| true).await;
    sink.set_reply(Reply::Ok);

    let retry = eventually_within(Duration::from_mins(2), "a second request", || async {
        sink.received().into_iter().nth(1)
    });
    let waited = retry.await.at - sink.received()[0].at;
    assert!(waited > Duration::from_secs(50), "{waited:?}");
    expect(&sink, "oncall", &["+a"]).await;
}
