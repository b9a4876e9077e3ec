//! The writer thread. It writes each batch of queued events in one transaction.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rusqlite::{Connection, TransactionBehavior};
use tokio::time::Instant;

use super::cache::RowCache;
use super::clock_steps;
use super::insert::RowWriter;
use super::queue::Queue;
use super::retention::Retention;
use super::room::{self, Room};
use crate::engine::{Plan, Report};
use crate::history::error::FileError;
use crate::history::event::HistoryEvent;
use crate::history::format::file::{self, FILE_NAME, identity, with_suffix};
use crate::history::format::gaps;
use crate::history::format::schema::{self, millis};
use crate::history::rebuild::replay_journal;
use crate::history::rules::Rules;
use crate::history::types::Settings;
use crate::model::{HashedMap, Timestamp};

const RETENTION_INTERVAL: Duration = Duration::from_mins(1);
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The write-ahead log grows while another program reads the file. Writing pauses beyond this size.
const MAX_WAL_BYTES: u64 = 64 << 20;

/// How many events recovered from the journal are written per transaction.
const RECOVERY_BATCH_SIZE: usize = 1000;
/// Size limit of the cache of recorded alerts. The cache is cleared when it exceeds this, and
/// alerts that are still active are recorded again.
const MAX_KNOWN_ALERTS: usize = 1_500_000;
/// Size limit of the cache that avoids recording a cluster peer's notification twice. The cache is
/// cleared when it exceeds this.
const MAX_PEER_NOTIFICATIONS: usize = 50_000;

pub(crate) struct Writer {
    path: Arc<Path>,
    retention: Retention,
    settings: Settings,
    /// The rules of the most recently loaded configuration.
    rules: Rules,
    queue: Arc<Queue>,
    connection: Option<Connection>,
    /// The identity of the open file, or `None` if it was deleted right after opening.
    file: Option<[u64; 2]>,
    cache: RowCache,
    /// True if events must be recovered from the journal before the next write.
    is_behind: bool,
    /// When the file was deleted to free space, until the new file has that gap.
    deleted_at: Option<Timestamp>,
    /// Until when the connection's size limit holds without measuring the free space again.
    has_room_until: Option<Instant>,
    has_warned_of_space: bool,
}

/// Events in the order in which they were queued.
type Batch = Vec<Vec<HistoryEvent>>;

impl Writer {
    pub(crate) fn new(
        path: Arc<Path>,
        settings: Settings,
        rules: Rules,
        is_behind: bool,
        queue: Arc<Queue>,
    ) -> Self {
        let retention = Retention {
            time: settings.retention_time,
            bytes: settings.retention_bytes,
            checked_at: 0,
        };

        Self {
            path,
            retention,
            settings,
            rules,
            queue,
            connection: None,
            file: None,
            cache: RowCache::new(HashedMap::default()),
            is_behind,
            deleted_at: None,
            has_room_until: None,
            has_warned_of_space: false,
        }
    }

    /// Writes queued events until shutdown.
    pub(crate) fn run(mut self) {
        if !self.path.ends_with(FILE_NAME) {
            tracing::error!(
                component = "history",
                file = %self.path.display(),
                "{FILE_NAME} was written by a newer release and is left untouched; recording to a separate file until tocsin is upgraded"
            );
        }
        // Create the tables at once, so that early queries find them.
        self.write_until_done(Vec::new(), 0);
        let mut enforced_at = Instant::now();
        let mut latest = i64::MAX;
        while let Some((events, dropped)) = self.queue.next_batch(room::CHECK_INTERVAL) {
            let newest = events.iter().flatten().map(|event| event.at).max();
            latest = latest.max(newest.map_or(0, millis));
            self.write_until_done(events, dropped);
            self.trim_future_gaps(&mut latest);
            if enforced_at.elapsed() >= RETENTION_INTERVAL {
                enforced_at = Instant::now();
                self.enforce_retention();
            }
        }
        self.close();
        self.queue.set_stopped();
    }

    /// Leaves everything in the database file, so that it is a complete backup without its
    /// write-ahead log.
    fn close(&mut self) {
        let err = match self.connection.take().as_ref().map(file::checkpoint) {
            None | Some(Ok(true)) => return,
            Some(Ok(false)) => "another program is reading the file".to_owned(),
            Some(Err(error)) => error.to_string(),
        };
        tracing::warn!(
            component = "history",
            err,
            "History checkpoint failed; a backup must include the -wal file"
        );
    }

    /// Retries until the write succeeds or tocsin shuts down. New events wait in the queue
    /// meanwhile.
    fn write_until_done(&mut self, mut events: Batch, dropped: u64) {
        loop {
            let error = self.write(&mut events, dropped).err().map(|error| error.to_string());
            if self.queue.set_error(error.clone()) {
                match &error {
                    Some(err) => tracing::error!(
                        component = "history",
                        err,
                        "The history cannot be written; recent events will be missing from tocsin explain \
                         and tocsin history"
                    ),
                    None => {
                        tracing::info!(component = "history", "Writing the history has resumed")
                    }
                }
            }
            if error.is_none() || self.queue.pause(RETRY_DELAY) {
                return;
            }
        }
    }

    fn write(&mut self, events: &mut Batch, dropped: u64) -> Result<(), FileError> {
        let Err(error) = self.write_once(events, dropped) else { return Ok(()) };

        if error.is_damage() {
            self.disconnect();
            let aside = file::set_aside(&self.path)?;
            tracing::error!(
                component = "history",
                file = %aside.display(),
                err = %error,
                "The history file is damaged; renamed it and rebuilding the history from the journal"
            );
        } else if !matches!(error, FileError::Unsupported { .. })
            && room::blocks_journal(&self.path)
        {
            self.disconnect();
            if !file::delete(&self.path) {
                return Err(error);
            }
            self.deleted_at = Some((self.settings.clock)());
            tracing::error!(
                component = "history",
                file = %self.path.display(),
                err = %error,
                "The volume is full; deleted the history to keep the journal durable"
            );
        } else {
            return Err(error);
        }

        self.write_once(events, dropped)
    }

    fn disconnect(&mut self) {
        self.connection = None;
        self.has_room_until = None;
        self.cache = RowCache::new(HashedMap::default());
    }

    fn write_once(&mut self, events: &mut Batch, dropped: u64) -> Result<(), FileError> {
        self.open()?;
        if let Some(event) =
            events.iter().flatten().rfind(|event| matches!(event.report, Report::Configured))
        {
            self.rules = event.rules.clone();
        }
        if let Some(connection) = self.connection.as_ref().filter(|_| self.is_behind) {
            let since = schema::until(connection)?.unwrap_or_default();
            let now = (self.settings.clock)();
            let first = events.iter().flatten().next().map(|event| event.at);
            self.recover(since, first.or_else(|| self.queue.first_waiting()).unwrap_or(now))?;
            self.is_behind = false;
        }
        self.commit(events, dropped)
    }

    /// Recovers the events between two times from the journal. Records a gap if the journal does
    /// not reach back to `since`.
    fn recover(&mut self, since: Timestamp, until: Timestamp) -> Result<(), FileError> {
        let Settings { directory, retention_time: time, rebuild_memory_bytes: memory, .. } =
            self.settings.clone();
        // Replaying the journal is expensive, so first check that the result can be written.
        self.prepare()?;
        let mut events = Vec::new();
        let mut written = Ok(());
        let mut in_force: Option<Option<Arc<Plan>>> = None;
        let mut rules = Rules::default();
        // If the journal is unreadable, the history starts empty.
        let replayed = replay_journal(&directory, since.max(until - time), memory, |engine| {
            let plan = engine.delivery().plan();
            let mut reports = Vec::new();
            // The journal has each plan, but not the report that it was loaded.
            if in_force.as_ref().map(|known| known.as_ref().map(Arc::as_ptr))
                != Some(plan.map(Arc::as_ptr))
            {
                in_force = Some(plan.cloned());
                rules = self.rules.for_plan(plan);
                reports.push((engine.ran_until(), Report::Configured));
            }

            let reports = reports.into_iter().chain(engine.take_reports());
            let reports = reports.filter(|(at, _)| since < *at && *at < until);
            events.extend(reports.map(|(at, report)| HistoryEvent::new(at, report, &rules)));
            if events.len() >= RECOVERY_BATCH_SIZE {
                written = self.commit(&mut vec![std::mem::take(&mut events)], 0);
            }
            written.is_ok() && !self.queue.pause(Duration::ZERO)
        });
        written?;
        let found = replayed.ok().and_then(|times| Some(*times.first()?.start())).unwrap_or(until);
        if let Some(connection) =
            self.connection.as_ref().filter(|_| !since.is_zero() && since < found)
        {
            gaps::write(connection, gaps::DROPPED, [since, found].map(millis), 0)?;
        }
        self.commit(&mut vec![events], 0)
    }

    fn open(&mut self) -> Result<(), FileError> {
        if self.connection.is_some() && (self.file.is_none() || self.file != identity(&self.path)) {
            // SQLite would keep writing to the deleted file.
            tracing::warn!(component = "history", file = %self.path.display(), "The history file was deleted; rebuilding it from the journal");
            let is_emptied = std::fs::metadata(&self.path).is_ok_and(|file| file.len() == 0);
            self.disconnect();
            if is_emptied {
                // Closing the connection wrote some pages to the truncated file.
                drop(std::fs::remove_file(&self.path));
            }
        }
        if self.connection.is_none() {
            let connection = file::open(&self.path)?;
            if let Some(at) = self.deleted_at {
                gaps::write(&connection, gaps::REMOVED, [0, millis(at)], 0)?;
                self.deleted_at = None;
            }
            self.is_behind |= schema::until(&connection)?.is_none();
            self.connection = Some(connection);
            self.file = identity(&self.path);
        }
        Ok(())
    }

    /// Writes `events`, and removes those that are written. They take one transaction if that fits.
    fn commit(&mut self, events: &mut Batch, dropped: u64) -> Result<(), FileError> {
        let mut limit = usize::MAX;
        loop {
            let is_measured = self.prepare()?;
            let count = events.len().min(limit);
            let is_last = count == events.len();
            let part = &events[..count];
            // The dropped events came after all the queued ones.
            let last = part.iter().flatten().next_back().map(|event| event.at);
            let size = part.iter().map(Vec::len).sum::<usize>();

            match self.transact(part, last, if is_last { dropped } else { 0 }) {
                // Earlier transactions may have used up the limit, or the volume may have filled.
                Err(error) if error.is_full() && !is_measured => {
                    self.has_room_until = None;
                    continue;
                }
                Err(error) if error.is_full() && size > 1 => {
                    *events = events.drain(..).flatten().map(|event| vec![event]).collect();
                    limit = size / 2;
                    continue;
                }
                // If a gap can be written, the event is too large and would block all later ones.
                Err(error) if error.is_full() && size == 1 => {
                    self.transact(&[], last, if is_last { dropped + 1 } else { 1 })?;
                    self.queue.count_dropped();
                }
                written => written?,
            }

            events.drain(..count);
            if is_last {
                return Ok(());
            }
        }
    }

    /// Makes room for the next transaction, and limits its size. Returns false if the previous
    /// limit still holds.
    fn prepare(&mut self) -> Result<bool, FileError> {
        let Some(connection) = &self.connection else { return Ok(false) };
        check_wal_size(connection, &self.path)?;
        if self.has_room_until.is_some_and(|until| Instant::now() < until) {
            return Ok(false);
        }
        let mut room = Room::measure(connection, &self.path)?;
        let has_removed = room.make(connection, &self.path, millis((self.settings.clock)()));
        if !matches!(has_removed, Ok(false)) {
            self.cache.forget_old_rows();
        }
        if has_removed? && !std::mem::replace(&mut self.has_warned_of_space, true) {
            tracing::warn!(
                component = "history",
                file = %self.path.display(),
                "The volume is nearly full; removing the oldest history early to keep space for \
                 the journal. Enlarge the volume, or lower --history.retention.size"
            );
        }
        self.has_room_until = room.limit_growth(connection)?;
        Ok(true)
    }

    /// Writes `events` in one transaction, with a gap for the `dropped` events after `since`.
    fn transact(
        &mut self,
        events: &[Vec<HistoryEvent>],
        since: Option<Timestamp>,
        dropped: u64,
    ) -> Result<(), FileError> {
        let Some(connection) = &mut self.connection else { return Ok(()) };
        if events.iter().all(Vec::is_empty) && dropped == 0 {
            return Ok(());
        }

        let open = self.cache.open.clone();
        let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
        if dropped > 0 {
            let now = (self.settings.clock)();
            let period = [since.unwrap_or(now), now].map(millis);
            gaps::write(&transaction, gaps::DROPPED, period, dropped)?;
        }

        let written = RowWriter::new(&transaction, &mut self.cache).write_batch(events);
        if let Err(error) = written.and_then(|()| transaction.commit()) {
            // Forget the rows that were rolled back.
            self.cache = RowCache::new(open);
            return Err(error.into());
        }

        self.cache.alerts.clear_above(MAX_KNOWN_ALERTS);
        if self.cache.by_peers.len() > MAX_PEER_NOTIFICATIONS {
            self.cache.by_peers.clear();
        }
        Ok(())
    }

    /// A gap can lie in the future only if the clock is behind the `latest` time in the file.
    fn trim_future_gaps(&self, latest: &mut i64) {
        let Some(connection) = &self.connection else { return };
        let now = millis((self.settings.clock)());
        // After an error, the next batch retries this, and reports an unwritable file.
        if now >= *latest || clock_steps::trim_future_gaps(connection, now).is_ok() {
            *latest = now;
        }
    }

    fn enforce_retention(&mut self) {
        let Some(connection) = &self.connection else { return };
        match self.retention.enforce(connection, millis((self.settings.clock)())) {
            Ok(true) => self.cache.forget_old_rows(),
            Ok(false) => {}
            Err(error) => {
                tracing::warn!(component = "history", err = %error, "Failed to remove expired history");
            }
        }
    }
}

fn check_wal_size(connection: &Connection, path: &Path) -> Result<(), FileError> {
    let log = with_suffix(path, "-wal");
    let length = || std::fs::metadata(&log).map_or(0, |file| file.len());
    if length() > MAX_WAL_BYTES {
        file::checkpoint(connection)?;
        if length() > MAX_WAL_BYTES {
            return Err(FileError::WalTooLarge);
        }
    }
    Ok(())
}
