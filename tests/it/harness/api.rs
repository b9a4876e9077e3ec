//! An HTTP client for a running tocsin, Alertmanager or Prometheus.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::{ago, eventually, plain_client};

#[derive(Debug, Clone)]
pub(crate) struct Api {
    base: String,
    client: reqwest::Client,
}

impl Api {
    /// Connects to `127.0.0.1:port`, without TLS or credentials.
    pub(crate) fn new(port: u16) -> Self {
        let client = plain_client().timeout(Duration::from_secs(60)).build();
        Self { base: format!("http://127.0.0.1:{port}"), client: client.expect("a client") }
    }

    /// Uses a custom client and base URL.
    pub(crate) fn with_client(client: reqwest::Client, base: String) -> Self {
        Self { base, client }
    }

    pub(crate) fn url(&self, path: &str) -> String {
        format!("{}{path}", self.base)
    }

    /// `127.0.0.1:PORT`
    pub(crate) fn address(&self) -> String {
        self.base.split("//").last().unwrap_or_default().to_owned()
    }

    pub(crate) fn request(&self, method: reqwest::Method, path: &str) -> reqwest::RequestBuilder {
        self.client.request(method, self.url(path))
    }

    /// Returns the response body, whatever its status, or `None` if the request fails.
    pub(crate) async fn get(&self, path: &str) -> Option<String> {
        let response = self.request(reqwest::Method::GET, path).send().await.ok()?;
        response.text().await.ok()
    }

    pub(crate) async fn json(&self, path: &str) -> Value {
        let text = self.get(path).await.expect("a response");
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("{path}: {error}: {text}"))
    }

    /// Pushes alerts over TCP. Returns the status, or the error as a string.
    pub(crate) async fn push(&self, alerts: &Value) -> Result<u16, String> {
        let request = self.request(reqwest::Method::POST, "/api/v2/alerts").json(alerts);
        let response = request.send().await.map_err(|error| format!("{error:?}"))?;
        Ok(response.status().as_u16())
    }

    /// Sends `POST /-/reload`. Returns the status and the body.
    pub(crate) async fn reload(&self) -> (u16, String) {
        let response =
            self.request(reqwest::Method::POST, "/-/reload").send().await.expect("a response");
        (response.status().as_u16(), response.text().await.expect("a body"))
    }

    /// Sends `request` verbatim on a new connection, and reads until the server closes it.
    pub(crate) async fn raw_request(&self, request: &str) -> String {
        let mut connection = TcpStream::connect(self.address()).await.expect("a connection");
        connection.write_all(request.as_bytes()).await.expect("a request");
        let mut response = Vec::new();
        connection.read_to_end(&mut response).await.expect("a response");
        String::from_utf8(response).expect("UTF-8")
    }

    /// The values of `label` of all firing alerts, sorted numerically where possible.
    pub(crate) async fn firing(&self, label: &str) -> Vec<String> {
        let alerts = self.json("/api/v2/alerts").await;
        let values = alerts.as_array().expect("a list").iter();
        let mut values: Vec<String> =
            values.filter_map(|alert| alert["labels"][label].as_str().map(str::to_owned)).collect();
        values.sort_by_key(|value| (value.parse::<usize>().unwrap_or_default(), value.clone()));
        values
    }

    /// The sum of the samples of a metric whose lines contain every string in `labels`.
    pub(crate) async fn metric(&self, name: &str, labels: &[&str]) -> Option<f64> {
        let exposition = self.get("/metrics").await?;
        let samples: Vec<f64> = exposition
            .lines()
            .filter(|line| {
                line.strip_prefix(name).is_some_and(|rest| rest.starts_with(['{', ' ']))
                    && labels.iter().all(|label| line.contains(label))
            })
            .filter_map(|line| line.rsplit(' ').next()?.parse().ok())
            .collect();
        (!samples.is_empty()).then(|| samples.iter().sum())
    }

    /// Waits until the samples of a metric add up to `wanted`.
    pub(crate) async fn wait_for_metric(&self, name: &str, wanted: f64) {
        eventually(&format!("{name} {wanted}"), || async {
            (self.metric(name, &[]).await? == wanted).then_some(())
        })
        .await;
    }

    /// Asserts that every accepted change is either pending or has exactly one outcome.
    pub(crate) async fn assert_balance(&self) {
        eventually("accepted = pending + outcomes", || async {
            let accepted = self.metric("tocsin_changes_accepted_total", &[]).await?;
            let ended = self.metric("tocsin_changes_total", &[]).await.unwrap_or(0.0);
            let pending = self.metric("tocsin_changes_pending", &[]).await.unwrap_or(0.0);
            (accepted == ended + pending).then_some(())
        })
        .await;
    }
}

/// Silences the alerts called `name` for an hour. Returns the ID of the new silence.
pub(crate) async fn silence(at: &Api, name: &str, is_regex: bool) -> String {
    let silence = json!({
        "startsAt": ago(0), "endsAt": ago(-3600), "createdBy": "test", "comment": "maintenance",
        "matchers": [{ "name": "alertname", "value": name, "isRegex": is_regex, "isEqual": true }],
    });
    let response =
        at.request(reqwest::Method::POST, "/api/v2/silences").json(&silence).send().await;
    let created: Value = response.expect("a response").json().await.expect("JSON");
    created["silenceID"].as_str().expect("an ID").to_owned()
}
