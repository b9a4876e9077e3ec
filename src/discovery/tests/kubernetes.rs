use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Mutex;

use serde_json::{Value, json};
use tokio::time::{Instant, timeout};

use super::follower::Follower;
use super::*;
use crate::config::{ConfigHash, KubernetesSdConfig, PrometheusConfig};
use crate::discovery::kubernetes::mock::{ApiServer, Fault};
use crate::discovery::kubernetes::{KubernetesDiscovery, ServiceAccount};
use crate::net::testing::{MockResponse, Server};
use crate::net::{ClientOptions, HttpClient, NetError, Request};

/// Parses a section with these keys.
fn section(keys: &str) -> KubernetesSdConfig {
    let text = format!("alerting: {{alertmanagers: [{{kubernetes_sd_configs: [{{{keys}}}]}}]}}");
    let config = PrometheusConfig::parse(Path::new("/etc/p.yml"), &text, &|_| None).unwrap();
    let SdConfig::Kubernetes(config) = &config.alerting.alertmanagers[0].service_discovery[0]
    else {
        panic!()
    };
    (**config).clone()
}

/// Parses a section with these keys and `api_server`.
fn section_at(server: &ApiServer, keys: &str) -> KubernetesSdConfig {
    section(&format!("api_server: 'http://{}', {keys}", server.address))
}

fn discovery(
    config: &KubernetesSdConfig,
    account: &ServiceAccount,
) -> Result<KubernetesDiscovery, NetError> {
    KubernetesDiscovery::new(config, account, metrics().0)
}

fn follow(config: &KubernetesSdConfig) -> Follower {
    Follower::start(ConfigHash::of(config), |metrics, updates| {
        let account = ServiceAccount::default();
        KubernetesDiscovery::new(config, &account, metrics).unwrap().run(updates)
    })
}

fn fill(server: &ApiServer) {
    let objects: Vec<(String, Value)> =
        serde_json::from_str(include_str!("testdata/cluster.json")).unwrap();
    objects.into_iter().for_each(|(collection, object)| server.set(&collection, object));
}

/// Formats the labels of every target, one per line.
fn format_groups(groups: &BTreeMap<String, TargetGroup>) -> String {
    let mut text = String::new();
    for group in groups.values() {
        writeln!(text, "{}", group.source).unwrap();
        group.labels.iter().for_each(|(name, value)| writeln!(text, "    {name}={value}").unwrap());
        for target in &group.targets {
            writeln!(text, "  - {}", target.get("__address__").unwrap()).unwrap();
            let labels = target.iter().filter(|(name, _)| *name != "__address__");
            labels.for_each(|(name, value)| writeln!(text, "    {name}={value}").unwrap());
        }
    }
    text.replace("__meta_kubernetes_", "…")
}

#[tokio::test]
async fn targets_of_each_role() {
    let server = ApiServer::start(None).await;
    fill(&server);
    for (role, groups, more) in [
        ("pod", 4, "attach_metadata: {node: true, deployment: true, job: true, cronjob: true}"),
        ("endpoints", 2, "attach_metadata: {node: true}"),
        ("endpointslice", 1, "namespaces: {names: [monitoring, nowhere]}"),
        ("service", 4, "attach_metadata: {namespace: true}"),
        ("node", 1, ""),
        ("ingress", 1, ""),
    ] {
        let mut follower = follow(&section_at(&server, &format!("role: {role}, {more}")));
        while follower.groups.len() < groups {
            follower.next_update().await;
        }
        insta::assert_snapshot!(format!("kubernetes_{role}"), format_groups(&follower.groups));
    }
}

const ROLES: [&str; 6] = ["pod", "endpoints", "endpointslice", "service", "node", "ingress"];

/// The non-empty labels of each target, by role, address and ingress path.
type Found = BTreeMap<[String; 3], BTreeMap<String, String>>;

fn keep(found: &mut Found, role: &str, labels: BTreeMap<String, String>) {
    let of = |name: &str| labels.get(name).cloned().unwrap_or_default();
    let key = [role.to_owned(), of("__address__"), of("__meta_kubernetes_ingress_path")];
    found.insert(key, labels.into_iter().filter(|(_, value)| !value.is_empty()).collect());
}

/// The newest VictoriaMetrics among the real peers (`tests/peers.sh`).
fn victoria_metrics() -> PathBuf {
    let peers = std::env::var_os("TOCSIN_PEERS").expect("set TOCSIN_PEERS=$(tests/peers.sh)");
    let entries = std::fs::read_dir(peers).unwrap();
    let programs = entries.map(|entry| entry.unwrap().path().join("usr/bin/victoria-metrics"));
    programs.filter(|program| program.exists()).max().expect("victoria-metrics in TOCSIN_PEERS")
}

/// Reads the targets that VictoriaMetrics has discovered.
async fn victoria_metrics_targets(address: SocketAddr) -> Found {
    let client = HttpClient::plain(ClientOptions::default()).unwrap();
    let url = url::Url::parse(&format!("http://{address}/api/v1/targets")).unwrap();
    let mut request = Request::new(::http::Method::GET, url, DEADLINE);
    request.max_response_bytes = 1 << 24;
    let Ok(response) = client.send(request).await else { return Found::new() };
    let response: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    let mut found = Found::new();
    // It drops a second target with the same address.
    let lists =
        ["activeTargets", "droppedTargets"].map(|list| response["data"][list].as_array().cloned());
    for target in lists.into_iter().flatten().flatten() {
        let mut labels: BTreeMap<String, String> =
            serde_json::from_value(target["discoveredLabels"].clone()).unwrap();
        let role = labels["job"].clone();
        labels.retain(|name, _| {
            name.starts_with("__meta_") || ["__address__", "instance"].contains(&name.as_str())
        });
        keep(&mut found, &role, labels);
    }
    found
}

/// Checks only the labels that VictoriaMetrics reports, because Debian's version lacks newer ones.
#[tokio::test]
#[ignore = "needs real peers"]
async fn victoria_metrics_finds_the_same_targets() {
    let program = victoria_metrics();
    let server = ApiServer::start(None).await;
    fill(&server);
    let directory = tempfile::tempdir().unwrap();
    let address = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let jobs = ROLES.map(|role| {
        let section = format!("{{api_server: 'http://{}', role: {role}}}", server.address);
        format!(
            "  - {{job_name: {role}, scrape_interval: 1h, kubernetes_sd_configs: [{section}]}}\n"
        )
    });
    std::fs::write(
        directory.path().join("scrape.yml"),
        format!("scrape_configs:\n{}", jobs.concat()),
    )
    .unwrap();
    let _running = tokio::process::Command::new(program)
        .args(["-promscrape.config=scrape.yml", "-storageDataPath=data"])
        .arg(format!("-httpListenAddr={address}"))
        .current_dir(directory.path())
        .stderr(std::process::Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();

    let mut ours = Found::new();
    for role in ROLES {
        let mut follower = follow(&section_at(&server, &format!("role: {role}")));
        follower.next_update().await;
        for group in follower.groups.values() {
            for target in &group.targets {
                let labels = group.labels.iter().chain(target.iter());
                keep(
                    &mut ours,
                    role,
                    labels.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
                );
            }
        }
    }
    let end = Instant::now() + 3 * DEADLINE;
    let mut theirs = victoria_metrics_targets(address).await;
    while theirs.len() < ours.len() && Instant::now() < end {
        tokio::time::sleep(Duration::from_millis(200)).await;
        theirs = victoria_metrics_targets(address).await;
    }
    assert_eq!(ours.keys().collect::<Vec<_>>(), theirs.keys().collect::<Vec<_>>());
    for (target, labels) in theirs {
        for (name, value) in labels {
            assert_eq!(ours[&target].get(&name), Some(&value), "{target:?} {name}");
        }
    }
}

fn pod(name: &str, address: &str) -> Value {
    json!({
        "metadata": { "name": name, "namespace": "n" },
        "spec": { "containers": [{ "name": "am", "ports": [{ "containerPort": 9093 }] }] },
        "status": { "podIP": address },
    })
}

#[tokio::test]
async fn watches_survive_disconnects_expiry_and_lag() {
    let server = ApiServer::start(None).await;
    for (name, address) in [("a", "10.0.0.1"), ("b", "10.0.0.2"), ("c", "10.0.0.3")] {
        server.set("pods", pod(name, address));
    }
    let mut follower = follow(&section_at(&server, "role: pod, namespaces: {names: [n]}"));
    follower.expect(&["10.0.0.1:9093", "10.0.0.2:9093", "10.0.0.3:9093"]).await;
    server.set("pods", pod("a", "10.0.0.4"));
    server.delete("pods", "n/c");
    follower.expect(&["10.0.0.4:9093", "10.0.0.2:9093"]).await;
    let lists = || server.requests().iter().filter(|head| !head.contains("watch=")).count();
    let listed = lists();

    server.inject(Fault::Disconnect);
    server.set("pods", pod("b", "10.0.0.5"));
    follower.expect(&["10.0.0.4:9093", "10.0.0.5:9093"]).await;
    assert_eq!(lists(), listed, "a watch resumes without relisting");

    server.inject(Fault::Expire);
    server.delete("pods", "n/a");
    follower.expect(&["10.0.0.5:9093"]).await;
    assert!(lists() > listed);

    server.inject(Fault::Lag(Duration::from_millis(300)));
    server.set("pods", pod("a", "10.0.0.6"));
    follower.expect(&["10.0.0.6:9093", "10.0.0.5:9093"]).await;
    let events =
        metric_lines(&follower.registry, "prometheus_sd_kubernetes_events_total{event=\"delete\"");
    assert_eq!(events, "prometheus_sd_kubernetes_events_total{event=\"delete\",role=\"pod\"} 2");
}

#[tokio::test]
async fn an_invalid_object_keeps_the_targets_until_it_is_repaired() {
    let server = ApiServer::start(None).await;
    server.set("pods", pod("a", "10.0.0.1"));
    let mut follower = follow(&section_at(&server, "role: pod"));
    follower.expect(&["10.0.0.1:9093"]).await;

    // The watch fails, and so does the list that follows.
    let lists = || server.requests().iter().filter(|head| !head.contains("watch=")).count();
    let listed = lists();
    server.set("pods", json!({ "metadata": { "name": "a", "namespace": "n" }, "status": 1 }));
    let relisted = async {
        while lists() == listed {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(DEADLINE, relisted).await.unwrap();
    assert!(follower.updates.try_recv().is_err());

    for address in ["10.0.0.2", "10.0.0.3"] {
        server.set("pods", pod("a", address));
        follower.expect(&[&format!("{address}:9093")]).await;
    }
}

/// The API server lists one pod, gives these responses, and then shows that the pod has moved.
async fn assert_survives(responses: Vec<MockResponse>) {
    let list = |address: &str| {
        let list = json!({ "metadata": { "resourceVersion": "1" }, "items": [pod("a", address)] });
        (200, Vec::new(), list.to_string())
    };
    let script = Mutex::new([list("10.0.0.1")].into_iter().chain(responses));
    let server = Server::start(move |request| match script.lock().unwrap().next() {
        Some(response) => response,
        None if request.uri.query().unwrap().contains("watch=") => {
            let event = json!({ "type": "MODIFIED", "object": pod("a", "10.0.0.2") });
            (200, Vec::new(), format!("\n{event}\n"))
        }
        None => list("10.0.0.2"),
    })
    .await;

    let config = section(&format!("api_server: 'http://{}', role: pod", server.address));
    let mut follower = follow(&config);
    for address in ["10.0.0.1:9093", "10.0.0.2:9093"] {
        follower.next_update().await;
        assert_eq!(follower.addresses(), [address]);
    }
}

#[tokio::test]
async fn a_failed_watch_or_list_keeps_the_targets_until_the_next_one_works() {
    let status = |code: u16| {
        let status = json!({ "kind": "Status", "metadata": {}, "code": code, "message": "no" });
        (code, Vec::new(), status.to_string())
    };
    let page = |text: &str| (200, Vec::new(), text.to_owned());

    let mut cases = tokio::task::JoinSet::new();
    for failure in [status(403), status(429), status(503), page("<p>Sign in\n"), page("")] {
        cases.spawn(assert_survives(vec![failure.clone()]));
        // An expired watch is followed by a list.
        cases.spawn(assert_survives(vec![status(410), failure]));
    }
    cases.join_all().await;
}

#[tokio::test]
async fn a_dual_stack_service_has_the_targets_of_its_primary_family() {
    let server = ApiServer::start(None).await;
    for (family, address) in [("IPv4", "10.0.0.1"), ("IPv6", "fd00::1")] {
        let labels = json!({ "kubernetes.io/service-name": "am" });
        let slice = json!({
            "metadata": { "name": family, "namespace": "n", "labels": labels },
            "addressType": family,
            "endpoints": [{ "addresses": [address] }],
            "ports": [{ "port": 9093 }],
        });
        server.set("endpointslices", slice);
    }

    let mut follower = follow(&section_at(&server, "role: endpointslice"));
    for (families, address) in
        [(["IPv4", "IPv6"], "10.0.0.1:9093"), (["IPv6", "IPv4"], "[fd00::1]:9093")]
    {
        let spec = json!({ "ipFamilyPolicy": "PreferDualStack", "ipFamilies": families });
        let service = json!({ "metadata": { "name": "am", "namespace": "n" }, "spec": spec });
        server.set("services", service);
        follower.expect(&[address]).await;
    }
}

#[tokio::test]
async fn a_ten_minute_outage_keeps_the_targets() {
    let server = ApiServer::start(None).await;
    server.set("pods", pod("a", "10.0.0.1"));
    server.set("pods", pod("b", "10.0.0.2"));
    let mut follower = follow(&section_at(&server, "role: pod"));
    follower.expect(&["10.0.0.1:9093", "10.0.0.2:9093"]).await;
    server.inject(Fault::Down);
    server.delete("pods", "n/b");
    tokio::time::pause();
    let update = timeout(Duration::from_secs(600), follower.updates.recv()).await;
    assert!(update.is_err(), "{update:?}");
    tokio::time::resume();
    let failures = metric_lines(&follower.registry, "prometheus_sd_kubernetes_failures_total");
    assert_ne!(failures, "prometheus_sd_kubernetes_failures_total 0");
    server.inject(Fault::Up);
    follower.expect(&["10.0.0.1:9093"]).await;
}

/// Relabeling selects endpoints by the labels of their pods.
#[tokio::test]
async fn endpoints_wait_for_pod_labels_and_track_changes() {
    let server = ApiServer::start(None).await;
    let port = json!({ "name": "web", "port": 9093 });
    let to = json!({ "kind": "Pod", "namespace": "n", "name": "a" });
    server.set(
        "endpoints",
        json!({
            "metadata": { "name": "am", "namespace": "n" },
            "subsets": [{ "addresses": [{ "ip": "10.0.0.1", "targetRef": to }], "ports": [port] }],
        }),
    );
    server.set("pods", pod("a", "10.0.0.1"));
    let mut follower = follow(&section_at(&server, "role: endpoints"));
    follower.expect(&["10.0.0.1:9093"]).await;
    let phase = |follower: &Follower| {
        follower.groups["endpoints/n/am"].targets[0]
            .get("__meta_kubernetes_pod_phase")
            .map(str::to_owned)
    };
    assert_eq!(phase(&follower).as_deref(), Some(""));
    let mut running = pod("a", "10.0.0.1");
    running["status"]["phase"] = json!("Running");
    server.set("pods", running);
    follower.next_update().await;
    assert_eq!(phase(&follower).as_deref(), Some("Running"));
    server.set("services", json!({ "metadata": { "name": "other", "namespace": "n" } }));
    let quiet = timeout(Duration::from_millis(200), follower.updates.recv()).await;
    assert!(quiet.is_err(), "an unrelated object causes no update: {quiet:?}");
}

#[tokio::test]
async fn requests_carry_namespaces_and_selectors() {
    let server = ApiServer::start(None).await;
    let selectors =
        "[{role: service, label: 'app in (a, b)'}, {role: pod, field: status.phase=Running}]";
    let keys = format!(
        "role: endpoints, authorization: {{credentials: secret}}, namespaces: {{names: [n, n]}}, selectors: {selectors}"
    );
    let mut follower = follow(&section_at(&server, &keys));
    server.set(
        "endpoints",
        json!({
            "metadata": { "name": "am", "namespace": "n" },
            "subsets": [{ "addresses": [{ "ip": "10.0.0.1" }], "ports": [{ "port": 1 }] }],
        }),
    );
    follower.expect(&["10.0.0.1:1"]).await;
    let requested = server.requests();
    assert!(requested.iter().all(|head| head.contains("authorization: Bearer secret")));
    let mut lists: Vec<_> = requested.iter().filter(|head| !head.contains("watch=")).collect();
    lists.sort();
    let lists: Vec<_> = lists.iter().map(|head| head.split(' ').nth(1).unwrap()).collect();
    assert_eq!(
        lists,
        [
            "/api/v1/namespaces/n/endpoints?limit=500",
            "/api/v1/namespaces/n/pods?fieldSelector=status.phase%3DRunning&limit=500",
            "/api/v1/namespaces/n/services?labelSelector=app+in+%28a%2C+b%29&limit=500",
        ]
    );
}

#[tokio::test]
async fn kubeconfig_uses_the_current_context() {
    let server = ApiServer::start(None).await;
    server.set("pods", pod("a", "10.0.0.1"));
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("config");
    let write = |user: &str| {
        let text = format!(
            "apiVersion: v1\nkind: Config\npreferences: {{}}\ncurrent-context: here\n\
             contexts:\n- {{name: there, context: {{cluster: none}}}}\n- {{name: here, context: {{cluster: c, user: u, namespace: x}}}}\n\
             clusters: [{{name: c, cluster: {{server: 'http://{}', extensions: []}}}}]\n\
             users: [{{name: u, user: {{{user}}}}}]\n",
            server.address
        );
        std::fs::write(&path, text).unwrap();
    };
    let config = section(&format!("role: pod, kubeconfig_file: '{}'", path.display()));
    std::fs::write(directory.path().join("token"), "from-a-file\n").unwrap();
    for (user, header) in [
        ("token: secret", "Bearer secret"),
        ("tokenFile: token, token: other", "Bearer from-a-file"),
        ("username: me, password: secret", "Basic bWU6c2VjcmV0"),
    ] {
        write(user);
        follow(&config).expect(&["10.0.0.1:9093"]).await;
        let requested = server.requests().pop().unwrap();
        assert!(requested.contains(&format!("authorization: {header}\r\n")), "{requested}");
    }
    let account = ServiceAccount::default();
    for (user, message) in [
        ("exec: {command: aws}", "exec: not supported by tocsin"),
        ("client-certificate-data: '?', client-key-data: aGk=", "must be base64-encoded text"),
    ] {
        write(user);
        let error = discovery(&config, &account).unwrap_err().to_string();
        assert!(error.contains(message) && error.starts_with("/etc/p.yml:1:"), "{error}");
    }
}

#[tokio::test]
async fn in_cluster_config_needs_the_service_account_files() {
    let directory = tempfile::tempdir().unwrap();
    let outside = ServiceAccount { server: None, directory: directory.path().to_owned() };
    let config = section("role: pod, namespaces: {own_namespace: true}");
    let error = discovery(&config, &outside).unwrap_err().to_string();
    assert!(error.contains("not in a Kubernetes cluster"), "{error}");
    let inside = ServiceAccount { server: Some("10.0.0.1:443".to_owned()), ..outside };
    for missing in ["token", "ca.crt", "namespace"] {
        let error = discovery(&config, &inside).unwrap_err().to_string();
        assert!(error.contains(&format!("/{missing}: ")), "{error}");
        let authority = crate::net::testing::Authority::new("cluster").pem;
        std::fs::write(directory.path().join(missing), authority).unwrap();
    }
    assert!(discovery(&config, &inside).is_ok());
}
