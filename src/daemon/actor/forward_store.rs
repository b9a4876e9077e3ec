//! Implements the forwarding manager's [`Store`] on top of the engine task.
//!
//! The task fails to respond only during shutdown. Empty results are safe then, because pending
//! changes are in the journal.

use std::path::PathBuf;
use std::sync::Arc;

use tokio::sync::watch;

use super::mailbox::{EngineHandle, ReadState};
use crate::daemon::backup::alertmanagers::Upstream;
use crate::daemon::storage::known_targets;
use crate::engine::{Input, Routing};
use crate::forward::{BoxFuture, KnownTargets, Store};
use crate::model::{
    Accepted, AlertId, Contact, Destination, DueStates, Fetch, ForwardOutcome, PendingAlerts,
    RelabelRule, RemovedOutcome, Sequence, Timestamp,
};
use crate::net::blocking::run_sized;
use crate::remote::alertmanager::compile_config;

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

    fn read<T: Default + Send + 'static>(
        &self,
        read: impl FnOnce(&ReadState<'_>) -> T + Send + 'static,
    ) -> BoxFuture<T> {
        let engine = self.engine.clone();
        Box::pin(async move { engine.read(read).await.unwrap_or_default() })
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

    fn configured(
        &self,
        at: Destination,
        yaml: Arc<str>,
        rules: Vec<RelabelRule>,
    ) -> BoxFuture<()> {
        let plan = run_sized(yaml.len(), || compile_config(&yaml, None).ok());
        self.send(Input::Configured { destination: at, routing: Arc::new(Routing { plan, rules }) })
    }

    fn backlog(&self, to: Contact, fetch: Fetch) -> BoxFuture<PendingAlerts> {
        let engine = self.engine.clone();
        Box::pin(async move { engine.backlog(to, fetch).await.unwrap_or_default() })
    }

    fn batch(&self, to: Contact, ids: Vec<AlertId>) -> BoxFuture<DueStates> {
        self.read(move |state| state.engine.batch(state.now, &to, &ids))
    }

    fn removed(&self) -> BoxFuture<Vec<(Destination, Vec<Accepted>)>> {
        self.read(|state| state.engine.last_states(state.now))
    }

    fn report_removed(&self, destination: Destination, outcome: RemovedOutcome) -> BoxFuture<()> {
        self.send(Input::Removed { destination, outcome })
    }

    fn grace_ended(&self, states: Vec<(AlertId, Sequence)>) -> BoxFuture<()> {
        self.send(Input::GraceEnded(states))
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
