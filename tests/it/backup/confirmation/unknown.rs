//! Without evidence an alert is unknown: tocsin says why, and pages no one.

use std::net::SocketAddr;

use bytes::Bytes;
use serde_json::json;
use tocsin::gossip::wire::{Alive, NodeState, PushPull, StreamMessage};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

use super::{ALERT_DEADLINE, Receivers, fire, readiness, sidecar, wait_for_readiness};
use crate::harness::{
    MockServer, Release, Tocsin, TocsinBuilder, cluster_flags, eventually, free_addr, ok,
    wait_for_round_after,
};

const NO_RECEIVERS: &str = "route: {receiver: nobody}\nreceivers: [{name: nobody}]\n";

/// Checks the reason for each Alertmanager wherever users see it.
async fn wait_for_reasons(tocsin: &Tocsin, reasons: &[(&str, &str)]) {
    for (address, reason) in reasons {
        wait_for_readiness(tocsin, &["confirmation: unknown at", address, reason]).await;
        tocsin.wait_for_log(&["level=WARN", "Cannot confirm", address, reason]).await;
        let is_listed =
            || async { tocsin.printed(&["queues"]).await.contains(reason).then_some(()) };
        eventually("the reason in `tocsin queues`", is_listed).await;
        assert_eq!(tocsin.metric("tocsin_confirmation_log_readable", &[address]).await, Some(0.0));
    }
}

async fn assert_never_overdue(receivers: &Receivers, tocsin: &Tocsin) {
    fire(tocsin, &["Broken"]).await;
    wait_for_readiness(tocsin, &["0 overdue, 1 unknown"]).await;
    wait_for_round_after(tocsin, ALERT_DEADLINE, |_| true).await;
    let ready = readiness(tocsin).await;
    assert!(ready.contains("0 overdue, 1 unknown") && !ready.contains("none missed"), "{ready}");
    assert_eq!(tocsin.metric("tocsin_confirmation_alerts", &["unknown"]).await, Some(1.0));
    assert_eq!(receivers.notified("/fallback"), [""; 0]);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn without_a_readable_cluster_port_the_backup_works_as_without_the_flag() {
    let receivers = Receivers::start().await;
    let mut peers = Vec::new();
    for flag in [
        "--cluster.listen-address=".to_owned(),
        format!("--cluster.advertise-address={}", free_addr()),
        "--cluster.label=eu".to_owned(),
    ] {
        peers.push(receivers.alertmanager(Release::Newest, &[flag]).await);
    }
    let addresses: Vec<String> = peers.iter().map(|peer| peer.address()).collect();
    let tocsin = receivers.backup(&addresses).start().await;
    let reasons = ["clustering is off", "allow TCP connections", "--cluster.label"];
    wait_for_reasons(&tocsin, &Vec::from_iter(addresses.iter().map(|it| &**it).zip(reasons))).await;
    assert_never_overdue(&receivers, &tocsin).await;

    for peer in &mut peers {
        peer.kill().await;
    }
    receivers.wait_for_backup(&["+Broken"]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn another_instances_log_is_no_evidence() {
    let receivers = Receivers::start().await;
    let port = free_addr();
    let other = receivers
        .alertmanager(Release::Newest, &[format!("--cluster.listen-address={port}")])
        .await;
    let mapped = receivers
        .alertmanager(Release::Newest, &[format!("--cluster.advertise-address={port}")])
        .await;
    let mut forwarders = Vec::new();
    for mode in [None, Some("fallback"), Some("shadow")] {
        let mut flags = cluster_flags(&[]);
        if let Some(mode) = mode {
            flags
                .extend([format!("--delivery.local={mode}"), "--config.file=local.yml".to_owned()]);
        }
        let builder =
            TocsinBuilder::forwarding_to(&[other.address()]).file("local.yml", NO_RECEIVERS);
        forwarders.push(flags.into_iter().fold(builder, TocsinBuilder::flag).start().await);
    }
    let mut addresses: Vec<String> = forwarders.iter().map(|it| it.address()).collect();
    addresses.push(mapped.address());
    let tocsin = receivers.backup(&addresses).start().await;
    let reasons = ["does not itself notify"; 3].into_iter().chain(["another Alertmanager"]);
    wait_for_reasons(&tocsin, &Vec::from_iter(addresses.iter().map(|it| &**it).zip(reasons))).await;
    assert_never_overdue(&receivers, &tocsin).await;
}

/// An Alertmanager's API that advertises the cluster port `port`, and pads its list of groups.
async fn mock_api(port: SocketAddr, padding: usize) -> MockServer {
    let status = json!({
        "uptime": "2026-01-01T00:00:00.000Z",
        "cluster": { "name": "mock", "peers": [{ "name": "mock", "address": port.to_string() }] },
        "config": { "original": "route: {receiver: a}\nreceivers: [{name: a, webhook_configs: [{}]}]" },
    });
    MockServer::start(move |request| match request.uri.path() {
        "/api/v2/status" => ok(status.to_string()),
        "/api/v2/alerts/groups" => ok(" ".repeat(padding) + "[]"),
        _ => ok("[]"),
    })
    .await
}

/// A cluster port that responds with `state`.
async fn mock_port(state: Bytes) -> (SocketAddr, AbortOnDropHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    let node = NodeState { alive: Alive { node: "mock".into(), ..Alive::default() }, state: 0 };
    let response = PushPull { join: false, nodes: vec![node], user_state: state };
    let response = StreamMessage::PushPull(response).encode();
    let task = tokio::spawn(async move {
        while let Ok((mut connection, _)) = listener.accept().await {
            // tocsin hangs up on a state that is too large.
            drop(connection.write_all(&response).await);
            drop(connection.read_to_end(&mut Vec::new()).await);
        }
    });
    (address, AbortOnDropHandle::new(task))
}

#[tokio::test]
#[ignore = "slow"]
async fn a_state_or_response_beyond_the_limit_is_unknown() {
    const EMPTY_LOG: &[u8] = b"\x0a\x05\x0a\x03nfl";
    for (state, padding, reason) in [
        (Bytes::from(vec![0; 41 << 20]), 0, "the state is larger than 40 MiB"),
        (Bytes::from_static(EMPTY_LOG), 64 << 20, "the response is larger than"),
        (Bytes::new(), 0, "the log is missing"),
    ] {
        let (port, _task) = mock_port(state).await;
        let api = mock_api(port, padding).await;
        let tocsin = sidecar(&[api.address()]).start().await;
        fire(&tocsin, &["Any"]).await;
        wait_for_readiness(&tocsin, &["unknown at", reason]).await;
        wait_for_readiness(&tocsin, &["0 overdue, 1 unknown"]).await;
    }
}

#[tokio::test]
async fn only_the_flag_opens_a_connection_and_one_that_hangs_delays_no_alert() {
    let port = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let api = mock_api(port.local_addr().expect("an address"), 0).await;
    let forwarded = async |tocsin: &Tocsin, name: &str| {
        fire(tocsin, &[name]).await;
        let has_name = |body: &[u8]| String::from_utf8_lossy(body).contains(name);
        let has_arrived = || api.requests().iter().any(|request| has_name(&request.body));
        eventually("the alert is forwarded", || async { has_arrived().then_some(()) }).await;
    };
    let mut tocsin = TocsinBuilder::forwarding_to(&[api.address()])
        .flag("--delivery.confirm-interval=1ms")
        .start()
        .await;
    forwarded(&tocsin, "First").await;
    forwarded(&tocsin, "Second").await;
    assert!(!tocsin.get("/metrics").await.expect("metrics").contains("tocsin_confirm"));
    assert!(!readiness(&tocsin).await.contains("confirmation"));
    tocsin.stop().await;
    let port = port.into_std().expect("a listener");
    assert!(port.accept().is_err(), "a connection without the flag");

    tocsin.set_flags(&["--delivery.confirm", "--cluster.tcp-timeout=1h"]);
    tocsin.start().await;
    let _hanging = eventually("a connection", || async { port.accept().ok() }).await;
    forwarded(&tocsin, "Third").await;
    wait_for_readiness(&tocsin, &["no notification log has been read yet"]).await;
    assert_eq!(tocsin.stop().await, Some(0));
}

#[tokio::test]
async fn flags_that_cannot_work_are_rejected() {
    for (builder, error) in [
        (TocsinBuilder::new(NO_RECEIVERS).flag("--delivery.confirm"), "pass a prometheus.yml"),
        (
            TocsinBuilder::forwarding_to(&[])
                .flag("--delivery.pagers=a/.*")
                .flag("--delivery.confirm=false"),
            "needs --delivery.confirm",
        ),
        (sidecar(&[]).flag("--cluster.tls-config=missing.yml"), "--cluster.tls-config"),
    ] {
        let mut tocsin = builder.build();
        tocsin.spawn();
        assert_eq!(tocsin.exit_code().await, Some(1));
        assert!(tocsin.log().contains(error), "{}", tocsin.log());
    }
}
