//! Reading works with each way of securing a cluster, and the Alertmanager does not notice it.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::{Receivers, fire, sidecar, wait_for_read_after, wait_for_readiness};
use crate::harness::{
    Api, Authority, LOOPBACK, MockServer, Release, TocsinBuilder, eventually, ok, prove, silence,
    wait_for_check,
};

/// Only the list of groups shows an inhibition, so the filter for this name has to work.
const INHIBITED: &str = "Inhibited \"é\", {a\\.b}-c";

/// The `shared` flags go to both programs, and the `own` ones only to tocsin.
async fn reading_changes_nothing(release: Release, shared: &[String], own: &[&str]) {
    let receivers = Receivers::start().await;
    let alertmanager = receivers.alertmanager(release, shared).await;
    let api = Api::new(alertmanager.port());
    silence(&api, "Silenced", false).await;
    fire(&api, &["Delivered"]).await;
    let log = || std::fs::read_to_string(alertmanager.directory().join("log")).expect("a log");
    eventually("the Alertmanager has started and notified", || async {
        let is_ready = api.json("/api/v2/status").await["cluster"]["status"] == "ready";
        (is_ready && log().contains("TLS is disabled") && receivers.0.count() == 1).then_some(())
    })
    .await;
    let observe = async || {
        let cluster = api.json("/api/v2/status").await["cluster"].take();
        (cluster, api.json("/api/v2/silences").await, receivers.0.count(), log())
    };
    let before = observe().await;

    let flags = shared.iter().map(String::as_str).chain(own.iter().copied());
    let builder =
        sidecar(&[alertmanager.address()]).file("local.yml", receivers.alertmanager_yml());
    let tocsin = flags.fold(builder, TocsinBuilder::flag).start().await;
    fire(&tocsin, &["Delivered", "Silenced", INHIBITED]).await;
    wait_for_readiness(&tocsin, &["1 confirmed, 0 waiting, 2 muted, 0 overdue, 0 unknown"]).await;
    wait_for_read_after(&tocsin, Duration::from_secs(1)).await;
    assert_eq!(tocsin.json("/api/v2/status").await["cluster"]["status"], "disabled");
    assert_eq!(observe().await, before);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn alertmanagers_are_unchanged_by_a_sidecar_or_a_shadow() {
    reading_changes_nothing(Release::Oldest, &[], &[]).await;
    reading_changes_nothing(Release::Middle, &[], &[]).await;
    let shadow = ["--config.file=local.yml", "--delivery.local=shadow"];
    reading_changes_nothing(Release::Newest, &[], &shadow).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_cluster_with_a_label_is_read() {
    reading_changes_nothing(Release::Newest, &["--cluster.label=eu".to_owned()], &[]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_cluster_with_tls_is_read() {
    let directory = tempfile::tempdir().expect("a directory");
    let flag = write_tls_config(directory.path());
    reading_changes_nothing(Release::Newest, &[flag, "--cluster.label=eu".to_owned()], &[]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn unreadable_counters_are_a_warning_in_the_check_and_the_log() {
    let receivers = Receivers::start().await;
    let alertmanager = receivers.alertmanager(Release::Newest, &[]).await;
    let api = Api::new(alertmanager.port());
    let status = api.get("/api/v2/status").await.expect("a status");
    let metrics = api.get("/metrics").await.expect("metrics");

    // The status leads tocsin to the real cluster port.
    let is_allowed = Arc::new(AtomicBool::new(false));
    let allows = Arc::clone(&is_allowed);
    let proxy = MockServer::start(move |request| match request.uri.path() {
        "/api/v2/status" => ok(status.clone()),
        "/metrics" if allows.load(Ordering::Relaxed) => ok(metrics.clone()),
        "/metrics" => (403, Vec::new(), String::new()),
        _ => ok("[]"),
    })
    .await;
    let tocsin = receivers.backup(&[proxy.address()]).start().await;
    fire(&tocsin, &["Discarded"]).await;
    prove(&tocsin).await;

    let warning = "its failure counters are unreadable: GET /metrics failed (403";
    wait_for_check(&tocsin, 0, &["! Confirmation", warning]).await;
    wait_for_read_after(&tocsin, Duration::ZERO).await;

    is_allowed.store(true, Ordering::Relaxed);
    wait_for_check(&tocsin, 0, &["✓ Confirmation"]).await;
    tocsin.wait_for_log(&["Reading the Alertmanager's failure counters again"]).await;
    assert_eq!(tocsin.log().matches("Cannot read the Alertmanager's failure counters").count(), 1);
}

/// Returns the flag that names the file.
fn write_tls_config(directory: &Path) -> String {
    const CONFIG: &str = "
tls_server_config:
  {cert_file: cert.pem, key_file: key.pem, client_ca_file: ca.pem, client_auth_type: RequireAndVerifyClientCert}
tls_client_config: {cert_file: cert.pem, key_file: key.pem, ca_file: ca.pem}
";
    let authority = Authority::new("cluster");
    let pair = authority.issue(LOOPBACK);
    let files = [
        ("ca.pem", &*authority.pem),
        ("cert.pem", &*pair.cert),
        ("key.pem", &*pair.key),
        ("tls.yml", CONFIG),
    ];
    for (name, text) in files {
        std::fs::write(directory.join(name), text).expect("a file");
    }
    format!("--cluster.tls-config={}", directory.join("tls.yml").display())
}
