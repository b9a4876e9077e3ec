//! Discovery against a real Consul with ACLs.

use reqwest::Method;
use serde_json::{Value, json};
use tokio::process::Command;

use super::errors::{wait_for_error, wait_for_no_error};
use super::{alertmanagers, push_and_wait, wait_for_active};
use crate::harness::{Api, Sink, TocsinBuilder, eventually, in_own_network, spawn_logged};

const TOKEN: &str = "7f1d4c52-3b0e-4a59-9c41-0d6f2e8a1b37";

/// Sends a PUT with the management token, once the server has elected itself.
async fn put(path: &str, body: &Value) -> String {
    eventually(path, || async {
        let request = Api::new(8500).request(Method::PUT, path).header("X-Consul-Token", "root");
        request.json(body).send().await.ok()?.error_for_status().ok()?.text().await.ok()
    })
    .await
}

async fn register(sink: &Sink) {
    let service =
        json!({ "Name": "alertmanager", "Address": "127.0.0.1", "Port": sink.address().port() });
    put("/v1/agent/service/register", &service).await;
}

#[tokio::test]
#[ignore = "needs root and consul"]
async fn acl_errors_are_shown_and_services_are_followed() {
    in_own_network(module_path!(), "acl_errors_are_shown_and_services_are_followed", scenario())
        .await;
}

async fn scenario() {
    let directory = tempfile::tempdir().expect("a directory");
    let config = json!({
        "server": true, "bootstrap": true, "data_dir": "data", "bind_addr": "127.0.0.1",
        "disable_update_check": true, "performance": { "raft_multiplier": 1 }, "primary_datacenter": "dc1",
        "acl": { "enabled": true, "default_policy": "deny", "tokens": { "master": "root", "agent": "root" } },
    });
    std::fs::write(directory.path().join("consul.json"), config.to_string()).expect("a file");
    let _consul = spawn_logged(
        Command::new("consul").args(["agent", "-config-file=consul.json"]),
        directory.path(),
    );
    let (first, second) = (Sink::start().await, Sink::start().await);
    register(&first).await;

    let entry = format!(
        "consul_sd_configs:\n  - {{server: '127.0.0.1:8500', datacenter: dc1, services: [alertmanager], \
         token: {TOKEN}, refresh_interval: 100ms}}"
    );
    let tocsin = TocsinBuilder::new(&alertmanagers(&entry)).start().await;
    wait_for_error(&tocsin, "403 Forbidden: ACL not found").await;

    let created = put("/v1/acl/token", &json!({ "SecretID": TOKEN })).await;
    let mut token: Value = serde_json::from_str(&created).expect("JSON");
    wait_for_error(&tocsin, "consul service alertmanager: nothing found").await;

    let rules = r#"service "alertmanager" { policy = "read" } node_prefix "" { policy = "read" }"#;
    put("/v1/acl/policy", &json!({ "Name": "discovery", "Rules": rules })).await;
    token["Policies"] = json!([{ "Name": "discovery" }]);
    put(&format!("/v1/acl/token/{}", token["AccessorID"].as_str().expect("an ID")), &token).await;
    wait_for_no_error(&tocsin).await;
    push_and_wait(&tocsin, &[&first], 0).await;

    register(&second).await;
    wait_for_active(&tocsin, &[second.address().to_string()]).await;
    assert!(!tocsin.log().contains(TOKEN));
}
