//! The file: its tables, how it is opened, and what becomes of one that cannot be read.

use std::fs::OpenOptions;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rusqlite::{Connection, ErrorCode, OpenFlags};

use super::tables::UNFINISHED;
use crate::model::{LabelSet, Timestamp, hash_labels};

/// The name of the file in `--storage.path`.
pub(super) const FILE: &str = "history.db";
/// The version of the tables. A file of another version is set aside.
pub(super) const VERSION: i64 = 9;
/// How many bytes of a value fit into a page of the file with the rest of a short row: that is read at once.
pub(super) const PAGE: usize = 8 * 1024 - 64;
/// How long a statement waits for whoever has locked the file.
const PATIENCE: Duration = Duration::from_secs(2);

/// Made for writing thousands of alerts at once. People read the tables of a copy (`export`).
///
/// An alert is known by the hash of its labels; `changes` and `texts` say when it fired and what it says (`blocks.rs`),
/// `notified` and `forwarded` who has heard of it (`lists.rs`). Times are milliseconds since 1970; `recorded` has the time of
/// the last fact in nanoseconds.
const TABLES: &str = "
CREATE TABLE changes (
  id INTEGER PRIMARY KEY,
  until INTEGER NOT NULL,
  changes BLOB NOT NULL);
CREATE TABLE texts (
  id INTEGER PRIMARY KEY,
  labels BLOB NOT NULL,
  texts BLOB NOT NULL);
CREATE TABLE notified (
  id INTEGER PRIMARY KEY,
  until INTEGER NOT NULL,
  items BLOB NOT NULL);
CREATE TABLE forwarded (
  id INTEGER PRIMARY KEY,
  until INTEGER NOT NULL,
  items BLOB NOT NULL);
CREATE TABLE refusals (
  id INTEGER PRIMARY KEY,
  at INTEGER NOT NULL,
  reason TEXT NOT NULL,
  rule TEXT NOT NULL,
  file TEXT NOT NULL,
  line INTEGER NOT NULL);
CREATE TABLE notifications (
  id INTEGER PRIMARY KEY,
  at INTEGER NOT NULL,
  outcome TEXT NOT NULL,
  receiver TEXT NOT NULL,
  integration TEXT NOT NULL,
  alert INTEGER NOT NULL,
  fingerprint TEXT NOT NULL,
  name TEXT NOT NULL,
  summary TEXT NOT NULL,
  alerts INTEGER NOT NULL,
  why TEXT NOT NULL,
  fallback INTEGER NOT NULL,
  reason TEXT NOT NULL,
  unconfirmed INTEGER NOT NULL,
  retried INTEGER NOT NULL,
  answered_at INTEGER,
  duration INTEGER,
  attempts INTEGER NOT NULL,
  cause TEXT NOT NULL,
  rule TEXT NOT NULL,
  file TEXT NOT NULL,
  line INTEGER);
CREATE TABLE alertmanagers (
  id INTEGER PRIMARY KEY,
  url TEXT NOT NULL UNIQUE);
CREATE TABLE silences (
  id TEXT PRIMARY KEY,
  matchers TEXT NOT NULL,
  created_by TEXT NOT NULL,
  comment TEXT NOT NULL,
  starts_at INTEGER NOT NULL,
  ends_at INTEGER NOT NULL,
  updated_at INTEGER NOT NULL,
  definition TEXT NOT NULL);
CREATE TABLE silence_versions (
  at INTEGER NOT NULL,
  definition TEXT NOT NULL);
CREATE TABLE configurations (
  at INTEGER NOT NULL,
  kind TEXT NOT NULL,
  file TEXT NOT NULL,
  md5 TEXT NOT NULL,
  version TEXT NOT NULL);
CREATE TABLE gaps (
  since INTEGER NOT NULL,
  at INTEGER NOT NULL,
  cause TEXT NOT NULL,
  facts INTEGER NOT NULL);
CREATE TABLE dropped (
  labels TEXT NOT NULL,
  reason TEXT NOT NULL,
  at INTEGER NOT NULL,
  times INTEGER NOT NULL,
  PRIMARY KEY (labels, reason));
CREATE TABLE recorded (until INTEGER NOT NULL);
INSERT INTO recorded VALUES (0);
";

/// Opens the file for writing. One that is damaged, or of another version, is set aside: gives its new name too.
pub(super) fn open(path: &Path) -> rusqlite::Result<(Connection, Option<PathBuf>)> {
    match connect(path) {
        Ok(connection) => Ok((connection, None)),
        Err(error) if is_damage(&error) => {
            let aside = set_aside(path);
            Ok((connect(path)?, Some(aside)))
        }
        Err(error) => Err(error),
    }
}

/// Until when the history in `directory` knows everything; `None` if there is none.
#[must_use]
pub fn recorded_until(directory: &Path) -> Option<Timestamp> {
    let connection = open_for_reading(&directory.join(FILE)).ok()?;
    if version(&connection).ok()? != VERSION {
        return None;
    }
    until(&connection).ok()?
}

/// Until when everything is recorded; `None` if nothing ever was.
pub(super) fn until(connection: &Connection) -> rusqlite::Result<Option<Timestamp>> {
    let until = connection.query_row("SELECT until FROM recorded", [], |row| row.get(0))?;
    Ok((until != 0).then(|| from_nanos(until)))
}

/// By which the file and SQLite's log differ from others at the same place; `None` if one is gone, or the file emptied.
pub(super) fn identity(path: &Path) -> Option<[u64; 2]> {
    let file = std::fs::metadata(path).ok().filter(|file| file.len() > 0)?;
    Some([file.ino(), std::fs::metadata(beside(path, "-wal")).ok()?.ino()])
}

/// The name of something that belongs to the file.
pub(super) fn beside(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    PathBuf::from(name)
}

/// Opens the file for reading only.
pub(super) fn open_for_reading(path: &Path) -> rusqlite::Result<Connection> {
    let connection = Connection::open_with_flags(
        path,
        OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX,
    )?;
    connection.busy_timeout(PATIENCE)?;
    in_memory(&connection)?;
    if connection.query_row("SELECT count(*) FROM sqlite_schema", [], |row| row.get::<_, i64>(0))? == 0 {
        // The disk was full when the file was made: nothing is known yet.
        let empty = Connection::open_in_memory()?;
        create(&empty)?;
        return Ok(empty);
    }
    Ok(connection)
}

fn version(connection: &Connection) -> rusqlite::Result<i64> {
    connection.pragma_query_value(None, "user_version", |row| row.get(0))
}

fn create(connection: &Connection) -> rusqlite::Result<()> {
    connection.execute_batch(&format!(
        "BEGIN IMMEDIATE; {TABLES} \
         CREATE INDEX unfinished ON notifications (at, alert) WHERE {UNFINISHED}; \
         PRAGMA user_version = {VERSION}; COMMIT;"
    ))
}

/// Where we run there may be no other place to write than the storage directory.
pub(super) fn in_memory(connection: &Connection) -> rusqlite::Result<()> {
    connection.pragma_update(None, "temp_store", "MEMORY")
}

fn connect(path: &Path) -> rusqlite::Result<Connection> {
    // For its owner alone, and so what SQLite puts beside it. If this fails, SQLite says why.
    drop(OpenOptions::new().append(true).create(true).mode(0o600).open(path));
    let connection = Connection::open(path)?;
    connection.busy_timeout(PATIENCE)?;
    // Before the first table: these hold for the life of the file.
    connection.pragma_update(None, "page_size", 8192)?;
    connection.pragma_update(None, "auto_vacuum", "INCREMENTAL")?;
    connection.pragma_update(None, "journal_mode", "WAL")?;
    in_memory(&connection)?;
    // After a kill the last commits may be missing, never more.
    connection.pragma_update(None, "synchronous", "NORMAL")?;
    // In KiB: what the writer may keep of the file in memory.
    connection.pragma_update(None, "cache_size", -256)?;
    connection.pragma_update(None, "journal_size_limit", 4 << 20)?;
    match version(&connection)? {
        VERSION => {}
        0 => create(&connection)?,
        _ => return Err(rusqlite::Error::InvalidQuery),
    }
    Ok(connection)
}

/// Whether the file can never be used as it is.
pub(super) fn is_damage(error: &rusqlite::Error) -> bool {
    // What `connect` says of another version.
    let is_foreign = matches!(error, rusqlite::Error::InvalidQuery);
    let code = error.sqlite_error_code();
    is_foreign || matches!(code, Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase))
}

/// Renames the file with what belongs to it; gives the new name. If that fails, the next attempt to open it says so.
pub(super) fn set_aside(path: &Path) -> PathBuf {
    let aside = path.with_extension("db.damaged");
    for suffix in ["", "-wal", "-shm"] {
        drop(std::fs::rename(beside(path, suffix), beside(&aside, suffix)));
    }
    aside
}

/// An alert as the tables have it.
pub(super) fn key(labels: &LabelSet) -> i64 {
    hash_labels(labels).cast_signed()
}

/// A time as the tables have it.
pub(super) fn millis(at: Timestamp) -> i64 {
    at.unix_millis()
}

/// A time where it matters what came first.
pub(super) fn nanos(at: Timestamp) -> i64 {
    at.unix_seconds().saturating_mul(1_000_000_000).saturating_add(at.subsec_nanos().into())
}

pub(super) fn from_nanos(nanos: i64) -> Timestamp {
    Timestamp::from_unix(nanos.div_euclid(1_000_000_000), nanos.rem_euclid(1_000_000_000) as u32)
}

/// A time of the tables.
pub(super) fn timestamp(millis: i64) -> Timestamp {
    Timestamp::from_unix_millis(millis)
}
