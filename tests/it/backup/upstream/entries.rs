//! Silences when two entries of `alertmanagers` split production and staging.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use reqwest::Method;
use serde_json::{Value, json};

use super::{active_silences, alertmanager_yml, backup, only_silence, silence};
use crate::harness::{Alertmanager, Api, MockServer, RecordedRequest, Release, Sink, Tocsin};
use crate::harness::{ago, eventually, free_addr, ok};

fn prometheus_yml(production: &str, staging: &str, timeout: &str) -> String {
    let entry = |env: &str, address: &str| {
        json!({
            "timeout": timeout,
            "static_configs": [{ "targets": [address] }],
            "alert_relabel_configs": [{ "source_labels": ["env"], "regex": env, "action": "keep" }],
        })
    };
    let entries = [entry("production", production), entry("staging", staging)];
    format!("alerting:\n  alertmanagers: {}\n", json!(entries))
}

async fn start(production: &str, staging: &str, hook: &Sink) -> Tocsin {
    let config = prometheus_yml(production, staging, "10s");
    backup(&[], "10s", hook).file("prometheus.yml", config).start().await
}

async fn fire(to: &Api, name: &str, env: &str) {
    let labels = json!({ "alertname": name, "job": "shop", "env": env });
    assert_eq!(to.push(&json!([{ "labels": labels, "endsAt": ago(-3600) }])).await, Ok(200));
}

async fn wait_for_page(hook: &Sink, name: &str) {
    let is_it = |alert: &Value| alert["labels"]["alertname"] == name;
    hook.wait_for_body(|body| {
        body["fallback"] == true && body["alerts"].as_array().into_iter().flatten().any(is_it)
    })
    .await;
}

/// The sorted names of the silenced alerts.
async fn silenced(at: &Api) -> Vec<String> {
    let alerts = at.json("/api/v2/alerts?active=false").await;
    let names = alerts.as_array().expect("alerts").iter().map(|it| &it["labels"]["alertname"]);
    let mut names: Vec<_> = names.map(|name| name.as_str().expect("a name").to_owned()).collect();
    names.sort();
    names
}

/// Silences the job `shop` and returns the silence's ID.
async fn create_silence(at: &Api) -> Value {
    let response = at.request(Method::POST, "/api/v2/silences").json(&silence(3600)).send().await;
    let response = response.expect("a response").error_for_status().expect("a new silence");
    response.json::<Value>().await.expect("JSON")["silenceID"].take()
}

async fn expire(at: &Api, id: &Value) {
    let path = format!("/api/v2/silence/{}", id.as_str().expect("an ID"));
    assert_eq!(at.request(Method::DELETE, &path).send().await.expect("a response").status(), 200);
}

#[tokio::test]
async fn a_silence_mutes_only_the_alerts_that_its_entry_receives() {
    let mut listed = silence(3600);
    listed["id"] = json!("6f1c2a52-8a0e-4c58-9d41-0c5a3f6f7b10");
    listed["updatedAt"] = json!(ago(0));
    listed["status"] = json!({ "state": "active" });
    let listing = json!([listed]).to_string();
    let staging = MockServer::start(move |_: &RecordedRequest| ok(listing.clone())).await;
    let (hook, down) = (Sink::start().await, free_addr().to_string());
    let mut tocsin = start(&down, &staging.address(), &hook).await;
    let mut copy = only_silence(&[&tocsin]).await;
    fire(&tocsin, "S1", "staging").await;
    fire(&tocsin, "P1", "production").await;
    wait_for_page(&hook, "P1").await;
    assert_eq!(silenced(&tocsin).await, ["S1"]);

    // The owner survives a crash, a shutdown and a change of its targets, without another poll.
    tocsin.kill().await;
    tocsin.set_config(&prometheus_yml(&down, &free_addr().to_string(), "9s"));
    tocsin.start().await;
    assert_eq!(silenced(&tocsin).await, ["S1"]);
    tocsin.stop().await;
    tocsin.start().await;
    fire(&tocsin, "S2", "staging").await;
    fire(&tocsin, "P2", "production").await;
    wait_for_page(&hook, "P2").await;
    assert_eq!(silenced(&tocsin).await, ["S1", "S2"]);

    copy["endsAt"] = json!(ago(-7200));
    let edited = tocsin.request(Method::POST, "/api/v2/silences").json(&copy).send().await;
    assert_eq!(edited.expect("a response").status(), 200);
    assert_eq!(silenced(&tocsin).await, ["S1", "S2"], "an edit keeps the owner");
}

#[tokio::test]
async fn a_rejected_handover_shows_in_readiness_and_its_silence_can_be_expired() {
    let (is_up, staging_polls) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
    let is_at_staging = Arc::new(AtomicBool::new(false));
    let is_create = |request: &RecordedRequest| {
        request.method == Method::POST && request.uri.path() == "/api/v2/silences"
    };
    let up = Arc::clone(&is_up);
    let production = MockServer::start(move |request: &RecordedRequest| match request {
        _ if !up.load(Ordering::Relaxed) => (503, Vec::new(), String::new()),
        _ if is_create(request) => (403, Vec::new(), "read-only".to_owned()),
        _ => ok("[]"),
    })
    .await;
    let (polls, created) = (Arc::clone(&staging_polls), Arc::clone(&is_at_staging));
    let staging = MockServer::start(move |request: &RecordedRequest| {
        created.fetch_or(is_create(request), Ordering::Relaxed);
        polls.fetch_add(usize::from(request.uri.path() == "/api/v2/silences"), Ordering::Relaxed);
        ok("[]")
    })
    .await;
    let hook = Sink::start().await;
    let tocsin = start(&production.address(), &staging.address(), &hook).await;
    fire(&tocsin, "P", "production").await;
    wait_for_page(&hook, "P").await;
    let id = create_silence(&tocsin).await;
    let polls = staging_polls.load(Ordering::Relaxed);
    eventually("staging is polled", || async {
        (staging_polls.load(Ordering::Relaxed) > polls).then_some(())
    })
    .await;

    is_up.store(true, Ordering::Relaxed);
    let line = format!(
        "silences: {}: cannot be handed over to http://{}/api/v2/alerts (403",
        id.as_str().expect("an ID"),
        production.address()
    );
    eventually("an idle fallback reports the handover", || async {
        let ready = tocsin.get("/-/ready?verbose").await?;
        (ready.contains(&line) && ready.contains("fallback: idle")).then_some(())
    })
    .await;
    assert!(!is_at_staging.load(Ordering::Relaxed), "staging receives no matching alert");
    expire(&tocsin, &id).await;
    assert_eq!(silenced(&tocsin).await, [""; 0]);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn each_entry_takes_over_a_silence_on_its_own() {
    let hook = Sink::start().await;
    let mut production = Alertmanager::start(Release::Newest, &alertmanager_yml(&hook)).await;
    let staging = Alertmanager::start(Release::Newest, &alertmanager_yml(&hook)).await;
    let (at_production, at_staging) = (Api::new(production.port()), Api::new(staging.port()));
    production.stop().await;
    let mut tocsin = start(&production.address(), &staging.address(), &hook).await;
    fire(&tocsin, "S", "staging").await;
    fire(&tocsin, "P", "production").await;
    wait_for_page(&hook, "P").await;
    let id = create_silence(&tocsin).await;

    expire(&at_staging, &only_silence(&[&at_staging]).await["id"]).await;
    // A startup polls at once.
    tocsin.stop().await;
    tocsin.start().await;
    eventually("only production is silenced", || async {
        (silenced(&tocsin).await == ["P"]).then_some(())
    })
    .await;
    production.start_again().await;
    only_silence(&[&at_production, &tocsin]).await;

    expire(&tocsin, &id).await;
    assert_eq!(silenced(&tocsin).await, [""; 0]);
    tocsin.stop().await;
    tocsin.start().await;
    eventually("the copy has expired", || async {
        active_silences(&at_production).await.is_empty().then_some(())
    })
    .await;
}
