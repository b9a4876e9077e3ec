//! Proxies that respond with 200 although the Alertmanager behind them is gone.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::setup::{STATUS, wait_for_readiness};
use super::{AFTER, BACKUP, Pager, alertmanager_yml, fire, sidecar};
use crate::harness::{MockServer, TocsinBuilder, eventually, ok};

#[tokio::test]
async fn no_kind_of_web_page_covers_an_alert() {
    let mut proxies = Vec::new();
    for (content_type, page) in [
        ("text/plain", "<!-- maintenance -->\n<html></html>"),
        ("text/plain", "\u{feff}<!DOCTYPE html>"),
        ("text/xml", "<?xml version=\"1.0\"?><html></html>"),
        ("Text/HTML; charset=utf-8", "Back soon"),
        ("text/html", ""),
    ] {
        let headers = vec![("content-type", content_type.to_owned())];
        proxies.push(MockServer::start(move |_| (200, headers.clone(), page.to_owned())).await);
    }
    let pager = Pager::start().await;
    let addresses: Vec<String> = proxies.iter().map(MockServer::address).collect();
    let tocsin = TocsinBuilder::forwarding_to(&addresses)
        .file("alertmanager.yml", alertmanager_yml(&pager))
        .flag("--config.file=alertmanager.yml")
        .flag("--delivery.fallback-after=1s")
        .flag("--delivery.fallback-name=a")
        .start()
        .await;
    fire(&tocsin, &["A"]).await;
    assert_eq!(pager.wait_for(BACKUP, 1).await, ["+A"]);
    for address in addresses {
        let line =
            format!("forwarding: http://{address}/api/v2/alerts: the response is a web page");
        wait_for_readiness(&tocsin, &line).await;
    }
}

/// The proxy keeps its connections open, and its response to a push never changes.
#[tokio::test]
async fn a_target_that_stops_serving_the_api_is_distrusted_until_it_serves_it_again() {
    let is_gone = Arc::new(AtomicBool::new(false));
    let state = Arc::clone(&is_gone);
    let proxy = MockServer::start(move |request| match request.uri.path() {
        "/api/v2/status" if !state.load(Ordering::Relaxed) => ok(STATUS),
        _ => ok(""),
    })
    .await;
    let pager = Pager::start().await;
    let tocsin = sidecar(&proxy.address(), &alertmanager_yml(&pager), AFTER).start().await;
    fire(&tocsin, &["A"]).await;
    proxy.wait_for(1).await;

    is_gone.store(true, Ordering::Relaxed);
    wait_for_readiness(&tocsin, "has stopped serving /api/v2/status").await;
    // The proxy may still pass pushes on, so they are sent.
    fire(&tocsin, &["B"]).await;
    proxy.wait_for(2).await;
    pager.wait_for_open(&[(BACKUP, "A B")]).await;

    is_gone.store(false, Ordering::Relaxed);
    wait_for_readiness(&tocsin, "fallback: idle").await;
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn distrust_survives_a_restart_until_the_file_is_deleted() {
    let is_gone = Arc::new(AtomicBool::new(false));
    let state = Arc::clone(&is_gone);
    let proxy = MockServer::start(move |request| match request.uri.path() {
        "/api/v2/status" if !state.load(Ordering::Relaxed) => ok(STATUS),
        _ => ok(""),
    })
    .await;
    let pager = Pager::start().await;
    let mut tocsin = sidecar(&proxy.address(), &alertmanager_yml(&pager), "1s").start().await;
    let file = tocsin.directory().join("data/targets.json");
    eventually("the target is stored", || async {
        std::fs::read_to_string(&file).ok().filter(|text| text.contains("true"))
    })
    .await;
    tocsin.kill().await;

    is_gone.store(true, Ordering::Relaxed);
    tocsin.start().await;
    wait_for_readiness(&tocsin, "has stopped serving /api/v2/status").await;
    fire(&tocsin, &["A"]).await;
    pager.wait_for_open(&[(BACKUP, "A")]).await;

    tocsin.stop().await;
    std::fs::remove_file(&file).expect("the file");
    tocsin.start().await;
    fire(&tocsin, &["A"]).await;
    wait_for_readiness(&tocsin, "The target does not serve").await;
    wait_for_readiness(&tocsin, "fallback: idle").await;
}

/// Some proxies add a default type to every response.
#[tokio::test]
async fn an_empty_html_response_is_accepted_from_an_alertmanager_or_with_204() {
    for (status, api) in [(200, STATUS), (204, "")] {
        let target = MockServer::start(move |request| match request.uri.path() {
            "/api/v2/status" => ok(api),
            _ => (status, vec![("content-type", "text/html".to_owned())], String::new()),
        })
        .await;
        let tocsin = TocsinBuilder::forwarding_to(&[target.address()]).start().await;
        fire(&tocsin, &["A"]).await;
        tocsin.wait_for_metric("prometheus_notifications_sent_total", 1.0).await;
    }
}

#[tokio::test]
async fn any_other_2xx_is_accepted_and_readiness_names_the_target() {
    for (status, content_type, body) in
        [(404, "text/plain", ""), (200, "text/plain", "ok"), (200, "application/json", "{}")]
    {
        let target = MockServer::start(move |request| {
            let status = if request.method == "POST" { 200 } else { status };
            (status, vec![("content-type", content_type.to_owned())], body.to_owned())
        })
        .await;
        let tocsin = TocsinBuilder::forwarding_to(&[target.address()]).start().await;
        fire(&tocsin, &["A"]).await;
        tocsin.wait_for_metric("prometheus_notifications_sent_total", 1.0).await;
        let url = format!("http://{}/api/v2/alerts", target.address());
        wait_for_readiness(&tocsin, &format!("setup: {url}: The target does not serve")).await;
    }
}
