//! The `--cluster.*` flags: when they open the port, zero durations, and the deadline for DNS.

use serde_json::json;

use crate::harness::{Sink, Tocsin, TocsinBuilder, eventually, free_addr, in_own_network, shell};

/// Starts a peer that notifies `sink` at once.
async fn start(sink: &Sink, flags: &[String]) -> Tocsin {
    let config = format!(
        "route: {{receiver: team, group_wait: 0s}}\n\
         receivers: [{{name: team, webhook_configs: [{{url: 'http://{}/'}}]}}]\n",
        sink.address()
    );
    flags.iter().fold(TocsinBuilder::new(&config), TocsinBuilder::flag).start().await
}

/// Asserts that a peer with `flags` joins a running one, and notifies.
async fn joins_and_notifies(flags: &[&str]) -> Tocsin {
    let (sink, address) = (Sink::start().await, free_addr());
    let _first = start(&sink, &[format!("--cluster.listen-address={address}")]).await;
    let mut flags: Vec<String> = flags.iter().map(|flag| format!("--cluster.{flag}")).collect();
    flags.extend([
        format!("--cluster.listen-address={}", free_addr()),
        format!("--cluster.peer={address}"),
        "--cluster.peer-timeout=0s".to_owned(),
    ]);
    let second = start(&sink, &flags).await;
    eventually("the peers have joined", || async {
        let status = second.json("/api/v2/status").await;
        (status["cluster"]["peers"].as_array()?.len() == 2).then_some(())
    })
    .await;
    assert_eq!(second.push(&json!([{ "labels": { "alertname": "Down" } }])).await, Ok(200));
    sink.wait_for_body(|body| body["status"] == "firing").await;
    second
}

#[tokio::test]
async fn every_duration_may_be_zero() {
    let zeros = [
        "peers-resolve-timeout=0s",
        "gossip-interval=0s",
        "pushpull-interval=0s",
        "tcp-timeout=0s",
        "probe-timeout=0s",
        "probe-interval=0",
        "reconnect-interval=0s",
        "reconnect-timeout=0s",
    ];
    joins_and_notifies(&zeros).await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_silent_resolver_delays_neither_notifications_nor_other_peers() {
    let name = "a_silent_resolver_delays_neither_notifications_nor_other_peers";
    in_own_network(module_path!(), name, async {
        let _resolver = std::net::UdpSocket::bind("127.0.0.1:53").expect("port 53");
        // One lookup takes 150s, which is beyond the test's deadline.
        let settings = tempfile::NamedTempFile::new().expect("a file");
        let text = "nameserver 127.0.0.1\noptions timeout:30 attempts:5\n";
        std::fs::write(&settings, text).expect("a file");
        shell(&format!("mount --bind {} /etc/resolv.conf", settings.path().display())).await;
        let tocsin = joins_and_notifies(&[
            "peer=a.example.org:9094",
            "peer=b.example.org:9094",
            "peers-resolve-timeout=1s",
            "settle-timeout=100ms",
        ])
        .await;
        tocsin.wait_for_log(&["--cluster.peers-resolve-timeout"]).await;
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn the_gossip_port_opens_only_with_a_cluster_flag() {
    in_own_network(module_path!(), "the_gossip_port_opens_only_with_a_cluster_flag", async {
        shell("ip address add 10.0.0.1/24 dev lo; ip route add default dev lo src 10.0.0.1").await;
        let sink = Sink::start().await;
        let is_open = || std::net::TcpStream::connect("127.0.0.1:9094").is_ok();

        // This default value keeps the harness from disabling clustering.
        let _alone = start(&sink, &["--cluster.label=".to_owned()]).await;
        assert!(!is_open());
        let _first = start(&sink, &["--cluster.advertise-address=10.0.0.1:9094".to_owned()]).await;
        assert!(is_open());
    })
    .await;
}
