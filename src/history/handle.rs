//! The handle for recording and querying the history. The queries are in `query`.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rusqlite::Connection;

use super::event::Fact;
use super::format::file;
use super::rules::Rules;
use super::types::Settings;
use super::write::queue::{Health, Shared};
use super::write::writer::Writer;

/// How long shutdown waits for the queued events to be written.
const LAST: Duration = Duration::from_secs(3);

/// The handle for recording and querying the history. Cloning is cheap.
#[derive(Debug, Clone)]
pub struct History {
    shared: Arc<Shared>,
    path: Arc<Path>,
}

impl History {
    /// Starts the writer thread, which opens the file. This call reads only the schema version.
    ///
    /// If the file `is_behind`, the writer first recovers from the journal the events between the
    /// file's last event and the first new one.
    pub fn start(settings: &Settings, rules: Rules, is_behind: bool) -> std::io::Result<Self> {
        let path: Arc<Path> = file::path(&settings.directory).into();
        let shared = Arc::new(Shared::default());
        let writer =
            Writer::new(Arc::clone(&path), settings.clone(), rules, is_behind, Arc::clone(&shared));
        std::thread::Builder::new().name("history".to_owned()).spawn(move || writer.run())?;
        Ok(Self { shared, path })
    }

    /// Queues events for writing. Never waits for the disk.
    pub fn record(&self, facts: impl IntoIterator<Item = Fact>) {
        self.shared.push(facts.into_iter().collect());
    }

    #[must_use]
    pub fn health(&self) -> Health {
        self.shared.health()
    }

    /// Returns why the writer is late, or `None` if it is not.
    pub(super) fn delay(&self) -> Option<String> {
        self.shared.delay()
    }

    /// Writes the queued events and stops the writer. Gives up after a timeout if the disk hangs.
    pub fn stop(&self) {
        self.stop_within(LAST);
    }

    pub(super) fn stop_within(&self, timeout: Duration) {
        self.shared.stop_within(timeout);
    }

    /// Opens a read-only connection.
    pub(super) fn open(&self) -> rusqlite::Result<Connection> {
        if file::identity(&self.path).is_none() && self.health().error.is_none() {
            self.shared.miss();
        }
        file::open_for_reading(&self.path)
    }
}
