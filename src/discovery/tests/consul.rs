use std::sync::{Arc, Mutex};

use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::*;
use crate::config::{ConfigHash, PrometheusConfig};
use crate::discovery::consul::ConsulDiscovery;
use crate::discovery::refresh::{Update, Updates};
use crate::net::testing::{MockResponse, RecordedRequest, Server};

/// The mock's responses by path, each with the index of its last change. The mock never blocks: it
/// responds as if the wait had timed out.
type Catalog = Arc<Mutex<Vec<(&'static str, u64, Value)>>>;

async fn server(catalog: &Catalog) -> Server {
    let catalog = Arc::clone(catalog);
    Server::start(move |seen: &RecordedRequest| -> MockResponse {
        let catalog = catalog.lock().unwrap();
        match catalog.iter().rev().find(|(path, ..)| *path == seen.uri.path()) {
            Some((_, index, body)) => {
                (200, vec![("x-consul-index", index.to_string())], body.to_string())
            }
            None => (500, Vec::new(), String::new()),
        }
    })
    .await
}

fn start(server: &Server, keys: &str) -> (mpsc::Receiver<Update>, JoinHandle<()>, Registry) {
    let text = format!(
        "alerting: {{alertmanagers: [{{consul_sd_configs: [{{server: '{}', refresh_interval: 10ms, {keys}}}]}}]}}",
        server.address
    );
    let config = PrometheusConfig::parse(Path::new("p.yml"), &text, &|_| None).unwrap();
    let SdConfig::Consul(config) = &config.alerting.alertmanagers[0].service_discovery[0] else {
        panic!()
    };
    let (metrics, registry) = metrics();
    let (sender, updates) = mpsc::channel(1);
    let updates_to = Updates { provider: ConfigHash::of(config), sender };
    let discovery = ConsulDiscovery::new(config, metrics).unwrap();
    (updates, tokio::spawn(discovery.run(updates_to)), registry)
}

async fn next(updates: &mut mpsc::Receiver<Update>) -> Vec<TargetGroup> {
    loop {
        let update =
            timeout(Duration::from_secs(20), updates.recv()).await.expect("an update").unwrap();
        if !update.groups.is_empty() {
            return update.groups;
        }
    }
}

fn instance(address: &str, checks: &Value) -> Value {
    json!({
        "Node": {
            "Node": "node-a", "Address": "10.0.0.1", "Meta": { "rack-id": "7" },
            "TaggedAddresses": { "lan": "10.0.0.1" }, "Datacenter": "dc1",
        },
        "Service": {
            "ID": "am-1", "Service": "am", "Tags": ["web", "v2"], "Address": address, "Port": 9093,
            "Meta": { "version": "0.34" }, "Weights": { "Passing": 1 },
        },
        "Checks": checks,
    })
}

#[tokio::test]
async fn instances_become_targets_with_all_labels() {
    let checks =
        json!([{ "CheckID": "a", "Status": "passing" }, { "CheckID": "b", "Status": "warning" }]);
    let catalog: Catalog = Arc::new(Mutex::new(vec![
        ("/v1/agent/self", 0, json!({ "Config": { "Datacenter": "dc1" }, "Member": {} })),
        (
            "/v1/health/service/am",
            5,
            json!([instance("", &checks), instance("fd00::1", &Value::Null)]),
        ),
    ]));
    let server = server(&catalog).await;
    let keys = "token: secret, services: [am], node_meta: {rack: '7'}, health_filter: 'x == 1', datacenter: ''";
    let (mut updates, task, _) = start(&server, keys);
    let groups = next(&mut updates).await;
    task.abort();
    assert_eq!(groups[0].source, "am");
    let common =
        LabelSet::from_iter([("__meta_consul_dc", "dc1"), ("__meta_consul_service", "am")]);
    assert_eq!(groups[0].labels, common);
    let labels = |at: usize| {
        let labels = groups[0].targets[at].iter().filter(|(_, value)| !value.is_empty());
        labels
            .map(|(name, value)| format!("{}={value}", name.replace("__meta_consul_", "…")))
            .collect::<Vec<_>>()
    };
    assert_eq!(
        labels(0),
        [
            "__address__=10.0.0.1:9093",
            "…address=10.0.0.1",
            "…health=warning",
            "…metadata_rack_id=7",
            "…node=node-a",
            "…service_id=am-1",
            "…service_metadata_version=0.34",
            "…service_port=9093",
            "…tagged_address_lan=10.0.0.1",
            "…tags=,web,v2,",
        ]
    );
    assert!(labels(1).contains(&"__address__=[fd00::1]:9093".to_owned()));
    assert!(labels(1).contains(&"…health=passing".to_owned()));
    let requested = server
        .requests()
        .into_iter()
        .find(|seen| seen.uri.path() == "/v1/health/service/am")
        .unwrap();
    assert_eq!(requested.uri.query(), Some("filter=x+%3D%3D+1&stale=&node-meta=rack%3A7"));
    assert_eq!(requested.header("x-consul-token"), Some("secret"));
}

#[tokio::test]
async fn catalog_changes_are_watched_and_errors_keep_the_targets() {
    let catalog: Catalog = Arc::new(Mutex::new(vec![
        ("/v1/catalog/services", 3, json!({ "am": ["web"], "db": [], "other": ["web"] })),
        ("/v1/health/service/am", 5, json!([instance("10.0.0.2", &Value::Null)])),
        ("/v1/health/service/other", 5, json!([])),
    ]));
    let server = server(&catalog).await;
    let (mut updates, task, registry) =
        start(&server, "datacenter: dc1, services: [am, db], tags: [web]");
    assert_eq!(next(&mut updates).await[0].targets.len(), 1);
    let change = |path, index, body| catalog.lock().unwrap().push((path, index, body));

    change("/v1/health/service/am", 6, json!([instance("10.0.0.3", &Value::Null)]));
    assert_eq!(next(&mut updates).await[0].targets[0].get("__address__"), Some("10.0.0.3:9093"));
    let requested = server.requests();
    let blocking = requested
        .iter()
        .filter_map(|seen| seen.uri.query())
        .any(|query| query.contains("index=5&wait=120s"));
    assert!(blocking && requested.iter().all(|seen| !seen.uri.path().ends_with("/db")));

    change("/v1/health/service/am", 7, json!("nonsense"));
    let failures = || metric_lines(&registry, "prometheus_sd_consul_rpc_failures_total");
    while failures().ends_with(" 0") {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert!(updates.try_recv().is_err());
    // The server has lost its data, so its index goes backwards.
    change("/v1/health/service/am", 2, json!([instance("10.0.0.4", &Value::Null)]));
    assert_eq!(next(&mut updates).await[0].targets[0].get("__address__"), Some("10.0.0.4:9093"));
    change("/v1/catalog/services", 4, json!({ "other": ["web"] }));
    while !next(&mut updates).await[0].targets.is_empty() {}

    change("/v1/catalog/services", 5, json!({ "am": ["web"] }));
    assert_eq!(next(&mut updates).await[0].targets.len(), 1);

    // A token loses its permission and gets it back, which does not advance the index.
    change("/v1/health/service/am", 8, json!([]));
    while !next(&mut updates).await[0].targets.is_empty() {}
    change("/v1/health/service/am", 8, json!([instance("10.0.0.5", &Value::Null)]));
    while next(&mut updates).await[0].targets.is_empty() {}
    task.abort();
}
