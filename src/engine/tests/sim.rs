//! An engine with a journal, a virtual clock and scripted receivers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::engine::dispatch::flush::RunState;
use crate::engine::persist::delivery_record::DeliveryRecord;
use crate::engine::persist::record::{Record, decode};
use crate::engine::{
    Action, Cluster, DeliveryInput, Engine, Handled, Input, Integration, MatcherDefinition, Notice,
    Plan, PlanDefinition, Receiver, RouteDefinition, Scheduled, StoreLimits, VirtualRun,
    WorkBudget,
};
use crate::model::{
    Accepted, Alert, DeliveryId, DeliveryOutcome, FailureReason, LabelSet, Notification,
    SilenceMatcher, Timestamp,
};

/// The start of every test: Tuesday, 2026-01-06T12:00:00Z.
pub(super) const START: Timestamp = Timestamp::from_unix(1_767_700_800, 0);
/// The link of a rule engine that has no name, and so is not watched.
pub(super) const RULE_LINK: &str = "http:///graph?g0.expr=";

pub(super) fn labels(pairs: &[(&str, &str)]) -> LabelSet {
    pairs.iter().copied().collect()
}

pub(super) fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Parses `a=b`, `a!=b`, `a=~b` or `a!~b`. The value has no quotes.
pub(super) fn matcher(text: &str) -> MatcherDefinition {
    let index = text.find(['=', '!']).unwrap();
    let (name, rest) = text.split_at(index);
    let op = ["=~", "!~", "!=", "="].into_iter().find(|op| rest.starts_with(op)).unwrap();
    MatcherDefinition {
        name: name.to_owned(),
        op: op.to_owned(),
        value: rest[op.len()..].to_owned(),
    }
}

pub(super) fn silence_matcher(text: &str) -> SilenceMatcher {
    let matcher = matcher(text).compile().unwrap();
    SilenceMatcher {
        kind: matcher.kind(),
        name: matcher.name().into(),
        value: matcher.value().into(),
    }
}

/// A receiver with one webhook for each `send_resolved` value.
pub(super) fn receiver(name: &str, send_resolved: &[bool]) -> Receiver {
    let integrations = (0..).zip(send_resolved).map(|(index, &send_resolved)| Integration {
        kind: Arc::from("webhook"),
        index,
        send_resolved,
        has_timeout: false,
    });
    Receiver { name: Arc::from(name), integrations: integrations.collect() }
}

/// One route for everything, to the receiver `team`.
pub(super) fn root(group_by: &[&str]) -> RouteDefinition {
    RouteDefinition {
        receiver: Some(Arc::from("team")),
        group_by: Some(crate::model::GroupBy::Labels(
            group_by.iter().map(|name| (*name).into()).collect(),
        )),
        group_wait: Some(secs(30)),
        group_interval: Some(secs(300)),
        repeat_interval: Some(secs(4 * 3600)),
        ..RouteDefinition::default()
    }
}

pub(super) fn plan(routes: Vec<RouteDefinition>) -> PlanDefinition {
    PlanDefinition {
        routes,
        receivers: vec![receiver("team", &[true])],
        ..PlanDefinition::default()
    }
}

/// How a receiver responds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    Ok,
    Retry,
    RateLimited,
    Refuse,
    /// Receives the request and never responds.
    Never,
    /// Receives the request, but the connection breaks before the response.
    Lost,
}

/// A notification that reached a receiver.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Sent {
    pub(super) at: Timestamp,
    pub(super) notification: Notification,
    /// Whether the receiver responded.
    pub(super) is_confirmed: bool,
}

impl Sent {
    /// `name` for a firing alert and `-name` for a resolved one, in notification order.
    pub(super) fn names(&self) -> Vec<String> {
        let sign = |alert: &Alert| {
            if self.notification.is_resolved(alert) { "-" } else { "" }
        };
        self.notification
            .alerts
            .iter()
            .map(|alert| format!("{}{}", sign(alert), alert.labels.get("name").unwrap_or_default()))
            .collect()
    }
}

pub(super) struct Sim {
    pub(super) engine: Engine,
    pub(super) now: Timestamp,
    /// How far the clock has been set back.
    pub(super) clock_offset: Duration,
    pub(super) sent: Vec<Sent>,
    /// The notifications of `PagesMissed`, which `sent` leaves out.
    pub(super) pages_missed: Vec<Sent>,
    pub(super) logged_misses: usize,
    /// The notifications that a receiver failed.
    pub(super) failed: Vec<Sent>,
    /// The `generatorURL` of pushed alerts.
    pub(super) sender: &'static str,
    pub(super) notices: Vec<Notice>,
    /// By receiver or by integration, such as `team/webhook/1`. The default is `Ok`.
    pub(super) answers: BTreeMap<String, Answer>,
    /// How long a request takes.
    pub(super) latency: Duration,
    /// Replaces `latency` for these receivers.
    pub(super) latencies: BTreeMap<&'static str, Duration>,
    /// The outcomes of requests in flight.
    responses: Scheduled,
    pub(super) snapshot: Option<Vec<u8>>,
    pub(super) records: Vec<Vec<u8>>,
    pub(super) gossip: Vec<Action>,
    pub(super) attempts: usize,
    pub(super) cancelled: Vec<DeliveryId>,
    /// The cluster state at startup.
    pub(super) cluster: Cluster,
    /// How many requests failed unconfirmed: the receiver may have processed them.
    pub(super) ambiguous: usize,
    /// Limits silence matching per step. With `None`, all matching finishes immediately.
    pub(super) budget: Option<WorkBudget>,
    /// Counts the pushes. Each pushed alert carries the count in its `number` annotation.
    pushes: usize,
}

impl Sim {
    pub(super) fn new(definition: PlanDefinition) -> Self {
        Self::starting(definition, Cluster::default(), START)
    }

    /// An instance that starts without data.
    pub(super) fn starting(definition: PlanDefinition, cluster: Cluster, now: Timestamp) -> Self {
        let mut sim = Self {
            engine: Engine::new(StoreLimits::default()),
            now,
            clock_offset: Duration::ZERO,
            sent: Vec::new(),
            pages_missed: Vec::new(),
            logged_misses: 0,
            failed: Vec::new(),
            sender: RULE_LINK,
            notices: Vec::new(),
            answers: BTreeMap::new(),
            latency: Duration::ZERO,
            latencies: BTreeMap::new(),
            responses: Scheduled::default(),
            snapshot: None,
            records: Vec::new(),
            gossip: Vec::new(),
            attempts: 0,
            cancelled: Vec::new(),
            cluster,
            ambiguous: 0,
            budget: None,
            pushes: 0,
        };
        sim.apply(definition);
        sim.start();
        sim
    }

    fn start(&mut self) {
        let (cluster, stopped_at) = (self.cluster, self.engine.ran_until());
        self.handle(Input::Delivery(DeliveryInput::Started { cluster, stopped_at }));
    }

    pub(super) fn apply(&mut self, definition: PlanDefinition) {
        let plan = Plan::new(definition).unwrap();
        self.handle(Input::PlanApplied(Arc::new(plan)));
    }

    pub(super) fn handle(&mut self, event: Input) -> Handled {
        self.submit(event)
    }

    /// Pushes an alert that keeps firing until long after the test.
    pub(super) fn fire(&mut self, pairs: &[(&str, &str)]) {
        self.push(pairs, self.now, self.now + Duration::from_hours(1000));
    }

    /// Pushes an alert as resolved.
    pub(super) fn resolve(&mut self, pairs: &[(&str, &str)]) {
        self.push(pairs, self.now - secs(1), self.now);
    }

    pub(super) fn push(
        &mut self,
        pairs: &[(&str, &str)],
        starts_at: Timestamp,
        ends_at: Timestamp,
    ) -> Vec<Accepted> {
        self.pushes += 1;
        let alert = Alert {
            labels: labels(pairs),
            annotations: labels(&[("number", &format!("{:06}", self.pushes))]),
            starts_at,
            ends_at,
            updated_at: self.now,
            generator_url: Arc::from(self.sender),
            timeout: false,
        };
        self.handle(Input::Alerts { alerts: vec![alert], path: None }).accepted
    }

    /// The time of the next timer or response.
    pub(super) fn next_due(&self) -> Option<Timestamp> {
        let response = self.responses.0.front().map(|(at, _)| *at);
        response.into_iter().chain(self.engine.next_timeout()).min()
    }

    pub(super) fn advance(&mut self, duration: Duration) {
        self.run_until(self.now + duration);
    }

    /// Turns off eager silence matching, and limits each step to `budget`.
    pub(super) fn compare_slowly(&mut self, budget: WorkBudget) {
        self.engine.set_budget(budget.clone());
        self.budget = Some(budget);
    }

    /// Sets the clock back. Requests in flight keep their remaining latency.
    pub(super) fn set_clock_back(&mut self, by: Duration) {
        (self.now, self.clock_offset) = (self.now - by, self.clock_offset + by);
        for (at, _) in &mut self.responses.0 {
            *at = *at - by;
        }
        self.handle(Input::Delivery(DeliveryInput::ClockSetBack(by)));
    }

    /// Suspends the process. Responses are delayed by the same time.
    pub(super) fn freeze(&mut self, length: Duration) {
        self.now = self.now + length;
        for (at, _) in &mut self.responses.0 {
            *at = *at + length;
        }
        self.handle(Input::Delivery(DeliveryInput::Gap(length)));
    }

    /// How many requests are in flight.
    pub(super) fn in_flight(&self) -> usize {
        let groups = self.engine.delivery().dispatcher().groups();
        let runs = groups.filter_map(|group| group.flush.as_ref()).flat_map(|flush| &flush.runs);
        runs.filter(|run| run.state == RunState::InFlight).count()
    }

    /// Takes a snapshot and truncates the journal.
    pub(super) fn checkpoint(&mut self) {
        self.snapshot = Some(self.engine.snapshot().into_bytes());
        self.records.clear();
    }

    /// Recovers a new engine from the snapshot and the journal.
    pub(super) fn recovered(&self) -> Engine {
        let limits = self.engine.limits.clone();
        let mut engine = match &self.snapshot {
            Some(snapshot) => Engine::restore(limits, &snapshot[..]).unwrap(),
            None => Engine::new(limits),
        };
        for record in &self.records {
            let replayed = engine.replay(record).unwrap();
            assert_eq!(replayed.skipped, 0, "{record:?}");
        }
        engine
    }

    /// Drops the records that may not have been synced: those of the last second, back to the last
    /// one whose sync tocsin waited for.
    pub(super) fn lose_tail(&mut self) {
        let since = self.now - secs(1);
        while self.records.last().is_some_and(|record| {
            let is_awaited = |decoded: &Record| {
                matches!(decoded, Record::Alerts { .. } | Record::Delivery(DeliveryRecord::Polled))
            };
            matches!(decode(record), Ok((at, decoded)) if at >= since && !is_awaited(&decoded))
        }) {
            self.records.pop();
        }
    }

    /// Crashes and restarts from the journal. Responses in flight are lost.
    pub(super) fn kill(&mut self) {
        self.engine = self.recovered();
        self.engine.set_budget(self.budget.clone().unwrap_or_default());
        self.responses.0.clear();
        self.start();
    }

    /// The notifications since the last call, as seconds since `START` and alert names.
    pub(super) fn take_sent(&mut self) -> Vec<(u64, Vec<String>)> {
        self.sent.drain(..).map(|sent| (sent.at.since(START).as_secs(), sent.names())).collect()
    }
}

impl VirtualRun for Sim {
    fn parts(&mut self) -> (&mut Engine, &mut Timestamp, &mut Scheduled) {
        (&mut self.engine, &mut self.now, &mut self.responses)
    }

    fn deliver(&mut self, notification: Notification) {
        self.attempts += 1;
        let answer = self.answers.get(&notification.integration.to_string());
        let answer = answer.or_else(|| self.answers.get(&*notification.integration.receiver));
        let answer = answer.copied().unwrap_or(Answer::Ok);
        let is_about_misses = notification.alerts.iter().all(|it| it.name() == "PagesMissed");
        let sent = if is_about_misses { &mut self.pages_missed } else { &mut self.sent };
        let outcome = match answer {
            Answer::Ok => DeliveryOutcome::Delivered(None),
            Answer::Retry => DeliveryOutcome::Retry {
                error: "503 Service Unavailable".to_owned(),
                reason: FailureReason::ServerError,
                unconfirmed: false,
                after: None,
            },
            Answer::RateLimited => DeliveryOutcome::Retry {
                error: "429 Too Many Requests".to_owned(),
                reason: FailureReason::RateLimited,
                unconfirmed: false,
                after: None,
            },
            Answer::Refuse => DeliveryOutcome::Failed {
                error: "400 Bad Request".to_owned(),
                reason: FailureReason::ClientError,
                unconfirmed: false,
            },
            Answer::Lost => {
                self.ambiguous += 1;
                DeliveryOutcome::Retry {
                    error: "connection lost".to_owned(),
                    reason: FailureReason::Other,
                    unconfirmed: true,
                    after: None,
                }
            }
            Answer::Never => {
                sent.push(Sent { at: self.now, notification, is_confirmed: false });
                return;
            }
        };
        let latency = self.latencies.get(&*notification.integration.receiver);
        let responds_at = self.now + latency.copied().unwrap_or(self.latency);
        self.responses.respond(responds_at, notification.delivery, outcome);
        if matches!(answer, Answer::Ok | Answer::Lost) {
            sent.push(Sent { at: self.now, notification, is_confirmed: answer == Answer::Ok });
        } else if notification.attempt == 1 {
            self.failed.push(Sent { at: self.now, notification, is_confirmed: true });
        }
    }

    fn act(&mut self, action: Action) {
        match action {
            Action::Cancel(cancelled) => {
                self.cancelled.push(cancelled);
                let late = self.responses.0.iter_mut().filter(|(at, _)| *at > self.now + secs(4));
                for (_, event) in late {
                    if let DeliveryInput::Finished { delivery, outcome } = event
                        && *delivery == cancelled
                    {
                        self.ambiguous += 1;
                        let error = "context deadline exceeded".to_owned();
                        let reason = FailureReason::ContextDeadlineExceeded;
                        *outcome = DeliveryOutcome::Failed { error, reason, unconfirmed: true };
                    }
                }
            }
            Action::Notice(notice) => self.notices.push(notice),
            Action::LogMissed(..) => self.logged_misses += 1,
            other => self.gossip.push(other),
        }
    }

    fn append_record(&mut self, record: Vec<u8>) {
        self.records.push(record);
    }

    fn is_idle(&self) -> bool {
        self.budget.is_none()
    }
}

/// An expected item of [`Sim::take_sent`].
pub(super) fn sent(at: u64, names: &[&str]) -> (u64, Vec<String>) {
    (at, names.iter().map(|name| (*name).to_owned()).collect())
}
