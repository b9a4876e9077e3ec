//! A webhook receiver that tells which peer notified about an alert.

use std::net::SocketAddr;

use serde_json::json;
use tokio::time::Instant;

use crate::harness::{self, plain_client};

pub(crate) struct Sink {
    pub addr: SocketAddr,
    server: harness::Sink,
}

impl Sink {
    pub(crate) async fn start() -> Self {
        let server = harness::Sink::start().await;
        Self { addr: server.address(), server }
    }

    /// The time and the sender's `externalURL` of each notification about `alertname`.
    pub(crate) fn pages(&self, alertname: &str) -> Vec<(Instant, String)> {
        let mut requests = self.server.received();
        requests.retain(|request| request.body["groupLabels"]["alertname"] == alertname);
        let sender =
            |body: &serde_json::Value| body["externalURL"].as_str().unwrap_or_default().to_owned();
        requests.iter().map(|request| (request.at, sender(&request.body))).collect()
    }

    /// Sends a notification about `alertname`, with `tocsin` as its `externalURL`.
    pub(crate) async fn notify(&self, alertname: &str) {
        let body = json!({ "groupLabels": { "alertname": alertname }, "externalURL": "tocsin" });
        let client = plain_client().build().expect("a client");
        client.post(format!("http://{}/", self.addr)).json(&body).send().await.expect("a response");
    }
}
