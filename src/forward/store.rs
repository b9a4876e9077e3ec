//! What the manager needs of others: the store of alerts, and its options.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::post::{BoxFuture, Post};
use super::set::SetConfig;
use crate::model::{Accepted, AlertId, Destination, ForwardOutcome, Owed, Timestamp};

/// The wall clock, as a function.
pub type Clock = Arc<dyn Fn() -> Timestamp + Send + Sync>;

/// The store of alerts, as the manager needs it: implemented by the daemon over the engine's mailbox.
///
/// Calls that one caller makes one after the other must take effect in that order.
pub trait Store: Send + Sync {
    /// This one answers, perhaps after an outage, and is about to be sent alerts: it gets first what it must know before
    /// it notifies anybody. By default there is nothing.
    fn meet(&self, _destination: Destination) -> BoxFuture<()> {
        Box::pin(async {})
    }
    /// These are the Alertmanagers that there are; an entry of which none is discovered is there without a URL.
    fn destinations(&self, active: Vec<Destination>) -> BoxFuture<()>;
    /// What is this one owed, to which no request failed since `works_since`, at most `limit` alerts? (See `Engine::owed`.)
    fn owed(
        &self,
        destination: Destination,
        works_since: Timestamp,
        has_restarted: bool,
        limit: usize,
    ) -> BoxFuture<Owed>;
    /// The newest states of these alerts, as far as this one is still to be sent them.
    fn batch(
        &self,
        destination: Destination,
        ids: Vec<AlertId>,
        works_since: Timestamp,
    ) -> BoxFuture<Vec<Accepted>>;
    /// This is what became of states at a destination; `notifies` if somebody notifies people there of what it took.
    fn report(
        &self,
        destination: Destination,
        outcomes: Vec<ForwardOutcome>,
        notifies: bool,
    ) -> BoxFuture<()>;
    /// A request to this one has ended, after the report of its outcomes. `accepted` if the response was a
    /// success and something behind it notifies. Called only while probes are on.
    fn attempted(&self, destination: Destination, accepted: bool) -> BoxFuture<()>;
    /// This one refused an alert for good.
    fn reject(&self, destination: Destination, id: AlertId, reason: String) -> BoxFuture<()>;
}

/// The manager's settings.
#[derive(Clone)]
pub struct Options {
    /// `--alertmanager.notification-queue-capacity`: alerts a queue, 10000 by default.
    pub queue_capacity: usize,
    /// `--alertmanager.notification-batch-size`: alerts a request, 256 by default and for 0.
    pub max_batch_size: usize,
    /// `--alertmanager.drain-notification-queue-on-shutdown`: whether what is queued is still sent when we
    /// stop.
    pub drain_on_shutdown: bool,
    /// How long stopping may take.
    pub drain_timeout: Duration,
    /// Who we are, for the header `Tocsin-Path`.
    pub id: Arc<str>,
    /// Our own TCP listeners: nothing is forwarded to them.
    pub listeners: Vec<SocketAddr>,
    /// The wall clock.
    pub clock: Clock,
    /// Seeds the jitter of back-offs.
    pub seed: u64,
}

impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Options").field("id", &self.id).finish_non_exhaustive()
    }
}

/// A configuration with its clients built: putting it into effect cannot fail.
#[derive(Debug)]
pub struct Prepared {
    /// Each entry with its client, in the order of the file.
    pub sets: Vec<(SetConfig, Arc<dyn Post>)>,
}
