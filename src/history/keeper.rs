//! The in-memory queue between the engine's task and the writer thread.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rusqlite::Connection;
use tokio::time::Instant;

use super::fact::Fact;
use super::file;
use super::rules::Rules;
use super::writer::Writer;

use crate::model::Timestamp;

/// The queue fills up only while the file cannot be written. Further events are dropped.
const MOST: usize = 64 << 20;
/// The writer counts as late once an event has waited this long.
const LATE: Duration = Duration::from_secs(2);
/// Events are collected for this long, or until there are this many, and written in one
/// transaction.
const GATHERED: (Duration, usize) = (Duration::from_millis(500), 2_000);
/// How long a reader waits for the writer to recreate a deleted file.
const REMADE: Duration = Duration::from_secs(2);
/// How long shutdown waits for the queued events to be written.
const LAST: Duration = Duration::from_secs(3);

/// The location and retention of the history.
#[derive(Debug, Clone)]
pub struct Settings {
    /// `--storage.path`
    pub directory: PathBuf,
    /// `--history.retention.time`
    pub time: Duration,
    /// `--history.retention.size`
    pub bytes: u64,
    /// The memory limit for alerts while a lost history is rebuilt from the journal.
    pub memory: usize,
    /// The clock that retention uses.
    pub clock: fn() -> Timestamp,
}

/// The status of the writer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Health {
    /// How many events were dropped because the queue was full.
    pub dropped: u64,
    /// Why the last write failed, or `None` if it succeeded.
    pub error: Option<String>,
}

/// The handle for recording and querying the history. Cloning is cheap.
#[derive(Debug, Clone)]
pub struct History {
    shared: Arc<Shared>,
    path: Arc<Path>,
}

#[derive(Debug, Default)]
pub(super) struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// The batches as they were recorded, to avoid copying.
    waiting: Vec<Vec<Fact>>,
    /// The number of waiting events. `bytes` is their size, and `since` is when the first was
    /// queued.
    count: usize,
    bytes: usize,
    since: Option<Instant>,
    /// When the oldest event that the writer is currently writing was queued.
    taken: Option<Instant>,
    /// Events dropped since the writer last took a batch. `health` has the total.
    dropped: u64,
    health: Health,
    is_stopping: bool,
    /// Set by a reader that found the file missing, to make the writer recreate it.
    is_missed: bool,
    has_stopped: bool,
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
        let mut facts: Vec<Fact> = facts.into_iter().collect();
        let mut state = self.shared.lock();
        let before = state.count;
        let is_late = state.since.is_some_and(|since| since.elapsed() > LATE);
        let mut room = 0;
        while room < facts.len() && state.bytes < MOST {
            state.bytes += facts[room].bytes(is_late);
            room += 1;
        }
        let dropped = facts.len().saturating_sub(room) as u64;
        facts.truncate(room);
        state.dropped += dropped;
        state.health.dropped += dropped;
        state.count += facts.len();
        if !facts.is_empty() {
            state.since.get_or_insert_with(Instant::now);
            state.waiting.push(facts);
        }
        if [1, GATHERED.1].iter().any(|count| before < *count && *count <= state.count) {
            self.shared.changed.notify_all();
        }
    }

    #[must_use]
    pub fn health(&self) -> Health {
        self.shared.lock().health.clone()
    }

    /// Returns why the writer is late, or `None` if it is not.
    pub(super) fn delay(&self) -> Option<String> {
        let state = self.shared.lock();
        let is_late = state.taken.or(state.since).is_some_and(|since| since.elapsed() > LATE);
        state.health.error.clone().or_else(|| is_late.then(|| "its writer is behind".to_owned()))
    }

    /// Writes the queued events and stops the writer. Gives up after [`SHUTDOWN_TIMEOUT`] if the
    /// disk hangs.
    pub fn stop(&self) {
        self.stop_within(LAST);
    }

    pub(super) fn stop_within(&self, timeout: Duration) {
        let deadline = Instant::now() + timeout;
        let mut state = self.shared.lock();
        state.is_stopping = true;
        self.shared.changed.notify_all();
        while !state.has_stopped && Instant::now() < deadline {
            let left = deadline.saturating_duration_since(Instant::now());
            state = self
                .shared
                .changed
                .wait_timeout(state, left)
                .unwrap_or_else(PoisonError::into_inner)
                .0;
        }
        if !state.has_stopped {
            tracing::warn!(
                component = "history",
                "The history was not closed in time; a backup must include the -wal file"
            );
        }
    }

    /// Opens a read-only connection.
    pub(super) fn open(&self) -> rusqlite::Result<Connection> {
        if file::identity(&self.path).is_none() && self.health().error.is_none() {
            self.shared.miss();
        }
        file::open_for_reading(&self.path)
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits up to `timeout` for events, and returns a batch with the number of dropped events.
    /// Returns `None` at shutdown, once the queue is empty.
    pub(super) fn next(&self, patience: Duration) -> Option<(Vec<Vec<Fact>>, u64)> {
        let mut state = self.lock();
        if state.count == 0 && !state.is_stopping && !state.is_missed {
            state = self
                .changed
                .wait_timeout(state, patience)
                .unwrap_or_else(PoisonError::into_inner)
                .0;
        }
        let deadline = Instant::now() + GATHERED.0;
        while (1..GATHERED.1).contains(&state.count) && !state.is_stopping && !state.is_missed {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                break;
            }
            state =
                self.changed.wait_timeout(state, left).unwrap_or_else(PoisonError::into_inner).0;
        }
        if state.count == 0 && state.is_stopping {
            return None;
        }
        state.taken = state.since;
        (state.count, state.bytes, state.since) = (0, 0, None);
        Some((std::mem::take(&mut state.waiting), std::mem::take(&mut state.dropped)))
    }

    /// Returns the time of the oldest queued event.
    pub(super) fn first_waiting(&self) -> Option<Timestamp> {
        self.lock().waiting.iter().flatten().next().map(|fact| fact.at)
    }

    /// Sleeps for `length` or until shutdown. Returns true at shutdown.
    pub(super) fn pause(&self, length: Duration) -> bool {
        let deadline = Instant::now() + length;
        let mut state = self.lock();
        while !state.is_stopping {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                break;
            }
            state =
                self.changed.wait_timeout(state, left).unwrap_or_else(PoisonError::into_inner).0;
        }
        state.is_stopping
    }

    /// Asks the writer to recreate the file, and waits for it.
    fn miss(&self) {
        let deadline = Instant::now() + REMADE;
        let mut state = self.lock();
        state.is_missed = true;
        self.changed.notify_all();
        while state.is_missed && !state.has_stopped && Instant::now() < deadline {
            let left = deadline.saturating_duration_since(Instant::now());
            state =
                self.changed.wait_timeout(state, left).unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    /// Records the result of a write. Returns true if writing started to fail or recovered.
    pub(super) fn set_error(&self, error: Option<String>) -> bool {
        let mut state = self.lock();
        if error.is_none() {
            state.taken = None;
        }
        if std::mem::take(&mut state.is_missed) {
            self.changed.notify_all();
        }
        std::mem::replace(&mut state.health.error, error.clone()).is_some() != error.is_some()
    }

    pub(super) fn set_stopped(&self) {
        self.lock().has_stopped = true;
        self.changed.notify_all();
    }
}
