//! The forwarders' HTTP client.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::sleep;

use super::link::{Request, RequestOutcome, Response};
use super::{Alertmanager, Link};
use crate::engine::Audience;
use crate::engine::tests::sim::secs;
use crate::engine::tests::simulation::process::Process;
use crate::engine::{Input, Routing};
use crate::forward::{
    Api, BoxFuture, Dispatch, Filter, ForwardError, Listed, Post, PostError, PostRequest,
    PostResponse, StatusResponse,
};
use crate::model::{
    Alert, FailureReason, LabelSet, MatcherMode, RelabelRule, Silence, Timestamp, decode_alerts,
};

/// The real client's limit for a GET.
pub(crate) const STATUS_TIMEOUT: Duration = Duration::from_secs(3);

/// The HTTP client of one entry in a tocsin process.
#[derive(Clone)]
pub(super) struct Client {
    sidecar: usize,
    /// Its entry's `X-Scope-OrgID` and `alert_relabel_configs`.
    tenant: Option<&'static str>,
    rules: Vec<RelabelRule>,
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

/// What the real client returns for a POST.
pub(crate) fn post_result(response: Response) -> Result<PostResponse, PostError> {
    let of = |status| PostResponse { status, ..PostResponse::default() };
    let failed = |reason, message| Err(PostError::Failed(ForwardError::new(reason, message)));
    match response {
        Response::Original => Ok(of(200)),
        Response::Status(status) => Ok(of(status)),
        Response::RateLimited => Ok(PostResponse { retry_after: Some(secs(20)), ..of(429) }),
        Response::LoginPage => Ok(PostResponse { is_web_page: true, ..of(200) }),
        Response::Closed => failed(FailureReason::Other, "connection closed"),
        Response::Refused => Err(PostError::Failed(refused())),
        Response::Timeout => failed(FailureReason::ContextDeadlineExceeded, "timeout"),
    }
}

/// What the real client returns for the status of a process with this start time.
pub(crate) fn status_result(
    response: Response,
    started_at: Option<Timestamp>,
) -> Result<StatusResponse, ForwardError> {
    let api = match (response, started_at) {
        (Response::Refused, _) => return Err(refused()),
        (Response::Original, Some(started_at)) => Api::V2 { started_at },
        (Response::LoginPage, _) => Api::Other,
        (Response::Status(400 | 401), _) => Api::Missing,
        _ => Api::Unknown,
    };
    Ok(StatusResponse { api, ..StatusResponse::default() })
}

pub(super) fn with_times(alert: Alert, convert: impl Fn(Timestamp) -> Timestamp) -> Alert {
    Alert {
        starts_at: convert(alert.starts_at),
        ends_at: convert(alert.ends_at),
        updated_at: convert(alert.updated_at),
        ..alert
    }
}

impl Client {
    pub(super) fn new(
        sidecar: usize,
        (tenant, rules): (Option<&'static str>, Vec<RelabelRule>),
        process: Process,
        network: Arc<Mutex<Vec<Alertmanager>>>,
    ) -> Self {
        let (connections, replaced) = Default::default();
        Self { sidecar, tenant, rules, process, network, connections, replaced }
    }

    /// Returns the default if no Alertmanager has this address.
    fn at<T: Default>(&self, url: &str, call: impl FnOnce(&mut Alertmanager) -> T) -> T {
        let mut all = self.network.lock().unwrap();
        let found =
            all.iter_mut().find(|it| *it.destination.url == *url && it.tenant == self.tenant);
        found.map(call).unwrap_or_default()
    }

    /// The Alertmanager's start time, unless it refuses connections.
    fn listener(&self, url: &str) -> Option<Timestamp> {
        self.at(url, |it| it.started_at.filter(|_| it.has(Link::Push)))
    }

    fn outcome_of(&self, url: &str, request: Request<'_>) -> RequestOutcome {
        let outcome =
            self.at(url, |it| Some(it.outcome_of(self.sidecar, request, self.process.now())));
        outcome.unwrap_or_else(|| RequestOutcome::blocked(Response::Refused))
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

    /// A simulated Alertmanager has a plan, and no YAML to put into its status.
    async fn report_config(&self, url: &str) {
        let configured = self.at(url, |it| {
            let routing = Routing { plan: Some(it.shown_plan()), rules: self.rules.clone() };
            Some(Input::Configured { destination: it.destination.clone(), routing: routing.into() })
        });
        if let Some(input) = configured {
            self.process.handle(input).await;
        }
    }

    async fn wait(&self, length: Duration) {
        sleep(length).await;
        self.process.runs().await;
    }

    /// Waits for the response. `status` is set if the Alertmanager has already processed the request.
    async fn response(
        &self,
        url: &str,
        outcome: RequestOutcome,
        status: Option<u16>,
        timeout: Duration,
    ) -> Response {
        let (process, (took, response)) = (self.listener(url), outcome.within(timeout));
        if !took.is_zero() {
            self.wait(took).await;
        }
        if response != Response::Original {
            return response;
        }
        if let Some(status) = status {
            return Response::Status(status);
        }

        // The Alertmanager may be frozen, and may be killed meanwhile.
        for _ in 0..(timeout - took).as_secs().max(1) {
            if self.listener(url) != process {
                return Response::Closed;
            }
            if self.at(url, |it| it.unread.is_none()) {
                return Response::Original;
            }
            self.wait(secs(1)).await;
        }
        Response::Timeout
    }

    async fn get(&self, url: &str, timeout: Duration) -> Response {
        self.process.runs().await;
        self.response(url, self.outcome_of(url, Request::Get), None, timeout.min(STATUS_TIMEOUT))
            .await
    }

    /// The alerts of a request, with the world's times.
    fn decode(&self, url: &str, body: &[u8]) -> Vec<Alert> {
        let offset = self.at(url, |it| it.clock_offset);
        let now = self.process.now() - offset;
        let posted = decode_alerts(body).unwrap().into_iter();
        let valid = posted.map(|it| it.validate(now, secs(300), MatcherMode::Utf8Strict).unwrap());
        valid.map(|it| with_times(it, |at| at + offset)).collect()
    }

    async fn send(self, request: PostRequest) -> Result<PostResponse, PostError> {
        self.process.runs().await;
        let (url, now) = (request.url, self.process.now());
        let (listener, has_proxy) = (self.listener(&url), self.at(&url, |it| it.has_proxy));
        let connection = self.connections.lock().unwrap().remove(&url);
        let is_open = connection.is_some_and(|to| has_proxy || (to.is_some() && to == listener));
        if !request.may_connect && !is_open {
            return Err(PostError::NoConnection);
        }

        let alerts = self.decode(&url, &request.body);
        let outcome = self.outcome_of(&url, Request::Post(&alerts));
        let arrive = |delay| self.at(&url, |it| it.post(&alerts, now, delay));
        let status = outcome.arrives_after.and_then(arrive);
        let response = post_result(self.response(&url, outcome, status, request.timeout).await)?;

        let is_replaced = response.is_web_page || self.replaced.lock().unwrap().contains(&url);
        if response.status == 200 && !is_replaced {
            self.at(&url, |it| it.accepted.push((self.process.now(), self.sidecar, alerts)));
        }
        if !response.is_web_page {
            self.connections.lock().unwrap().insert(url, listener);
        }
        Ok(response)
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
            let response = this.get(&url, timeout).await;
            let status = status_result(response, this.at(&url, |it| it.reported_start()))?;
            if let Api::V2 { .. } = status.api {
                this.report_config(&url).await;
            }
            let version = this.at(&url, |it| Some(it.version));
            this.note_status(url, status.api);
            let is_served = matches!(status.api, Api::V2 { .. });
            Ok(StatusResponse { config: is_served.then(Arc::default), version, ..status })
        })
    }

    fn firing(
        &self,
        url: Arc<str>,
        filter: Filter,
        timeout: Duration,
    ) -> BoxFuture<Option<HashMap<LabelSet, Listed>>> {
        let this = self.clone();
        Box::pin(async move {
            if this.get(&url, timeout).await != Response::Original {
                return None;
            }
            let mut firing = this.at(&url, |it| Some(list_firing(it, this.process.now())))?;
            firing.retain(|labels, _| filter.matches(labels));
            Some(firing)
        })
    }

    fn dispatch(&self, url: Arc<str>, timeout: Duration) -> BoxFuture<Dispatch> {
        let this = self.clone();
        Box::pin(async move {
            let has_gauge = |it: &mut Alertmanager| {
                it.advance_to(this.process.now());
                it.has_metrics.then(|| it.version < (0, 33) || it.is_dispatching())
            };
            let is_read = this.get(&url, timeout).await == Response::Original;
            match this.at(&url, has_gauge).filter(|_| is_read) {
                Some(true) => Dispatch::Running,
                Some(false) => Dispatch::Delayed,
                None => Dispatch::Unknown,
            }
        })
    }

    fn silences(&self, url: Arc<str>, timeout: Duration) -> BoxFuture<Vec<Silence>> {
        let this = self.clone();
        Box::pin(async move {
            if this.get(&url, timeout).await != Response::Original {
                return Vec::new();
            }
            this.at(&url, |it| it.silences().into_iter().map(Arc::unwrap_or_clone).collect())
        })
    }
}

fn list_firing(alertmanager: &mut Alertmanager, now: Timestamp) -> HashMap<LabelSet, Listed> {
    // This applies the late requests that have arrived.
    alertmanager.advance_to(now);

    let firing =
        alertmanager.sim.engine.alerts().iter().filter(|it| it.fires(Audience::Routes, now));
    let firing = firing.filter(|it| !it.alert.is_marked_late());
    let listed = |it: &Alert| Listed {
        starts_at: alertmanager.reported(it.starts_at),
        ends_at: alertmanager.reported_end(it),
        updated_at: alertmanager.reported(it.updated_at),
        generator_url: (*it.generator_url).into(),
    };
    firing.map(|it| (it.alert.labels.clone(), listed(&it.alert))).collect()
}
