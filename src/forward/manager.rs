//! The notifier manager: its handle, and the task that owns every set, queue and backoff.

mod drain;
mod probe;
mod publish;
mod responses;
mod sets;
mod state;

#[cfg(test)]
mod tests;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};
use tracing::warn;

use self::state::{Recipient, SendResult, State, TaskResult};
use super::alertmanager::{Batch, InFlight, Step};
use super::json::JsonCache;
use super::metrics::Metrics;
use super::post::{
    ForwardError, PostError, PostRequest, PostResponse, PostVerdict, StatusResponse,
};
use super::store::{Options, Prepared, Store};
use super::view::{Discovered, QueueView};
use crate::discovery::TargetSets;
use crate::model::{
    Accepted, AlertId, Destination, FailureReason, ForwardOutcome, Outcome, Suppression, Timestamp,
};

/// How many alerts may wait for the manager's task, which never blocks on an Alertmanager. Any
/// overflow is fetched from the store later.
const MAX_INBOX_ALERTS: usize = 65_536;
/// Timeout of the empty request that diagnoses a failure.
const EMPTY_POST_TIMEOUT: Duration = Duration::from_secs(2);

/// The handle of the notifier manager, cheap to clone; [`Manager::run`] is its task.
#[derive(Clone)]
pub struct Manager(Arc<Shared>);

struct Shared {
    options: Options,
    store: Arc<dyn Store>,
    metrics: Metrics,
    /// Locked while a batch is encoded, never across an await.
    json_cache: Mutex<JsonCache>,
    /// Input for the task. Locked for a push or a swap, never across an await.
    inbox: Mutex<Inbox>,
    /// Wakes the task. The channel has one slot, so signals coalesce.
    more: mpsc::Sender<()>,
    more_receiver: Mutex<Option<mpsc::Receiver<()>>>,
    stopping: watch::Sender<bool>,
    /// `None` without a fallback.
    probe_interval: watch::Sender<Option<Duration>>,
    discovered: watch::Sender<Arc<Discovered>>,
}

#[derive(Debug, Default)]
struct Inbox {
    alerts: Vec<AlertId>,
    overflowed: bool,
    config: Option<Prepared>,
    views: Vec<oneshot::Sender<Vec<QueueView>>>,
    /// See [`Manager::note_status`].
    statuses: Vec<(Destination, StatusResponse)>,
}

impl Manager {
    /// Creates a manager without Alertmanagers. It does nothing until [`Self::run`] is called.
    #[must_use]
    pub fn new(mut options: Options, store: Arc<dyn Store>, metrics: Metrics) -> Self {
        if options.max_batch_size == 0 {
            options.max_batch_size = 256;
        }
        let (more, more_receiver) = mpsc::channel(1);
        Self(Arc::new(Shared {
            options,
            store,
            metrics,
            json_cache: Mutex::default(),
            inbox: Mutex::default(),
            more,
            more_receiver: Mutex::new(Some(more_receiver)),
            stopping: watch::Sender::new(false),
            probe_interval: watch::Sender::default(),
            discovered: watch::Sender::default(),
        }))
    }

    /// Queues alerts for every Alertmanager. Never blocks and loses nothing: alerts that do not fit
    /// stay pending in the store.
    pub fn send(&self, alerts: Vec<AlertId>) {
        if alerts.is_empty() {
            return;
        }
        {
            let mut inbox = self.inbox();
            if inbox.alerts.len() + alerts.len() > MAX_INBOX_ALERTS {
                inbox.overflowed = true;
                self.0.metrics.inbox_overflows.inc();
            } else {
                inbox.alerts.extend(alerts);
            }
        }
        self.set_more();
    }

    /// Applies a config. Unchanged entries keep their Alertmanagers and queues, even if their order
    /// changed.
    pub fn apply_config(&self, config: Prepared) {
        self.inbox().config = Some(config);
        self.set_more();
    }

    /// Stops the task. [`Self::run`] returns once the queues are drained or `drain_timeout`
    /// expires.
    pub fn stop(&self) {
        self.0.stopping.send_replace(true);
    }

    /// Wakes the task. Calls made before it runs coalesce into one wakeup.
    pub fn set_more(&self) {
        // If the channel is full, a wakeup is due already. If it is closed, the manager has stopped
        // and the store keeps the pending alerts.
        let _coalesced = self.0.more.try_send(());
    }

    /// The current active and dropped Alertmanagers.
    #[must_use]
    pub fn alertmanagers(&self) -> Arc<Discovered> {
        Arc::clone(&self.0.discovered.borrow())
    }

    /// Whether the tocsin with this ID is a healthy target.
    #[must_use]
    pub fn forwards_to(&self, id: &str) -> bool {
        self.0.discovered.borrow().has(id)
    }

    /// The shortest chain of tocsin IDs from this one to an instance that notifies receivers,
    /// avoiding the tocsin `asking`.
    #[must_use]
    pub fn path_to_notifier(&self, asking: &str) -> Option<String> {
        self.0.discovered.borrow().path(&self.0.options.id, asking)
    }

    /// The current state of every queue. Empty once the manager has stopped.
    pub async fn queues(&self) -> Vec<QueueView> {
        let (sender, receiver) = oneshot::channel();
        self.inbox().views.push(sender);
        self.set_more();
        tokio::select! {
            response = receiver => response.unwrap_or_default(),
            () = self.0.more.closed() => Vec::new(),
        }
    }

    /// Reports a status that another task has read, which saves forwarding its own request. If it
    /// reveals a restart, the firing alerts are resent.
    pub fn note_status(&self, destination: Destination, status: StatusResponse) {
        self.inbox().statuses.push((destination, status));
        self.set_more();
    }

    /// The manager's task. Until [`Self::stop`], it keeps a request in flight for every
    /// Alertmanager that has pending alerts.
    ///
    /// `targets` is keyed by the set's hash in hexadecimal. If that channel closes, the last
    /// targets stay in effect. A second call returns immediately.
    pub async fn run(&self, mut targets: mpsc::Receiver<TargetSets>) {
        let receiver = self.0.more_receiver.lock().unwrap_or_else(PoisonError::into_inner).take();
        let Some(mut more) = receiver else { return };
        let mut state = State::new(self.0.options.seed, self.0.store.known_targets().await);
        let mut stopping = self.0.stopping.subscribe();
        let mut discovering = true;
        while !*stopping.borrow_and_update() {
            let wake = state.next_timeout(Instant::now(), self.probe_interval());
            tokio::select! {
                biased;
                _ = stopping.changed() => break,
                groups = targets.recv(), if discovering => match groups {
                    Some(groups) => self.reload(&mut state, groups),
                    None => discovering = false,
                },
                Some(done) = state.tasks.join_next_with_id(), if !state.tasks.is_empty() => self.finish(&mut state, done).await,
                _ = more.recv() => {}
                () = sleep_until(wake.unwrap_or_else(Instant::now)), if wake.is_some() => {}
            }
            self.take_inbox(&mut state);
            self.report_destinations(&mut state).await;
            self.send_all(&mut state);
            self.publish(&state);
        }
        self.drain(&mut state).await;
    }

    /// Applies new target groups, and recomputes the active and dropped targets of every set.
    fn reload(&self, state: &mut State, groups: TargetSets) {
        let known = std::mem::replace(&mut state.targets, groups);
        for hash in state.sets.keys().map(ToString::to_string) {
            // Discovery does not list a newly configured set yet. Keep the targets it inherited.
            if let Some(groups) = known.get(&hash) {
                state.targets.entry(hash).or_insert_with(|| groups.clone());
            }
        }
        self.sync_sets(state);
    }

    /// Processes everything in the inbox.
    fn take_inbox(&self, state: &mut State) {
        let inbox = std::mem::take(&mut *self.inbox());
        if let Some(config) = inbox.config {
            self.apply(state, config);
        }
        let now = (self.0.options.clock)();
        let is_pushed = inbox.overflowed || !inbox.alerts.is_empty();
        for alertmanager in state.active_mut().filter(|_| is_pushed) {
            let was_behind = alertmanager.queue.is_behind();
            let count = alertmanager.push(&inbox.alerts, now);
            if count > 0 && !was_behind {
                warn!(
                    component = "notifier",
                    alertmanager = %alertmanager.destination.url,
                    count,
                    "Alert notification queue full; the other alerts will be sent later"
                );
            }
            if inbox.overflowed {
                alertmanager.queue.set_behind(true);
            }
        }
        for (destination, status) in inbox.statuses {
            if let Some(alertmanager) = state.find(&destination) {
                alertmanager.note_status(status);
            }
        }
        if !inbox.views.is_empty() {
            let views = state.views(Instant::now(), now);
            for sender in inbox.views {
                // The caller may have been cancelled.
                let _gone = sender.send(views.clone());
            }
        }
    }

    /// Starts the next step of every idle Alertmanager. No Alertmanager waits for another.
    fn send_all(&self, state: &mut State) {
        let max = self.0.options.max_batch_size;
        let now = Instant::now();
        let probe_interval = (!*self.0.stopping.borrow()).then(|| self.probe_interval());
        for set in state.sets.values_mut() {
            let entry = Arc::clone(&set.entry);
            for alertmanager in set.active_mut() {
                // Wait for a removed entry's request to the same URL, or an older state could
                // arrive after a newer one.
                if state.leaving.values().any(|gone| gone.url == alertmanager.destination.url) {
                    continue;
                }
                let is_failing = alertmanager.is_failing() && !alertmanager.needs_handshake;
                let Some(step) = alertmanager.next_step(max, probe_interval, now) else { continue };
                let to = Recipient {
                    destination: alertmanager.destination.clone(),
                    entry: Arc::clone(&entry),
                    started_at: alertmanager.started_at,
                    observed: alertmanager.observed.clone(),
                    healthy_since: alertmanager.healthy_since,
                    is_failing,
                };
                let store = Arc::clone(&self.0.store);
                let count = if let Step::Post(ids) = &step { ids.len() } else { 0 };
                let (tasks, this) = (&mut state.tasks, self.clone());
                let task = match step {
                    Step::Handshake => {
                        tasks.spawn(this.with_attempt_report(to.handshake_task(store)))
                    }
                    Step::Probe => tasks.spawn(this.with_attempt_report(self.clone().probe(to))),
                    Step::FetchBacklog { refill, limit } => {
                        tasks.spawn(to.fetch_backlog(store, refill, limit))
                    }
                    Step::Post(ids) => {
                        tasks.spawn(this.with_attempt_report(self.clone().send_one(to, ids)))
                    }
                };
                alertmanager.in_flight = Some(InFlight { task: task.id(), count, since: now });
            }
        }
    }

    /// Sends the latest states of these alerts to one Alertmanager, and reports the outcomes to the
    /// store.
    async fn send_one(self, to: Recipient, ids: Vec<AlertId>) -> TaskResult {
        let (store, destination) = (&self.0.store, &to.destination);
        let states = store.batch(destination.clone(), ids.clone(), to.healthy_since).await;
        let (states, dropped) = to.entry.relabel(states);
        if !dropped.is_empty() {
            let outcomes = outcomes(&dropped, Outcome::Suppressed(Suppression::Relabel));
            store.report(destination.clone(), outcomes, true).await;
        }
        let states = match self.without_outdated(&to, states).await {
            Ok(states) if !states.is_empty() => states,
            nothing => {
                let sent = nothing.err().unwrap_or(SendResult::Nothing);
                let batch = Batch { ids, ..Batch::default() };
                return TaskResult::Posted {
                    destination: to.destination,
                    batch,
                    later: Vec::new(),
                    sent,
                };
            }
        };
        // A request has one `Tocsin-Path` header, so alerts with another path are sent later.
        let through = states.first().and_then(|first| first.path.clone());
        let (states, others): (Vec<_>, Vec<_>) =
            states.into_iter().partition(|state| state.path == through);
        let later = others.iter().map(|state| state.id).collect();
        let newest = states.last().map(|state| state.sequence).unwrap_or_default();
        let batch = Batch { ids: states.iter().map(|state| state.id).collect(), newest };
        let own = &self.0.options.id;
        let path = through
            .map_or_else(|| Arc::clone(own), |through| Arc::from(format!("{through},{own}")));
        let body = self.body(&to, &states);
        self.require_recent_status(&to, &states);
        let timeout = to.entry.config.timeout;
        let sent = self.post(&to, body, Arc::clone(&path), timeout, first_timeout(&states)).await;
        let sent = self.diagnose_failure(&to, sent, path).await;
        if let SendResult::Responded { verdict, tocsin, .. } = &sent {
            let outcome = match verdict {
                PostVerdict::Delivered => Some(Outcome::Delivered),
                PostVerdict::Looped => Some(Outcome::Suppressed(Suppression::Peer)),
                PostVerdict::Rejected { .. } | PostVerdict::Failed { .. } => None,
            };
            if let Some(outcome) = outcome {
                let notifies = tocsin.as_ref().is_none_or(|tocsin| tocsin.notifies(own));
                store.report(destination.clone(), outcomes(&states, outcome), notifies).await;
            }
        }
        TaskResult::Posted { destination: to.destination, batch, later, sent }
    }

    /// Removes late resolves of alerts that are firing again. While the Alertmanager or tocsin was
    /// down, another sender may have delivered a newer state, and the last write wins in
    /// Alertmanager.
    async fn without_outdated(
        &self,
        to: &Recipient,
        states: Vec<Accepted>,
    ) -> Result<Vec<Accepted>, SendResult> {
        let now = (self.0.options.clock)();
        let is_late = |state: &Accepted| {
            state.alert.updated_at < to.healthy_since && state.alert.is_resolved_at(now)
        };
        if !states.iter().any(is_late) {
            return Ok(states);
        }
        match to.handshake(&*self.0.store).await {
            SendResult::Connected => {}
            interrupted => return Err(interrupted),
        }
        let firing =
            to.entry.client.firing(Arc::clone(&to.destination.url), to.entry.config.timeout).await;
        let fires_again = |state: &Accepted| {
            let updated_at = firing.get(&state.alert.labels);
            is_late(state) && updated_at.is_some_and(|at| *at > state.alert.updated_at)
        };
        let (outdated, states): (Vec<_>, Vec<_>) = states.into_iter().partition(fires_again);
        if !outdated.is_empty() {
            let outcomes = outcomes(&outdated, Outcome::Superseded);
            self.0.store.report(to.destination.clone(), outcomes, true).await;
        }
        Ok(states)
    }

    fn body(&self, to: &Recipient, states: &[Accepted]) -> Bytes {
        let mut json_cache = self.0.json_cache.lock().unwrap_or_else(PoisonError::into_inner);
        json_cache.body(states, to.entry.relabels())
    }

    /// Posts `body`. A handshake precedes each new connection and follows each failure, because a
    /// restarted Alertmanager must get the firing alerts first. It is also repeated periodically,
    /// because a connection to a proxy outlives the Alertmanager behind it.
    ///
    /// The handshake can take seconds, or hours if the machine sleeps. Nothing is sent from `until`
    /// on, when a firing alert in the body would read as resolved.
    async fn post(
        &self,
        to: &Recipient,
        body: Bytes,
        path: Arc<str>,
        timeout: Duration,
        until: Timestamp,
    ) -> SendResult {
        let is_outdated = || (self.0.options.clock)() >= until;
        if is_outdated() {
            return SendResult::Outdated;
        }
        let client = &to.entry.client;
        let started = Instant::now();
        let mut request = PostRequest {
            url: Arc::clone(&to.destination.url),
            body,
            timeout,
            path,
            may_connect: false,
        };
        let mut response = if to.is_failing || to.observed.is_due(self.max_status_age()) {
            Err(PostError::NoConnection)
        } else {
            client.post(request.clone()).await
        };
        if response.as_ref().is_err_and(|error| *error == PostError::NoConnection) {
            response = match to.handshake(&*self.0.store).await {
                SendResult::Connected if is_outdated() => return SendResult::Outdated,
                SendResult::Connected => {
                    request.may_connect = true;
                    client.post(request).await
                }
                interrupted => return interrupted,
            };
        }
        let response: Result<PostResponse, ForwardError> = response.map_err(|error| match error {
            PostError::NoConnection => {
                ForwardError::new(FailureReason::Unreachable, "no connection is open")
            }
            PostError::Failed(error) => error,
        });
        let verdict = PostVerdict::of(&response, to.observed.trust());
        SendResult::Responded {
            verdict,
            tocsin: response.ok().and_then(|response| response.tocsin),
            took: started.elapsed(),
        }
    }

    /// Determines whether the Alertmanager or the batch caused an ambiguous failure. If the
    /// Alertmanager accepts an empty list, the batch is to blame.
    async fn diagnose_failure(
        &self,
        to: &Recipient,
        sent: SendResult,
        path: Arc<str>,
    ) -> SendResult {
        let SendResult::Responded {
            verdict: PostVerdict::Failed { error, is_server_error: false, .. },
            tocsin,
            took,
        } = sent
        else {
            return sent;
        };
        let timeout = to.entry.config.timeout.min(EMPTY_POST_TIMEOUT);
        let probed = self.post(to, Bytes::from_static(b"[]"), path, timeout, Timestamp::MAX).await;
        self.report_attempt(&to.destination, &probed).await;
        let verdict = match probed {
            SendResult::Responded {
                verdict: PostVerdict::Failed { is_server_error, retry_after, .. },
                ..
            } => PostVerdict::Failed { error, is_server_error, retry_after },
            SendResult::Responded { .. } => PostVerdict::Rejected { error, permanent: false },
            // The Alertmanager is unreachable or has restarted.
            other => return other,
        };
        SendResult::Responded { verdict, tocsin, took }
    }

    fn inbox(&self) -> std::sync::MutexGuard<'_, Inbox> {
        self.0.inbox.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The earliest `endsAt` among the firing alerts.
fn first_timeout(states: &[Accepted]) -> Timestamp {
    let firing =
        states.iter().map(|state| &state.alert).filter(|alert| alert.ends_at > alert.updated_at);
    firing.map(|alert| alert.ends_at).min().unwrap_or(Timestamp::MAX)
}

fn outcomes(states: &[Accepted], outcome: Outcome) -> Vec<ForwardOutcome> {
    let report = |state: &Accepted| {
        let Accepted { id, sequence, change, .. } = *state;
        ForwardOutcome { id, sequence, change, outcome }
    };
    states.iter().map(report).collect()
}
