//! Journal errors.

use std::io;

/// Why a journal cannot be opened. Corruption and disk failures do not prevent opening it.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The directory cannot be created or locked. The journal then starts in memory.
    #[error("cannot use {location} for the journal: {source}")]
    Directory {
        /// The directory or its lock file.
        location: String,
        source: io::Error,
    },
    /// Another process owns the directory.
    #[error("the journal in {location} is in use by another process")]
    Locked { location: String },
    /// The journal's threads cannot be started.
    #[error("cannot start the journal's thread: {0}")]
    Thread(#[source] io::Error),
}
