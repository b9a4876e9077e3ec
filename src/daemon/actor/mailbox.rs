//! The commands that the engine task accepts, and the handle that sends them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use smol_str::SmolStr;
use tokio::sync::{mpsc, oneshot, watch};

use crate::daemon::Caller;
use crate::daemon::expected_alerts::monitor::Monitor;
use crate::daemon::receiver_tests::ReceiverUpdate;
use crate::daemon::storage::state_files::SharedState;
use crate::daemon::telemetry::queues::ForwardingView;
use crate::daemon::telemetry::stats::{EngineStats, TaskCounters};
use crate::daemon::watchdogs::{StoppedEngine, Watchdogs};
use crate::engine::{
    DeliveryActivity, DeliveryInput, DeliveryView, Engine, Input, Report, SilenceError,
};
use crate::history::PushOrigin;
use crate::journal::{Durability, Position};
use crate::model::{
    Alert, Contact, Destination, Fetch, LabelSet, PendingAlerts, Silence, Timestamp,
};

/// Senders wait when this many commands are queued.
const MAILBOX_CAPACITY: usize = 1024;
/// How long a scrape waits for the engine before it reports the previous values.
const STATS_TIMEOUT: Duration = Duration::from_secs(1);

/// The result of a push that is not durable yet.
#[derive(Debug, Default)]
pub(crate) struct PushResult {
    /// The journal position to wait for; `None` if nothing was accepted.
    pub(crate) position: Option<Position>,
    /// New alerts rejected because the store was full.
    pub(crate) rejected: usize,
    /// The alerts that the client may not end or shorten.
    pub(crate) refused: Vec<LabelSet>,
    /// Alerts were dropped, because they may be old, and their rule engine resends them soon.
    pub(crate) is_stale: bool,
}

/// The result of a silence change that is not durable yet.
#[derive(Debug)]
pub(crate) struct SilenceResult {
    /// The journal position to wait for; `None` if nothing changed.
    pub(crate) position: Option<Position>,
    /// The ID of the resulting silence.
    pub(crate) id: Result<SmolStr, SilenceError>,
}

/// What [`EngineHandle::read`] gives access to.
pub(crate) struct ReadState<'a> {
    pub(crate) engine: &'a Engine,
    pub(crate) now: Timestamp,
    pub(crate) counters: &'a TaskCounters,
    pub(crate) expected_alerts: &'a Monitor,
    pub(crate) watchdogs: &'a Watchdogs,
}

pub(crate) enum Command {
    Push {
        alerts: Vec<Alert>,
        path: Option<Arc<str>>,
        push: Arc<PushOrigin>,
        reply: oneshot::Sender<PushResult>,
    },
    Input(Input),
    SetSilence {
        silence: Box<Silence>,
        caller: Caller,
        reply: oneshot::Sender<SilenceResult>,
    },
    ExpireSilence {
        id: SmolStr,
        caller: Caller,
        reply: oneshot::Sender<SilenceResult>,
    },
    Backlog {
        to: Contact,
        fetch: Fetch,
        reply: oneshot::Sender<PendingAlerts>,
    },
    Read(Box<dyn FnOnce(&ReadState<'_>) + Send>),
    Confirmed {
        reports: Vec<Report>,
        inputs: Vec<DeliveryInput>,
        reply: oneshot::Sender<()>,
    },
    RetryRejected {
        wanted: Vec<LabelSet>,
        reply: oneshot::Sender<usize>,
    },
    Receivers(ReceiverUpdate),
    Drain {
        reply: oneshot::Sender<()>,
    },
    Stop {
        reply: oneshot::Sender<Durability>,
    },
}

/// Sends commands to the engine task. Async methods wait while the mailbox is full, and return
/// `None` once the task has stopped.
#[derive(Debug, Clone)]
pub(crate) struct EngineHandle {
    mailbox: mpsc::Sender<Command>,
    /// The active Alertmanagers, as the manager last reported them.
    active: watch::Sender<Vec<Destination>>,
    stopped: watch::Receiver<Vec<StoppedEngine>>,
    notifying: watch::Receiver<DeliveryActivity>,
    changes: Arc<AtomicU64>,
}

impl EngineHandle {
    /// Returns the handle and the task's end of the mailbox.
    pub(crate) fn new() -> (Self, Mailbox) {
        let (mailbox, commands) = mpsc::channel(MAILBOX_CAPACITY);
        let (publish, stopped) = watch::channel(Vec::new());
        let (publish_notifying, notifying) = watch::channel(DeliveryActivity::default());
        let changes = Arc::<AtomicU64>::default();
        (
            Self {
                mailbox,
                active: watch::Sender::new(Vec::new()),
                stopped,
                notifying,
                changes: Arc::clone(&changes),
            },
            Mailbox { commands, stopped: publish, notifying: publish_notifying, changes },
        )
    }

    /// The rule engines that are late or silent, apart from the polled one.
    pub(crate) fn stopped_rule_engines(&self) -> Vec<StoppedEngine> {
        self.stopped.borrow().clone()
    }

    /// Whether tocsin currently notifies receivers itself.
    pub(crate) fn notifying(&self) -> DeliveryActivity {
        *self.notifying.borrow()
    }

    /// Accepts alerts. Their journal record is not durable yet when this returns.
    pub(crate) async fn push(
        &self,
        alerts: Vec<Alert>,
        path: Option<Arc<str>>,
        push: Arc<PushOrigin>,
    ) -> Option<PushResult> {
        self.request(|reply| Command::Push { alerts, path, push, reply }).await
    }

    /// Sends an input without waiting for its result.
    pub(crate) async fn send_input(&self, input: Input) {
        // Fails only during shutdown. The next startup recomputes what the input was about.
        drop(self.mailbox.send(Command::Input(input)).await);
    }

    /// Records what the Alertmanagers' logs show. Only a backup takes the `inputs`.
    pub(crate) async fn confirmed(&self, reports: Vec<Report>, inputs: Vec<DeliveryInput>) {
        self.request(|reply| Command::Confirmed { reports, inputs, reply }).await;
    }

    /// Later commands see the update. It is dropped during shutdown.
    pub(crate) async fn update_receivers(&self, update: ReceiverUpdate) {
        drop(self.mailbox.send(Command::Receivers(update)).await);
    }

    /// Creates or updates a silence. The change is not durable yet when this returns.
    pub(crate) async fn set_silence(
        &self,
        silence: Silence,
        caller: Caller,
    ) -> Option<SilenceResult> {
        self.request(|reply| Command::SetSilence { silence: Box::new(silence), caller, reply })
            .await
    }

    /// Expires a silence. The change is not durable yet when this returns.
    pub(crate) async fn expire_silence(
        &self,
        id: SmolStr,
        caller: Caller,
    ) -> Option<SilenceResult> {
        self.request(|reply| Command::ExpireSilence { id, caller, reply }).await
    }

    /// Replaces the set of discovered Alertmanagers.
    pub(crate) async fn destinations(&self, active: Vec<Destination>) {
        self.send_input(Input::Destinations(active.clone())).await;
        let active: Vec<_> = active.into_iter().filter(|known| !known.url.is_empty()).collect();
        self.active.send_if_modified(|known| std::mem::replace(known, active) != *known);
    }

    /// Watches the active Alertmanagers.
    pub(crate) fn active(&self) -> watch::Receiver<Vec<Destination>> {
        self.active.subscribe()
    }

    /// The changes that are pending for an Alertmanager.
    pub(crate) async fn backlog(&self, to: Contact, fetch: Fetch) -> Option<PendingAlerts> {
        self.request(|reply| Command::Backlog { to, fetch, reply }).await
    }

    /// Runs `read` on the engine task, which does nothing else meanwhile: copy the state there and
    /// process it afterwards. Skipped if the caller has gone by then.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&ReadState<'_>) -> T + Send + 'static,
    ) -> Option<T> {
        self.request(|reply: oneshot::Sender<T>| {
            Command::Read(Box::new(move |state| {
                if !reply.is_closed() {
                    drop(reply.send(read(state)));
                }
            }))
        })
        .await
    }

    /// The delivery state of each Alertmanager and integration.
    pub(crate) async fn forwarding(&self) -> Option<ForwardingView> {
        self.read(|state| ForwardingView::collect(state.engine, state.counters.limited, state.now))
            .await
    }

    /// Resends the current state of these rejected alerts. Returns how many were queued.
    pub(crate) async fn retry_rejected(&self, wanted: Vec<LabelSet>) -> Option<usize> {
        self.request(|reply| Command::RetryRejected { wanted, reply }).await
    }

    /// The plan, silences and inhibitions. Also `None` without an `alertmanager.yml`.
    pub(crate) async fn delivery(&self) -> Option<DeliveryView> {
        self.read(|state| state.engine.delivery().view()).await?
    }

    /// The engine's revision, for validating a cache without a round trip to the task.
    pub(crate) fn changes(&self) -> u64 {
        self.changes.load(Ordering::Acquire)
    }

    /// The silences and the notification log.
    pub(crate) async fn shared_state(&self) -> Option<SharedState> {
        self.read(|state| SharedState::of(state.engine.delivery())).await
    }

    /// Also `None` if the task is too busy to respond in time.
    pub(crate) async fn stats(&self) -> Option<EngineStats> {
        let stats =
            self.read(|state| EngineStats::collect(state.engine, *state.counters, state.now));
        tokio::time::timeout(STATS_TIMEOUT, stats).await.ok()?
    }

    /// Stops starting notifications and waits for those in flight.
    pub(crate) async fn drain(&self) -> Option<()> {
        self.request(|reply| Command::Drain { reply }).await
    }

    /// Writes a final snapshot and stops the task.
    pub(crate) async fn stop(&self) -> Option<Durability> {
        self.request(|reply| Command::Stop { reply }).await
    }

    async fn request<T>(&self, command: impl FnOnce(oneshot::Sender<T>) -> Command) -> Option<T> {
        let (reply, response) = oneshot::channel();
        self.mailbox.send(command(reply)).await.ok()?;
        response.await.ok()
    }
}

/// The task's end of the mailbox, and the values that it publishes to every [`EngineHandle`].
#[derive(Debug)]
pub(crate) struct Mailbox {
    pub(crate) commands: mpsc::Receiver<Command>,
    pub(crate) stopped: watch::Sender<Vec<StoppedEngine>>,
    pub(crate) notifying: watch::Sender<DeliveryActivity>,
    pub(crate) changes: Arc<AtomicU64>,
}
