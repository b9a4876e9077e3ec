//! A mock receiver or Alertmanager whose reply can depend on the request.

use std::io::{Error, ErrorKind};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use http::{Method, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

use super::from_now;
use crate::harness::eventually;

#[derive(Debug, Clone, Copy)]
pub(super) enum Reply {
    /// Accepts the request.
    Ok,
    /// Rejects it with this status, and with this `Retry-After` unless that is 0.
    Status(u16, u32),
    /// Closes the connection without a response.
    Close,
    /// Accepts it, and responds after [`Server::release`].
    Hold,
}

/// An accepted POST request.
#[derive(Debug, Clone)]
pub(super) struct Request {
    pub(super) path: String,
    pub(super) body: Value,
}

impl Request {
    /// The alerts of a notification, or of a push.
    pub(super) fn alerts(&self) -> &[Value] {
        let alerts = if self.body.is_array() { &self.body } else { &self.body["alerts"] };
        alerts.as_array().map_or(&[], Vec::as_slice)
    }

    /// The name and state of each alert: `A firing, B resolved`.
    fn message(&self) -> String {
        let now = from_now(0.0);
        let mut states: Vec<String> = self
            .alerts()
            .iter()
            .map(|alert| {
                // A missing `endsAt` may also be sent as the year 1.
                let end = alert["endsAt"].as_str().filter(|end| !end.starts_with("0001"));
                let has_ended = end.is_some_and(|end| end <= now.as_str());
                let pushed = if has_ended { "resolved" } else { "firing" };
                let name = alert["labels"]["alertname"].as_str().unwrap_or_default();
                format!("{name} {}", alert["status"].as_str().unwrap_or(pushed))
            })
            .collect();
        states.sort();
        states.join(", ")
    }
}

type Handler = dyn Fn(&Request) -> Reply + Send + Sync;

struct State {
    handler: Mutex<Arc<Handler>>,
    accepted: Mutex<Vec<(Request, String)>>,
    released: watch::Sender<bool>,
    /// The start time, as Alertmanager's status reports it.
    uptime: String,
}

/// Stops when it is dropped.
pub(super) struct Server {
    address: SocketAddr,
    state: Arc<State>,
    task: AbortHandle,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Server {
    pub(super) async fn start() -> Self {
        Self::start_at("127.0.0.1:0", 0.0).await
    }

    /// Starts at `address`, once the port is free, with a clock that is `clock_offset` seconds
    /// ahead.
    pub(super) async fn start_at(address: &str, clock_offset: f64) -> Self {
        let listener =
            eventually("a port for the server", || async { TcpListener::bind(address).await.ok() })
                .await;
        let state = Arc::new(State {
            handler: Mutex::new(Arc::new(|_: &Request| Reply::Ok)),
            accepted: Mutex::default(),
            released: watch::Sender::new(false),
            uptime: from_now(clock_offset),
        });
        let address = listener.local_addr().expect("a local address");
        let task = tokio::spawn(accept(listener, Arc::clone(&state))).abort_handle();
        Self { address, state, task }
    }

    pub(super) fn address(&self) -> String {
        self.address.to_string()
    }

    /// Sets how future requests are handled.
    pub(super) fn set_handler(&self, handler: impl Fn(&Request) -> Reply + Send + Sync + 'static) {
        *self.state.handler.lock().expect("an unpoisoned lock") = Arc::new(handler);
    }

    /// Responds to all held requests, and to future ones at once.
    pub(super) fn release(&self) {
        self.state.released.send_replace(true);
    }

    /// The accepted requests, including held ones, in order of arrival.
    pub(super) fn accepted(&self) -> Vec<Request> {
        self.state
            .accepted
            .lock()
            .expect("an unpoisoned lock")
            .iter()
            .map(|(request, _)| request.clone())
            .collect()
    }

    /// The accepted requests for `path`, each as `A firing, B resolved`. `RuleEngineSilent` is left
    /// out, because the tests let alerts expire.
    pub(super) fn messages(&self, path: &str) -> Vec<String> {
        let accepted = self.state.accepted.lock().expect("an unpoisoned lock");
        let accepted =
            accepted.iter().filter(|(_, message)| !message.starts_with("RuleEngineSilent "));
        accepted
            .filter(|(request, _)| request.path == path)
            .map(|(_, message)| message.clone())
            .collect()
    }
}

async fn accept(listener: TcpListener, state: Arc<State>) {
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        connections.spawn(serve(stream, Arc::clone(&state)));
    }
}

async fn serve(stream: TcpStream, state: Arc<State>) {
    let service = service_fn(move |request| respond(request, Arc::clone(&state)));
    let connection =
        hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service);
    // Errors are ignored, because tests break connections on purpose.
    connection.await.ok();
}

async fn respond(
    request: http::Request<Incoming>,
    state: Arc<State>,
) -> Result<Response<Full<Bytes>>, Error> {
    let (head, body) = request.into_parts();
    let body = body.collect().await.map_err(Error::other)?.to_bytes();
    let body = serde_json::from_slice(&body).unwrap_or_default();
    let request = Request { path: head.uri.path().to_owned(), body };
    let handler = Arc::clone(&state.handler.lock().expect("an unpoisoned lock"));
    let reply = handler(&request);
    // An empty list is only a probe.
    let has_alerts = head.method == Method::POST && request.body != Value::Array(Vec::new());
    if has_alerts && matches!(reply, Reply::Ok | Reply::Hold) {
        let message = request.message();
        state.accepted.lock().expect("an unpoisoned lock").push((request.clone(), message));
    }
    let mut response = Response::builder();
    match reply {
        Reply::Ok => {}
        Reply::Status(status, after) => {
            response = response.status(status);
            if after > 0 {
                response = response.header("Retry-After", after);
            }
        }
        Reply::Close => return Err(ErrorKind::ConnectionAborted.into()),
        Reply::Hold => {
            // The server outlives its requests.
            state.released.subscribe().wait_for(|&released| released).await.ok();
        }
    }
    let text = match request.path.as_str() {
        "/api/v2/status" => json!({ "uptime": state.uptime }).to_string(),
        "/api/v2/silences" => "[]".to_owned(),
        _ => "ok".to_owned(),
    };
    response.body(Full::from(text)).map_err(Error::other)
}
