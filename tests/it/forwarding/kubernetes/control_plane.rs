//! A real kube-apiserver with etcd and RBAC, on fixed ports. No controller runs.

use std::path::Path;

use reqwest::{Certificate, Method};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::{Child, Command};

use crate::harness::{Authority, LOOPBACK, eventually, spawn_logged};

pub(super) const PORT: &str = "6443";
const ADMIN_TOKEN: &str = "admin-token";

const API_SERVER_FLAGS: &str = "--etcd-servers=http://127.0.0.1:2379 --bind-address=127.0.0.1 \
    --advertise-address=127.0.0.1 --endpoint-reconciler-type=none --service-cluster-ip-range=10.96.0.0/16 \
    --tls-cert-file=tls.crt --tls-private-key-file=tls.key --token-auth-file=tokens.csv \
    --authorization-mode=RBAC --service-account-key-file=account.pub \
    --service-account-signing-key-file=account.key --service-account-issuer=https://127.0.0.1 \
    --disable-admission-plugins=ServiceAccount";

pub(super) struct ControlPlane {
    client: reqwest::Client,
    authority: String,
    _processes: [Child; 2],
    _directory: TempDir,
}

impl ControlPlane {
    pub(super) async fn start() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let authority = Authority::new("cluster");
        let server = authority.issue(LOOPBACK);
        let account = rcgen::KeyPair::generate().expect("a key");
        for (name, text) in [
            ("tls.crt", server.cert),
            ("tls.key", server.key),
            ("account.key", account.serialize_pem()),
            ("account.pub", account.public_key_pem()),
            ("tokens.csv", format!("{ADMIN_TOKEN},admin,1,system:masters\n")),
        ] {
            std::fs::write(directory.path().join(name), text).expect("a file");
        }
        let processes = [
            Command::new("etcd").args([
                "--listen-client-urls=http://127.0.0.1:2379",
                "--advertise-client-urls=http://127.0.0.1:2379",
            ]),
            Command::new("kube-apiserver").args(API_SERVER_FLAGS.split(' ')),
        ]
        .map(|command| spawn_logged(command, directory.path()));
        let root = Certificate::from_pem(authority.pem.as_bytes()).expect("a certificate");
        let client = reqwest::Client::builder().no_proxy().tls_certs_only([root]).build();
        let cluster = Self {
            client: client.expect("a client"),
            authority: authority.pem,
            _processes: processes,
            _directory: directory,
        };
        eventually("the API server is ready", || async {
            let response = cluster.request(Method::GET, "/readyz").send().await.ok()?;
            response.status().is_success().then_some(())
        })
        .await;
        cluster
    }

    fn request(&self, method: Method, path: &str) -> reqwest::RequestBuilder {
        let url = format!("https://127.0.0.1:{PORT}{path}?fieldValidation=Strict");
        self.client.request(method, url).bearer_auth(ADMIN_TOKEN)
    }

    /// Sends an object as the administrator. Returns the response, or the server's message.
    async fn send(&self, method: Method, path: &str, object: &Value) -> Result<Value, String> {
        let response = self.request(method, path).json(object).send().await.expect("a response");
        let is_success = response.status().is_success();
        let body: Value = response.json().await.expect("JSON");
        if is_success { Ok(body) } else { Err(body["message"].to_string()) }
    }

    /// Creates a namespace that enforces the restricted Pod Security profile.
    pub(super) async fn create_namespace(&self, name: &str) {
        let labels = json!({ "pod-security.kubernetes.io/enforce": "restricted" });
        let namespace = json!({ "metadata": { "name": name, "labels": labels } });
        self.send(Method::POST, "/api/v1/namespaces", &namespace).await.expect("a namespace");
    }

    pub(super) async fn create(&self, namespace: &str, object: &Value) -> Result<Value, String> {
        self.send(Method::POST, &collection(namespace, object), object).await
    }

    pub(super) async fn replace(&self, namespace: &str, object: &Value) {
        let name = object["metadata"]["name"].as_str().expect("a name");
        let path = format!("{}/{name}", collection(namespace, object));
        self.send(Method::PUT, &path, object).await.expect("an update");
    }

    /// Creates a service account without permissions, and writes the files that the kubelet would
    /// mount to `directory`.
    pub(super) async fn create_account(&self, namespace: &str, name: &str, directory: &Path) {
        let account =
            json!({ "apiVersion": "v1", "kind": "ServiceAccount", "metadata": { "name": name } });
        self.create(namespace, &account).await.expect("an account");
        let path = format!("{}/{name}/token", collection(namespace, &account));
        let issued = self.send(Method::POST, &path, &json!({ "spec": {} })).await.expect("a token");
        let token = issued["status"]["token"].as_str().expect("a token");
        std::fs::create_dir(directory).expect("a directory");
        for (name, text) in
            [("token", token), ("ca.crt", &self.authority), ("namespace", namespace)]
        {
            std::fs::write(directory.join(name), text).expect("a file");
        }
    }
}

/// The path of the collection that `object` belongs to.
fn collection(namespace: &str, object: &Value) -> String {
    let version = object["apiVersion"].as_str().expect("a version");
    let kind = object["kind"].as_str().expect("a kind").to_lowercase();
    let root = if version == "v1" { "api" } else { "apis" };
    format!("/{root}/{version}/namespaces/{namespace}/{kind}s")
}
