//! A tocsin that forwards to one Alertmanager, which may be down or fail requests.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::sleep;

use super::super::sim::{Answer, START, Sim, secs};
use super::super::world::{
    Condition, LateRequests, Request, RequestOutcome, Response, STATUS_TIMEOUT, post_result,
    read_late, status_result,
};
use super::alertmanager::Alertmanager;
use super::definition;
use super::notifier::{Downtime, Message, Notifier, name};
use super::process::{Daemon, Process, Time, set_config};
use crate::engine::{Cluster, Input, Options, PlanDefinition};
use crate::forward::{
    self, BoxFuture, Filter, ForwardError, Listed, Post, PostError, PostRequest, StatusResponse,
};
use crate::model::{Alert, LabelSet, LogEntry, LogKey, MatcherMode, Timestamp, decode_alerts};

/// The upstream Alertmanager, as seen from the network.
pub(super) struct Upstream {
    pub(super) alertmanager: Alertmanager,
    started_at: Timestamp,
    pub(super) down: Option<(Downtime, Timestamp)>,
    pub(super) condition: Option<Condition>,
    /// The requests that are on their way, or wait for the end of a freeze.
    late: LateRequests,
    /// Whether each alert fires, by the last state that it accepted from any sender.
    pub(super) accepted: BTreeMap<String, bool>,
    /// How many of the accepted alerts had timed out before they arrived, and may still be real.
    pub(super) timeouts: usize,
    /// The processes to which a connection is open.
    connected: BTreeSet<usize>,
}

impl Upstream {
    pub(super) fn new(alertmanager: Alertmanager) -> Self {
        let connected = BTreeSet::new();
        let accepted = BTreeMap::new();
        Self {
            alertmanager,
            started_at: START,
            down: None,
            condition: None,
            late: LateRequests::default(),
            accepted,
            timeouts: 0,
            connected,
        }
    }

    pub(super) fn go_down(&mut self, how: Downtime, until: Timestamp) {
        if self.down.is_none() {
            self.alertmanager.go_down(how);
            self.down = Some((how, until));
        }
    }

    /// Brings it back if its downtime has ended, and returns true if so.
    pub(super) fn come_up(&mut self, now: Timestamp) -> bool {
        let Some((how, _)) = self.down.take_if(|(_, until)| *until <= now) else { return false };
        self.alertmanager.come_up(how, now);
        if how != Downtime::Frozen {
            self.connected.clear();
            self.late = LateRequests::default();
            self.started_at = now;
        }
        self.apply_late(now, now);
        true
    }

    pub(super) fn advance(&mut self, to: Timestamp) {
        self.apply_late(Timestamp::ZERO, to);
        self.alertmanager.advance(to);
    }

    /// Applies the requests that have arrived by `to`, but none before `from`.
    fn apply_late(&mut self, from: Timestamp, to: Timestamp) {
        for (at, alerts) in self.late.take_due(to) {
            let at = at.max(from);
            self.alertmanager.advance(at);
            self.accepted
                .extend(alerts.iter().map(|alert| (name(alert), !alert.is_resolved_at(at))));
            self.alertmanager.push(read_late(alerts, at));
        }
    }

    /// Closes the connection of a tocsin process.
    pub(super) fn disconnect(&mut self, number: usize) {
        self.connected.remove(&number);
    }

    /// Whether it responds to requests with success.
    pub(super) fn is_responding(&self) -> bool {
        self.down.is_none() && !self.condition.is_some_and(Condition::fails_pushes)
    }

    fn outcome_of(&self, request: Request<'_>, now: Timestamp) -> RequestOutcome {
        let outcome = RequestOutcome::of(self.condition, request, now);
        match self.down {
            None => outcome,
            Some((Downtime::Frozen, _)) => {
                RequestOutcome { response: Response::Timeout, ..outcome }
            }
            Some(_) => RequestOutcome::blocked(Response::Refused),
        }
    }

    pub(super) fn push(&mut self, now: Timestamp, alerts: Vec<Alert>) -> RequestOutcome {
        let outcome = self.outcome_of(Request::Post(&alerts), now);
        let Some(delay) = outcome.arrives_after else { return outcome };

        // After three validities of 4m without the alert, its timeout is confirmed, and it gets a resolve.
        let may_be_real = |it: &Alert| now < it.ends_at + Duration::from_mins(8);
        let has_timed_out =
            |it: &&Alert| it.is_resolved_at(now) && !it.annotations.is_empty() && may_be_real(it);
        self.timeouts += alerts.iter().filter(has_timed_out).count();
        self.late.add(now + delay, alerts);
        if self.down.is_none() {
            self.advance(now);
        }
        outcome
    }
}

/// The HTTP client of one tocsin process.
#[derive(Clone)]
pub(super) struct Client {
    number: usize,
    process: Process,
    upstream: Arc<Mutex<Upstream>>,
}

impl Client {
    pub(super) fn new(number: usize, process: &Process, upstream: &Arc<Mutex<Upstream>>) -> Self {
        Self { number, process: process.clone(), upstream: Arc::clone(upstream) }
    }

    async fn response(&self, outcome: RequestOutcome, timeout: Duration) -> Response {
        let (took, response) = outcome.within(timeout);
        if !took.is_zero() {
            sleep(took).await;
            self.process.runs().await;
        }
        response
    }
}

impl Post for Client {
    fn post(&self, request: PostRequest) -> BoxFuture<Result<forward::PostResponse, PostError>> {
        let this = self.clone();
        Box::pin(async move {
            this.process.runs().await;
            let outcome = {
                let mut upstream = this.upstream.lock().unwrap();
                if !request.may_connect && !upstream.connected.contains(&this.number) {
                    return Err(PostError::NoConnection);
                }
                let now = this.process.now();
                let alerts = decode_alerts(&request.body).unwrap().into_iter().map(|alert| {
                    alert
                        .validate(now, secs(300), MatcherMode::Utf8Strict)
                        .expect("tocsin sends valid alerts")
                });
                upstream.push(now, alerts.collect())
            };

            let result = post_result(this.response(outcome, request.timeout).await);
            result.inspect_err(|_| this.upstream.lock().unwrap().disconnect(this.number))
        })
    }

    fn status(
        &self,
        _url: Arc<str>,
        timeout: Duration,
    ) -> BoxFuture<Result<StatusResponse, ForwardError>> {
        let this = self.clone();
        Box::pin(async move {
            this.process.runs().await;
            let (outcome, started_at) = {
                let mut upstream = this.upstream.lock().unwrap();
                let outcome = upstream.outcome_of(Request::Get, this.process.now());
                if outcome.response != Response::Refused {
                    upstream.connected.insert(this.number);
                }
                (outcome, upstream.started_at)
            };

            let response = this.response(outcome, timeout.min(STATUS_TIMEOUT)).await;
            status_result(response, Some(started_at))
        })
    }

    fn firing(
        &self,
        _url: Arc<str>,
        _filter: Filter,
        _timeout: Duration,
    ) -> BoxFuture<Option<HashMap<LabelSet, Listed>>> {
        let upstream = self.upstream.lock().unwrap();
        let is_readable =
            upstream.down.is_none() && !upstream.condition.is_some_and(Condition::fails_reads);
        let firing = upstream
            .alertmanager
            .active()
            .map(|alert| {
                (
                    alert.labels.clone(),
                    Listed {
                        starts_at: alert.starts_at,
                        ends_at: alert.ends_at,
                        updated_at: alert.updated_at,
                        generator_url: (*alert.generator_url).into(),
                    },
                )
            })
            .collect();
        Box::pin(std::future::ready(is_readable.then_some(firing)))
    }
}

pub(super) struct Sidecar {
    daemon: Daemon,
    upstream: Arc<Mutex<Upstream>>,
    number: usize,
    fallback_after: Option<Duration>,
}

impl Sidecar {
    pub(super) fn new(
        time: &Arc<Time>,
        upstream: &Arc<Mutex<Upstream>>,
        cluster: Cluster,
        backup: bool,
    ) -> Self {
        let fallback_after = backup.then(|| secs(120));
        let options = Options {
            fallback_after,
            fallback_name: backup.then(|| "site".into()),
            ..Options::default()
        };
        let mut sim = Sim::new(PlanDefinition { options, ..definition(0) });
        sim.cluster = cluster;
        Notifier::settle(&mut sim);
        if !backup {
            sim.handle(Input::PlanRemoved);
        }
        let (daemon, number) = (Daemon::new(time, sim), cluster.position as usize);
        let mut sidecar = Self { daemon, upstream: Arc::clone(upstream), number, fallback_after };
        sidecar.start();
        sidecar
    }

    fn start(&mut self) {
        self.daemon.start(self.fallback_after, |process| {
            let client = Client::new(self.number, process, &self.upstream);
            vec![(set_config(1), Arc::new(client) as Arc<dyn Post>, vec!["am:9093".to_owned()])]
        });
    }
}

impl Notifier for Sidecar {
    fn next_due(&self) -> Option<Timestamp> {
        self.daemon.sim().next_due()
    }

    fn advance(&mut self, to: Timestamp) {
        self.daemon.advance(to);
    }

    fn push(&mut self, alerts: Vec<Alert>) {
        self.daemon.push(alerts);
    }

    fn go_down(&mut self, how: Downtime) {
        self.daemon.go_down(how);
        if how != Downtime::Frozen {
            self.upstream.lock().unwrap().disconnect(self.number);
        }
    }

    fn come_up(&mut self, how: Downtime, now: Timestamp) {
        self.daemon.come_up(how, now);
        self.start();
    }

    fn set_response(&mut self, receiver: &str, answer: Answer) {
        Notifier::set_response(&mut *self.daemon.sim(), receiver, answer);
    }

    fn settle(&mut self) {
        self.daemon.sim().settle();
    }

    fn log(&self) -> Vec<(LogKey, LogEntry)> {
        self.daemon.sim().log()
    }

    fn merge_entry(&mut self, key: LogKey, entry: LogEntry) {
        self.daemon.sim().merge_entry(key, entry);
    }

    fn gossip(&mut self) -> Vec<(LogKey, LogEntry)> {
        self.daemon.sim().gossip()
    }

    fn messages(&mut self) -> Vec<Message> {
        self.daemon.sim().messages()
    }
}
