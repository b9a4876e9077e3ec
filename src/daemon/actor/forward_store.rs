//! Implements the forwarding manager's [`Store`] on top of the engine task.
//!
//! The task fails to respond only during shutdown. Empty results are safe then, because pending
//! changes are in the journal.

use std::path::PathBuf;
use std::sync::Arc;

use tokio::sync::watch;

use super::mailbox::EngineHandle;
use crate::daemon::backup::alertmanagers::Upstream;
use crate::daemon::storage::known_targets;
use crate::engine::Input;
use crate::forward::{BoxFuture, KnownTargets, Store};
use crate::model::{
    Accepted, AlertId, Change, Destination, ForwardOutcome, PendingAlerts, Refill, Timestamp,
};

pub(crate) struct ForwardStore {
    pub(crate) engine: EngineHandle,
    pub(crate) upstream: Arc<Upstream>,
    /// `--storage.path`
    pub(crate) storage: PathBuf,
}

impl ForwardStore {
    fn send(&self, input: Input) -> BoxFuture<()> {
        let engine = self.engine.clone();
        Box::pin(async move { engine.send_input(input).await })
    }
}

impl Store for ForwardStore {
    fn known_targets(&self) -> BoxFuture<watch::Sender<KnownTargets>> {
        let storage = self.storage.clone();
        Box::pin(async move { known_targets::open(&storage).await })
    }

    fn before_first_send(&self, destination: Destination) -> BoxFuture<()> {
        let upstream = Arc::clone(&self.upstream);
        Box::pin(async move { upstream.hand_over_before_alerts(&destination).await })
    }

    fn destinations(&self, active: Vec<Destination>) -> BoxFuture<()> {
        let engine = self.engine.clone();
        Box::pin(async move { engine.destinations(active).await })
    }

    fn restarted(&self, destination: Destination, started_at: Timestamp) -> BoxFuture<()> {
        self.send(Input::Restarted { destination, started_at })
    }

    fn backlog(
        &self,
        destination: Destination,
        works_since: Timestamp,
        refill: Refill,
        limit: usize,
    ) -> BoxFuture<PendingAlerts> {
        let engine = self.engine.clone();
        let upstream = Arc::clone(&self.upstream);
        Box::pin(async move {
            // Another rule engine may have resolved an alert that is about to be sent again.
            if refill.resends() {
                let asked = engine.read(|state| state.engine.needs_logs_before_refill(state.now));
                if asked.await == Some(true) {
                    upstream.rounds.read_logs().await;
                }
            }
            engine.backlog(destination, works_since, refill, limit).await.unwrap_or_default()
        })
    }

    fn batch(
        &self,
        destination: Destination,
        ids: Vec<AlertId>,
        works_since: Timestamp,
    ) -> BoxFuture<Vec<Accepted>> {
        let engine = self.engine.clone();
        Box::pin(async move {
            let batch = engine
                .read(move |state| state.engine.batch(state.now, &destination, &ids, works_since));
            batch.await.unwrap_or_default()
        })
    }

    fn repeat(&self, destination: Destination, sent: Vec<(AlertId, Change)>) -> BoxFuture<()> {
        let engine = self.engine.clone();
        Box::pin(async move { engine.repeat(destination, sent).await })
    }

    fn has_due_firing(&self, destination: Destination, works_since: Timestamp) -> BoxFuture<bool> {
        let engine = self.engine.clone();
        Box::pin(async move {
            let asked = engine.read(move |state| {
                state.engine.has_due_firing(state.now, &destination, works_since)
            });
            asked.await == Some(true)
        })
    }

    fn report(
        &self,
        destination: Destination,
        outcomes: Vec<ForwardOutcome>,
        notifies: bool,
    ) -> BoxFuture<()> {
        self.send(Input::Outcomes { destination, outcomes, notifies })
    }

    fn attempted(&self, destination: Destination, accepted: bool) -> BoxFuture<()> {
        self.send(Input::Attempted { destination, accepted })
    }

    fn unreachable(&self, destination: Destination) -> BoxFuture<bool> {
        let (engine, failing) = (self.engine.clone(), destination.clone());
        Box::pin(async move {
            let asked =
                engine.read(move |state| state.engine.is_losing_events(state.now, &failing));
            let is_losing = asked.await == Some(true);
            if is_losing {
                engine.send_input(Input::Unreachable(destination)).await;
            }
            is_losing
        })
    }

    fn outage(&self, url: Arc<str>, error: Option<String>, at: Timestamp) -> BoxFuture<()> {
        self.send(Input::Outage { url, error, at })
    }

    fn reject(&self, destination: Destination, id: AlertId, reason: String) -> BoxFuture<()> {
        self.send(Input::Rejected { destination, id, reason })
    }
}
