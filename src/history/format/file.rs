//! Chooses, opens and checkpoints the database file, and sets a damaged one aside.

use std::fs::OpenOptions;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rusqlite::{Connection, OpenFlags};

use super::schema::{self, SUPPORTED, VERSION};
use crate::history::error::FileError;
use crate::model::Timestamp;

/// The name of the file in `--storage.path`.
pub(crate) const FILE_NAME: &str = "history.db";
/// How long a statement waits for a lock.
const BUSY_TIMEOUT: Duration = Duration::from_secs(2);
const PAGE_BYTES: u32 = 8192;
/// The size to which a checkpoint truncates a larger write-ahead log.
const WAL_BYTES: u32 = 4 << 20;
/// Limits the disk space that a failing disk can fill with damaged files.
const MAX_DAMAGED_FILES: usize = 10;
/// The files of one database. The log goes first: SQLite deletes a log that it finds without its
/// database.
const SUFFIXES: [&str; 3] = ["-wal", "-shm", ""];

/// The file that this release uses in `directory`.
///
/// A `history.db` from a newer release stays in place, so that upgrading again needs no manual
/// step. Until then, history goes to a file named after the current schema version.
pub(crate) fn path(directory: &Path) -> PathBuf {
    let usual = directory.join(FILE_NAME);
    match check_version(&usual) {
        Err(FileError::Unsupported { .. }) => versioned_path(directory),
        _ => usual,
    }
}

fn versioned_path(directory: &Path) -> PathBuf {
    directory.join(format!("history.v{VERSION}.db"))
}

/// The history files in `directory` that are kept but not read: damaged ones, and one from a newer
/// release. Blocks on I/O.
#[must_use]
pub fn unreadable_files(directory: &Path) -> Vec<PathBuf> {
    let usual = directory.join(FILE_NAME);
    let damaged = damaged_names(&usual).chain(damaged_names(&versioned_path(directory)));
    let mut files: Vec<PathBuf> = damaged.filter(|name| name.exists()).collect();
    if path(directory) != usual {
        files.push(usual);
    }
    files
}

/// Returns the time up to which the history in `directory` is complete, or `None` if there is no
/// history.
#[must_use]
pub fn recorded_until(directory: &Path) -> Option<Timestamp> {
    schema::until(&open_for_reading(&path(directory)).ok()?).ok()?
}

/// Uses a read-only connection, because closing a writable one would checkpoint the file.
fn check_version(path: &Path) -> Result<(), FileError> {
    require_supported(&connect_read_only(path)?, path)
}

fn require_supported(connection: &Connection, path: &Path) -> Result<(), FileError> {
    match schema::version(connection)? {
        Some(version) if !SUPPORTED.contains(&version) => {
            Err(FileError::Unsupported { path: path.to_owned(), version })
        }
        _ => Ok(()),
    }
}

/// Opens the file for writing, creating or migrating its tables.
pub(crate) fn open(path: &Path) -> Result<Connection, FileError> {
    // Other errors are left to the writable connection, which creates a missing file and rolls back
    // an interrupted write.
    if let Err(error) = check_version(path)
        && (error.is_damage() || matches!(error, FileError::Unsupported { .. }))
    {
        return Err(error);
    }

    // Create the file with mode 0600, which SQLite copies to its `-wal` and `-shm` files. If this
    // fails, SQLite reports the error.
    drop(OpenOptions::new().append(true).create(true).mode(0o600).open(path));
    let mut connection = Connection::open(path)?;
    connection.busy_timeout(BUSY_TIMEOUT)?;
    require_supported(&connection, path)?;

    // These settings are permanent, and must be set before the first table is created.
    connection.pragma_update(None, "page_size", PAGE_BYTES)?;
    connection.pragma_update(None, "auto_vacuum", "INCREMENTAL")?;
    connection.pragma_update(None, "journal_mode", "WAL")?;
    use_memory_temp_store(&connection)?;
    // A crash can lose the last commits, but cannot corrupt the file.
    connection.pragma_update(None, "synchronous", "NORMAL")?;
    // A negative cache size is in KiB.
    connection.pragma_update(None, "cache_size", -256)?;
    connection.pragma_update(None, "journal_size_limit", WAL_BYTES)?;
    // Checkpoint well below that size. Overwriting the log is cheaper than truncating and growing it.
    connection.pragma_update(None, "wal_autocheckpoint", WAL_BYTES / 2 / PAGE_BYTES)?;

    schema::migrate(&mut connection)?;
    Ok(connection)
}

pub(crate) fn open_for_reading(path: &Path) -> rusqlite::Result<Connection> {
    let connection = connect_read_only(path)?;
    if schema::version(&connection)?.is_none() {
        // The disk was full when the file was created. Treat it as an empty history.
        let mut empty = Connection::open_in_memory()?;
        schema::migrate(&mut empty)?;
        return Ok(empty);
    }
    Ok(connection)
}

fn connect_read_only(path: &Path) -> rusqlite::Result<Connection> {
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let connection = Connection::open_with_flags(path, flags)?;
    connection.busy_timeout(BUSY_TIMEOUT)?;
    use_memory_temp_store(&connection)?;
    Ok(connection)
}

/// Keeps temporary tables in memory, because the storage directory may be the only writable one.
pub(crate) fn use_memory_temp_store(connection: &Connection) -> rusqlite::Result<()> {
    connection.pragma_update(None, "temp_store", "MEMORY")
}

/// Moves the write-ahead log into the file. Returns false if a reader kept part of it from being
/// moved.
pub(crate) fn checkpoint(connection: &Connection) -> rusqlite::Result<bool> {
    connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |row| {
        row.get(0).map(|is_busy: bool| !is_busy)
    })
}

/// Returns the inodes of the file and its write-ahead log, to detect replacement. Returns `None` if
/// either is missing or the file was truncated.
pub(crate) fn identity(path: &Path) -> Option<[u64; 2]> {
    let file = std::fs::metadata(path).ok().filter(|file| file.len() > 0)?;
    Some([file.ino(), std::fs::metadata(with_suffix(path, "-wal")).ok()?.ino()])
}

pub(crate) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    PathBuf::from(name)
}

fn damaged_names(path: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let first = with_suffix(path, ".damaged");
    (1..=MAX_DAMAGED_FILES).map(move |number| {
        if number == 1 { first.clone() } else { with_suffix(&first, &format!("-{number}")) }
    })
}

/// Deletes the file and its log. Returns false if the file is still there.
pub(crate) fn delete(path: &Path) -> bool {
    for suffix in SUFFIXES {
        drop(std::fs::remove_file(with_suffix(path, suffix)));
    }
    !path.exists()
}

/// Renames a damaged file and its log to an unused name, which it returns.
pub(crate) fn set_aside(path: &Path) -> Result<PathBuf, FileError> {
    let error = |source| FileError::SetAside { path: path.to_owned(), source };
    let is_unused =
        |name: &PathBuf| SUFFIXES.iter().all(|suffix| !with_suffix(name, suffix).exists());
    let aside = damaged_names(path).find(is_unused).ok_or_else(|| {
        error(std::io::Error::other(format!(
            "{MAX_DAMAGED_FILES} damaged files are kept already; remove them"
        )))
    })?;
    for suffix in SUFFIXES.into_iter().filter(|suffix| with_suffix(path, suffix).exists()) {
        std::fs::rename(with_suffix(path, suffix), with_suffix(&aside, suffix)).map_err(error)?;
    }
    Ok(aside)
}
