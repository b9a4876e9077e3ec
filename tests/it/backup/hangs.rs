//! Each server that tocsin polls hangs, as behind a firewall that drops packets, and then recovers.

use std::net::SocketAddr;

use serde_json::json;
use tokio::sync::watch;

use crate::harness::{
    Alertmanager, MockServer, Proxy, ProxyMode, Release, Sink, Tocsin, TocsinBuilder,
    cluster_flags, eventually, in_own_network, ok, silence,
};

const IS_LOG_READABLE: &str = "tocsin_confirmation_log_readable";

fn routing(sink: &Sink) -> String {
    format!(
        "route: {{receiver: team}}\n\
         receivers: [{{name: team, webhook_configs: [{{url: 'http://{}'}}]}}]\n",
        sink.address()
    )
}

async fn start_sidecar(alertmanager: String, backup: &Sink) -> Tocsin {
    let entry = json!({ "timeout": "3s", "static_configs": [{ "targets": [alertmanager] }] });
    TocsinBuilder::new(&json!({ "alerting": { "alertmanagers": [entry] } }).to_string())
        .file("fallback.yml", routing(backup))
        .flag("--config.file=fallback.yml")
        .flag("--delivery.confirm")
        .flag("--delivery.confirm-interval=500ms")
        .flag("--cluster.listen-address=")
        .flag("--cluster.tcp-timeout=3s")
        .start()
        .await
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_log_is_read_after_the_cluster_port_has_hung() {
    in_own_network(module_path!(), "the_log_is_read_after_the_cluster_port_has_hung", async {
        let (counter, connections) = watch::channel(0);
        let firewall = Proxy::start_at(SocketAddr::from(([127, 0, 0, 1], 9094)), move || {
            counter.send_modify(|count| *count += 1);
            "127.0.0.1:9194".to_owned()
        })
        .await;
        firewall.set_mode(ProxyMode::Hang);

        let sink = Sink::start().await;
        let flags = cluster_flags(&[
            "--cluster.listen-address=127.0.0.1:9194".to_owned(),
            format!("--cluster.advertise-address={}", firewall.address()),
        ]);
        let alertmanager = Alertmanager::start_with(Release::Newest, &routing(&sink), &flags).await;
        let tocsin = start_sidecar(alertmanager.address(), &sink).await;

        // The first read times out within its round, and the second after its round has ended.
        eventually("a third read", || async { (*connections.borrow() >= 3).then_some(()) }).await;
        tocsin.wait_for_metric(IS_LOG_READABLE, 0.0).await;

        firewall.set_mode(ProxyMode::Pass);
        tocsin.wait_for_metric(IS_LOG_READABLE, 1.0).await;
    })
    .await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_status_and_silences_are_read_after_the_api_has_hung() {
    let name = "the_status_and_silences_are_read_after_the_api_has_hung";
    in_own_network(module_path!(), name, async {
        let (sink, flags) = (Sink::start().await, cluster_flags(&[]));
        let alertmanager = Alertmanager::start_with(Release::Newest, &routing(&sink), &flags).await;
        let id = silence(&alertmanager.api(), "Muted", false).await;
        let firewall = Proxy::to(alertmanager.address()).await;
        firewall.set_mode(ProxyMode::Hang);

        let tocsin = start_sidecar(firewall.address(), &sink).await;
        tocsin.wait_for_log(&["Cannot read the Alertmanager's silences"]).await;
        tocsin.wait_for_metric(IS_LOG_READABLE, 0.0).await;

        firewall.set_mode(ProxyMode::Pass);
        tocsin.wait_for_metric(IS_LOG_READABLE, 1.0).await;
        eventually("the copy of the silence", || async {
            tocsin.get("/api/v2/silences").await.filter(|listed| listed.contains(&id))
        })
        .await;
    })
    .await;
}

#[tokio::test]
async fn prometheus_is_ready_again_after_it_has_hung() {
    let prometheus = MockServer::start(|request| match request.uri.path() {
        "/-/ready" => ok("Ready"),
        "/api/v1/rules" => ok(r#"{"data":{"groups":[]}}"#),
        "/api/v1/alertmanagers" => ok(r#"{"data":{"activeAlertmanagers":[]}}"#),
        _ => (404, Vec::new(), String::new()),
    })
    .await;
    let (firewall, sink) = (Proxy::to(prometheus.address()).await, Sink::start().await);
    let tocsin = TocsinBuilder::new(&routing(&sink))
        .flag(format!("--prometheus.url=http://{}", firewall.address()))
        .flag("--prometheus.poll-interval=100ms")
        .start()
        .await;
    eventually("a second poll", || async {
        prometheus.requests().into_iter().filter(|it| it.uri.path() == "/-/ready").nth(1)
    })
    .await;

    firewall.set_mode(ProxyMode::Hang);
    tocsin.wait_for_log(&["Not ready"]).await;

    firewall.set_mode(ProxyMode::Pass);
    eventually("Prometheus is ready again", || async {
        tocsin.log().rsplit_once("Not ready")?.1.contains("Prometheus is ready").then_some(())
    })
    .await;
}
