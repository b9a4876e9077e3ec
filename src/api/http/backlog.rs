//! Serves the connections that have waited in a socket while tocsin did not run.
//!
//! A service manager keeps the socket open while tocsin is down, and so does a suspension. Suppose that
//! tocsin is repaired after 10m. Hundreds of pushes then wait, and their clients have timed out long ago.
//! A rule engine's would resolve alerts that still fire, because their `endsAt` has passed. But a
//! script's must count, because no one resends them, and a job's success must follow its failure.
//!
//! So such connections are served one after another. Each push is read even if its client has gone, and
//! the engine's task learns whether it has.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::net::{ClientSocket, Connection, Listener};

/// The accept loop calls [`Backlog::on_wakeup`] at least this often.
pub(crate) const WAKEUP_INTERVAL: Duration = Duration::from_secs(1);
/// A longer time between two wakeups is a suspension.
const MIN_PAUSE: Duration = Duration::from_secs(3);
/// How long one connection can hold up those behind it.
const MAX_TURN: Duration = Duration::from_secs(1);
/// Clients that keep the socket busy must not be served one at a time forever.
const MAX_CATCH_UP: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy)]
enum Phase {
    CatchingUp { until: Instant },
    Current,
}

/// Tells the connections of one listener that have waited from the later ones.
#[derive(Debug)]
pub(crate) struct Backlog {
    phase: Phase,
    awake_at: Instant,
}

/// Goes with the first request of a connection that has waited. Dropping it ends that connection's turn.
#[derive(Debug)]
pub(crate) struct Waited {
    client: ClientSocket,
    _turn: oneshot::Sender<()>,
}

/// The turn of a connection that has waited.
#[derive(Debug)]
pub(crate) struct Turn(oneshot::Receiver<()>);

impl Backlog {
    pub(crate) fn at_startup() -> Self {
        let now = Instant::now();
        Self { phase: Phase::CatchingUp { until: now + MAX_CATCH_UP }, awake_at: now }
    }

    pub(crate) fn before_accept(&mut self, listener: &Listener) {
        if let Phase::CatchingUp { until } = self.phase
            && (until <= Instant::now() || !listener.has_backlog())
        {
            self.phase = Phase::Current;
        }
    }

    pub(crate) fn on_wakeup(&mut self) {
        let now = Instant::now();
        if now > std::mem::replace(&mut self.awake_at, now) + MIN_PAUSE {
            self.phase = Phase::CatchingUp { until: now + MAX_CATCH_UP };
        }
    }

    /// Returns `None` unless a request has waited on this new connection.
    pub(crate) fn begin_turn(&self, connection: &Connection) -> Option<(Arc<Waited>, Turn)> {
        let Phase::CatchingUp { .. } = self.phase else { return None };
        let client = connection.client_socket().filter(ClientSocket::has_data)?;
        let (sender, receiver) = oneshot::channel();
        Some((Arc::new(Waited { client, _turn: sender }), Turn(receiver)))
    }
}

impl Waited {
    /// Returns true if the client has given up. That shows only once the whole request has been read.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.client.is_closed()
    }
}

impl Turn {
    pub(crate) async fn ended(self) {
        drop(tokio::time::timeout(MAX_TURN, self.0).await);
    }
}
