//! Kubernetes discovery with the unchanged `alerting:` sections of the Prometheus operator and the
//! Helm chart, against an unreliable API server.

mod control_plane;
mod real_cluster;

use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Stdio;

use regex::Regex;
use serde_json::{Value, json};
use tocsin::config::yaml::reinterpret;
use tokio::process::Command;

use crate::backup::protection::mock_prometheus;
use crate::harness::{
    Api, ApiServer, Authority, Fault, LOOPBACK, Reply, Sink, Tocsin, TocsinBuilder, eventually,
    firing, free_port, server_config,
};

/// The service that the operator creates for all Alertmanagers of a namespace.
const OPERATED: &str = "alertmanager-operated";

const OPERATOR: &str = "\
global:
  scrape_interval: 30s
  external_labels:
    prometheus: monitoring/main
    prometheus_replica: prometheus-main-0
  evaluation_interval: 30s
runtime: {}
scrape_configs: []
alerting:
  alert_relabel_configs:
  - action: labeldrop
    regex: prometheus_replica
  alertmanagers:
  - path_prefix: /
    scheme: http
    kubernetes_sd_configs:
    - role: ROLE
      namespaces:
        names:
        - monitoring
    api_version: v2
    relabel_configs:
    - action: keep
      source_labels:
      - __meta_kubernetes_service_name
      regex: alertmanager-operated
    - action: keep
      source_labels:
      - __meta_kubernetes_PORT_NAME
      regex: web
";

const CHART: &str = "\
alerting:
  alertmanagers:
  - kubernetes_sd_configs:
      - role: pod
    tls_config:
      ca_file: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt
    bearer_token_file: /var/run/secrets/kubernetes.io/serviceaccount/token
    relabel_configs:
    - source_labels: [__meta_kubernetes_namespace]
      regex: monitoring
      action: keep
    - source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_instance]
      regex: prometheus
      action: keep
    - source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name]
      regex: alertmanager
      action: keep
    - source_labels: [__meta_kubernetes_pod_container_port_number]
      regex: \"9093\"
      action: keep
";

/// Starts the program in a private mount namespace, with its service account where the kubelet
/// mounts it.
const AS_A_POD: [&str; 5] = [
    "unshare",
    "--mount",
    "sh",
    "-c",
    r#"mount -t tmpfs tmpfs /run && mkdir -p /run/secrets/kubernetes.io && cp -r account /run/secrets/kubernetes.io/serviceaccount && exec "$0" "$@""#,
];

/// Starts an API server, and writes its service account to `directory` for [`AS_A_POD`].
async fn start_server(directory: &Path) -> ApiServer {
    let authority = Authority::new("cluster");
    let account = directory.join("account");
    std::fs::create_dir(&account).expect("a directory");
    for (name, text) in
        [("token", "some-token\n"), ("ca.crt", &authority.pem), ("namespace", "monitoring")]
    {
        std::fs::write(account.join(name), text).expect("a file");
    }
    ApiServer::start(Some(server_config(&authority.issue(LOOPBACK), None).into())).await
}

async fn start_in_cluster(prometheus_yml: &str) -> (ApiServer, Tocsin) {
    let builder = TocsinBuilder::new(prometheus_yml);
    let server = start_server(builder.directory()).await;
    let tocsin = builder
        .environment("KUBERNETES_SERVICE_HOST", "127.0.0.1")
        .environment("KUBERNETES_SERVICE_PORT", server.address.port().to_string())
        .launched_by(&AS_A_POD)
        .start()
        .await;
    (server, tocsin)
}

async fn wait_for_active(tocsin: &Api, addresses: &[String]) {
    let wanted: Vec<_> =
        addresses.iter().map(|address| format!("http://{address}/api/v2/alerts")).collect();
    eventually(&format!("{wanted:?} are active"), || async {
        let body = tocsin.json("/api/v1/alertmanagers").await;
        let active = body["data"]["activeAlertmanagers"].as_array().expect("a list");
        let mut active: Vec<_> =
            active.iter().map(|one| one["url"].as_str().expect("a URL").to_owned()).collect();
        active.sort();
        (active == wanted).then_some(())
    })
    .await;
}

/// The metadata of an object in the namespace `monitoring`.
fn metadata(name: &str, labels: Value) -> Value {
    json!({ "name": name, "namespace": "monitoring", "labels": labels })
}

/// Points the Endpoints and EndpointSlice of the service `name` at `sink`.
fn point_to(server: &ApiServer, name: &str, sink: &Sink) {
    let address = sink.address();
    let ports = json!([
        { "name": "web", "port": address.port(), "protocol": "TCP" },
        { "name": "mesh-tcp", "port": 1, "protocol": "TCP" },
    ]);
    server.set(
        "endpoints",
        json!({
            "metadata": metadata(name, json!({})),
            "subsets": [{ "addresses": [{ "ip": address.ip() }], "ports": ports }],
        }),
    );
    server.set(
        "endpointslices",
        json!({
            "metadata": metadata(&format!("{name}-x"), json!({ "kubernetes.io/service-name": name })),
            "addressType": "IPv4",
            "endpoints": [{ "addresses": [address.ip()], "conditions": { "ready": true } }],
            "ports": ports,
        }),
    );
}

async fn operators_alertmanagers_are_followed(role: &str, port_name: &str) {
    let (server, tocsin) =
        start_in_cluster(&OPERATOR.replace("ROLE", role).replace("PORT_NAME", port_name)).await;
    let (first, second) = (Sink::start().await, Sink::start().await);
    server.set("services", json!({ "metadata": metadata(OPERATED, json!({})) }));
    server.set("services", json!({ "metadata": metadata("grafana", json!({})) }));
    point_to(&server, OPERATED, &first);
    wait_for_active(&tocsin, &[first.address().to_string()]).await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    first.wait_for(1).await;

    point_to(&server, OPERATED, &second);
    wait_for_active(&tocsin, &[second.address().to_string()]).await;
    for fault in [Fault::Disconnect, Fault::Expire, Fault::Down] {
        server.inject(fault);
    }
    let failures = "prometheus_sd_kubernetes_failures_total";
    eventually("failures", || async {
        tocsin.metric(failures, &[]).await.filter(|count| *count > 3.0)
    })
    .await;
    wait_for_active(&tocsin, &[second.address().to_string()]).await;
    point_to(&server, OPERATED, &first);
    server.inject(Fault::Up);
    wait_for_active(&tocsin, &[first.address().to_string()]).await;
    assert!(
        server.requests().iter().all(|head| head.contains("authorization: Bearer some-token\r\n"))
    );
    assert!(!tocsin.log().contains("some-token"));
    tocsin.assert_balance().await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn the_operator_config_works_with_endpoints() {
    operators_alertmanagers_are_followed("endpoints", "endpoint_port_name").await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn the_operator_config_works_with_endpoint_slices() {
    operators_alertmanagers_are_followed("endpointslice", "endpointslice_port_name").await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn the_helm_chart_config_works_with_pods() {
    let (server, tocsin) = start_in_cluster(CHART).await;
    let pod = |name: &str, labels: Value, address: Ipv4Addr| {
        let ports = json!([{ "containerPort": 9093 }, { "containerPort": 9094 }]);
        json!({
            "metadata": metadata(name, labels),
            "spec": { "containers": [{ "name": name, "ports": ports }, { "name": "reloader" }] },
            "status": { "podIP": address, "phase": "Running" },
        })
    };
    let labels = json!({ "app.kubernetes.io/name": "alertmanager", "app.kubernetes.io/instance": "prometheus" });
    let [first, second, other] = [1, 2, 3].map(|last| Ipv4Addr::new(127, 93, 93, last));
    server.set("pods", pod("prometheus-alertmanager-0", labels.clone(), first));
    server.set(
        "pods",
        pod("somebody-else", json!({ "app.kubernetes.io/name": "alertmanager" }), other),
    );
    wait_for_active(&tocsin, &[format!("{first}:9093")]).await;
    server.set("pods", pod("prometheus-alertmanager-0", labels.clone(), second));
    wait_for_active(&tocsin, &[format!("{second}:9093")]).await;
    server.set("pods", pod("prometheus-alertmanager-1", labels, first));
    wait_for_active(&tocsin, &[format!("{first}:9093"), format!("{second}:9093")]).await;
    server.inject(Fault::Lag(std::time::Duration::from_millis(100)));
    server.delete("pods", "monitoring/prometheus-alertmanager-0");
    wait_for_active(&tocsin, &[format!("{first}:9093")]).await;
}

/// All mappings in a Kubernetes manifest, at any depth.
fn mappings(value: &Value) -> Vec<&Value> {
    let inner: Vec<&Value> = match value {
        Value::Object(fields) => fields.values().collect(),
        Value::Array(items) => items.iter().collect(),
        _ => Vec::new(),
    };
    let own = value.is_object().then_some(value);
    own.into_iter().chain(inner.into_iter().flat_map(mappings)).collect()
}

fn named<'v>(list: &'v Value, name: &Value) -> Option<&'v Value> {
    list.as_array()?.iter().find(|item| item["name"] == *name)
}

/// Creates a container's volume mounts under `root`.
fn mount(root: &str, container: &Value, volumes: &Value, all: &[&Value]) {
    for mounted in container["volumeMounts"].as_array().expect("mounts") {
        let directory = format!("{root}{}", mounted["mountPath"].as_str().expect("a path"));
        std::fs::create_dir_all(&directory).expect("a directory");
        let volume = named(volumes, &mounted["name"]).unwrap_or(&Value::Null);
        let source = [&volume["configMap"]["name"], &volume["secret"]["secretName"]];
        let Some(source) = source.into_iter().find(|name| name.is_string()) else { continue };
        let files = all.iter().filter(|found| found["metadata"]["name"] == *source);
        let files = files.flat_map(|found| {
            found["data"].as_object().or_else(|| found["stringData"].as_object())
        });
        for (name, text) in files.flatten() {
            std::fs::write(format!("{directory}/{name}"), text.as_str().expect("a string"))
                .expect("a file");
        }
    }
}

/// The documents of an example, with the Helm expressions of a release `stack` filled in.
fn example(file: &str) -> Vec<Value> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples").join(file);
    let mut text = std::fs::read_to_string(path).expect("the example");
    for (word, value) in [
        ("routePrefix", "/"),
        ("clusterLabel", "monitoring/stack"),
        ("volumeClaimTemplate", "prometheus-stack-db"),
        ("namespace", "monitoring"),
    ] {
        let expression = Regex::new(&format!(r"\{{\{{.*{word}.*\}}\}}")).expect("a regex");
        text = expression.replace_all(&text, value).into_owned();
    }
    let documents: Vec<Value> =
        text.split("\n---\n").map(|document| reinterpret(document.to_owned())).collect();
    assert!(documents.iter().all(Value::is_object), "{file} is YAML");
    documents
}

/// Points the backup's receiver and the heartbeat at a new sink, and removes the wait before the
/// first page.
async fn start_pager(root: &str) -> Sink {
    let pager = Sink::start().await;
    for (file, host) in
        [("fallback.yml", "hooks.example.org"), ("heartbeat.url", "heartbeat.example.org")]
    {
        let path = format!("{root}/etc/tocsin/{file}");
        let text = std::fs::read_to_string(&path).expect("a file of the Secret");
        let text = text.replace(host, &pager.address().to_string());
        std::fs::write(path, text.replace("route:\n", "route:\n  group_wait: 0s\n"))
            .expect("a file");
    }
    pager
}

async fn wait_for_notification(pager: &Sink, name: &str) {
    pager
        .wait_for_body(|body| {
            body["status"] == "firing" && body["commonLabels"]["alertname"] == name
        })
        .await;
}

/// The sink has no configuration for tocsin to read, so every alert pages in an outage.
async fn assert_backup_pages(tocsin: &Api, alertmanager: &Sink, pager: &Sink) {
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    alertmanager.wait_for(1).await;
    alertmanager.set_reply(Reply::Status(503));
    assert_eq!(tocsin.push(&json!([{ "labels": { "alertname": "DiskFull" } }])).await, Ok(200));
    wait_for_notification(pager, "DiskFull").await;
}

async fn assert_probe_succeeds(container: &Value, root: &str) {
    let probe = container["livenessProbe"]["exec"]["command"].as_array().expect("a probe");
    let probe = probe.iter().map(|word| word.as_str().expect("a string")).collect::<Vec<_>>();
    assert_eq!(probe[0], "/usr/bin/tocsin");
    assert!(probe.iter().any(|word| word.starts_with("--tocsin.url=unix:/")), "{probe:?}");
    let mut command = Command::new(env!("CARGO_BIN_EXE_tocsin"));
    let arguments = probe[1..].iter().map(|word| word.replace("unix:/", &format!("unix:{root}/")));
    command.args(arguments).kill_on_drop(true);
    let output = command.output().await.expect("the binary");
    assert!(output.status.success(), "{output:?}");
}

/// Runs the tocsin container of an example with its arguments and files. It must test its backup,
/// forward to the Alertmanager that Prometheus lists, page when that fails, and pass its liveness
/// probe.
async fn example_runs(file: &str) {
    let mut documents = example(file);
    // The Secret that a user of the chart creates.
    let mut secret = example("prometheus-operator.yml").remove(0);
    secret["metadata"]["name"] = json!("tocsin-fallback");
    documents.push(secret);
    let all: Vec<&Value> = documents.iter().flat_map(mappings).collect();
    let is_manifest = documents[0]["kind"].is_string();
    let replicas = all.iter().find_map(|one| one["replicas"].as_u64());
    assert_eq!(
        replicas,
        is_manifest.then_some(2),
        "{file}: Helm values must keep the user's replicas"
    );
    let name = json!("tocsin");
    let in_pod =
        all.iter().find_map(|pod| Some((named(&pod["containers"], &name)?, &pod["volumes"])));
    let server = &documents[0]["server"];
    let in_chart = server["sidecarContainers"].get("tocsin").zip(server.get("extraVolumes"));
    let (container, volumes) = in_pod.or(in_chart).expect("tocsin's container");
    assert!(container["resources"]["limits"]["memory"].is_string(), "{file}: {container}");

    let directory = tempfile::tempdir().expect("a directory");
    let root = directory.path().display().to_string();
    mount(&root, container, volumes, &all);
    let pager = start_pager(&root).await;
    let (sink, port) = (Sink::start().await, free_port());
    let prometheus = mock_prometheus(sink.address().to_string(), "{}".to_owned()).await;
    let arguments = container["args"].as_array().expect("arguments").iter().map(|argument| {
        let argument = argument
            .as_str()
            .expect("a string")
            .replace("127.0.0.1:9090", &prometheus.address())
            .replace("127.0.0.1:9095", &format!("127.0.0.1:{port}"));
        argument.replacen("=/", &format!("={root}/"), 1).replacen(
            "unix:/",
            &format!("unix:{root}/"),
            1,
        )
    });
    let _running = Command::new(env!("CARGO_BIN_EXE_tocsin"))
        .args(arguments)
        .args(["--delivery.fallback-after=1s", "--prometheus.poll-interval=200ms"])
        .current_dir(&root)
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .expect("the binary");
    let tocsin = Api::new(port);
    eventually(file, || async { tocsin.get("/-/ready").await }).await;
    wait_for_active(&tocsin, &[sink.address().to_string()]).await;
    wait_for_notification(&pager, "TocsinTestNotification").await;
    assert_backup_pages(&tocsin, &sink, &pager).await;
    assert_probe_succeeds(container, &root).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn the_example_manifests_run_unchanged() {
    example_runs("kube-prometheus-stack.values.yml").await;
    example_runs("prometheus-chart.values.yml").await;
    example_runs("prometheus-operator.yml").await;
    example_runs("kubernetes-sidecar.yml").await;
}

#[test]
fn the_helm_values_leave_alertmanager_alone() {
    for file in ["kube-prometheus-stack.values.yml", "prometheus-chart.values.yml"] {
        assert_eq!(example(file)[0].get("alertmanager"), None, "{file}");
    }
}

/// The operator gives each address to one shard, and every sidecar has the same address.
#[test]
fn every_shard_scrapes_its_sidecar() {
    let values = example("kube-prometheus-stack.values.yml").remove(0);
    let secret = example("prometheus-operator.yml").remove(0);
    let in_secret: Value =
        reinterpret(secret["stringData"]["scrape.yml"].as_str().expect("a file").to_owned());
    for jobs in [&values["prometheus"]["prometheusSpec"]["additionalScrapeConfigs"], &in_secret] {
        let labels = &jobs[0]["static_configs"][0]["labels"];
        assert_eq!(labels["__tmp_disable_sharding"], "true");
        assert_eq!(labels["__tmp_topology"], "any");
    }
}
