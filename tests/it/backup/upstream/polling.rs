//! Reading silences from Alertmanagers that hang, or whose proxy rejects GET.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::json;

use super::{backup, only_silence, push, silence};
use crate::harness::{
    MockResponse, MockServer, RecordedRequest, Reply, Sink, TocsinBuilder, ago, eventually, ok,
};

const SILENCE_ID: &str = "0b9f2a64-5c1e-4d37-9a58-7e3c6f1d2b40";

/// An Alertmanager that has one silence, which mutes the alert `Down`.
fn alertmanager(request: &RecordedRequest) -> MockResponse {
    let mut silence = silence(3600);
    (silence["id"], silence["updatedAt"]) = (json!(SILENCE_ID), json!(ago(0)));
    silence["status"] = json!({ "state": "active" });
    let alert = json!({
        "labels": { "alertname": "Down", "job": "shop" }, "annotations": {}, "fingerprint": "0", "receivers": [],
        "startsAt": ago(0), "updatedAt": ago(0), "endsAt": ago(-3600),
        "status": { "state": "suppressed", "silencedBy": [SILENCE_ID], "inhibitedBy": [], "mutedBy": [] },
    });
    match (request.method.as_str(), request.uri.path()) {
        ("GET", "/api/v2/silences") => ok(json!([silence]).to_string()),
        ("GET", "/api/v2/alerts") => ok(json!([alert]).to_string()),
        ("GET", path) if path.ends_with(SILENCE_ID) => ok(silence.to_string()),
        _ => ok(""),
    }
}

#[tokio::test]
async fn the_log_and_readiness_warn_while_silences_cannot_be_read() {
    let allows_get = Arc::new(AtomicBool::new(false));
    let is_allowed = Arc::clone(&allows_get);
    let proxy = MockServer::start(move |request| {
        if request.method == "POST" || is_allowed.load(Ordering::Relaxed) {
            alertmanager(request)
        } else {
            (405, Vec::new(), String::new())
        }
    })
    .await;
    let hook = Sink::start().await;
    let tocsin = backup(&[proxy.address()], "10s", &hook).start().await;
    tocsin.wait_for_log(&["WARN", "Cannot read the Alertmanager's silences", "405"]).await;
    let warning =
        format!("silences: cannot be read from http://{}/api/v2/alerts (405", proxy.address());
    let readiness = tocsin.get("/-/ready?verbose").await.expect("tocsin is ready");
    assert!(readiness.contains(&warning), "{readiness}");

    allows_get.store(true, Ordering::Relaxed);
    tocsin.wait_for_log(&["Reading the Alertmanager's silences again"]).await;
    assert!(!tocsin.get("/-/ready?verbose").await.expect("tocsin is ready").contains("silences:"));
}

/// The address of the one that hangs sorts first.
fn both(hung: &Sink, healthy: &MockServer) -> [String; 2] {
    [hung.address().to_string(), healthy.address().replace("127.0.0.1", "localhost")]
}

#[tokio::test]
async fn a_hung_alertmanager_does_not_delay_the_silences_of_another() {
    let (hook, hung, healthy) =
        (Sink::start().await, Sink::start().await, MockServer::start(alertmanager).await);
    hung.set_reply(Reply::Never);
    let tocsin = backup(&both(&hung, &healthy), "1h", &hook).start().await;
    assert_eq!(only_silence(&[&tocsin]).await["id"], SILENCE_ID);
}

#[tokio::test]
async fn a_hung_alertmanager_does_not_keep_explain_from_asking_another() {
    let (hung, healthy) = (Sink::start().await, MockServer::start(alertmanager).await);
    let tocsin = TocsinBuilder::forwarding_to(&both(&hung, &healthy)).start().await;
    push(&tocsin, "Down", 3600).await;
    tocsin.wait_for_metric("prometheus_notifications_sent_total", 2.0).await;
    let explain = || tocsin.get("/api/v1/explain?filter=alertname=%22Down%22");
    let names_the_silence =
        || async { explain().await.filter(|text| text.contains("silenced by test")) };
    eventually("explain names the silence", names_the_silence).await;
    hung.set_reply(Reply::Never);
    eventually("explain still names the silence", names_the_silence).await;
}
