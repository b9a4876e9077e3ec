//! The links from the forwarders to the Alertmanagers.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::sleep;

use super::{Alertmanager, Link};
use crate::engine::tests::sim::secs;
use crate::engine::tests::simulation::process::Process;
use crate::forward::{
    Api, BoxFuture, ForwardError, Listed, Post, PostError, PostRequest, PostResponse,
    StatusResponse,
};
use crate::model::{Alert, FailureReason, LabelSet, MatcherMode, Timestamp, decode_alerts};

/// What is wrong with one sidecar's link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Condition {
    /// Requests time out.
    Cut,
    /// A proxy responds with 503.
    Unavailable,
    /// A proxy responds with 200 and its login page.
    LoginPage,
    /// Requests arrive, and then time out.
    LosesResponses,
    /// Responses take two seconds.
    Slow,
}

/// The HTTP client of one tocsin process.
#[derive(Clone)]
pub(super) struct Client {
    sidecar: usize,
    process: Process,
    network: Arc<Mutex<Vec<Alertmanager>>>,
    /// By push URL: the start time of the process that a connection is open to.
    connections: Arc<Mutex<BTreeMap<Arc<str>, Option<Timestamp>>>>,
    /// The push URLs at which a login page has taken the place of the status. No response is an
    /// acceptance until the status returns.
    replaced: Arc<Mutex<BTreeSet<Arc<str>>>>,
}

fn refused() -> ForwardError {
    ForwardError::new(FailureReason::Unreachable, "connection refused")
}

fn timed_out() -> PostError {
    PostError::Failed(ForwardError::new(FailureReason::ContextDeadlineExceeded, "timeout"))
}

impl Client {
    pub(super) fn new(
        sidecar: usize,
        process: Process,
        network: Arc<Mutex<Vec<Alertmanager>>>,
    ) -> Self {
        Self { sidecar, process, network, connections: Arc::default(), replaced: Arc::default() }
    }

    /// Returns the default if no Alertmanager has this address.
    fn at<T: Default>(&self, url: &str, call: impl FnOnce(&mut Alertmanager) -> T) -> T {
        let mut all = self.network.lock().unwrap();
        all.iter_mut().find(|it| *it.destination.url == *url).map(call).unwrap_or_default()
    }

    /// The condition of the link, and the Alertmanager's start time unless it refuses connections.
    fn look_up(&self, url: &str) -> (Option<Condition>, Option<Timestamp>) {
        self.at(url, |it| {
            (it.conditions[self.sidecar], it.started_at.filter(|_| it.has(Link::Push)))
        })
    }

    fn note_status(&self, url: Arc<str>, api: Api) {
        let has_served_api = self.at(&url, |it| {
            it.has_served_api[self.sidecar] |= matches!(api, Api::V2 { .. });
            it.has_served_api[self.sidecar]
        });
        let mut replaced = self.replaced.lock().unwrap();
        if has_served_api && api == Api::Other {
            replaced.insert(url);
        } else if api != Api::Unknown {
            replaced.remove(&url);
        }
    }

    async fn wait(&self, length: Duration) {
        sleep(length).await;
        self.process.runs().await;
    }

    /// Waits while the Alertmanager is frozen. Returns false if that outlasts `timeout`.
    async fn thaws_within(&self, url: &str, timeout: Duration) -> bool {
        for _ in 0..timeout.as_secs() {
            if !self.at(url, |it| it.unread.is_some()) {
                return true;
            }
            self.wait(secs(1)).await;
        }
        false
    }

    async fn send(self, request: PostRequest) -> Result<PostResponse, PostError> {
        self.process.runs().await;
        let (url, now) = (request.url, self.process.now());
        let (condition, started_at) = self.look_up(&url);
        let connection = self.connections.lock().unwrap().remove(&url).flatten();
        if !request.may_connect && (connection.is_none() || connection != started_at) {
            return Err(PostError::NoConnection);
        }
        let alerts = decode_alerts(&request.body).unwrap().into_iter();
        let alerts: Vec<Alert> = alerts
            .map(|alert| alert.validate(now, secs(300), MatcherMode::Utf8Strict).unwrap())
            .collect();
        let status = match (condition, started_at) {
            (Some(Condition::Cut), _) => None,
            (Some(Condition::Unavailable), _) => Some(503),
            (Some(Condition::LoginPage), _) => {
                return Ok(PostResponse { status: 200, is_web_page: true, ..Default::default() });
            }
            (_, None) => return Err(PostError::Failed(refused())),
            _ if self.at(&url, |it| it.unread.is_some()) => {
                self.at(&url, |it| it.unread.get_or_insert_default().push(alerts.clone()));
                if !self.thaws_within(&url, request.timeout).await {
                    return Err(timed_out());
                }
                Some(200)
            }
            _ => Some(self.at(&url, |it| it.post(&alerts, now))),
        };
        let Some(status) = status.filter(|_| condition != Some(Condition::LosesResponses)) else {
            self.wait(request.timeout).await;
            return Err(timed_out());
        };
        if condition == Some(Condition::Slow) {
            self.wait(secs(2)).await;
        }
        if status == 200 && !self.replaced.lock().unwrap().contains(&url) {
            self.at(&url, |it| it.accepted.push((self.process.now(), self.sidecar, alerts)));
        }
        self.connections.lock().unwrap().insert(url, started_at);
        Ok(PostResponse { status, ..PostResponse::default() })
    }
}

impl Post for Client {
    fn post(&self, request: PostRequest) -> BoxFuture<Result<PostResponse, PostError>> {
        Box::pin(self.clone().send(request))
    }

    fn status(
        &self,
        url: Arc<str>,
        timeout: Duration,
    ) -> BoxFuture<Result<StatusResponse, ForwardError>> {
        let this = self.clone();
        Box::pin(async move {
            this.process.runs().await;
            let api = match this.look_up(&url) {
                (Some(Condition::Cut | Condition::LosesResponses), _) => {
                    this.wait(timeout).await;
                    Api::Unknown
                }
                (Some(Condition::Unavailable), _) => Api::Unknown,
                (Some(Condition::LoginPage), _) => Api::Other,
                (_, None) => return Err(refused()),
                (_, Some(started_at)) if this.thaws_within(&url, secs(3)).await => {
                    Api::V2 { started_at }
                }
                _ => Api::Unknown,
            };
            this.note_status(url, api);
            Ok(StatusResponse { api, ..StatusResponse::default() })
        })
    }

    fn firing(&self, url: Arc<str>, _timeout: Duration) -> BoxFuture<HashMap<LabelSet, Listed>> {
        let now = self.process.now();
        let is_reachable = matches!(self.look_up(&url), (None, Some(_)));
        let firing = self.at(&url, |it| {
            let stored = it.sim.engine.alerts().iter();
            let firing = stored.filter(|stored| is_reachable && stored.is_firing_at(now));
            firing
                .map(|it| {
                    (
                        it.alert.labels.clone(),
                        Listed {
                            starts_at: it.alert.starts_at,
                            ends_at: it.alert.ends_at,
                            updated_at: it.alert.updated_at,
                        },
                    )
                })
                .collect()
        });
        Box::pin(std::future::ready(firing))
    }
}
