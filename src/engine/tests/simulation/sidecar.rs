//! A tocsin that forwards to one Alertmanager, which may be down or fail requests.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::sleep;

use super::super::sim::{Answer, START, Sim, secs};
use super::alertmanager::Alertmanager;
use super::definition;
use super::notifier::{Absence, Message, Notifier, name};
use super::process::{Daemon, Process, Time, set_config};
use crate::engine::{Cluster, Event, Options, PlanDefinition};
use crate::forward::{self, BoxFuture, Post, PostError, PostRequest};
use crate::model::{Alert, LabelSet, LogEntry, LogKey, MatcherMode, Timestamp, decode_alerts};

/// The Alertmanager behind the tocsins, as it looks from the network.
pub(super) struct Behind {
    pub(super) alertmanager: Alertmanager,
    started_at: Timestamp,
    pub(super) away: Option<(Absence, Timestamp)>,
    pub(super) answer: Answer,
    /// Whether each alert fires, by the last state that it accepted from any sender.
    pub(super) taken: BTreeMap<String, bool>,
    /// How many alerts it took that had timed out on the way.
    pub(super) timeouts: usize,
    /// The processes to which a connection is open.
    connected: BTreeSet<usize>,
}

impl Behind {
    pub(super) fn new(alertmanager: Alertmanager) -> Self {
        let connected = BTreeSet::new();
        let taken = BTreeMap::new();
        Self {
            alertmanager,
            started_at: START,
            away: None,
            answer: Answer::Ok,
            taken,
            timeouts: 0,
            connected,
        }
    }

    pub(super) fn leaves(&mut self, how: Absence, until: Timestamp) {
        if self.away.is_none() {
            self.alertmanager.leaves(how);
            self.away = Some((how, until));
        }
    }

    /// Whether it was away, and is back.
    pub(super) fn returns(&mut self, now: Timestamp) -> bool {
        let Some((how, _)) = self.away.take_if(|(_, until)| *until <= now) else { return false };
        self.alertmanager.returns(how, now);
        if how != Absence::Frozen {
            self.connected.clear();
            self.started_at = now;
        }
        true
    }

    /// Whether it answers a question.
    pub(super) fn answers(&self) -> bool {
        self.away.is_none() && self.answer == Answer::Ok
    }

    /// It is pushed alerts. The status of its answer, if there is one.
    pub(super) fn push(&mut self, now: Timestamp, alerts: Vec<Alert>) -> Option<u16> {
        if self.away.is_some() || self.answer == Answer::Never {
            return None;
        }
        if matches!(self.answer, Answer::Retry | Answer::Refuse) {
            return Some(503);
        }
        self.alertmanager.advance(now);
        self.timeouts += alerts
            .iter()
            .filter(|alert| alert.is_resolved_at(now) && !alert.annotations.is_empty())
            .count();
        self.taken.extend(alerts.iter().map(|alert| (name(alert), !alert.is_resolved_at(now))));
        self.alertmanager.push(alerts);
        (self.answer == Answer::Ok).then_some(200)
    }
}

/// The HTTP client of one tocsin process.
#[derive(Clone)]
struct Client {
    number: usize,
    process: Process,
    behind: Arc<Mutex<Behind>>,
}

impl Post for Client {
    fn post(&self, request: PostRequest) -> BoxFuture<Result<forward::PostResponse, PostError>> {
        let this = self.clone();
        Box::pin(async move {
            this.process.runs().await;
            let (status, is_there) = {
                let mut behind = this.behind.lock().unwrap();
                let is_there = behind.away.is_none_or(|(how, _)| how == Absence::Frozen);
                if !request.may_connect && !behind.connected.contains(&this.number) {
                    return Err(PostError::NoConnection);
                }
                let now = this.process.now();
                let alerts = decode_alerts(&request.body).unwrap().into_iter().map(|alert| {
                    alert
                        .validate(now, secs(300), MatcherMode::Utf8Strict)
                        .expect("tocsin sends valid alerts")
                });
                (behind.push(now, alerts.collect()), is_there)
            };
            if let Some(status) = status {
                return Ok(forward::PostResponse {
                    status,
                    status_text: status.to_string(),
                    ..Default::default()
                });
            }
            if is_there {
                sleep(request.timeout).await;
                this.process.runs().await;
            }
            this.behind.lock().unwrap().connected.remove(&this.number);
            Err(PostError::Failed("no answer".to_owned()))
        })
    }

    fn started_at(
        &self,
        _url: Arc<str>,
        timeout: Duration,
    ) -> BoxFuture<Result<Option<Timestamp>, String>> {
        let this = self.clone();
        Box::pin(async move {
            this.process.runs().await;
            let (is_silent, started_at) = {
                let mut behind = this.behind.lock().unwrap();
                if behind.away.is_some_and(|(how, _)| how != Absence::Frozen) {
                    return Err("connection refused".to_owned());
                }
                behind.connected.insert(this.number);
                (behind.away.is_some() || behind.answer == Answer::Never, behind.started_at)
            };
            if is_silent {
                sleep(timeout.min(secs(3))).await;
                this.process.runs().await;
                return Ok(None);
            }
            Ok(Some(started_at))
        })
    }

    fn firing(
        &self,
        _url: Arc<str>,
        _timeout: Duration,
    ) -> BoxFuture<HashMap<LabelSet, Timestamp>> {
        let behind = self.behind.lock().unwrap();
        let firing = behind.alertmanager.active().filter(|_| behind.answers());
        let firing = firing.map(|alert| (alert.labels.clone(), alert.updated_at)).collect();
        Box::pin(std::future::ready(firing))
    }
}

pub(super) struct Sidecar {
    daemon: Daemon,
    behind: Arc<Mutex<Behind>>,
    number: usize,
    fallback_after: Option<Duration>,
}

impl Sidecar {
    pub(super) fn new(
        time: &Arc<Time>,
        behind: &Arc<Mutex<Behind>>,
        cluster: Cluster,
        fallback: bool,
    ) -> Self {
        let fallback_after = fallback.then(|| secs(120));
        let options = Options {
            fallback_after,
            fallback_name: fallback.then(|| "site".into()),
            ..Options::default()
        };
        let mut sim = Sim::new(PlanDefinition { options, ..definition(0) });
        sim.cluster = cluster;
        Notifier::settles(&mut sim);
        if !fallback {
            sim.handle(Event::PlanRemoved);
        }
        let (daemon, number) = (Daemon::new(time, sim), cluster.position as usize);
        let mut sidecar = Self { daemon, behind: Arc::clone(behind), number, fallback_after };
        sidecar.start();
        sidecar
    }

    fn start(&mut self) {
        self.daemon.start(self.fallback_after, |process| {
            let client = Client {
                number: self.number,
                process: process.clone(),
                behind: Arc::clone(&self.behind),
            };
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

    fn leaves(&mut self, how: Absence) {
        self.daemon.leaves(how);
        if how != Absence::Frozen {
            self.behind.lock().unwrap().connected.remove(&self.number);
        }
    }

    fn returns(&mut self, how: Absence, now: Timestamp) {
        self.daemon.returns(how, now);
        self.start();
    }

    fn answers(&mut self, receiver: &str, answer: Answer) {
        Notifier::answers(&mut *self.daemon.sim(), receiver, answer);
    }

    fn settles(&mut self) {
        self.daemon.sim().settles();
    }

    fn log(&self) -> Vec<(LogKey, LogEntry)> {
        self.daemon.sim().log()
    }

    fn hears(&mut self, key: LogKey, entry: LogEntry) {
        self.daemon.sim().hears(key, entry);
    }

    fn gossip(&mut self) -> Vec<(LogKey, LogEntry)> {
        self.daemon.sim().gossip()
    }

    fn messages(&mut self) -> Vec<Message> {
        self.daemon.sim().messages()
    }
}
