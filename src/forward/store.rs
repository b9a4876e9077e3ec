//! The manager's dependencies: the alert store and its options.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use super::config::SetConfig;
use super::known_targets::KnownTargets;
use super::post::{BoxFuture, Post};
use crate::model::{
    Accepted, AlertId, Contact, Destination, DueStates, Fetch, ForwardOutcome, PendingAlerts,
    RelabelRule, RemovedOutcome, Sequence, Timestamp,
};

/// The wall clock.
pub type Clock = Arc<dyn Fn() -> Timestamp + Send + Sync>;

/// The alert store. The daemon implements it over the engine's mailbox.
///
/// Consecutive calls by one caller must take effect in order.
pub trait Store: Send + Sync {
    /// Called once, at startup. Returns the stored targets. The store saves each change to them.
    fn known_targets(&self) -> BoxFuture<watch::Sender<KnownTargets>> {
        Box::pin(async { watch::Sender::default() })
    }
    /// Called after a successful handshake and before alerts are sent. The store can hand over what
    /// the Alertmanager needs before it notifies, such as silences.
    fn before_first_send(&self, _destination: Destination) -> BoxFuture<()> {
        Box::pin(async {})
    }
    /// Reports an Alertmanager's configuration, and its entry's `alert_relabel_configs`.
    fn configured(&self, _at: Destination, _yaml: Arc<str>, _: Vec<RelabelRule>) -> BoxFuture<()> {
        Box::pin(async {})
    }
    /// Reports the current Alertmanagers. An entry without targets is listed with an empty URL.
    fn destinations(&self, active: Vec<Destination>) -> BoxFuture<()>;
    /// Reports since when a process serves the address, as its refill begins or resumes.
    fn restarted(&self, destination: Destination, started_at: Timestamp) -> BoxFuture<()>;
    /// Returns the alerts that are due for an Alertmanager.
    fn backlog(&self, to: Contact, fetch: Fetch) -> BoxFuture<PendingAlerts>;
    /// Returns the latest states of those `ids` that the Alertmanager is to be sent now.
    fn batch(&self, to: Contact, ids: Vec<AlertId>) -> BoxFuture<DueStates>;
    /// Returns the removed Alertmanagers that still have events, each with the states that are due.
    fn removed(&self) -> BoxFuture<Vec<(Destination, Vec<Accepted>)>>;
    fn report_removed(&self, destination: Destination, outcome: RemovedOutcome) -> BoxFuture<()>;
    /// Reports that no one else sends these alerts, which their rule engine has dropped. Each has the push
    /// that was judged.
    fn grace_ended(&self, states: Vec<(AlertId, Sequence)>) -> BoxFuture<()>;
    /// Reports what happened to states at `destination`. `notifies` is true if the destination, or
    /// an instance behind it, notifies receivers.
    fn report(
        &self,
        destination: Destination,
        outcomes: Vec<ForwardOutcome>,
        notifies: bool,
    ) -> BoxFuture<()>;
    /// Reports the end of a request, after its outcomes. `accepted` is true if it succeeded and the
    /// destination notifies receivers.
    fn attempted(&self, destination: Destination, accepted: bool) -> BoxFuture<()>;
    /// Reports that an Alertmanager is still failing. Returns true if events that it had accepted may
    /// be pending again.
    fn unreachable(&self, destination: Destination) -> BoxFuture<bool>;
    /// Reports the result of the first request to an Alertmanager, and each start and end of an outage.
    fn outage(&self, url: Arc<str>, error: Option<String>, at: Timestamp) -> BoxFuture<()>;
    /// Reports that `destination` rejected an alert permanently.
    fn reject(&self, destination: Destination, id: AlertId, reason: String) -> BoxFuture<()>;
}

/// The manager's settings.
#[derive(Clone)]
pub struct Options {
    /// `--alertmanager.notification-queue-capacity`: alerts per queue.
    pub queue_capacity: usize,
    /// `--alertmanager.notification-batch-size`: alerts per request. 0 means 256.
    pub max_batch_size: usize,
    /// `--alertmanager.drain-notification-queue-on-shutdown`
    pub drain_on_shutdown: bool,
    /// Time limit for shutdown.
    pub drain_timeout: Duration,
    /// This tocsin's ID in the `Tocsin-Path` header.
    pub id: Arc<str>,
    /// This tocsin's TCP listeners. Targets at these addresses are dropped.
    pub listeners: Vec<SocketAddr>,
    pub clock: Clock,
    /// Seeds the backoff jitter.
    pub seed: u64,
}

/// A config whose clients are built, so applying it cannot fail.
#[derive(Debug)]
pub struct Prepared {
    /// Each entry with its client, in file order.
    pub sets: Vec<(SetConfig, Arc<dyn Post>)>,
}
