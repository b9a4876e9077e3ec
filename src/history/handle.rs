//! The handle for recording and querying the history. The queries are in `query`.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rusqlite::Connection;

use super::event::HistoryEvent;
use super::format::{file, schema};
use super::query::unforwarded::Unforwarded;
use super::rules::Rules;
use super::types::Settings;
use super::write::queue::{Health, Queue};
use super::write::writer::Writer;

/// How long shutdown waits for the queued events to be written.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(3);
/// The memory that a report may take even beside a tiny alert store.
const MIN_QUERY_BYTES: usize = 16 << 20;

/// The handle for recording and querying the history. Cloning is cheap.
#[derive(Debug, Clone)]
pub struct History {
    queue: Arc<Queue>,
    path: Arc<Path>,
    /// The memory that this process can spare for reading a whole period.
    pub(super) query_bytes: usize,
    pub(super) unforwarded: Arc<Mutex<Unforwarded>>,
}

impl History {
    /// Starts the writer thread, which opens the file. This call reads only the schema version.
    ///
    /// If the file `is_behind`, the writer first recovers from the journal the events between the
    /// file's last event and the first new one.
    pub fn start(settings: &Settings, rules: Rules, is_behind: bool) -> std::io::Result<Self> {
        let path: Arc<Path> = file::path(&settings.directory).into();
        let queue = Arc::new(Queue::default());
        let writer =
            Writer::new(Arc::clone(&path), settings.clone(), rules, is_behind, Arc::clone(&queue));
        std::thread::Builder::new().name("history".to_owned()).spawn(move || writer.run())?;
        let query_bytes = settings.rebuild_memory_bytes.max(MIN_QUERY_BYTES);
        Ok(Self { queue, path, query_bytes, unforwarded: Arc::default() })
    }

    /// Queues events for writing. Never waits for the disk.
    pub fn record(&self, events: impl IntoIterator<Item = HistoryEvent>) {
        self.queue.push(events.into_iter().collect());
    }

    #[must_use]
    pub fn health(&self) -> Health {
        self.queue.health()
    }

    /// Waits until the queued events are written, so that the next query sees them. If the writer is
    /// late, returns anyway and [`Self::gaps`] reports that.
    pub fn flush(&self) {
        self.queue.flush();
    }

    /// Flushes, and returns true if nothing is left to write.
    #[cfg(test)]
    pub(crate) fn is_written(&self) -> bool {
        self.flush();
        self.delay().is_none()
    }

    /// Returns why the writer is late, or `None` if it is not.
    pub(super) fn delay(&self) -> Option<String> {
        self.queue.delay()
    }

    /// Writes the queued events and stops the writer. Gives up after a timeout if the disk hangs.
    pub fn stop(&self) {
        self.stop_within(SHUTDOWN_TIMEOUT);
    }

    pub(super) fn stop_within(&self, timeout: Duration) {
        self.queue.stop_within(timeout);
    }

    /// Opens a read-only connection.
    pub(super) fn open(&self) -> rusqlite::Result<Connection> {
        if file::identity(&self.path).is_none() && self.health().error.is_none() {
            self.queue.request_recreate();
        }
        let connection = file::open_for_reading(&self.path)?;
        // Right after an upgrade, the writer may not have migrated the file yet.
        if schema::version(&connection)? < Some(schema::VERSION) && self.health().error.is_none() {
            self.queue.request_recreate();
        }
        Ok(connection)
    }
}
