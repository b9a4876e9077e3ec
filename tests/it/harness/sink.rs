//! A mock Alertmanager or receiver: a [`MockServer`] that decodes requests and responds as the test
//! sets.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};
use tokio::sync::watch;

use super::{ANY_PORT, MockResponse, MockServer, RecordedRequest, eventually, ok};

/// How the sink responds.
#[derive(Debug, Clone)]
pub(crate) enum Reply {
    /// Accepts the alerts.
    Ok,
    /// Rejects the alerts with this status.
    Status(u16),
    /// Rejects the alerts with this status, and a `Retry-After` of these seconds.
    RetryAfter(u16, u32),
    /// Closes the connection without a response.
    Close,
    /// Accepts the alerts, and responds after this delay.
    Slow(Duration),
    /// Accepts the alerts, and responds after [`Sink::release`] or the next [`Sink::set_reply`].
    Held,
    /// Never responds.
    Never,
    /// Accepts any request without recording it.
    Discard,
    /// Rejects the whole request with 400 if one of its alerts has this `alertname`.
    Reject(String),
}

/// A recorded request. It is recorded before the response is sent.
#[derive(Debug, Clone)]
pub(crate) struct Received {
    /// The time of arrival.
    pub(crate) at: tokio::time::Instant,
    /// The same on the wall clock.
    time: Timestamp,
    pub(crate) path: String,
    /// The names are in lower case.
    pub(crate) headers: BTreeMap<String, String>,
    /// Null if the body is not JSON.
    pub(crate) body: Value,
    /// True if the status is 200.
    pub(crate) accepted: bool,
}

impl Received {
    fn new(request: &RecordedRequest) -> Self {
        let headers = request.headers.iter().map(|(name, value)| {
            (name.to_string(), String::from_utf8_lossy(value.as_bytes()).into_owned())
        });
        Self {
            at: tokio::time::Instant::now(),
            time: Timestamp::now(),
            path: request.uri.path().to_owned(),
            headers: headers.collect(),
            body: serde_json::from_slice(&request.body).unwrap_or_default(),
            accepted: false,
        }
    }

    /// The alerts of a push, or of a notification.
    pub(crate) fn alerts(&self) -> &[Value] {
        let alerts = if self.body.is_array() { &self.body } else { &self.body["alerts"] };
        alerts.as_array().map_or(&[], Vec::as_slice)
    }

    /// False for a rejected request and a read.
    fn is_delivery(&self) -> bool {
        self.accepted && !self.body.is_null()
    }

    /// The name and state of each alert on arrival: `A firing, B resolved`.
    fn message(&self) -> String {
        let describe = |alert: &Value| {
            // A missing `endsAt` may also be sent as the year 1.
            let end = alert["endsAt"].as_str().filter(|end| !end.starts_with("0001"));
            let end = end.map(|end| end.parse::<Timestamp>().expect("a time"));
            let pushed =
                if end.is_some_and(|end| end <= self.time) { "resolved" } else { "firing" };
            let name = alert["labels"]["alertname"].as_str().unwrap_or_default();
            format!("{name} {}", alert["status"].as_str().unwrap_or(pushed))
        };
        let mut states: Vec<String> = self.alerts().iter().map(describe).collect();
        states.sort();
        states.join(", ")
    }

    fn has_alert(&self, name: &str) -> bool {
        self.alerts().iter().any(|alert| alert["labels"]["alertname"] == name)
    }
}

type Handler = dyn Fn(&Received) -> Reply + Send;

struct State {
    reply: Reply,
    /// Overrides `reply` for single paths.
    replies: BTreeMap<String, Reply>,
    /// Overrides both.
    handler: Option<Box<Handler>>,
    /// The start time in the response to `/api/v2/status`.
    uptime: String,
    received: Vec<Received>,
}

impl State {
    fn receive(&mut self, request: &RecordedRequest) -> (Reply, MockResponse) {
        let path = request.uri.path();
        // tocsin requests the status on each new connection. Recording that would disturb the counts.
        let is_status = path.ends_with("/api/v2/status");
        let reply =
            if is_status { &Reply::Ok } else { self.replies.get(path).unwrap_or(&self.reply) };
        if matches!(reply, Reply::Discard) {
            let body =
                r#"{"ok":true,"success":true,"errcode":0,"issues":[],"access_token":"t0ken"}"#;
            return (Reply::Discard, ok(body));
        }
        let mut received = Received::new(request);
        let reply =
            self.handler.as_ref().map_or_else(|| reply.clone(), |handler| handler(&received));
        let response = match &reply {
            Reply::Status(status) => (*status, Vec::new(), "as wanted".to_owned()),
            Reply::RetryAfter(status, seconds) => {
                (*status, vec![("retry-after", seconds.to_string())], String::new())
            }
            Reply::Close | Reply::Never => (500, Vec::new(), String::new()),
            Reply::Reject(name) if received.has_alert(name) => {
                (400, Vec::new(), "\"start time must be before end time\"".to_owned())
            }
            _ if is_status => ok(json!({ "uptime": self.uptime }).to_string()),
            // With a backup, tocsin polls the Alertmanager's silences.
            _ if path.ends_with("/api/v2/silences") => ok("[]"),
            _ if path.ends_with("/slack-webhook") => ok("ok"),
            _ => ok(""),
        };
        if !is_status && !request.is_probe() {
            received.accepted = response.0 == 200;
            self.received.push(received);
        }
        (reply, response)
    }
}

/// Listens on a loopback port, and stops when it is dropped.
pub(crate) struct Sink {
    server: MockServer,
    state: Arc<Mutex<State>>,
    is_released: watch::Sender<bool>,
}

impl Sink {
    /// Starts on a free port.
    pub(crate) async fn start() -> Self {
        Self::start_at(ANY_PORT).await
    }

    /// A sink that records nothing, for tests that send gigabytes.
    pub(crate) async fn discarding() -> Self {
        let sink = Self::start().await;
        sink.set_reply(Reply::Discard);
        sink
    }

    /// Starts at `address`, waiting for the previous listener to release the port.
    pub(crate) async fn start_at(address: SocketAddr) -> Self {
        Self::start_with_uptime(address, "2026-01-01T00:00:00.000Z".to_owned()).await
    }

    /// Like [`Self::start_at`], with this start time in the status. A new one means a restart.
    pub(crate) async fn start_with_uptime(address: SocketAddr, uptime: String) -> Self {
        let (replies, received) = (BTreeMap::new(), Vec::new());
        let state = State { reply: Reply::Ok, replies, handler: None, uptime, received };
        let state = Arc::new(Mutex::new(state));
        let (shared, (is_released, release)) = (Arc::clone(&state), watch::channel(false));
        let server = MockServer::start_at(address, move |request| {
            let (reply, response) = shared.lock().expect("an unpoisoned lock").receive(&request);
            respond(reply, response, release.clone())
        });
        Self { server: server.await, state, is_released }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("an unpoisoned lock")
    }

    /// `127.0.0.1:PORT`
    pub(crate) fn address(&self) -> SocketAddr {
        self.server.listener.address
    }

    /// Sets the reply to future requests, except those for the status.
    pub(crate) fn set_reply(&self, reply: Reply) {
        self.is_released.send_replace(!matches!(reply, Reply::Held));
        self.state().reply = reply;
    }

    /// Lets `handler` choose the reply to every future request, also for the status.
    pub(crate) fn set_handler(&self, handler: impl Fn(&Received) -> Reply + Send + 'static) {
        self.state().handler = Some(Box::new(handler));
    }

    /// Responds to all held requests, and to future ones at once.
    pub(crate) fn release(&self) {
        self.is_released.send_replace(true);
    }

    /// Sets the reply to future requests for `path`.
    pub(crate) fn set_reply_at(&self, path: &str, reply: Reply) {
        self.state().replies.insert(path.to_owned(), reply);
    }

    /// All requests so far, apart from probes.
    pub(crate) fn received(&self) -> Vec<Received> {
        self.state().received.clone()
    }

    /// The number of requests so far.
    pub(crate) fn count(&self) -> usize {
        self.state().received.len()
    }

    /// The bodies of all requests so far.
    pub(crate) fn bodies(&self) -> Vec<Value> {
        self.received().into_iter().map(|request| request.body).collect()
    }

    /// Waits for a request whose body satisfies `is_wanted`.
    pub(crate) async fn wait_for_body(&self, is_wanted: impl Fn(&Value) -> bool) {
        eventually("a request at the sink", || async {
            self.bodies().iter().any(&is_wanted).then_some(())
        })
        .await;
    }

    /// The accepted pushes and notifications, including held ones, in order of arrival.
    pub(crate) fn deliveries(&self) -> Vec<Received> {
        self.state().received.iter().filter(|request| request.is_delivery()).cloned().collect()
    }

    /// The deliveries at `path`, each as `A firing, B resolved`. `RuleEngineSilent` is left out, for
    /// tests that let alerts expire.
    pub(crate) fn messages(&self, path: &str) -> Vec<String> {
        let state = self.state();
        let own = state.received.iter().filter(|it| it.path == path && it.is_delivery());
        own.map(Received::message).filter(|it| !it.starts_with("RuleEngineSilent ")).collect()
    }

    /// The alerts of all accepted pushes, in order of arrival.
    pub(crate) fn accepted(&self) -> Vec<Value> {
        let state = self.state();
        let accepted = state.received.iter().filter(|request| request.accepted);
        accepted.filter_map(|request| request.body.as_array()).flatten().cloned().collect()
    }

    /// The value of `label` of every alert accepted so far, in order of arrival.
    pub(crate) fn accepted_labels(&self, label: &str) -> Vec<String> {
        self.accepted()
            .iter()
            .filter_map(|alert| alert["labels"][label].as_str().map(str::to_owned))
            .collect()
    }

    /// Waits until `count` alerts have been accepted, and returns them.
    pub(crate) async fn wait_for(&self, count: usize) -> Vec<Value> {
        eventually(&format!("{count} alerts at the sink"), || async {
            let accepted = self.accepted();
            (accepted.len() >= count).then_some(accepted)
        })
        .await
    }
}

async fn respond(
    reply: Reply,
    response: MockResponse,
    mut is_released: watch::Receiver<bool>,
) -> Option<MockResponse> {
    match reply {
        Reply::Slow(pause) => tokio::time::sleep(pause).await,
        Reply::Held => drop(is_released.wait_for(|is_released| *is_released).await.ok()?),
        Reply::Never => std::future::pending().await,
        Reply::Close => return None,
        _ => {}
    }
    Some(response)
}

/// The alerts that `path` has accepted, in order: `+A` is firing, and `-A` has resolved.
pub(crate) fn notified(sink: &Sink, path: &str) -> Vec<String> {
    let accepted = sink.received().into_iter().filter(|it| it.accepted && it.path == path);
    let alerts = accepted.flat_map(|it| it.body["alerts"].as_array().cloned().expect("alerts"));
    let describe = |alert: Value| {
        let sign = if alert["status"] == "firing" { '+' } else { '-' };
        format!("{sign}{}", alert["labels"]["alertname"].as_str().expect("a name"))
    };
    alerts.map(describe).collect()
}

/// As [`notified`], without drills.
pub(crate) fn pages(sink: &Sink, path: &str) -> Vec<String> {
    let mut all = notified(sink, path);
    all.retain(|alert| !alert.ends_with("TocsinTestNotification"));
    all
}

/// Waits for as many [`pages`] as `wanted` has, and compares them.
pub(crate) async fn wait_for_pages(sink: &Sink, path: &str, wanted: &[&str]) {
    let what = format!("{wanted:?} at {path}");
    let enough = || async { Some(pages(sink, path)).filter(|all| all.len() >= wanted.len()) };
    assert_eq!(eventually(&what, enough).await, wanted);
}
