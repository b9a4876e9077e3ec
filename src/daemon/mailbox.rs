//! The mailbox of the engine's task: what others ask of it, and how they wait for the answer.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use smol_str::SmolStr;
use tokio::sync::{mpsc, oneshot, watch};

use super::figures::EngineFigures;
use super::queues::ForwardingView;
use super::state_files::SharedState;
use crate::engine::{
    AlertView, DeliveryView, Edition, Event, GroupView, Live, Notifying, SilenceError,
    SilentRuleEngine,
};
use crate::history::Push;
use crate::journal::{Durability, Position};
use crate::model::{Accepted, Alert, AlertId, Destination, LabelSet, Owed, Silence, Timestamp};

/// How many commands may wait for the engine. Whoever brings one more waits.
const MAILBOX: usize = 1024;

/// What became of a push, before it is durable.
#[derive(Debug, Clone, Copy)]
pub(super) struct PushResult {
    /// Where its record is; `None` if nothing was accepted.
    pub(super) position: Option<Position>,
    /// How many unknown alerts did not fit.
    pub(super) refused: usize,
    /// Nothing was accepted: the alerts may have waited while we were not there, and be out of date.
    pub(super) is_stale: bool,
}

/// What setting or ending a silence did, before it is durable.
#[derive(Debug)]
pub(super) struct SilenceResult {
    /// Where its record is; `None` if nothing changed.
    pub(super) position: Option<Position>,
    /// The id of the silence that holds what was asked for.
    pub(super) id: Result<SmolStr, SilenceError>,
}

/// What is asked of the engine's task.
#[derive(Debug)]
pub(super) enum Command {
    Push {
        alerts: Vec<Alert>,
        path: Option<Arc<str>>,
        push: Arc<Push>,
        reply: oneshot::Sender<PushResult>,
    },
    Happened(Event),
    SetSilence {
        silence: Box<Silence>,
        reply: oneshot::Sender<SilenceResult>,
    },
    ExpireSilence {
        id: SmolStr,
        reply: oneshot::Sender<SilenceResult>,
    },
    Owed {
        destination: Destination,
        works_since: Timestamp,
        has_restarted: bool,
        limit: usize,
        reply: oneshot::Sender<Owed>,
    },
    Batch {
        destination: Destination,
        ids: Vec<AlertId>,
        works_since: Timestamp,
        reply: oneshot::Sender<Vec<Accepted>>,
    },
    Forwarding(oneshot::Sender<ForwardingView>),
    RetryRejected {
        wanted: Vec<LabelSet>,
        reply: oneshot::Sender<usize>,
    },
    Alerts(oneshot::Sender<Vec<AlertView>>),
    Delivery(oneshot::Sender<Option<DeliveryView>>),
    Groups(oneshot::Sender<Vec<GroupView>>),
    Edition(oneshot::Sender<Edition>),
    Live(oneshot::Sender<Live>),
    SharedState(oneshot::Sender<SharedState>),
    Figures(oneshot::Sender<EngineFigures>),
    Drain {
        reply: oneshot::Sender<()>,
    },
    Stop {
        reply: oneshot::Sender<Durability>,
    },
}

impl Command {
    /// Whether it only asks, and whoever asked has gone.
    pub(super) fn is_abandoned(&self) -> bool {
        match self {
            Self::Alerts(reply) => reply.is_closed(),
            Self::Delivery(reply) => reply.is_closed(),
            Self::Groups(reply) => reply.is_closed(),
            Self::Edition(reply) => reply.is_closed(),
            Self::Live(reply) => reply.is_closed(),
            Self::Figures(reply) => reply.is_closed(),
            _ => false,
        }
    }
}

/// The mailbox of the engine's task. Every method waits when the mailbox is full, and gives `None` when the task
/// has ended.
#[derive(Debug, Clone)]
pub(super) struct EngineHandle {
    mailbox: mpsc::Sender<Command>,
    /// The active Alertmanagers, as the manager last reported them.
    active: watch::Sender<Vec<Destination>>,
    silent: watch::Receiver<Vec<SilentRuleEngine>>,
    notifying: watch::Receiver<Notifying>,
    changes: Arc<AtomicU64>,
}

impl EngineHandle {
    /// A mailbox, and its other end.
    pub(super) fn new() -> (Self, Commands) {
        let (mailbox, commands) = mpsc::channel(MAILBOX);
        let (publish, silent) = watch::channel(Vec::new());
        let (publish_notifying, notifying) = watch::channel(Notifying::default());
        let changes = Arc::<AtomicU64>::default();
        (
            Self {
                mailbox,
                active: watch::Sender::new(Vec::new()),
                silent,
                notifying,
                changes: Arc::clone(&changes),
            },
            Commands { commands, silent: publish, notifying: publish_notifying, changes },
        )
    }

    /// The rule engines that have fallen silent.
    pub(super) fn silent_rule_engines(&self) -> Vec<SilentRuleEngine> {
        self.silent.borrow().clone()
    }

    /// Whether people are notified from here.
    pub(super) fn notifying(&self) -> Notifying {
        *self.notifying.borrow()
    }

    /// Accepts alerts; the record is on its way to the disk.
    pub(super) async fn push(
        &self,
        alerts: Vec<Alert>,
        path: Option<Arc<str>>,
        push: Arc<Push>,
    ) -> Option<PushResult> {
        self.ask(|reply| Command::Push { alerts, path, push, reply }).await
    }

    /// Takes an event for which nobody waits.
    pub(super) async fn happened(&self, event: Event) {
        // The task has ended: the process is stopping, and the next start asks again.
        drop(self.mailbox.send(Command::Happened(event)).await);
    }

    /// Sets a silence; the record is on its way to the disk.
    pub(super) async fn set_silence(&self, silence: Silence) -> Option<SilenceResult> {
        self.ask(|reply| Command::SetSilence { silence: Box::new(silence), reply }).await
    }

    /// Ends a silence; the record is on its way to the disk.
    pub(super) async fn expire_silence(&self, id: SmolStr) -> Option<SilenceResult> {
        self.ask(|reply| Command::ExpireSilence { id, reply }).await
    }

    /// Takes the Alertmanagers that there are.
    pub(super) async fn destinations(&self, active: Vec<Destination>) {
        self.happened(Event::Destinations(active.clone())).await;
        let active: Vec<_> = active.into_iter().filter(|known| !known.url.is_empty()).collect();
        self.active.send_if_modified(|known| std::mem::replace(known, active) != *known);
    }

    /// The active Alertmanagers, as they change.
    pub(super) fn active(&self) -> watch::Receiver<Vec<Destination>> {
        self.active.subscribe()
    }

    /// What a destination is owed.
    pub(super) async fn owed(
        &self,
        destination: Destination,
        works_since: Timestamp,
        has_restarted: bool,
        limit: usize,
    ) -> Option<Owed> {
        self.ask(|reply| Command::Owed { destination, works_since, has_restarted, limit, reply })
            .await
    }

    /// The newest states of alerts, as far as a destination is still to be sent them.
    pub(super) async fn batch(
        &self,
        destination: Destination,
        ids: Vec<AlertId>,
        works_since: Timestamp,
    ) -> Option<Vec<Accepted>> {
        self.ask(|reply| Command::Batch { destination, ids, works_since, reply }).await
    }

    /// What Alertmanagers are owed, what they refused, and how the integrations are doing.
    pub(super) async fn forwarding(&self) -> Option<ForwardingView> {
        self.ask(Command::Forwarding).await
    }

    /// Sends what is true now of these rejected alerts; gives of how many there is something to say.
    pub(super) async fn retry_rejected(&self, wanted: Vec<LabelSet>) -> Option<usize> {
        self.ask(|reply| Command::RetryRejected { wanted, reply }).await
    }

    /// The alerts that are not resolved.
    pub(super) async fn alerts(&self) -> Option<Vec<AlertView>> {
        self.ask(Command::Alerts).await
    }

    /// Plan, silences and inhibition; `None` as well without an `alertmanager.yml`.
    pub(super) async fn delivery(&self) -> Option<DeliveryView> {
        self.ask(Command::Delivery).await?
    }

    pub(super) async fn groups(&self) -> Option<Vec<GroupView>> {
        self.ask(Command::Groups).await
    }

    pub(super) async fn edition(&self) -> Option<Edition> {
        self.ask(Command::Edition).await
    }

    /// What fires, and who knows.
    pub(super) async fn live(&self) -> Option<Live> {
        self.ask(Command::Live).await
    }

    /// By which readers see that what they have is old, without a question.
    pub(super) fn changes(&self) -> u64 {
        self.changes.load(Ordering::Acquire)
    }

    /// Silences and notification log.
    pub(super) async fn shared_state(&self) -> Option<SharedState> {
        self.ask(Command::SharedState).await
    }

    /// The counts, if the task comes to it within a second.
    pub(super) async fn figures(&self) -> Option<EngineFigures> {
        tokio::time::timeout(Duration::from_secs(1), self.ask(Command::Figures)).await.ok()?
    }

    /// Notifies of nothing new, and waits for the notifications that are on their way.
    pub(super) async fn drain(&self) -> Option<()> {
        self.ask(|reply| Command::Drain { reply }).await
    }

    /// Ends the task after a last snapshot.
    pub(super) async fn stop(&self) -> Option<Durability> {
        self.ask(|reply| Command::Stop { reply }).await
    }

    async fn ask<T>(&self, command: impl FnOnce(oneshot::Sender<T>) -> Command) -> Option<T> {
        let (reply, answer) = oneshot::channel();
        self.mailbox.send(command(reply)).await.ok()?;
        answer.await.ok()
    }
}

/// The task's end of the mailbox.
#[derive(Debug)]
pub(super) struct Commands {
    pub(super) commands: mpsc::Receiver<Command>,
    /// The rule engines that have fallen silent, for readers.
    pub(super) silent: watch::Sender<Vec<SilentRuleEngine>>,
    /// Whether people are notified from here, for readers.
    pub(super) notifying: watch::Sender<Notifying>,
    /// By which readers see that what they have is old.
    pub(super) changes: Arc<AtomicU64>,
}
