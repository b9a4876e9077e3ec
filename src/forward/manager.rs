//! The notifier manager: its handle, and the task that owns every set, queue and backoff.

mod drain;
mod grace;
mod outdated;
mod probe;
mod publish;
mod removed;
mod responses;
mod send;
mod sets;
mod silenced;
mod state;

#[cfg(test)]
mod tests;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};
use tracing::warn;

use self::state::{Recipient, State, TaskResult};
use super::alertmanager::{InFlight, Step};
use super::json::JsonCache;
use super::metrics::Metrics;
use super::post::StatusResponse;
use super::store::{Options, Prepared, Store};
use super::view::{Discovered, QueueView};
use crate::discovery::TargetSets;
use crate::model::{Accepted, AlertId, Destination, Timestamp, Urgency};

/// How many alerts may wait for the manager's task, which never blocks on an Alertmanager. Any
/// overflow is fetched from the store later.
const MAX_INBOX_ALERTS: usize = 65_536;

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
    /// `None` for the default.
    probe_interval: watch::Sender<Option<Duration>>,
    discovered: watch::Sender<Arc<Discovered>>,
}

#[derive(Debug, Default)]
struct Inbox {
    alerts: Vec<(AlertId, Urgency)>,
    /// The most urgent of the alerts that did not fit.
    overflow: Option<Urgency>,
    config: Option<Prepared>,
    views: Vec<oneshot::Sender<Vec<QueueView>>>,
    /// See [`Manager::note_status`].
    statuses: Vec<(Destination, StatusResponse)>,
    /// See [`Manager::end_grace`].
    dropped: Vec<Accepted>,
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

    /// Queues a push for every Alertmanager. Never blocks and loses nothing: alerts that do not fit
    /// stay pending in the store.
    pub fn send(&self, states: &[Accepted]) {
        self.enqueue(states.iter().map(|state| (state.id, Urgency::of(state.change))));
    }

    /// Like [`Self::send`], for stored alerts.
    pub fn resend(&self, alerts: Vec<AlertId>) {
        self.enqueue(alerts.into_iter().map(|id| (id, Urgency::Resend)));
    }

    fn enqueue(&self, alerts: impl ExactSizeIterator<Item = (AlertId, Urgency)>) {
        if alerts.len() == 0 {
            return;
        }
        {
            let mut inbox = self.inbox();
            if inbox.alerts.len() + alerts.len() > MAX_INBOX_ALERTS {
                inbox.overflow = alerts.map(|(_, urgency)| urgency).chain(inbox.overflow).min();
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
            self.follow_removed(&mut state).await;
            state.update_resolve_timeouts();
            self.publish(&mut state);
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
        let is_pushed = inbox.overflow.is_some() || !inbox.alerts.is_empty();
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
            if let Some(urgency) = inbox.overflow {
                alertmanager.queue.leave(urgency);
            }
        }

        for (destination, status) in inbox.statuses {
            if let Some(alertmanager) = state.find(&destination) {
                alertmanager.note_status(&status);
            }
        }

        self.start_grace_round(state, inbox.dropped);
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
            let round_at = set.active().filter_map(|it| it.observed.round_at()).max();
            for alertmanager in set.active_mut() {
                alertmanager.follow_round(round_at, now);

                // Wait for a removed entry's request to the same URL, or an older state could
                // arrive after a newer one.
                if state.leaving.values().any(|gone| gone.url == alertmanager.destination.url) {
                    continue;
                }

                let Some(step) = alertmanager.next_step(max, probe_interval, now) else { continue };
                let mut to = Recipient::of(alertmanager, &entry, &step, (self.0.options.clock)());
                if probe_interval.is_none() {
                    // No later status would come for the resolves.
                    to.contact.round_at = Timestamp::ZERO;
                }

                let count = if let Step::Post(ids) = &step { ids.len() } else { 0 };
                let task = state.tasks.spawn(self.clone().run_step(to, step));
                alertmanager.in_flight = Some(InFlight { task: task.id(), count, since: now });
            }
        }
    }

    /// Also tells the store whether the step's request was accepted.
    async fn run_step(self, to: Recipient, step: Step) -> TaskResult {
        let store = &*self.0.store;
        let done = match step {
            Step::Handshake => to.unsent(Vec::new(), to.handshake(store).await),
            Step::FetchBacklog(fetch) => to.fetch_backlog(store, fetch).await,
            Step::Probe => self.probe(to).await,
            Step::Post(ids) => self.send_one(&to, ids).await,
        };
        if let TaskResult::Posted { destination, sent, .. } = &done {
            self.report_attempt(destination, sent).await;
        }
        done
    }

    fn inbox(&self) -> std::sync::MutexGuard<'_, Inbox> {
        self.0.inbox.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
