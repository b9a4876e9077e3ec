//! Journal limits and timeouts.

use std::time::Duration;

use crate::model::backoff::Backoff;

/// The defaults are the daemon's.
#[derive(Debug, Clone)]
pub struct Options {
    /// How long to wait for the disk at startup. After that, the journal starts in memory.
    pub startup_timeout: Duration,
    /// How long a record may wait for its sync before the disk counts as slow. The default is just
    /// under 2s, so that a push gets a response within 2s.
    pub commit_timeout: Duration,
    /// How long a slow disk may complete no sync before it counts as failed.
    pub hang_timeout: Duration,
    /// How long a record from [`Journal::append_later`](super::Journal::append_later) may wait to
    /// share a commit. A notification waits for its record only when its turn to be sent has come,
    /// so in a storm the journal syncs at this interval instead of continuously.
    pub commit_delay: Duration,
    /// Size limit of the write queue. On overflow, records are discarded until a snapshot covers
    /// them.
    pub buffer_bytes: usize,
    /// The size at which a new segment is started.
    pub segment_bytes: u64,
    /// A snapshot is requested once the log since the last one reaches both this size and twice
    /// that snapshot's size.
    pub snapshot_log_bytes: u64,
    /// Disk usage above which old segments and snapshots are deleted. The last two snapshots and
    /// the log since the older of them are kept unless the volume is nearly full.
    pub retention_bytes: u64,
    /// Old segments and snapshots are deleted this long after their last write.
    pub retention_age: Duration,
    /// Backoff between probes of a failed disk. A slow disk is probed after being idle for the
    /// maximum.
    pub probe: Backoff,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            startup_timeout: Duration::from_secs(10),
            commit_timeout: Duration::from_millis(1_900),
            hang_timeout: Duration::from_mins(1),
            commit_delay: Duration::from_millis(100),
            buffer_bytes: 64 << 20,
            segment_bytes: 32_000_000,
            snapshot_log_bytes: 64_000_000,
            retention_bytes: 1_000_000_000,
            retention_age: Duration::from_secs(7 * 24 * 3600),
            probe: Backoff { initial: Duration::from_millis(100), max: Duration::from_secs(5) },
        }
    }
}
