//! Silences during and after a backup.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use reqwest::Method;
use serde_json::{Value, json};

use super::{AFTER, BACKUP, HOUR, Pager, REGULAR, alertmanager_yml, alerts, fire};
use super::{post_silence, resolve, sidecar, silence};
use crate::harness::{
    Alertmanager, Api, MockServer, RecordedRequest, Release, Tocsin, ago, eventually, free_addr, ok,
};

/// Waits until exactly one silence is active, and returns it.
async fn active_silence(at: &Api) -> Value {
    eventually("one active silence", || async {
        let silences = at.json("/api/v2/silences").await;
        let mut active = silences.as_array()?.iter().filter(|it| it["status"]["state"] == "active");
        active.next().filter(|_| active.next().is_none()).cloned()
    })
    .await
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_silence_from_the_outage_mutes_the_alertmanager_until_it_is_expired_there() {
    let pager = Pager::start().await;
    let config = alertmanager_yml(&pager);
    let mut alertmanager = Alertmanager::start(Release::Newest, &config).await;
    let upstream = Api::new(alertmanager.port());
    alertmanager.stop().await;
    let tocsin = sidecar(&alertmanager.address(), &config, AFTER).start().await;
    fire(&tocsin, &["A"]).await;
    pager.wait_for_open(&[(BACKUP, "A")]).await;
    silence(&tocsin, "A").await;

    alertmanager.start_again().await;
    eventually("the Alertmanager has the alert, silenced", || async {
        alertmanager.alerts().await.pop().filter(|alert| alert["status"]["state"] == "suppressed")
    })
    .await;
    let id = active_silence(&upstream).await["id"].take();
    eventually("tocsin has only the Alertmanager's copy", || async {
        (active_silence(&tocsin).await["id"] == id).then_some(())
    })
    .await;
    // The Alertmanager flushes every group between a marker's two notifications.
    for (ends_in, count) in [(HOUR, 1), (0, 2)] {
        let mut marker = alerts(&["Marker"], ends_in);
        marker[0]["labels"]["job"] = json!("marker");
        assert_eq!(upstream.push(&marker).await, Ok(200));
        pager.wait_for(r#"{}:{job="marker"}"#, count).await;
    }
    assert_eq!(pager.history(REGULAR), [""; 0]);

    let path = format!("/api/v2/silence/{}", id.as_str().expect("an ID"));
    assert_eq!(
        upstream.request(Method::DELETE, &path).send().await.expect("a response").status(),
        200
    );
    pager.wait_for_open(&[(REGULAR, "A"), (BACKUP, "A")]).await;
    assert_eq!(pager.history(BACKUP), ["+A"]);
    tocsin.assert_balance().await;
}

/// An Alertmanager that was killed before it stored its silence for `A`, and a tocsin that has a
/// copy.
async fn with_a_lost_silence(pager: &Pager) -> (Alertmanager, Tocsin, Value) {
    let config = alertmanager_yml(pager);
    let mut alertmanager = Alertmanager::start(Release::Newest, &config).await;
    silence(&Api::new(alertmanager.port()), "A").await;
    let tocsin = sidecar(&alertmanager.address(), &config, AFTER).start().await;
    let copy = active_silence(&tocsin).await;
    alertmanager.kill().await;
    (alertmanager, tocsin, copy)
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_copy_of_a_silence_is_dropped_when_the_alertmanager_returns_without_it() {
    let pager = Pager::start().await;
    let (mut alertmanager, tocsin, _) = with_a_lost_silence(&pager).await;
    alertmanager.start_again().await;
    let is_gone = || async { (tocsin.json("/api/v2/silences").await == json!([])).then_some(()) };
    eventually("the copy is gone", is_gone).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_silence_extended_during_the_outage_is_restored_at_an_alertmanager_that_lost_it() {
    let pager = Pager::start().await;
    let (mut alertmanager, tocsin, mut copy) = with_a_lost_silence(&pager).await;
    fire(&tocsin, &["A", "B"]).await;
    assert_eq!(pager.wait_for(BACKUP, 1).await, ["+B"]);
    copy["endsAt"] = json!(ago(-2 * HOUR));
    post_silence(&tocsin, &copy).await;
    alertmanager.start_again().await;
    assert_eq!(active_silence(&Api::new(alertmanager.port())).await["endsAt"], copy["endsAt"]);
}

/// A proxy keeps its connections open during the outage, so no new connection signals the return.
#[tokio::test]
async fn a_silence_reaches_an_alertmanager_behind_a_proxy_before_the_alerts() {
    let pager = Pager::start().await;
    let (may_return, is_back) = (Arc::new(AtomicBool::new(false)), AtomicBool::new(false));
    let (accepted, mut posts) = tokio::sync::mpsc::channel(16);
    let is_allowed = Arc::clone(&may_return);
    let proxy = MockServer::start(move |recorded: &RecordedRequest| {
        // The Alertmanager returns between two requests with alerts.
        if is_allowed.load(Ordering::Relaxed) && recorded.uri.path() == "/api/v2/silences" {
            is_back.store(true, Ordering::Relaxed);
        }
        if !is_back.load(Ordering::Relaxed) {
            return (503, Vec::new(), String::new());
        }
        if recorded.method == Method::POST && recorded.body != "[]" {
            accepted.try_send(recorded.uri.path().to_owned()).ok();
        }
        ok(if recorded.method == Method::GET { "[]" } else { r#"{"silenceID":"1"}"# })
    })
    .await;
    let tocsin = sidecar(&proxy.address(), &alertmanager_yml(&pager), "1s").start().await;
    fire(&tocsin, &["A"]).await;
    pager.wait_for_open(&[(BACKUP, "A")]).await;
    silence(&tocsin, "A").await;
    may_return.store(true, Ordering::Relaxed);
    proxy.wait_for(1).await;
    assert_eq!(posts.try_recv().as_deref(), Ok("/api/v2/silences"));

    // The silence does not keep the incident open.
    resolve(&tocsin, &["A"]).await;
    pager.wait_for_open(&[]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn an_idle_backup_hands_a_silence_over() {
    let pager = Pager::start().await;
    let config = alertmanager_yml(&pager);
    let alertmanager = Alertmanager::start(Release::Newest, &config).await;
    let tocsin = sidecar(&alertmanager.address(), &config, "2m").start().await;
    silence(&tocsin, "A").await;
    assert_eq!(active_silence(&Api::new(alertmanager.port())).await["createdBy"], "test");
}

#[tokio::test]
async fn stopping_works_from_the_first_second_of_an_outage() {
    let pager = Pager::start().await;
    let dead = free_addr().to_string();
    let tocsin = sidecar(&dead, &alertmanager_yml(&pager), "1h")
        .flag("--delivery.fallback-on=alertname=Trigger")
        .start()
        .await;
    fire(&tocsin, &["Acknowledged", "Silenced"]).await;
    silence(&tocsin, "Silenced").await;
    assert!(tocsin.printed(&["ack", "Acknowledged"]).await.starts_with("1 alert acknowledged"));
    tocsin.wait_for_log(&["Silence set", "Silenced"]).await;
    tocsin.wait_for_log(&["Acknowledgement set", "Acknowledged"]).await;
    assert_eq!(tocsin.json("/api/v1/preview/silence?filter=a=b").await["elsewhere"], json!([]));
    fire(&tocsin, &["Trigger"]).await;
    assert_eq!(pager.wait_for(BACKUP, 1).await, ["+Trigger"]);
}
