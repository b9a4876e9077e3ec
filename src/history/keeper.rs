//! The way into the file: facts wait in memory until the writer's thread takes them, half a second later.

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

/// How many bytes of facts may wait. More come only while the file cannot be written.
const MOST: usize = 64 << 20;
/// After how long the writer is late.
const LATE: Duration = Duration::from_secs(2);
/// For how long facts are gathered before they are written together, and how many at most.
const GATHERED: (Duration, usize) = (Duration::from_millis(500), 2_000);
/// How long a reader waits for a file that somebody has deleted.
const REMADE: Duration = Duration::from_secs(2);
/// How long the last facts may take when we stop.
const LAST: Duration = Duration::from_secs(3);

/// Where the history is, and for how long it is kept.
#[derive(Debug, Clone)]
pub struct Settings {
    /// `--storage.path`
    pub directory: PathBuf,
    /// `--history.retention.time`
    pub time: Duration,
    /// `--history.retention.size`
    pub bytes: u64,
    /// What alerts may take in memory while a lost history is made anew from the journal.
    pub memory: usize,
    /// By which what is kept is too old.
    pub clock: fn() -> Timestamp,
}

/// How the writer is doing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Health {
    /// How many facts were dropped because the file could not be written in time.
    pub dropped: u64,
    /// Why the last attempt to write failed; `None` while all is well.
    pub error: Option<String>,
}

/// The history, for whoever has something to record or to ask. A clone is cheap.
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
    /// As they were recorded: nothing is copied.
    waiting: Vec<Vec<Fact>>,
    /// How many there are in `waiting`, what they hold, and when the first came.
    count: usize,
    bytes: usize,
    since: Option<Instant>,
    /// When the first came of those that the writer has taken, until they are written.
    taken: Option<Instant>,
    /// Those dropped since the writer was last here, beside all in `health`.
    dropped: u64,
    health: Health,
    is_stopping: bool,
    /// A reader misses the file: the writer is to look after it.
    is_missed: bool,
    has_stopped: bool,
}

impl History {
    /// Starts the writer's thread, which opens the file. If that `is_behind`, the thread first takes from the journal what
    /// happened between its last fact and the first that is recorded now. Only the schema version is read here.
    pub fn start(settings: &Settings, rules: Rules, is_behind: bool) -> std::io::Result<Self> {
        let path: Arc<Path> = file::path(&settings.directory).into();
        let shared = Arc::new(Shared::default());
        let writer =
            Writer::new(Arc::clone(&path), settings.clone(), rules, is_behind, Arc::clone(&shared));
        std::thread::Builder::new().name("history".to_owned()).spawn(move || writer.run())?;
        Ok(Self { shared, path })
    }

    /// Records facts. Takes no longer than to put them into a list.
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

    /// How the writer is doing.
    #[must_use]
    pub fn health(&self) -> Health {
        self.shared.lock().health.clone()
    }

    /// Why facts wait for longer than usual, if they do.
    pub(super) fn delay(&self) -> Option<String> {
        let state = self.shared.lock();
        let is_late = state.taken.or(state.since).is_some_and(|since| since.elapsed() > LATE);
        state.health.error.clone().or_else(|| is_late.then(|| "its writer is behind".to_owned()))
    }

    /// Writes what waits, and ends the thread. A disk that hangs is not waited for.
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

    /// The file, for reading only.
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

    /// Waits for facts, at most for `patience`, and gives what has gathered, with how many were dropped. `None` once we
    /// stop and nothing is left.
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

    /// When the first fact happened that waits.
    pub(super) fn first_waiting(&self) -> Option<Timestamp> {
        self.lock().waiting.iter().flatten().next().map(|fact| fact.at)
    }

    /// Waits for so long, or until we stop. Whether we do.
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

    /// Asks the writer to look after the file, and waits until it has.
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

    /// Notes how writing went. Whether that is otherwise than before.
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
