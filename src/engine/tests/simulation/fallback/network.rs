//! The Alertmanagers, and the links from the sidecars to them.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::sleep;

use super::super::alertmanager::Alertmanager;
use super::super::notifier::{Downtime, Notifier};
use super::super::process::Process;
use super::{ALERTS, Observation, Push};
use crate::engine::tests::sim::{START, secs};
use crate::forward::{
    Api, BoxFuture, ForwardError, Post, PostError, PostRequest, PostResponse, StatusResponse,
};
use crate::model::{Alert, FailureReason, LabelSet, MatcherMode, Timestamp, decode_alerts};

/// What is wrong with a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Condition {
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

pub(super) struct Upstream {
    pub(super) alertmanager: Alertmanager,
    pub(super) down_until: Option<Timestamp>,
    started_at: Timestamp,
    /// For each sidecar, what is wrong with its link and until when.
    pub(super) links: [Option<(Condition, Timestamp)>; 2],
    /// For each sidecar, whether it has ever received this Alertmanager's status.
    has_served_api: [bool; 2],
}

impl Upstream {
    pub(super) fn new(alertmanager: Alertmanager) -> Self {
        Self {
            alertmanager,
            down_until: None,
            started_at: START,
            links: [None; 2],
            has_served_api: [false; 2],
        }
    }

    fn condition(&self, sidecar: usize, now: Timestamp) -> Option<Condition> {
        self.links[sidecar].filter(|(_, until)| now < *until).map(|(condition, _)| condition)
    }
}

pub(super) struct Network {
    pub(super) upstreams: Vec<Upstream>,
    /// For each alert, the status that a request with it gets, and until when.
    pub(super) rejections: [Option<(u16, Timestamp)>; ALERTS],
    pub(super) observations: Vec<(Timestamp, Observation)>,
}

impl Network {
    pub(super) fn advance(&mut self, now: Timestamp) {
        for upstream in &mut self.upstreams {
            if upstream.down_until.take_if(|until| *until <= now).is_some() {
                upstream.alertmanager.come_up(Downtime::Stop, now);
                upstream.started_at = now;
            }
            if upstream.down_until.is_none() {
                upstream.alertmanager.advance(now);
            }
            let messages = upstream.alertmanager.messages().into_iter();
            self.observations.extend(
                messages
                    .map(|message| (message.at, Observation::Notified { sidecar: None, message })),
            );
        }
    }

    /// Hands alerts to an Alertmanager, and returns the status of its response.
    fn receive(&mut self, index: usize, alerts: Vec<Alert>, now: Timestamp) -> u16 {
        let mut rejections =
            alerts.iter().filter_map(|alert| self.rejections[Push::of(alert).alert]);
        if let Some((status, _)) = rejections.find(|(_, until)| now < *until) {
            return status;
        }
        self.upstreams[index].alertmanager.advance(now);
        self.upstreams[index].alertmanager.push(alerts);
        200
    }
}

pub(super) fn address(alertmanager: usize) -> String {
    format!("am{alertmanager}:9093")
}

fn index_of(url: &str) -> usize {
    usize::from(url.contains("am1:"))
}

/// The HTTP client of one tocsin process.
#[derive(Clone)]
pub(super) struct Client {
    sidecar: usize,
    process: Process,
    network: Arc<Mutex<Network>>,
    /// For each Alertmanager, the start time of the process that a connection is open to.
    connections: Arc<Mutex<[Option<Timestamp>; 2]>>,
    /// For each Alertmanager, whether a login page has taken the place of its status. No response
    /// is an acceptance until the status returns.
    is_replaced: Arc<Mutex<[bool; 2]>>,
}

impl Client {
    pub(super) fn new(sidecar: usize, process: Process, network: Arc<Mutex<Network>>) -> Self {
        Self { sidecar, process, network, connections: Arc::default(), is_replaced: Arc::default() }
    }

    /// The condition of the link to an Alertmanager, and its start time unless it is down.
    fn look_up(&self, index: usize) -> (Option<Condition>, Option<Timestamp>) {
        let upstream = &self.network.lock().unwrap().upstreams[index];
        let started_at = upstream.down_until.is_none().then_some(upstream.started_at);
        (upstream.condition(self.sidecar, self.process.now()), started_at)
    }

    fn note_status(&self, index: usize, api: Api) {
        let upstream = &mut self.network.lock().unwrap().upstreams[index];
        let has_served_api = &mut upstream.has_served_api[self.sidecar];
        *has_served_api |= matches!(api, Api::V2 { .. });
        if api != Api::Unknown {
            self.is_replaced.lock().unwrap()[index] = *has_served_api && api == Api::Other;
        }
    }

    async fn wait(&self, length: Duration) {
        sleep(length).await;
        self.process.runs().await;
    }

    async fn send(self, request: PostRequest) -> Result<PostResponse, PostError> {
        self.process.runs().await;
        let (index, now) = (index_of(&request.url), self.process.now());
        let (condition, started_at) = self.look_up(index);
        let connection = self.connections.lock().unwrap()[index].take();
        if !request.may_connect && (connection.is_none() || connection != started_at) {
            return Err(PostError::NoConnection);
        }
        let alerts = decode_alerts(&request.body).unwrap().into_iter();
        let alerts: Vec<Alert> = alerts
            .map(|alert| alert.validate(now, secs(300), MatcherMode::Utf8Strict).unwrap())
            .filter(|alert| alert.name() != "RuleEngineSilent")
            .collect();
        let pushes = alerts.iter().map(Push::of).collect();
        let status = match (condition, started_at) {
            (Some(Condition::Cut), _) => None,
            (Some(Condition::Unavailable), _) => Some(503),
            (Some(Condition::LoginPage), _) => {
                return Ok(PostResponse {
                    status: 200,
                    is_web_page: true,
                    ..PostResponse::default()
                });
            }
            (_, None) => {
                return Err(PostError::Failed(ForwardError::new(
                    FailureReason::Unreachable,
                    "connection refused",
                )));
            }
            _ => Some(self.network.lock().unwrap().receive(index, alerts, now)),
        };
        let Some(status) = status.filter(|_| condition != Some(Condition::LosesResponses)) else {
            self.wait(request.timeout).await;
            return Err(PostError::Failed(ForwardError::new(
                FailureReason::ContextDeadlineExceeded,
                "timeout",
            )));
        };
        if condition == Some(Condition::Slow) {
            self.wait(secs(2)).await;
        }
        self.connections.lock().unwrap()[index] = started_at;
        if status == 200 && !self.is_replaced.lock().unwrap()[index] {
            let observation =
                Observation::Accepted { sidecar: self.sidecar, alertmanager: index, pushes };
            self.network.lock().unwrap().observations.push((self.process.now(), observation));
        }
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
            let api = match this.look_up(index_of(&url)) {
                (Some(Condition::Cut | Condition::LosesResponses), _) => {
                    this.wait(timeout).await;
                    Api::Unknown
                }
                (Some(Condition::Unavailable), _) => Api::Unknown,
                (Some(Condition::LoginPage), _) => Api::Other,
                (_, None) => {
                    return Err(ForwardError::new(
                        FailureReason::Unreachable,
                        "connection refused",
                    ));
                }
                (_, Some(started_at)) => Api::V2 { started_at },
            };
            this.note_status(index_of(&url), api);
            Ok(StatusResponse { api, clock_offset: None })
        })
    }

    /// Only a sidecar sends each alert to these Alertmanagers, and an empty result is always
    /// allowed.
    fn firing(
        &self,
        _url: Arc<str>,
        _timeout: Duration,
    ) -> BoxFuture<HashMap<LabelSet, Timestamp>> {
        Box::pin(std::future::ready(HashMap::new()))
    }
}
