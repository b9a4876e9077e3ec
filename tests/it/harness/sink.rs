//! A mock Alertmanager or webhook receiver that records requests and responds as the test sets.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

/// How the sink responds.
#[derive(Debug, Clone)]
pub(crate) enum Reply {
    /// Accepts the alerts.
    Ok,
    /// Rejects the alerts with this status.
    Status(u16),
    /// Accepts the alerts, and responds after this delay.
    Slow(Duration),
    /// Accepts the alerts, and responds once the test has set another reply.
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
    pub(crate) path: String,
    /// The names are in lower case.
    pub(crate) headers: BTreeMap<String, String>,
    /// Null if the body is not JSON.
    pub(crate) body: Value,
    /// The elements of the body, if it is an array.
    pub(crate) alerts: Vec<Value>,
    /// True if the status is 200.
    pub(crate) accepted: bool,
}

#[derive(Debug)]
struct State {
    reply: Reply,
    /// Overrides `reply` for single paths.
    replies: BTreeMap<String, Reply>,
    received: Vec<Received>,
}

/// Listens on a loopback port, and stops when it is dropped.
#[derive(Debug)]
pub(crate) struct Sink {
    address: SocketAddr,
    state: Arc<Mutex<State>>,
    server: JoinHandle<()>,
}

impl Drop for Sink {
    fn drop(&mut self) {
        self.server.abort();
    }
}

impl Sink {
    /// Starts on a free port.
    pub(crate) async fn start() -> Self {
        Self::start_at("127.0.0.1:0".parse().expect("an address")).await
    }

    /// A sink that records nothing, for tests that send gigabytes.
    pub(crate) async fn discarding() -> Self {
        let sink = Self::start().await;
        sink.set_reply(Reply::Discard);
        sink
    }

    /// Starts at `address`, waiting for the previous listener to release the port.
    pub(crate) async fn start_at(address: SocketAddr) -> Self {
        let listener = super::eventually("a port for the sink", || async {
            TcpListener::bind(address).await.ok()
        })
        .await;
        let address = listener.local_addr().expect("a local address");
        let state = Arc::new(Mutex::new(State {
            reply: Reply::Ok,
            replies: BTreeMap::new(),
            received: Vec::new(),
        }));
        let server = tokio::spawn(accept(listener, Arc::clone(&state)));
        Self { address, state, server }
    }

    /// `127.0.0.1:PORT`
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Sets the reply to future requests.
    pub(crate) fn set_reply(&self, reply: Reply) {
        self.state.lock().expect("an unpoisoned lock").reply = reply;
    }

    /// Sets the reply to future requests for `path`.
    pub(crate) fn set_reply_at(&self, path: &str, reply: Reply) {
        self.state.lock().expect("an unpoisoned lock").replies.insert(path.to_owned(), reply);
    }

    /// All requests so far.
    pub(crate) fn received(&self) -> Vec<Received> {
        self.state.lock().expect("an unpoisoned lock").received.clone()
    }

    /// The number of requests so far.
    pub(crate) fn count(&self) -> usize {
        self.state.lock().expect("an unpoisoned lock").received.len()
    }

    /// The bodies of all requests so far.
    pub(crate) fn bodies(&self) -> Vec<Value> {
        self.received().into_iter().map(|request| request.body).collect()
    }

    /// Waits for a request whose body satisfies `is_wanted`.
    pub(crate) async fn wait_for_body(&self, is_wanted: impl Fn(&Value) -> bool) {
        super::eventually("a request at the sink", || async {
            self.bodies().iter().any(&is_wanted).then_some(())
        })
        .await;
    }

    /// All alerts accepted so far, in order of arrival.
    pub(crate) fn accepted(&self) -> Vec<Value> {
        let state = self.state.lock().expect("an unpoisoned lock");
        state
            .received
            .iter()
            .filter(|request| request.accepted)
            .flat_map(|request| request.alerts.clone())
            .collect()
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
        super::eventually(&format!("{count} alerts at the sink"), || async {
            let accepted = self.accepted();
            (accepted.len() >= count).then_some(accepted)
        })
        .await
    }
}

async fn accept(listener: TcpListener, state: Arc<Mutex<State>>) {
    let mut connections = tokio::task::JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        let state = Arc::clone(&state);
        connections.spawn(async move {
            let service = service_fn(move |request| respond(request, Arc::clone(&state)));
            // Errors are ignored, because tests break connections on purpose.
            drop(
                hyper::server::conn::http1::Builder::new()
                    .serve_connection(TokioIo::new(stream), service)
                    .await,
            );
        });
    }
}

async fn respond(
    request: Request<Incoming>,
    state: Arc<Mutex<State>>,
) -> Result<Response<Full<Bytes>>, hyper::Error> {
    let path = request.uri().path().to_owned();
    if path.ends_with("/api/v2/status") {
        // tocsin requests the status on each new connection. Recording that would disturb the
        // counts.
        return Ok(Response::new(Full::new(Bytes::from_static(
            br#"{"uptime":"2026-01-01T00:00:00.000Z"}"#,
        ))));
    }
    let headers = request
        .headers()
        .iter()
        .map(|(name, value)| {
            (name.to_string(), String::from_utf8_lossy(value.as_bytes()).into_owned())
        })
        .collect();
    // A sender that is killed in the middle of a request has delivered nothing.
    let body = request.into_body().collect().await?.to_bytes();
    let at = tokio::time::Instant::now();
    let reply = {
        let state = state.lock().expect("an unpoisoned lock");
        state.replies.get(&path).unwrap_or(&state.reply).clone()
    };
    if matches!(reply, Reply::Discard) {
        return Ok(Response::new(Full::new(Bytes::from_static(
            br#"{"ok":true,"success":true,"errcode":0,"issues":[],"access_token":"t0ken"}"#,
        ))));
    }
    let body: Value = serde_json::from_slice(&body).unwrap_or_default();
    let alerts = body.as_array().cloned().unwrap_or_default();
    let (status, text) = match &reply {
        // In fallback mode, tocsin polls the Alertmanager's silences.
        Reply::Ok | Reply::Slow(_) | Reply::Held if path.ends_with("/api/v2/silences") => {
            (200, "[]")
        }
        Reply::Ok | Reply::Slow(_) if path.ends_with("/slack-webhook") => (200, "ok"),
        Reply::Ok | Reply::Slow(_) | Reply::Held => (200, ""),
        Reply::Status(status) => (*status, "as wanted"),
        Reply::Never => (500, ""),
        Reply::Reject(name)
            if alerts.iter().any(|alert| alert["labels"]["alertname"] == name.as_str()) =>
        {
            (400, "\"start time must be before end time\"")
        }
        Reply::Reject(_) | Reply::Discard => (200, ""),
    };
    state.lock().expect("an unpoisoned lock").received.push(Received {
        at,
        path,
        headers,
        body,
        alerts,
        accepted: status == 200,
    });
    match reply {
        Reply::Slow(pause) => tokio::time::sleep(pause).await,
        Reply::Held => {
            while matches!(state.lock().expect("an unpoisoned lock").reply, Reply::Held) {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
        Reply::Never => std::future::pending().await,
        Reply::Ok | Reply::Status(_) | Reply::Reject(_) | Reply::Discard => {}
    }
    let mut response = Response::new(Full::new(Bytes::from(text)));
    *response.status_mut() = http::StatusCode::from_u16(status).expect("a status");
    Ok(response)
}
