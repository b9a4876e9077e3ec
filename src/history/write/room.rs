//! Keeps the history out of the free space that the journal needs.

use std::path::Path;
use std::time::Duration;

use rusqlite::Connection;
use tokio::time::Instant;

use super::retention::{pragma, shrink};
use crate::history::error::FileError;
use crate::history::format::file::{self, with_suffix};
use crate::journal::Usage;

/// Writing pauses unless a transaction may add this much.
const MIN_GROWTH_BYTES: u64 = 128 << 10;
/// Shrinking leaves a quarter of the history's space unused, within these limits, for new rows and
/// the write-ahead log.
const MIN_HEADROOM_BYTES: u64 = 4 * MIN_GROWTH_BYTES;
const MAX_HEADROOM_BYTES: u64 = 32 << 20;
/// How often the free space is measured, at least.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// With less room to grow, the free space is measured before every transaction.
const AMPLE_GROWTH_BYTES: u64 = 2 * MAX_HEADROOM_BYTES;

/// The history's share of the volume, in bytes.
pub(super) struct Room {
    /// The size to which the file shrinks if space is low.
    limit: u64,
    /// How much the next transaction may add.
    growth: u64,
    is_low: bool,
}

impl Room {
    pub(super) fn measure(connection: &Connection, path: &Path) -> rusqlite::Result<Self> {
        let Some(usage) = path.parent().and_then(Usage::in_storage) else {
            return Ok(Self { limit: u64::MAX, growth: u64::MAX, is_low: false });
        };
        let [file, log] = sizes(path);
        // The journal deletes its old files as the history grows.
        let share =
            usage.free.saturating_add(usage.old + file + log).saturating_sub(usage.reserve());
        let headroom = (share / 4).clamp(MIN_HEADROOM_BYTES, MAX_HEADROOM_BYTES);
        // A new page takes space twice: in the write-ahead log, and then in the file.
        let pages = pragma(connection, "page_count")? * pragma(connection, "page_size")?;
        let growth = usage.free.saturating_sub(usage.reserve() + pages.saturating_sub(file)) / 2;

        // The reserve is a precaution, and another program may fill the volume only briefly. So
        // recording pauses if the reserve would cost all, or nearly all, of the history.
        let mut limit = share.saturating_sub(headroom);
        if limit < usage.margin {
            limit = limit_for_snapshot(&usage, file + log).unwrap_or(u64::MAX);
        }
        Ok(Self { limit, growth, is_low: growth < headroom / 4 })
    }

    /// Removes the oldest rows if space is low. Returns true if it removed any.
    pub(super) fn make(
        &mut self,
        connection: &Connection,
        path: &Path,
        now: i64,
    ) -> rusqlite::Result<bool> {
        if !self.is_low {
            return Ok(false);
        }
        let has_removed = shrink(connection, self.limit, now)?;
        file::checkpoint(connection)?;
        *self = Self::measure(connection, path)?;
        Ok(has_removed)
    }

    /// Makes SQLite fail a transaction that does not fit, before it fills the volume. Returns until
    /// when that limit also holds for later transactions.
    pub(super) fn limit_growth(
        &self,
        connection: &Connection,
    ) -> Result<Option<Instant>, FileError> {
        if self.growth < MIN_GROWTH_BYTES {
            return Err(FileError::NoSpace);
        }
        let pages =
            pragma(connection, "page_count")? + self.growth / pragma(connection, "page_size")?;
        connection.pragma_update(
            None,
            "max_page_count",
            u32::try_from(pages).unwrap_or(u32::MAX),
        )?;
        Ok((self.growth >= AMPLE_GROWTH_BYTES).then(|| Instant::now() + CHECK_INTERVAL))
    }
}

/// The size to which a history of `bytes` must shrink for the journal's next snapshot to fit. `None`
/// if it fits already, or if shrinking would not help.
fn limit_for_snapshot(usage: &Usage, bytes: u64) -> Option<u64> {
    // The state may have grown since the last snapshot.
    let needed = usage.reserve().min(2 * (usage.snapshot + MIN_HEADROOM_BYTES));
    let missing = needed.checked_sub(usage.usable())?;
    let helps = bytes > MIN_HEADROOM_BYTES && usage.usable() + bytes > usage.snapshot;
    helps.then(|| bytes.saturating_sub(missing))
}

/// Whether only deleting the file can free space: SQLite needs some even to remove rows.
pub(super) fn blocks_journal(path: &Path) -> bool {
    let usage = path.parent().and_then(Usage::in_storage);
    usage.is_some_and(|usage| usage.usable() < MIN_HEADROOM_BYTES)
        && sizes(path).iter().sum::<u64>() > MIN_HEADROOM_BYTES
}

/// The sizes of the file and its write-ahead log.
fn sizes(path: &Path) -> [u64; 2] {
    ["", "-wal"].map(|suffix| with_suffix(path, suffix).metadata().map_or(0, |file| file.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_history_shrinks_only_if_that_makes_room_for_a_snapshot() {
        const MIB: u64 = 1 << 20;
        // A snapshot of 4 MiB gets 9 MiB, because the state may have doubled.
        for (free, history, limit) in
            [(10, 20, None), (6, 20, Some(17)), (1, 20, Some(12)), (1, 5, Some(0)), (1, 2, None)]
        {
            let usage = Usage::of_snapshot(4 * MIB, free * MIB);
            let found = limit_for_snapshot(&usage, history * MIB);
            assert_eq!(found, limit.map(|it| it * MIB), "{free} MiB free, history of {history}");
        }
    }
}
