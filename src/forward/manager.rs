//! The notifier manager: its handle, and the one task that owns every set, queue and back-off.

mod answers;
mod drain;
mod probe;
mod sets;
mod state;

#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};
use tracing::warn;

use self::state::{Done, Recipient, Sent, State};
use super::alertmanager::{Batch, Busy, Step};
use super::json::Written;
use super::metrics::Metrics;
use super::post::{Answer, PostError, PostRequest, Verdict};
use super::store::{Options, Prepared, Store};
use super::view::{Discovered, QueueView};
use crate::config::ConfigHash;
use crate::discovery::TargetSets;
use crate::model::{
    Accepted, AlertId, Destination, ForwardOutcome, Outcome, Suppression, Timestamp,
};

/// How many alerts may wait for the manager's task. It takes them at once, whatever the Alertmanagers do; if more arrive
/// before it runs, they are left to the store.
const INBOX_MAX: usize = 65_536;
/// How long an Alertmanager may take over a list without alerts.
const NO_ALERTS_TIMEOUT: Duration = Duration::from_secs(2);

/// The handle of the notifier manager, cheap to clone; [`Manager::run`] is its task.
#[derive(Debug, Clone)]
pub struct Manager(Arc<Shared>);

struct Shared {
    options: Options,
    store: Arc<dyn Store>,
    metrics: Metrics,
    /// Held while a batch is written, never across an await.
    written: Mutex<Written>,
    /// What the task has not yet taken. Held for a push or a swap, never across an await.
    inbox: Mutex<Inbox>,
    /// Says that there is something to do: a channel of one slot, full while the signal stands.
    more: mpsc::Sender<()>,
    more_receiver: Mutex<Option<mpsc::Receiver<()>>>,
    stopping: watch::Sender<bool>,
    probe_interval: watch::Sender<Option<Duration>>,
    discovered: watch::Sender<Arc<Discovered>>,
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shared").field("options", &self.options).finish_non_exhaustive()
    }
}

#[derive(Debug, Default)]
struct Inbox {
    alerts: Vec<AlertId>,
    overflowed: bool,
    config: Option<Prepared>,
    views: Vec<oneshot::Sender<Vec<QueueView>>>,
    /// See [`Manager::note_startup`].
    startups: Vec<(Destination, Timestamp)>,
}

impl Manager {
    /// A manager without Alertmanagers; nothing happens until [`Self::run`].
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
            written: Mutex::default(),
            inbox: Mutex::default(),
            more,
            more_receiver: Mutex::new(Some(more_receiver)),
            stopping: watch::Sender::new(false),
            probe_interval: watch::Sender::default(),
            discovered: watch::Sender::default(),
        }))
    }

    /// Takes alerts of which a state was accepted, to be sent to every Alertmanager. Never waits, and loses nothing: what
    /// does not fit is in the store.
    pub fn send(&self, alerts: Vec<AlertId>) {
        if alerts.is_empty() {
            return;
        }
        {
            let mut inbox = self.inbox();
            if inbox.alerts.len() + alerts.len() > INBOX_MAX {
                inbox.overflowed = true;
                self.0.metrics.inbox_overflows.inc();
            } else {
                inbox.alerts.extend(alerts);
            }
        }
        self.set_more();
    }

    /// Puts a configuration into effect. Sets whose entries are still there, wherever they moved, keep their
    /// Alertmanagers and queues.
    pub fn apply_config(&self, config: Prepared) {
        self.inbox().config = Some(config);
        self.set_more();
    }

    /// Asks the task to end; [`Self::run`] returns when the queues are drained or the time for that is over.
    pub fn stop(&self) {
        self.0.stopping.send_replace(true);
    }

    /// Says that there is something to do. A signal that stands already is not doubled.
    pub fn set_more(&self) {
        // Full: the signal stands. Closed: the manager has stopped, and the store keeps what there is to do.
        let _standing = self.0.more.try_send(());
    }

    /// The Alertmanagers as they are now: active and dropped.
    #[must_use]
    pub fn alertmanagers(&self) -> Arc<Discovered> {
        Arc::clone(&self.0.discovered.borrow())
    }

    /// Whether alerts are sent to this tocsin.
    #[must_use]
    pub fn forwards_to(&self, id: &str) -> bool {
        self.0.discovered.borrow().has(id)
    }

    /// Through which tocsins, this one first, somebody is reached who notifies people; without the one that asks.
    #[must_use]
    pub fn path_to_people(&self, asking: &str) -> Option<String> {
        self.0.discovered.borrow().path(&self.0.options.id, asking)
    }

    /// Every queue as it is now; nothing once the manager has stopped.
    pub async fn queues(&self) -> Vec<QueueView> {
        let (sender, receiver) = oneshot::channel();
        self.inbox().views.push(sender);
        self.set_more();
        tokio::select! {
            answer = receiver => answer.unwrap_or_default(),
            () = self.0.more.closed() => Vec::new(),
        }
    }

    /// The process of an Alertmanager started at this time. If it is a new one, it is sent the firing alerts.
    pub fn note_startup(&self, destination: Destination, started_at: Timestamp) {
        self.inbox().startups.push((destination, started_at));
        self.set_more();
    }

    /// The manager's task: takes states, targets and configurations and keeps a request in flight for every
    /// Alertmanager that is owed something, until [`Self::stop`]. `targets` are by the set's hash in hexadecimal;
    /// when they end, the last ones stay. A second task ends at once.
    pub async fn run(&self, mut targets: mpsc::Receiver<TargetSets>) {
        let receiver = self.0.more_receiver.lock().unwrap_or_else(PoisonError::into_inner).take();
        let Some(mut more) = receiver else { return };
        let mut state = State::new(self.0.options.seed);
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

    /// New target groups: every set works out who is active and who is dropped.
    fn reload(&self, state: &mut State, groups: TargetSets) {
        let known = std::mem::replace(&mut state.targets, groups);
        for hash in state.sets.keys().map(ToString::to_string) {
            // Discovery lists every set that it knows. One that has just been configured keeps what it was given.
            if let Some(groups) = known.get(&hash) {
                state.targets.entry(hash).or_insert_with(|| groups.clone());
            }
        }
        let hashes: Vec<ConfigHash> = state.sets.keys().copied().collect();
        for hash in hashes {
            self.sync(state, hash);
        }
    }

    /// Takes over what others have left for the task.
    fn take_inbox(&self, state: &mut State) {
        let inbox = std::mem::take(&mut *self.inbox());
        if let Some(config) = inbox.config {
            self.apply(state, config);
        }
        let now = (self.0.options.clock)();
        for alertmanager in state.active_mut() {
            let was_behind = alertmanager.queue.is_behind();
            let count = alertmanager.queue.push(&inbox.alerts, now);
            if count > 0 && !was_behind {
                warn!(
                    component = "notifier",
                    alertmanager = %alertmanager.destination.url,
                    count,
                    "Alert notification queue full, the oldest alerts follow later"
                );
            }
            if inbox.overflowed {
                alertmanager.queue.set_behind(true);
            }
        }
        for (destination, started_at) in inbox.startups {
            if let Some(alertmanager) = state.find(&destination) {
                alertmanager.note_startup(started_at);
            }
        }
        if !inbox.views.is_empty() {
            let views = state.views(Instant::now(), now);
            for sender in inbox.views {
                // Whoever asked may have gone.
                let _gone = sender.send(views.clone());
            }
        }
    }

    /// Starts what can be done now for every Alertmanager; none waits for another.
    fn send_all(&self, state: &mut State) {
        let (max, limit) = (self.0.options.max_batch_size, self.0.options.queue_capacity);
        let now = Instant::now();
        let probe_interval = self.probe_interval().filter(|_| !*self.0.stopping.borrow());
        for set in state.sets.values_mut() {
            let entry = Arc::clone(&set.entry);
            for alertmanager in set.active_mut() {
                // What an entry that is gone has under way for this URL must not come after us.
                if state.leaving.values().any(|gone| gone.url == alertmanager.destination.url) {
                    continue;
                }
                let is_failing = alertmanager.is_failing() && !alertmanager.is_unmet;
                let Some(step) = alertmanager.next_step(max, probe_interval, now) else { continue };
                let to = Recipient {
                    destination: alertmanager.destination.clone(),
                    entry: Arc::clone(&entry),
                    started_at: alertmanager.started_at,
                    works_since: alertmanager.works_since,
                    is_failing,
                };
                let store = Arc::clone(&self.0.store);
                let (task, count) = match step {
                    Step::Meet => (state.tasks.spawn(self.clone().reporting(to.meet(store))), 0),
                    Step::Probe => {
                        (state.tasks.spawn(self.clone().reporting(self.clone().probe(to))), 0)
                    }
                    Step::Owed { has_restarted } => {
                        (state.tasks.spawn(to.owed(store, has_restarted, limit)), 0)
                    }
                    Step::Post(ids) => {
                        let count = ids.len();
                        (
                            state
                                .tasks
                                .spawn(self.clone().reporting(self.clone().send_one(to, ids))),
                            count,
                        )
                    }
                };
                alertmanager.busy = Some(Busy { task: task.id(), count });
            }
        }
    }

    /// Sends one batch to one Alertmanager: the newest states of these alerts. What it acknowledges is reported to the
    /// store.
    async fn send_one(self, to: Recipient, ids: Vec<AlertId>) -> Done {
        let (store, destination) = (&self.0.store, &to.destination);
        let states = store.batch(destination.clone(), ids.clone(), to.works_since).await;
        let (states, dropped) = to.entry.relabel(states);
        if !dropped.is_empty() {
            let outcomes = outcomes(&dropped, Outcome::Suppressed(Suppression::Relabel));
            store.report(destination.clone(), outcomes, true).await;
        }
        let states = match self.without_outdated(&to, states).await {
            Ok(states) if !states.is_empty() => states,
            nothing => {
                let sent = nothing.err().unwrap_or(Sent::Nothing);
                let batch = Batch { ids, ..Batch::default() };
                return Done::Posted {
                    destination: to.destination,
                    batch,
                    later: Vec::new(),
                    sent,
                };
            }
        };
        // One request has one path.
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
        let timeout = to.entry.config.timeout;
        let sent = self.post(&to, body, Arc::clone(&path), timeout, first_timeout(&states)).await;
        let sent = self.find_fault(&to, sent, path).await;
        if let Sent::Answered { verdict, tocsin, .. } = &sent {
            let outcome = match verdict {
                Verdict::Delivered => Some(Outcome::Delivered),
                Verdict::Looped => Some(Outcome::Suppressed(Suppression::Peer)),
                Verdict::Refused { .. } | Verdict::Failed { .. } => None,
            };
            if let Some(outcome) = outcome {
                let notifies = tocsin.as_ref().is_none_or(|tocsin| tocsin.notifies(own));
                store.report(destination.clone(), outcomes(&states, outcome), notifies).await;
            }
        }
        Done::Posted { destination: to.destination, batch, later, sent }
    }

    /// What comes late, since this one could not be reached or we were away, is not always so any more: an alert that was
    /// resolved may fire again, and others may have said so. An Alertmanager believes whoever comes last.
    async fn without_outdated(
        &self,
        to: &Recipient,
        states: Vec<Accepted>,
    ) -> Result<Vec<Accepted>, Sent> {
        let now = (self.0.options.clock)();
        let is_late = |state: &Accepted| {
            state.alert.updated_at < to.works_since && state.alert.is_resolved_at(now)
        };
        if !states.iter().any(is_late) {
            return Ok(states);
        }
        match to.greet(&*self.0.store).await {
            Sent::Met => {}
            nobody => return Err(nobody),
        }
        let firing =
            to.entry.client.firing(Arc::clone(&to.destination.url), to.entry.config.timeout).await;
        let fires_again = |state: &Accepted| {
            let heard_at = firing.get(&state.alert.labels);
            is_late(state) && heard_at.is_some_and(|at| *at > state.alert.updated_at)
        };
        let (outdated, states): (Vec<_>, Vec<_>) = states.into_iter().partition(fires_again);
        if !outdated.is_empty() {
            let outcomes = outcomes(&outdated, Outcome::Superseded);
            self.0.store.report(to.destination.clone(), outcomes, true).await;
        }
        Ok(states)
    }

    fn body(&self, to: &Recipient, states: &[Accepted]) -> Bytes {
        let mut written = self.0.written.lock().unwrap_or_else(PoisonError::into_inner);
        written.body(states, to.entry.relabels())
    }

    /// Posts a body. Before a connection is opened, and after a failure, the Alertmanager is asked since when it runs: one that has
    /// started anew has to hear something else first. Such questions take seconds, or hours on a machine that sleeps: from `until` on
    /// the body would say that an alert is resolved which fires.
    async fn post(
        &self,
        to: &Recipient,
        body: Bytes,
        path: Arc<str>,
        timeout: Duration,
        until: Timestamp,
    ) -> Sent {
        let is_outdated = || (self.0.options.clock)() >= until;
        if is_outdated() {
            return Sent::Outdated;
        }
        let client = &to.entry.client;
        let started = Instant::now();
        let mut request =
            PostRequest { url: Arc::clone(&to.destination.url), body, timeout, path, opens: false };
        let mut answer = if to.is_failing {
            Err(PostError::NoConnection)
        } else {
            client.post(request.clone()).await
        };
        if answer.as_ref().is_err_and(|error| *error == PostError::NoConnection) {
            answer = match to.greet(&*self.0.store).await {
                Sent::Met if is_outdated() => return Sent::Outdated,
                Sent::Met => {
                    request.opens = true;
                    client.post(request).await
                }
                nobody => return nobody,
            };
        }
        let answer: Result<Answer, String> = answer.map_err(|error| match error {
            PostError::NoConnection => "no connection is open".to_owned(),
            PostError::Failed(reason) => reason,
        });
        let (verdict, took) = (Verdict::of(&answer), started.elapsed());
        Sent::Answered { verdict, tocsin: answer.ok().and_then(|answer| answer.tocsin), took }
    }

    /// Many an answer does not say whose fault it is. Whoever takes a list without alerts works: it is the fault of those
    /// that it did not take.
    async fn find_fault(&self, to: &Recipient, sent: Sent, path: Arc<str>) -> Sent {
        let Sent::Answered {
            verdict: Verdict::Failed { reason, is_its_fault: false, .. },
            tocsin,
            took,
        } = sent
        else {
            return sent;
        };
        let timeout = to.entry.config.timeout.min(NO_ALERTS_TIMEOUT);
        let probed = self.post(to, Bytes::from_static(b"[]"), path, timeout, Timestamp::MAX).await;
        self.report_attempt(&to.destination, &probed).await;
        let verdict = match probed {
            Sent::Answered {
                verdict: Verdict::Failed { is_its_fault, retry_after, .. }, ..
            } => Verdict::Failed { reason, is_its_fault, retry_after },
            Sent::Answered { .. } => Verdict::Refused { reason, for_good: false },
            // It is gone, or has started anew.
            other => return other,
        };
        Sent::Answered { verdict, tocsin, took }
    }

    fn inbox(&self) -> std::sync::MutexGuard<'_, Inbox> {
        self.0.inbox.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// When the first of those that fire times out.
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
