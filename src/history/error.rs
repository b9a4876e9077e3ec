//! The errors of the history.

use std::path::PathBuf;

use rusqlite::ErrorCode;

/// Why a history query or export failed.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    #[error("the history cannot be read: {0}")]
    Sqlite(#[from] rusqlite::Error),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error("the search timed out; use more specific matchers")]
    Timeout,
    #[error("the period exceeds the memory limit; use a shorter --since")]
    TooLarge,
    #[error("the alerts have too many events to draw; select fewer of them")]
    TooManyEvents,
    #[error(
        "the server uses a different history format; run the export with the same tocsin \
         version as the server"
    )]
    IncompatibleVersion,
    #[error("the connection closed before the whole history was received")]
    Truncated,
}

/// Why the file cannot be written.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error(transparent)]
    Sqlite(#[from] rusqlite::Error),
    #[error("{} has schema version {version}, which this release cannot read. Restart tocsin, or upgrade it.", path.display())]
    Unsupported { path: PathBuf, version: i64 },
    #[error("{} is damaged and cannot be renamed: {source}", path.display())]
    SetAside { path: PathBuf, source: std::io::Error },
    #[error(
        "another program has kept the history file open for too long; close it and query \
         a copy from `tocsin history export` instead"
    )]
    WalTooLarge,
    #[error("the volume is nearly full, and the rest is reserved for the journal; free some space")]
    NoSpace,
}

impl FileError {
    /// Returns true if a write did not fit on the volume, or in the history's share of it.
    pub(super) fn is_full(&self) -> bool {
        matches!(self, Self::Sqlite(error) if error.sqlite_error_code() == Some(ErrorCode::DiskFull))
    }

    /// Returns true if the file is corrupt, so that retrying cannot help.
    pub(super) fn is_damage(&self) -> bool {
        let Self::Sqlite(error) = self else { return false };
        matches!(
            error.sqlite_error_code(),
            Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase)
        )
    }
}
