//! Positions, durability, status and statistics.

use std::fmt;
use std::time::Duration;

use tokio::time::Instant;

/// A record's sequence number. It starts at 1 and is never reused while the process runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Position(pub(super) u64);

impl Position {
    #[must_use]
    pub const fn get(self) -> u64 {
        self.0
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The result of waiting for a record's commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Durability {
    /// The record is on disk and will be recovered.
    Synced,
    /// The record is not on disk yet, so a crash can lose it. [`Status`] has the reason.
    Memory,
}

/// Whether appended records reach the disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Status {
    Durable,
    /// Records are still written, but no caller waits for them.
    Slow {
        /// A message for the operator.
        reason: String,
        since: Instant,
    },
    /// The owner continues in memory. A later snapshot covers the discarded records.
    NotDurable {
        /// A message for the operator.
        reason: String,
        since: Instant,
    },
    /// The journal was closed.
    Closed,
}

impl Status {
    #[must_use]
    pub const fn is_durable(&self) -> bool {
        matches!(self, Self::Durable)
    }
}

/// Counters since startup, and current sizes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Stats {
    /// The location of an unreadable journal that was set aside, and the reason.
    pub set_aside: Option<String>,
    pub appended: u64,
    /// Records discarded because the disk had failed or the buffer was full.
    pub discarded: u64,
    pub synced: u64,
    /// Bytes written to segments.
    pub written_bytes: u64,
    /// Each commit is one write and one sync.
    pub commits: u64,
    /// Failed file operations and commit timeouts.
    pub failures: u64,
    /// Records in the write queue.
    pub queued: u64,
    /// Bytes in the write queue.
    pub queued_bytes: u64,
    /// Bytes of log since the last snapshot.
    pub log_bytes: u64,
    /// The total size of the journal's files at the last listing.
    pub disk_bytes: u64,
    /// The size of the last snapshot.
    pub snapshot_bytes: u64,
    pub snapshots: u64,
    pub snapshot_failures: u64,
    /// How long the last snapshot took to write.
    pub snapshot_duration: Duration,
    /// Records that were missing at recovery.
    pub damaged_records: u64,
    /// Files in which recovery found damage.
    pub damaged_files: u64,
}
