//! A firewall forgets the open connections, so they hang forever. New ones work.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use super::metrics;
use crate::config::PrometheusConfig;
use crate::discovery::kubernetes::mock::ApiServer;
use crate::discovery::{DiscoverySet, Manager, TargetSets};
use crate::net::testing::Server;

/// Relays connections to `server`. Those that are open hang when `forgets` changes.
async fn firewall(listener: TcpListener, server: SocketAddr, forgets: watch::Sender<()>) {
    while let Ok((mut client, _)) = listener.accept().await {
        let mut forgotten = forgets.subscribe();
        tokio::spawn(async move {
            let mut server = TcpStream::connect(server).await.unwrap();
            tokio::select! {
                biased;
                _ = forgotten.changed() => std::future::pending().await,
                _ = copy_bidirectional(&mut client, &mut server) => {}
            }
        });
    }
}

/// Moves the clock in small steps, between which the real sockets can make progress.
async fn wait_for_port(updates: &mut mpsc::Receiver<TargetSets>, port: u16) {
    let expected = [format!("a:{port}"), format!("b:{port}")];
    for _ in 0..1800 {
        if let Ok(sets) = tokio::time::timeout(Duration::from_millis(5), updates.recv()).await {
            let groups = &sets.unwrap()["0"];
            let targets = groups.iter().flat_map(|group| &group.targets);
            if Vec::from_iter(targets.filter_map(|it| it.get("__address__"))) == expected {
                return;
            }
        }

        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(2)).await;
        tokio::time::resume();
    }
    panic!("{expected:?} were not discovered within an hour");
}

/// `set_port` makes the server list the hosts `a` and `b` with that port.
async fn assert_recovers(section: &str, server: SocketAddr, set_port: impl Fn(u16)) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let section = section.replace("SERVER", &listener.local_addr().unwrap().to_string());
    let forgets = watch::Sender::new(());
    tokio::spawn(firewall(listener, server, forgets.clone()));
    set_port(1);

    let text = format!("alerting: {{alertmanagers: [{{{section}}}]}}");
    let config = PrometheusConfig::parse(Path::new("p.yml"), &text, &|_| None).unwrap();
    let service_discovery = config.alerting.alertmanagers[0].service_discovery.clone();
    let set = DiscoverySet { id: "0".to_owned(), config: "config-0".to_owned(), service_discovery };
    let (manager, task, mut updates) = Manager::new(metrics().0);
    tokio::spawn(task.run(CancellationToken::new()));
    manager.commit(manager.prepare(vec![set]).unwrap());
    wait_for_port(&mut updates, 1).await;

    // After this change, a watch is certain to be open.
    set_port(2);
    wait_for_port(&mut updates, 2).await;

    forgets.send_replace(());
    set_port(3);
    wait_for_port(&mut updates, 3).await;
}

/// `respond` gets the path and the targets' port.
async fn assert_polling_recovers(section: &str, respond: fn(&str, u16) -> Value) {
    let (sender, port) = watch::channel(0_u16);
    let server = Server::start(move |request| {
        let port = *port.borrow();
        let json = ("content-type", "application/json".to_owned());
        let headers = vec![json, ("x-consul-index", port.to_string())];
        (200, headers, respond(request.uri.path(), port).to_string())
    })
    .await;
    assert_recovers(section, server.address, |port| sender.send(port).unwrap()).await;
}

#[tokio::test]
async fn http_discovery_recovers() {
    let section = "http_sd_configs: [{url: 'http://SERVER', refresh_interval: 20s}]";
    let respond = |_: &str, port: u16| {
        let targets = [format!("a:{port}"), format!("b:{port}")];
        json!([{ "targets": targets }])
    };
    assert_polling_recovers(section, respond).await;
}

#[tokio::test]
async fn both_consul_services_recover() {
    let section = "consul_sd_configs: [{server: 'SERVER', datacenter: eu, services: [a, b]}]";
    let respond = |path: &str, port: u16| {
        let service = path.rsplit('/').next();
        json!([{ "Node": { "Address": service }, "Service": { "Port": port } }])
    };
    assert_polling_recovers(section, respond).await;
}

#[tokio::test]
async fn the_watches_of_both_kubernetes_namespaces_recover() {
    let server = ApiServer::start(None).await;
    let section = "kubernetes_sd_configs: \
                   [{api_server: 'http://SERVER', role: pod, namespaces: {names: [a, b]}}]";
    let set_port = |port: u16| {
        for name in ["a", "b"] {
            let pod = json!({
                "metadata": { "name": "am", "namespace": name },
                "spec": { "containers": [{ "name": "am", "ports": [{ "containerPort": port }] }] },
                "status": { "podIP": name },
            });
            server.set("pods", pod);
        }
    };
    assert_recovers(section, server.address, set_port).await;
}
