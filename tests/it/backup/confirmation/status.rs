//! When tocsin requests an Alertmanager's status, and what applies while that fails.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::json;
use tokio::net::TcpListener;

use super::{fire, readiness, wait_for_readiness};
use crate::backup::protection::paging;
use crate::harness::{
    MockServer, Sink, Tocsin, TocsinBuilder, eventually, in_own_network, ok, wait_for_round_after,
};

/// An Alertmanager behind a proxy that keeps its connections open.
#[derive(Default)]
struct Backend {
    restarts: u8,
    reloads: u8,
    /// Clustering is off without one.
    cluster_address: Option<String>,
    /// The paths that return 503.
    failing: Vec<&'static str>,
}

impl Backend {
    /// The receiver's name shows which configuration tocsin has.
    fn status(&self) -> String {
        let name = format!("v{}", self.reloads);
        let config = format!(
            "route: {{receiver: {name}}}\nreceivers: [{{name: {name}, webhook_configs: [{{}}]}}]"
        );
        let cluster = match &self.cluster_address {
            Some(address) => json!({ "name": "a", "peers": [{ "name": "a", "address": address }] }),
            None => json!({ "status": "disabled" }),
        };
        let uptime = format!("2026-01-01T00:00:0{}.000Z", self.restarts);
        json!({ "uptime": uptime, "cluster": cluster, "config": { "original": config } })
            .to_string()
    }

    fn metrics(&self) -> String {
        format!(
            "alertmanager_config_last_reload_success_timestamp_seconds 176722560{}\n\
             alertmanager_notification_requests_total{{integration=\"webhook\"}} 0\n\
             alertmanager_notification_requests_failed_total{{integration=\"webhook\"}} 0\n\
             alertmanager_notifications_failed_total{{integration=\"webhook\"}} 0\n",
            self.restarts + self.reloads
        )
    }
}

struct Setup {
    backend: Arc<Mutex<Backend>>,
    proxy: MockServer,
    tocsin: Tocsin,
    _backup: Sink,
}

impl Setup {
    async fn start(backend: Backend) -> Self {
        let backend = Arc::new(Mutex::new(backend));
        let shared = Arc::clone(&backend);
        let proxy = MockServer::start(move |request| {
            let backend = shared.lock().expect("an unpoisoned lock");
            match request.uri.path() {
                path if backend.failing.contains(&path) => (503, Vec::new(), String::new()),
                "/api/v2/status" => ok(backend.status()),
                "/metrics" => ok(backend.metrics()),
                _ => ok("[]"),
            }
        })
        .await;
        let backup = Sink::start().await;
        let builder = TocsinBuilder::forwarding_to(&[proxy.address()])
            .file("fallback.yml", paging(&backup, "/"))
            .flag("--config.file=fallback.yml")
            .flag("--delivery.pagers=webhook")
            .flag("--delivery.confirm-interval=200ms")
            .flag("--cluster.tcp-timeout=1h");
        Self { backend, proxy, tocsin: builder.start().await, _backup: backup }
    }

    /// Returns after a round that began after the change.
    async fn change(&self, change: impl FnOnce(&mut Backend)) {
        change(&mut self.backend.lock().expect("an unpoisoned lock"));
        wait_for_round_after(&self.tocsin, Duration::ZERO, |_| true).await;
    }

    fn requests(&self, path: &str) -> usize {
        self.proxy.requests().iter().filter(|request| request.uri.path() == path).count()
    }

    async fn wait_for_rounds(&self, count: usize) {
        eventually("rounds", || async { (self.requests("/metrics") > count).then_some(()) }).await;
    }

    async fn pager(&self) -> serde_json::Value {
        self.tocsin.json("/api/v1/check").await["pagers"][0]["receiver"].take()
    }
}

#[tokio::test]
async fn the_status_is_reread_after_a_reload_or_restart_and_not_in_each_round() {
    let setup = Setup::start(Backend::default()).await;
    fire(&setup.tocsin, &["A"]).await;
    setup.wait_for_rounds(12).await;
    assert!(setup.requests("/api/v2/status") <= 6, "{}", setup.requests("/api/v2/status"));
    setup.change(|backend| backend.reloads += 1).await;
    assert_eq!(setup.pager().await, "v1");

    let forwarded = setup.proxy.accepted();
    setup.change(|backend| backend.restarts += 1).await;
    setup.proxy.wait_for(forwarded + 1).await;
}

#[tokio::test]
async fn the_last_good_status_applies_while_the_counters_can_be_read() {
    let setup = Setup::start(Backend::default()).await;
    setup.wait_for_rounds(2).await;
    setup.change(|backend| backend.failing.push("/api/v2/status")).await;
    setup.change(|backend| backend.reloads += 1).await;
    let ready = readiness(&setup.tocsin).await;
    assert!(ready.contains("by failure counters at") && !ready.contains("unknown at"), "{ready}");
    assert_eq!(setup.pager().await, "v0");

    setup.change(|backend| backend.failing.push("/metrics")).await;
    wait_for_readiness(&setup.tocsin, &["unknown at", "GET /api/v2/status failed (503"]).await;
    setup.change(|backend| backend.failing = vec!["/metrics"]).await;
    wait_for_readiness(
        &setup.tocsin,
        &["unknown at", "clustering is off", "/metrics", "--cluster.listen-address=127.0.0.1:9094"],
    )
    .await;
    assert_eq!(setup.pager().await, "v1");
}

/// The port closes its first connection, and then acts like a firewall that drops packets.
#[tokio::test]
#[ignore = "needs root"]
async fn a_blocked_cluster_port_is_a_warning_and_delays_no_round() {
    let name = "a_blocked_cluster_port_is_a_warning_and_delays_no_round";
    in_own_network(module_path!(), name, async {
        let port = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let cluster_address = Some(port.local_addr().expect("an address").to_string());
        let setup = Setup::start(Backend { cluster_address, ..Backend::default() }).await;
        drop(port.accept().await);
        setup.wait_for_rounds(4).await;
        wait_for_readiness(&setup.tocsin, &["Confirmation: ", "log is unreadable", "cluster port"])
            .await;
        assert_eq!(setup.tocsin.metric("tocsin_confirmation_log_expected", &[]).await, Some(1.0));
    })
    .await;
}

#[tokio::test]
async fn a_pager_that_missed_a_page_under_0_5_0_is_still_failing() {
    let Setup { mut tocsin, proxy: _proxy, .. } = Setup::start(Backend::default()).await;
    tocsin.stop().await;
    let results =
        json!({ "v0/webhook[0]": { "deliveredAt": null, "missedAt": 1_767_225_700_000_i64 } });
    tocsin.set_file("data/check.json", &json!({ "pagers": { "results": results } }).to_string());
    for _ in 0..2 {
        tocsin.start().await;
        wait_for_readiness(&tocsin, &["v0 (webhook) is failing"]).await;
        eventually("the record is removed", || async {
            let stored = std::fs::read_to_string(tocsin.directory().join("data/check.json"));
            stored.ok().filter(|text| !text.contains("missedAt"))
        })
        .await;
        tocsin.stop().await;
    }
}
