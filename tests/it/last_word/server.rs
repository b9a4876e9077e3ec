//! A receiver or an Alertmanager that notes what it hears, and answers as the test says.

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

/// What becomes of a request.
#[derive(Debug, Clone, Copy)]
pub(super) enum Reply {
    /// It is taken.
    Ok,
    /// It is refused with this status, and with `Retry-After` if that is not 0.
    Status(u16, u32),
    /// The connection is closed without an answer.
    Close,
    /// It is taken, and answered when the test says [`Server::release`].
    Hold,
}

/// A POST that was answered or is held.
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

    /// What it says of each alert, by name: `A firing, B resolved`.
    fn message(&self) -> String {
        let now = from_now(0.0);
        let mut said: Vec<String> = self
            .alerts()
            .iter()
            .map(|alert| {
                // One without an end carries the year 1, or none.
                let end = alert["endsAt"].as_str().filter(|end| !end.starts_with("0001"));
                let over = end.is_some_and(|end| end <= now.as_str());
                let pushed = if over { "resolved" } else { "firing" };
                let name = alert["labels"]["alertname"].as_str().unwrap_or_default();
                format!("{name} {}", alert["status"].as_str().unwrap_or(pushed))
            })
            .collect();
        said.sort();
        said.join(", ")
    }
}

type Judge = dyn Fn(&Request) -> Reply + Send + Sync;

struct State {
    judge: Mutex<Arc<Judge>>,
    taken: Mutex<Vec<(Request, String)>>,
    released: watch::Sender<bool>,
    /// When it started, as an Alertmanager's status says.
    uptime: String,
}

/// It ends when it is dropped.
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

    /// At an address where another one may have been, with a clock that is so many seconds ahead of ours.
    pub(super) async fn start_at(address: &str, ahead: f64) -> Self {
        let listener =
            eventually("a port for the server", || async { TcpListener::bind(address).await.ok() })
                .await;
        let state = Arc::new(State {
            judge: Mutex::new(Arc::new(|_: &Request| Reply::Ok)),
            taken: Mutex::default(),
            released: watch::Sender::new(false),
            uptime: from_now(ahead),
        });
        let address = listener.local_addr().expect("its address");
        let task = tokio::spawn(accept(listener, Arc::clone(&state))).abort_handle();
        Self { address, state, task }
    }

    pub(super) fn address(&self) -> String {
        self.address.to_string()
    }

    /// From now on requests are answered so.
    pub(super) fn answer(&self, judge: impl Fn(&Request) -> Reply + Send + Sync + 'static) {
        *self.state.judge.lock().expect("no poison") = Arc::new(judge);
    }

    /// Answers what is held, and holds nothing any more.
    pub(super) fn release(&self) {
        self.state.released.send_replace(true);
    }

    /// What was taken, held requests included, in order of arrival.
    pub(super) fn taken(&self) -> Vec<Request> {
        self.state
            .taken
            .lock()
            .expect("no poison")
            .iter()
            .map(|(request, _)| request.clone())
            .collect()
    }

    /// The messages that were taken at this path, each as `A firing, B resolved`. What a tocsin says of its own, that
    /// a rule engine has fallen silent, is left out: the tests let alerts time out.
    pub(super) fn messages(&self, path: &str) -> Vec<String> {
        let taken = self.state.taken.lock().expect("no poison");
        let taken = taken.iter().filter(|(_, message)| !message.starts_with("RuleEngineSilent "));
        taken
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
    let service = service_fn(move |request| answer(request, Arc::clone(&state)));
    let connection =
        hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service);
    // What breaks a connection is the client's business.
    connection.await.ok();
}

async fn answer(
    request: http::Request<Incoming>,
    state: Arc<State>,
) -> Result<Response<Full<Bytes>>, Error> {
    let (head, body) = request.into_parts();
    let body = body.collect().await.map_err(Error::other)?.to_bytes();
    let body = serde_json::from_slice(&body).unwrap_or_default();
    let request = Request { path: head.uri.path().to_owned(), body };
    let judge = Arc::clone(&state.judge.lock().expect("no poison"));
    let reply = judge(&request);
    // A list without alerts only asks whether somebody is there.
    let says_something = head.method == Method::POST && request.body != Value::Array(Vec::new());
    if says_something && matches!(reply, Reply::Ok | Reply::Hold) {
        let message = request.message();
        state.taken.lock().expect("no poison").push((request.clone(), message));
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
