//! The journal's public handle.

use std::future::Future;
use std::sync::Arc;
use std::time::SystemTime;

#[cfg(test)]
use tokio::sync::watch;

use super::shared::Shared;
use super::snapshot::WriteSnapshot;
use super::state::InitialState;
use super::writer::Writer;
use super::{Durability, Error, Position, Stats, Status};

/// An append-only log of opaque records; see the [module documentation](crate::journal). Clones
/// share one journal. Dropping the last one writes the queued records and stops the threads.
#[derive(Clone)]
pub struct Journal {
    owner: Arc<Owner>,
}

/// Stops the writer when the last handle is dropped. The threads hold [`Shared`] directly.
struct Owner {
    shared: Arc<Shared>,
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.shared.stop();
    }
}

impl Journal {
    pub(super) fn start(start: InitialState) -> Result<Self, Error> {
        Ok(Self { owner: Arc::new(Owner { shared: Writer::start(start)? }) })
    }

    fn shared(&self) -> &Shared {
        &self.owner.shared
    }

    /// Appends a record and commits it immediately, together with any queued records.
    ///
    /// Never blocks on the disk and never fails. The record is discarded if the disk has
    /// failed or [`Options::buffer_bytes`](super::Options::buffer_bytes) are already queued. The
    /// next snapshot then covers it.
    pub fn append(&self, record: Vec<u8>) -> Position {
        Position(self.shared().append([record], true))
    }

    /// Like [`Journal::append`], for the records of one change. They share a commit, so a killed
    /// process leaves all of them or none. Returns the position of the last one.
    pub fn append_all(&self, records: impl IntoIterator<Item = Vec<u8>>) -> Option<Position> {
        let mut records = records.into_iter().peekable();
        records.peek().is_some().then(|| Position(self.shared().append(records, true)))
    }

    /// Like [`Journal::append`], but the record waits for the next commit, for at most
    /// [`Options::commit_delay`](super::Options::commit_delay).
    pub fn append_later(&self, record: Vec<u8>) -> Position {
        Position(self.shared().append([record], false))
    }

    /// Waits until the record at `position` is on disk. Returns [`Durability::Memory`] immediately
    /// while the journal is not durable, or after
    /// [`Options::commit_timeout`](super::Options::commit_timeout) at the latest.
    pub fn durable(&self, position: Position) -> impl Future<Output = Durability> + Send + use<> {
        let mut progress = self.shared().progress.subscribe();
        async move {
            let reached = progress
                .wait_for(|progress| progress.synced >= position.get() || !progress.durable)
                .await
                .map(|progress| progress.synced >= position.get());
            match reached {
                Ok(true) => Durability::Synced,
                Ok(false) | Err(_) => Durability::Memory,
            }
        }
    }

    /// Waits like [`Journal::durable`] for the records appended so far. Those that still wait for a
    /// commit get one when the future is first polled, so a caller in no hurry causes no sync.
    pub fn all_durable(&self) -> impl Future<Output = Durability> + Send + use<> {
        let shared = Arc::clone(&self.owner.shared);
        let position = shared.last();
        let durable = self.durable(Position(position));
        async move {
            shared.commit_now(position);
            durable.await
        }
    }

    /// Waits until a snapshot is needed: the log has grown, the disk has recovered from a failure,
    /// or recovery found damage. The owner then calls [`Journal::snapshot`]. Cancel safe.
    pub async fn snapshot_wanted(&self) {
        let mut wanted = self.shared().wanted.subscribe();
        if wanted.wait_for(|wanted| *wanted).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Wakes [`Journal::snapshot_wanted`], for state that the log alone does not describe in the
    /// current format.
    pub fn want_snapshot(&self) {
        self.shared().want_snapshot();
    }

    /// Writes a snapshot that covers every record appended before this call. `write` must have
    /// captured the current state; it runs on a journal thread and may fail. The request is ignored
    /// while another snapshot is being written or the disk is failing. The journal asks again when
    /// needed.
    pub fn snapshot(&self, write: WriteSnapshot) {
        self.shared().request_snapshot(write, false);
    }

    /// Writes the queued records and a final snapshot, then stops. Returns [`Durability::Memory`]
    /// if neither reached the disk. A hung disk blocks this indefinitely, so the caller must set a
    /// deadline.
    pub async fn close(&self, write: WriteSnapshot) -> Durability {
        let mut progress = self.shared().progress.subscribe();
        let position = self.shared().request_snapshot(write, true);
        match progress.wait_for(|progress| progress.closed).await {
            Ok(progress) if progress.synced >= position => Durability::Synced,
            Ok(_) | Err(_) => Durability::Memory,
        }
    }

    /// Deletes segments and snapshots older than
    /// [`Options::retention_age`](super::Options::retention_age), and frees space if the volume is
    /// nearly full. Call it periodically.
    /// [`Options::retention_bytes`](super::Options::retention_bytes) is enforced automatically.
    pub fn expire(&self, now: SystemTime) {
        self.shared().expire(now);
    }

    /// Whether the journal is durable, and if not, why. Returns a copy, because holding the watch
    /// guard while calling [`Journal::stats`] could deadlock the writer and all appends.
    #[must_use]
    pub fn status(&self) -> Status {
        self.shared().status.borrow().clone()
    }

    #[cfg(test)]
    pub(super) fn status_changes(&self) -> watch::Receiver<Status> {
        self.shared().status.subscribe()
    }

    /// Counters and sizes, for metrics.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.shared().stats()
    }
}
