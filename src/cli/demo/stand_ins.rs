//! A mock Alertmanager and the mock receivers. Each prints what it receives and can be told to
//! fail. They share one port with the rule engine's API.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::convert::Infallible;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::watch;

use super::print_line;
use super::prometheus::Prometheus;
use crate::daemon::clock;
use crate::model::{Timestamp, printable};

pub(super) const ALERTMANAGER: &str = "alertmanager";
pub(super) const PAGER: &str = "pager";
pub(super) const CHAT: &str = "chat";
pub(super) const STATUS: &str = "status";
const NAMES: [&str; 6] = [ALERTMANAGER, PAGER, CHAT, STATUS, "lead", "backup"];
const MAX_BODY_BYTES: usize = 16 << 20;

pub(super) struct StandIns {
    pub(super) prometheus: Prometheus,
    started: Timestamp,
    state: Mutex<State>,
    /// Whether a receiver has been notified of an alert as firing and then as resolved.
    has_notified: watch::Sender<bool>,
    pager_fails: watch::Sender<bool>,
}

#[derive(Default)]
struct State {
    failing: HashSet<&'static str>,
    /// Whether each alert is firing, by mock and labels.
    known: HashMap<(&'static str, String), bool>,
    /// The failures that have been printed. Their retries would fill the screen.
    failed: HashSet<(&'static str, String)>,
    /// The notifications that tocsin has rendered for a person, by title.
    pages: BTreeMap<String, String>,
    hides_chat: bool,
}

/// An alert in a received request.
struct ReceivedAlert {
    labels: Value,
    summary: String,
    fires: bool,
}

impl StandIns {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self {
            prometheus: Prometheus::default(),
            started: clock::now(),
            state: Mutex::default(),
            has_notified: watch::Sender::new(false),
            pager_fails: watch::Sender::new(false),
        })
    }

    /// Waits until a receiver has been notified of an alert as firing and as resolved.
    pub(super) async fn notified(&self) {
        // Cannot fail: `self` owns the sender.
        drop(self.has_notified.subscribe().wait_for(|notified| *notified).await);
    }

    /// Waits until the pager fails, or works.
    pub(super) async fn until_pager(&self, fails: bool) {
        drop(self.pager_fails.subscribe().wait_for(|now| *now == fails).await);
    }

    /// Returns true if this mock has failed a request with an alert, and not accepted it since.
    pub(super) fn has_failed_alert(&self, name: &str) -> bool {
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.failed.iter().any(|(mock, _)| *mock == name)
    }

    pub(super) fn has_accepted_alert(&self, name: &str) -> bool {
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.known.keys().any(|(mock, _)| *mock == name)
    }

    /// The title and the text of a page that names this alert.
    pub(super) fn page(&self, alertname: &str) -> Option<String> {
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let (title, text) = state.pages.iter().find(|(title, _)| title.contains(alertname))?;
        Some(printable(&format!("{title}\n{text}")).into_owned())
    }

    /// Serves requests. Never returns.
    pub(super) async fn serve(self: Arc<Self>, listener: TcpListener) {
        let mut connections = tokio::task::JoinSet::new();
        loop {
            tokio::select! {
                Ok((stream, _)) = listener.accept() => {
                    let all = Arc::clone(&self);
                    connections.spawn(async move {
                        let service = service_fn(move |request| Arc::clone(&all).respond(request));
                        let connection = auto::Builder::new(TokioExecutor::new());
                        // Connection errors are the client's to report.
                        drop(connection.serve_connection(TokioIo::new(stream), service).await);
                    });
                }
                Some(_) = connections.join_next() => {}
            }
        }
    }

    async fn respond(
        self: Arc<Self>,
        request: Request<Incoming>,
    ) -> Result<Response<Full<Bytes>>, Infallible> {
        let path = request.uri().path().to_owned();
        let (status, body) = match (request.method(), path.as_str()) {
            (&Method::GET, "/api/v2/status") => {
                (StatusCode::OK, json!({ "uptime": self.started.to_string() }).to_string())
            }
            (&Method::GET, "/api/v2/silences") => (StatusCode::OK, "[]".to_owned()),
            (&Method::GET, path) => {
                self.prometheus.get(path).map_or_else(not_found, |body| (StatusCode::OK, body))
            }
            (&Method::POST, "/api/v2/alerts") => {
                self.receive(ALERTMANAGER, request.into_body()).await
            }
            (&Method::POST, path) => match name_and_action(path) {
                Some((name, "")) if name != ALERTMANAGER => {
                    self.receive(name, request.into_body()).await
                }
                Some((name, action @ ("fail" | "work"))) => {
                    (StatusCode::OK, self.set_failing(name, action == "fail"))
                }
                _ => not_found(),
            },
            _ => not_found(),
        };

        let mut response = Response::new(Full::from(body));
        *response.status_mut() = status;
        Ok(response)
    }

    pub(super) fn set_failing(&self, name: &'static str, fails: bool) -> String {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if name == PAGER {
            self.pager_fails.send_replace(fails);
        }
        if fails {
            state.failing.insert(name);
            format!("{name} is failing all requests\n")
        } else {
            state.failing.remove(name);
            format!("{name} is working again\n")
        }
    }

    /// Sets whether the chat prints its notifications.
    pub(super) fn show_chat(&self, is_shown: bool) {
        self.state.lock().unwrap_or_else(PoisonError::into_inner).hides_chat = !is_shown;
    }

    async fn receive(&self, name: &'static str, body: Incoming) -> (StatusCode, String) {
        let body = Limited::new(body, MAX_BODY_BYTES).collect().await.map(|body| body.to_bytes());
        let body: Value = serde_json::from_slice(&body.unwrap_or_default()).unwrap_or_default();

        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let fails = state.failing.contains(name);

        if let (Some(title), Some(message)) = (body["title"].as_str(), body["message"].as_str()) {
            if !fails {
                print_line(&printable(&(line_start(name) + title)));
                state.pages.insert(title.to_owned(), message.to_owned());
            }
            return response(fails);
        }

        let Some(alerts) = parse_alerts(&body, clock::now()) else {
            return (StatusCode::BAD_REQUEST, "no alerts".to_owned());
        };
        for received in alerts {
            let key = (name, received.labels.to_string());
            let before = state.known.get(&key).copied();
            // Skip resends, which an Alertmanager receives every minute.
            if before == Some(received.fires) || (fails && !state.failed.insert(key.clone())) {
                continue;
            }

            if !(name == CHAT && state.hides_chat) {
                print_line(&received.line(name, fails));
            }
            if !fails {
                state.failed.remove(&key);
                state.known.insert(key, received.fires);
                if name != ALERTMANAGER && before == Some(true) {
                    self.has_notified.send_replace(true);
                }
            }
        }
        response(fails)
    }
}

fn response(fails: bool) -> (StatusCode, String) {
    if fails {
        (StatusCode::SERVICE_UNAVAILABLE, "simulated outage".to_owned())
    } else {
        (StatusCode::OK, String::new())
    }
}

/// The time, and the name of a mock.
fn line_start(name: &str) -> String {
    format!("{}  {name:<12}  ", &clock::now().to_rfc3339_millis()[11..19])
}

fn not_found() -> (StatusCode, String) {
    (
        StatusCode::NOT_FOUND,
        format!("POST /NAME/fail and /NAME/work, where NAME is one of {}\n", NAMES.join(", ")),
    )
}

/// Splits `/pager/fail` into `pager` and `fail`. The action of `/pager` is empty.
fn name_and_action(path: &str) -> Option<(&'static str, &str)> {
    let path = path.strip_prefix('/')?;
    let (name, action) = path.split_once('/').unwrap_or((path, ""));
    NAMES.into_iter().find(|known| *known == name).map(|name| (name, action))
}

/// Parses the alerts of an API v2 push or a webhook notification.
fn parse_alerts(body: &Value, now: Timestamp) -> Option<Vec<ReceivedAlert>> {
    let alerts = body.as_array().or_else(|| body["alerts"].as_array())?;
    let received = |alert: &Value| ReceivedAlert {
        labels: alert["labels"].clone(),
        summary: alert["annotations"]["summary"].as_str().unwrap_or_default().to_owned(),
        fires: match alert["status"].as_str() {
            Some(status) => status == "firing",
            None => alert["endsAt"]
                .as_str()
                .and_then(|end| Timestamp::parse(end).ok())
                .is_none_or(|end| end.is_zero() || end > now),
        },
    };
    Some(alerts.iter().map(received).collect())
}

impl ReceivedAlert {
    /// `12:00:01  pager         firing    PaymentsFailing  7% of payments are failing`
    fn line(&self, name: &str, has_failed: bool) -> String {
        let state = match (has_failed, self.fires) {
            (true, _) => "failed",
            (false, true) => "firing",
            (false, false) => "resolved",
        };
        let alert = self.labels["alertname"].as_str().unwrap_or("?");
        let line = format!("{}{state:<8}  {alert:<22}  {}", line_start(name), self.summary);
        printable(&line).into_owned()
    }
}
