//! Upkeep, dead man's switches and a shared cluster, which must wake no one.

use std::time::Duration;

use super::heartbeat::Switch;
use super::verdicts::{recipe, rules};
use super::{paging, start_alertmanager};
use crate::harness::{
    BACKUP_TIMERS, MockServer, Sink, TocsinBuilder, backup, free_addr, ok, prove, wait_for_check,
    wait_for_pages,
};

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_renamed_backup_and_a_rejected_resolve_keep_the_heartbeat() {
    let switch = Switch::start().await;
    let mut site = recipe(&[&format!("--heartbeat.url={}", switch.url("a"))]).await;
    let service = MockServer::start(|request| {
        let is_resolve = String::from_utf8_lossy(&request.body).contains(r#""status":"resolved""#);
        if is_resolve { (400, Vec::new(), String::new()) } else { ok("") }
    })
    .await;
    let moved = backup(&site.sink, BACKUP_TIMERS)
        .replace(&site.sink.address().to_string(), &service.address());
    site.tocsin.set_config(&moved.replace("backup", "renamed"));
    assert_eq!(site.tocsin.reload().await.0, 200);
    wait_for_check(&site.tocsin, 1, &["renamed (webhook) has never delivered"]).await;
    // The first may have been in flight.
    switch.wait_for_beat().await;
    switch.wait_for_beat().await;
    assert_eq!(site.tocsin.metric("tocsin_backup_untested", &[]).await, Some(1.0));

    site.tocsin.command(&["check", "--drill"]).await;
    let warning = ["! Backup         renamed (webhook) rejected a resolve", "400"];
    wait_for_check(&site.tocsin, 0, &warning).await;
    site.tocsin.stop().await;
    site.tocsin.start().await;
    wait_for_check(&site.tocsin, 0, &warning).await;
    switch.wait_for_beat().await;
    assert_eq!(site.tocsin.metric("tocsin_backup_untested", &[]).await, Some(0.0));
    assert_eq!(
        site.tocsin.metric("tocsin_receiver_rejects_resolves", &["renamed"]).await,
        Some(1.0)
    );
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_named_switch_is_no_coverage_no_last_page_and_never_pages_the_backup() {
    let flags =
        ["--alerts.dead-mans-switch=PipelineAlive", "--delivery.must-page=severity=critical"];
    let mut site = recipe(&flags).await;
    let with_disk = |is_firing| {
        rules(&[("PipelineAlive", "critical", true), ("DiskFull", "critical", is_firing)])
    };
    site.prometheus.set_rules(&rules(&[("PipelineAlive", "critical", true)])).await;
    wait_for_pages(&site.sink, "/alertmanager", &["+PipelineAlive"]).await;
    wait_for_check(&site.tocsin, 1, &["✗ Coverage"]).await;
    site.prometheus.set_rules(&with_disk(false)).await;
    prove(&site.tocsin).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(site.tocsin.json("/api/v1/check").await["pagers"][0]["lastPageAt"].is_null());

    site.alertmanagers[0].kill().await;
    site.prometheus.set_rules(&with_disk(true)).await;
    wait_for_pages(&site.sink, "/fallback", &["+DiskFull"]).await;
    assert_eq!(site.tocsin.metric("tocsin_fallback_stranded_alerts", &[]).await, Some(1.0));
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_check_says_how_to_name_a_switch_that_must_page() {
    let site = recipe(&["--delivery.must-page=severity=~critical|info"]).await;
    wait_for_check(&site.tocsin, 0, &["Always", "--alerts.dead-mans-switch"]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_sidecar_in_the_alertmanagers_cluster_is_a_warning() {
    let (sink, gossip) = (Sink::start().await, free_addr());
    let alertmanager =
        start_alertmanager(&sink, &[format!("--cluster.listen-address={gossip}")]).await;
    let builder = TocsinBuilder::forwarding_to(&[alertmanager.address()])
        .file("fallback.yml", paging(&sink, "/fallback"))
        .flag("--config.file=fallback.yml")
        .flag("--delivery.pagers=webhook")
        .flag("--delivery.confirm-interval=500ms")
        .flag(format!("--cluster.listen-address={}", free_addr()))
        .flag(format!("--cluster.peer={gossip}"));
    wait_for_check(&builder.start().await, 1, &["! Peers", "joined the Alertmanagers' cluster"])
        .await;
}
