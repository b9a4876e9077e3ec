//! The examples and Kubernetes discovery against a real API server.

use serde_json::{Value, json};
use tocsin::config::yaml::reinterpret;
use tokio::process::Command;

use super::control_plane::{ControlPlane, PORT};
use super::{AS_A_POD, OPERATED, example, wait_for_active};
use crate::docs::markdown::{read, root};
use crate::harness::{Sink, TocsinBuilder, eventually, firing, in_own_network, shell};

#[tokio::test]
#[ignore = "needs root, kube-apiserver and etcd"]
async fn the_examples_are_accepted_and_discover_alertmanagers() {
    let name = "the_examples_are_accepted_and_discover_alertmanagers";
    in_own_network(module_path!(), name, async {
        let cluster = ControlPlane::start().await;
        examples_pass_the_restricted_profile(&cluster).await;
        the_dashboard_is_accepted(&cluster).await;
        discovery_needs_a_role_and_follows_endpoints(&cluster).await;
    })
    .await;
}

fn pod(spec: &Value) -> Value {
    json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "generateName": "p-" }, "spec": spec })
}

/// The pod that a StatefulSet's controller would create.
fn pod_of_stateful_set(set: &Value) -> Value {
    let mut spec = set["spec"]["template"]["spec"].clone();
    for claim in set["spec"]["volumeClaimTemplates"].as_array().expect("claims") {
        let name = &claim["metadata"]["name"];
        let volume = json!({ "name": name, "persistentVolumeClaim": { "claimName": name } });
        spec["volumes"].as_array_mut().expect("volumes").push(volume);
    }
    pod(&spec)
}

/// The part of a pod that the operator takes from the Prometheus resource `name`, and the data
/// volume that it adds.
fn pod_of_prometheus(name: &str, spec: &Value) -> Value {
    let name = format!("prometheus-{name}-db");
    let mut volumes = spec["volumes"].as_array().expect("volumes").clone();
    volumes.push(json!({ "name": name, "persistentVolumeClaim": { "claimName": name } }));
    pod(&json!({
        "containers": spec["containers"],
        "volumes": volumes,
        "securityContext": spec["securityContext"],
    }))
}

/// Pod Security is enforced on pods only, so the test creates those too.
async fn examples_pass_the_restricted_profile(cluster: &ControlPlane) {
    let mut plain = example("kubernetes-sidecar.yml");
    plain.push(pod_of_stateful_set(plain.last().expect("the StatefulSet")));

    let mut operator = example("prometheus-operator.yml");
    let prometheus = operator.pop().expect("the Prometheus resource");
    let name = prometheus["metadata"]["name"].as_str().expect("a name");
    operator.push(pod_of_prometheus(name, &prometheus["spec"]));

    let values = example("kube-prometheus-stack.values.yml").remove(0);
    let mut spec = values["prometheus"]["prometheusSpec"].clone();
    let name = "stack";
    let unrestricted = pod_of_prometheus(name, &spec);
    // The chart's default, which the values leave alone.
    spec["securityContext"] = json!({
        "runAsNonRoot": true, "runAsUser": 1000, "seccompProfile": { "type": "RuntimeDefault" },
    });
    let chart = vec![pod_of_prometheus(name, &spec)];

    for (namespace, objects) in [("plain", plain), ("monitoring", operator), ("chart", chart)] {
        cluster.create_namespace(namespace).await;
        for mut object in objects {
            object["metadata"]["namespace"] = json!(namespace);
            let created = cluster.create(namespace, &object).await;
            created.unwrap_or_else(|error| panic!("{error} in {object}"));
        }
    }
    let error = cluster.create("plain", &unrestricted).await.expect_err("the profile is enforced");
    assert!(error.contains("violates PodSecurity"), "{error}");
}

/// The script's other objects need the operator's CRDs. promtool checks their rules.
async fn the_dashboard_is_accepted(cluster: &ControlPlane) {
    let script = root().join("examples/kubernetes-monitoring.sh");
    let output = Command::new(script).arg("release=test").output().await.expect("the script");
    let manifests = String::from_utf8(output.stdout).expect("UTF-8");
    let (_, config_map) = manifests.rsplit_once("\n---\n").expect("several documents");
    let created = cluster.create("monitoring", &reinterpret(config_map.to_owned())).await;
    assert_eq!(created.expect("a ConfigMap")["data"]["tocsin.json"], read("examples/grafana.json"));
}

fn endpoint_slice(sink: &Sink) -> Value {
    json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
        "metadata": { "name": OPERATED, "labels": { "kubernetes.io/service-name": OPERATED } },
        "addressType": "IPv4",
        "endpoints": [{ "addresses": [sink.address().ip()] }],
        "ports": [{ "name": "web", "port": 9093 }, { "name": "tcp-mesh", "port": 9094 }],
    })
}

/// The permissions that docs/kubernetes.md lists.
fn role_and_binding() -> [Value; 2] {
    let rule = json!({
        "apiGroups": ["", "discovery.k8s.io"],
        "resources": ["endpointslices", "services", "pods"],
        "verbs": ["list", "watch"],
    });
    let (version, metadata) = ("rbac.authorization.k8s.io/v1", json!({ "name": "discovery" }));
    [
        json!({ "apiVersion": version, "kind": "Role", "metadata": metadata, "rules": [rule] }),
        json!({
            "apiVersion": version, "kind": "RoleBinding", "metadata": metadata,
            "roleRef": { "kind": "Role", "name": "discovery" },
            "subjects": [{ "kind": "ServiceAccount", "name": "prometheus", "namespace": "monitoring" }],
        }),
    ]
}

async fn discovery_needs_a_role_and_follows_endpoints(cluster: &ControlPlane) {
    // An EndpointSlice cannot hold a loopback address.
    shell("ip address add 10.244.0.1/24 dev lo").await;
    let first = Sink::start_at(([10, 244, 0, 2], 9093).into()).await;
    let second = Sink::start_at(([10, 244, 0, 3], 9093).into()).await;
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": { "name": OPERATED },
        "spec": { "clusterIP": "None", "ports": [{ "name": "web", "port": 9093 }] },
    });
    for object in [service, endpoint_slice(&first)] {
        cluster.create("monitoring", &object).await.expect("an object");
    }
    let builder = TocsinBuilder::new(
        "alerting:
  alertmanagers:
    - kubernetes_sd_configs: [{role: endpointslice, namespaces: {names: [monitoring]}}]
      relabel_configs:
        - source_labels: [__meta_kubernetes_service_name, __meta_kubernetes_endpointslice_port_name]
          regex: alertmanager-operated;web
          action: keep
",
    );
    cluster.create_account("monitoring", "prometheus", &builder.directory().join("account")).await;
    let tocsin = builder
        .environment("KUBERNETES_SERVICE_HOST", "127.0.0.1")
        .environment("KUBERNETES_SERVICE_PORT", PORT)
        .launched_by(&AS_A_POD)
        .start()
        .await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));

    let forbidden = r#"cannot list resource "endpointslices""#;
    eventually("the missing permission is shown", || async {
        let ready = tocsin.get("/-/ready?verbose").await?;
        (ready.contains(forbidden) && tocsin.printed(&["queues"]).await.contains(forbidden))
            .then_some(())
    })
    .await;
    for object in role_and_binding() {
        cluster.create("monitoring", &object).await.expect("an object");
    }
    first.wait_for(1).await;
    assert!(!tocsin.printed(&["queues"]).await.contains("Discovery error"));

    cluster.replace("monitoring", &endpoint_slice(&second)).await;
    wait_for_active(&tocsin, &[second.address().to_string()]).await;
    assert_eq!(tocsin.push(&firing(1..2)).await, Ok(200));
    second.wait_for(1).await;
}
