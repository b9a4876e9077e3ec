//! `POST /api/v2/alerts`: what is accepted, the exact error responses, and how alerts are completed
//! and relabeled.

use reqwest::Method;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::harness::{
    Alertmanager, Api, DEADLINE, Release, Sink, TocsinBuilder, ago, eventually, firing, numbers,
};

const JSON: &str = "Content-Type: application/json\r\n";

/// A raw request with `Connection: close`.
fn request(line: &str, headers: &str, body: &str) -> String {
    let length = body.len();
    format!(
        "{line} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {length}\r\n{headers}\r\n{body}"
    )
}

/// Requests with Alertmanager's response: status, content type and body. Errors for values of the
/// wrong type are left out, because their text depends on the Go version.
fn exchanges() -> Vec<(String, &'static str)> {
    let post = |body: &str| request("POST /api/v2/alerts", JSON, body);
    let with = |headers: &str| request("POST /api/v2/alerts", headers, "[]");
    let mixed = json!([
        { "labels": { "alertname": "Good", "from": "mixed" } },
        { "labels": { "alertname": "Late" }, "startsAt": "2026-01-02T00:00:00Z", "endsAt": "2026-01-01T00:00:00Z" },
        { "labels": {} },
        { "labels": { "empty": "" } },
        { "labels": { "": "nameless" } },
        { "labels": { "alertname": "Annotated" }, "annotations": { "": "nameless" } },
        { "labels": { "alertname": "Equal" }, "startsAt": "2026-01-01T00:00:00Z", "endsAt": "2026-01-01T00:00:00Z" },
    ])
    .to_string();
    vec![
        (post("[]"), "200 - "),
        (post(r#"[{"labels":{"alertname":"x"},"unknown":1}]"#), "200 - "),
        (with("Content-Type: Application/JSON; charset=utf-8\r\n"), "200 - "),
        (
            post(&mixed),
            "400 application/json \"start time must be before end time\\nat least one label pair required\\nat least one label pair required\\ninvalid label set: invalid name \\\"\\\"\\ninvalid annotations: invalid name \\\"\\\"\"\n",
        ),
        (with("Content-Type: application/json\r\nAccept: text/html\r\n"), "200 - "),
        (
            request(
                "POST /api/v2/alerts",
                "Content-Type: application/json\r\nAccept: text/html\r\n",
                "",
            ),
            r#"406 application/json {"code":406,"message":"unsupported media type requested, only [application/json] are available"}"#,
        ),
        (
            request("GET /api/v2/alerts", "Accept: text/html, application/json;q=0\r\n", ""),
            r#"406 application/json {"code":406,"message":"unsupported media type requested, only [application/json] are available"}"#,
        ),
        (
            post(r#"[{"labels":null}]"#),
            r#"422 application/json {"code":602,"message":"0.labels in body is required"}"#,
        ),
        (post("[] and more"), "200 - "),
        (post(""), r#"422 application/json {"code":602,"message":"alerts in body is required"}"#),
        (post("null"), "200 - "),
        (
            post("[{}]"),
            r#"422 application/json {"code":602,"message":"0.labels in body is required"}"#,
        ),
        (
            request("PUT /api/v2/alerts", JSON, "[]"),
            r#"405 application/json {"code":405,"message":"method PUT is not allowed, but [GET,POST] are"}"#,
        ),
        (
            request("POST /api/v2/alert", JSON, "[]"),
            r#"404 application/json {"code":404,"message":"path /api/v2/alert was not found"}"#,
        ),
    ]
}

/// Reduces a raw response to its status, content type and body.
fn summarize(response: &str) -> String {
    let (head, body) = response.split_once("\r\n\r\n").expect("a head");
    let status = head.split(' ').nth(1).expect("a status");
    let content_type = head
        .lines()
        .find_map(|line| {
            line.to_ascii_lowercase().strip_prefix("content-type: ").map(str::to_owned)
        })
        .unwrap_or_else(|| "-".to_owned());
    // Go lists the methods in map order, which is random.
    let body = body.replace("[POST,GET]", "[GET,POST]");
    format!("{status} {content_type} {body}")
}

async fn assert_responses(who: &str, api: &Api) {
    for (request, expected) in exchanges() {
        assert_eq!(summarize(&api.raw_request(&request).await), expected, "{who} to\n{request}");
    }
    let good: Vec<_> = api.firing("from").await;
    assert_eq!(good, ["mixed"], "{who}: the valid alert of a mixed request is kept");
}

#[tokio::test]
async fn responses_match_alertmanager() {
    let tocsin = TocsinBuilder::forwarding_to(&[]).start().await;
    assert_responses("tocsin", &tocsin).await;
    assert_eq!(tocsin.metric("tocsin_alerts_invalid_total", &[]).await, Some(7.0));
    tocsin.assert_balance().await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_real_alertmanager_gives_the_expected_responses() {
    let peer =
        Alertmanager::start(Release::Newest, "route: { receiver: x }\nreceivers: [{ name: x }]\n")
            .await;
    assert_responses("Alertmanager", &Api::new(peer.port())).await;
}

#[tokio::test]
async fn the_removed_v1_api_points_to_v2() {
    let tocsin = TocsinBuilder::forwarding_to(&[]).start().await;
    let response = tocsin.raw_request(&request("GET /api/v1/alerts", "", "")).await;
    let (status, body) =
        (response.split(' ').nth(1), response.split("\r\n\r\n").nth(1).expect("a body"));
    assert_eq!(status, Some("410"));
    let body: Value = serde_json::from_str(body).expect("JSON");
    assert_eq!(body["status"], "deprecated");
    assert!(body["error"].as_str().is_some_and(|text| text.contains("/api/v2/alerts")));
}

#[tokio::test]
async fn an_oversized_body_is_rejected_before_it_is_read() {
    let tocsin = TocsinBuilder::forwarding_to(&[]).flag("--web.max-body-size=1000").start().await;
    let announced = format!(
        "POST /api/v2/alerts HTTP/1.1\r\nHost: x\r\nConnection: close\r\n{JSON}Content-Length: 1000000000\r\n\r\n["
    );
    let chunk = format!("{:x}\r\n{}\r\n0\r\n\r\n", 1001, " ".repeat(1001));
    let chunked = format!(
        "POST /api/v2/alerts HTTP/1.1\r\nHost: x\r\nConnection: close\r\n{JSON}Transfer-Encoding: chunked\r\n\r\n{chunk}"
    );
    for request in [announced, chunked] {
        let response = tocsin.raw_request(&request).await;
        assert_eq!(
            summarize(&response),
            "413 application/json \"the request body is larger than 1000 bytes\"\n"
        );
    }
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
}

/// Opens a connection, sends `bytes`, and leaves it open.
async fn stalled_connection(api: &Api, bytes: &str) -> TcpStream {
    let mut connection = TcpStream::connect(api.address()).await.expect("a connection");
    connection.write_all(bytes.as_bytes()).await.expect("a partial request");
    connection
}

#[tokio::test]
async fn slow_and_broken_clients_do_not_affect_others() {
    let tocsin = TocsinBuilder::forwarding_to(&[]).flag("--web.read-timeout=1s").start().await;
    let half = format!(
        "POST /api/v2/alerts HTTP/1.1\r\nHost: x\r\n{JSON}Content-Length: 500\r\n\r\n[{{\"labels\":"
    );
    let mut waiting = Vec::new();
    for number in 0..100 {
        let bytes = if number % 2 == 0 { half.as_str() } else { "POST /api/v2/al" };
        waiting.push(stalled_connection(&tocsin, bytes).await);
    }
    for number in 0..20 {
        assert_eq!(tocsin.push(&firing(number..number + 1)).await, Ok(200));
        drop(stalled_connection(&tocsin, &half).await);
    }
    for mut connection in waiting.into_iter().step_by(2) {
        let mut response = vec![0; 12];
        let read = tokio::time::timeout(DEADLINE, connection.read_exact(&mut response)).await;
        read.expect("a response in time").expect("a response");
        assert_eq!(response, b"HTTP/1.1 408");
    }
    assert_eq!(tocsin.firing("n").await, numbers(0..20), "partial requests are not accepted");
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn missing_times_get_defaults_and_given_times_are_kept() {
    let sink = Sink::start().await;
    let tocsin = TocsinBuilder::forwarding_to(&[sink.address().to_string()]).start().await;
    let (began, ended) = (ago(100), ago(1));
    let alerts = json!([
        { "labels": { "n": "0" } },
        { "labels": { "n": "1" }, "startsAt": began },
        { "labels": { "n": "2" }, "endsAt": "2100-01-01T00:00:00Z" },
        { "labels": { "n": "3" }, "startsAt": began, "endsAt": ended },
        { "labels": { "n": "4", "empty": "" }, "annotations": { "a": "<&>", "b": "" }, "startsAt": began,
          "endsAt": "2100-01-01T02:00:00.123456789+02:00", "generatorURL": "http://x/graph?a=1&b=2" },
    ]);
    // An event that has to wait for discovery is late, and loses its start.
    assert_eq!(tocsin.push(&json!([{ "labels": { "n": "first" } }])).await, Ok(200));
    sink.wait_for(1).await;

    let before = ago(1);
    assert_eq!(tocsin.push(&alerts).await, Ok(200));
    let accepted = sink.wait_for(6).await;
    let alert = |number: &str| {
        accepted.iter().find(|alert| alert["labels"]["n"] == *number).expect("the alert")
    };
    assert_eq!(alert("0").get("startsAt"), None);
    let stored = tocsin.json("/api/v2/alerts?filter=n=0").await;
    assert!(stored[0]["startsAt"].as_str() >= Some(before.as_str()), "{stored}");
    // Alertmanager treats Go's zero time as missing, and applies its `resolve_timeout`.
    let missing = json!("0001-01-01T00:00:00.000Z");
    assert_eq!(alert("0")["endsAt"], missing);
    assert_eq!((&alert("1")["startsAt"], &alert("1")["endsAt"]), (&json!(began), &missing));
    assert_eq!(alert("2")["endsAt"], "2100-01-01T00:00:00.000Z");
    // An event's resolve is dated back.
    assert_eq!(alert("3")["startsAt"], began);
    assert!((&*began..&*ended).contains(&alert("3")["endsAt"].as_str().expect("an end")));
    assert_eq!(alert("4")["labels"], json!({ "n": "4" }));
    assert_eq!(alert("4")["annotations"]["a"], "<&>");
    assert_eq!(alert("4")["generatorURL"], "http://x/graph?a=1&b=2");
    assert!(
        alert("4")["endsAt"].as_str().is_some_and(|text| text.starts_with("2100-01-01T0")),
        "{:?}",
        alert("4")
    );
    tocsin.assert_balance().await;
}

const RELABELLING: &str = r"
global:
  external_labels:
    cluster: $CLUSTER
    zone: ${ZONE}-$$x
    unset: $NOT_SET
    severity: default
alerting:
  alert_relabel_configs:
    - { source_labels: [severity], regex: none, action: drop }
    - { regex: replica, action: labeldrop }
    - { source_labels: [cluster, alertname], separator: /, target_label: path }
    - { source_labels: [alertname], regex: Watchdog, action: drop }
  alertmanagers:
    - file_sd_configs:
        - files: [alertmanagers.json]
";

fn relabelling(sink: &Sink) -> TocsinBuilder {
    let targets = json!([{ "targets": [sink.address().to_string()] }]).to_string();
    TocsinBuilder::new(RELABELLING)
        .file("alertmanagers.json", targets)
        .environment("CLUSTER", "eu-1")
        .environment("ZONE", "a")
}

#[tokio::test]
async fn external_labels_and_relabelling_are_applied_and_drops_are_shown() {
    let sink = Sink::start().await;
    let tocsin = relabelling(&sink).start().await;
    let alerts = json!([
        { "labels": { "alertname": "A", "replica": "1" } },
        { "labels": { "alertname": "B", "severity": "page", "cluster": "own" } },
        { "labels": { "alertname": "C", "severity": "none" } },
        { "labels": { "alertname": "Watchdog", "replica": "2" } },
    ]);
    for _again in 0..2 {
        assert_eq!(tocsin.push(&alerts).await, Ok(200));
    }
    sink.wait_for(2).await;
    let mut labels: Vec<_> =
        sink.accepted().iter().map(|alert| alert["labels"].to_string()).collect();
    labels.sort();
    labels.dedup();
    assert_eq!(
        labels,
        [
            r#"{"alertname":"A","cluster":"eu-1","path":"eu-1/A","severity":"default","zone":"a-$x"}"#,
            r#"{"alertname":"B","cluster":"own","path":"own/B","severity":"page","zone":"a-$x"}"#,
        ]
    );
    let queues = tocsin.json("/api/v1/queues").await;
    let drops: Vec<_> = queues["data"]["relabelDrops"].as_array().expect("drops").iter().collect();
    let received: Vec<_> =
        drops.iter().map(|drop| (&drop["rule"], &drop["count"], &drop["labels"])).collect();
    assert_eq!(
        received,
        [
            (
                &json!(0),
                &json!(2),
                &json!(r#"{alertname="C", cluster="eu-1", severity="none", zone="a-$x"}"#)
            ),
            (
                &json!(3),
                &json!(2),
                &json!(
                    r#"{alertname="Watchdog", cluster="eu-1", path="eu-1/Watchdog", severity="default", zone="a-$x"}"#
                )
            ),
        ]
    );
    let explanation = tocsin.json("/api/v1/explain?filter=alertname=%22C%22").await;
    let explanation = explanation["error"].as_str().expect("an error message");
    assert!(
        explanation
            .starts_with("prometheus.yml:10: alert_relabel_configs[0] dropped {alertname=\"C\""),
        "{explanation}"
    );
    let dropped = "tocsin_alerts_relabel_dropped_total";
    assert_eq!(tocsin.metric(dropped, &["rule=\"0\""]).await, Some(2.0));
    assert_eq!(tocsin.metric(dropped, &["rule=\"3\""]).await, Some(2.0));
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn relabeling_can_be_disabled() {
    let sink = Sink::start().await;
    let tocsin = relabelling(&sink).flag("--no-alerts.relabel").start().await;
    let labels = json!({ "alertname": "Watchdog", "replica": "1", "severity": "none" });
    assert_eq!(tocsin.push(&json!([{ "labels": labels }])).await, Ok(200));
    assert_eq!(sink.wait_for(1).await[0]["labels"], labels);
}

#[tokio::test]
async fn a_request_that_loops_back_is_rejected() {
    let sink = Sink::start().await;
    let tocsin = TocsinBuilder::forwarding_to(&[sink.address().to_string()]).start().await;
    let push = |path: String, number: usize| {
        let request = tocsin.request(Method::POST, "/api/v2/alerts").header("Tocsin-Path", path);
        let request = request.json(&firing(number..number + 1));
        async move { request.send().await.expect("a response") }
    };
    let response = push("somebody-else".to_owned(), 0).await;
    assert_eq!(response.status(), 200);
    let id = response.headers()["tocsin-id"].to_str().expect("an id").to_owned();
    sink.wait_for(1).await;
    assert_eq!(sink.received()[0].headers["tocsin-path"], format!("somebody-else,{id}"));

    let looped = "tocsin_requests_looped_total";
    assert_eq!(tocsin.metric(looped, &[]).await, Some(0.0));
    assert_eq!(push(format!("somebody-else, {id}"), 1).await.status(), 508);
    assert_eq!(tocsin.metric(looped, &[]).await, Some(1.0));
    assert_eq!(tocsin.firing("n").await, ["0"]);
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn a_full_store_rejects_only_new_alerts() {
    let tocsin = TocsinBuilder::forwarding_to(&[]).flag("--alerts.max=10").start().await;
    assert_eq!(tocsin.push(&firing(0..10)).await, Ok(200));
    let request = tocsin.request(Method::POST, "/api/v2/alerts").json(&firing(5..13));
    let response = request.send().await.expect("a response");
    assert_eq!(response.status(), 503);
    assert_eq!(response.headers()["retry-after"], "60");
    assert_eq!(
        response.text().await.expect("a body"),
        "\"the alert store is full: 3 new alerts were rejected\"\n"
    );
    assert_eq!(tocsin.push(&firing(0..10)).await, Ok(200), "known alerts can be resent");
    assert_eq!(tocsin.firing("n").await, numbers(0..10));
    eventually("the rejections are counted", || async {
        let rejected = tocsin.metric("tocsin_alerts_refused_total", &[]).await?;
        (rejected == 3.0).then_some(())
    })
    .await;
    tocsin.assert_balance().await;
}
