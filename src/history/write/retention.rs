//! Enforces the history's age and size limits, and returns freed space to the file system.

use std::time::Duration;

use rusqlite::Connection;

use crate::history::format::gaps;

/// `--history.retention.time` and `--history.retention.size`.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Retention {
    pub(crate) time: Duration,
    pub(crate) bytes: u64,
    /// When the age limit was last enforced. That scan is expensive.
    pub(crate) checked_at: i64,
}

/// While the file is too large, each step removes a fiftieth of the recorded period.
const SHRINK_STEPS: i64 = 50;
/// How many times the age limit is enforced per retention period.
const CHECKS_PER_PERIOD: i64 = 500;
const DAY_MILLIS: i64 = 86_400_000;

impl Retention {
    /// Removes expired rows, then the oldest rows until the file fits. Returns true if rows may
    /// have been removed.
    pub(crate) fn enforce(&mut self, connection: &Connection, now: i64) -> rusqlite::Result<bool> {
        let retention = i64::try_from(self.time.as_millis()).unwrap_or(i64::MAX);
        let cutoff = now.saturating_sub(retention);
        let is_due = now.saturating_sub(self.checked_at) >= retention / CHECKS_PER_PERIOD;
        if is_due {
            self.checked_at = now;
            remove_before(connection, cutoff, DAY_MILLIS)?;
        }
        let is_too_large = used_bytes(connection)? > self.bytes;
        if is_too_large {
            let mut cutoff = oldest(connection)?.unwrap_or(now);
            while cutoff < now && used_bytes(connection)? > self.bytes {
                cutoff += (now - cutoff) / SHRINK_STEPS + 1;
                remove_before(connection, cutoff, DAY_MILLIS.min((now - cutoff) / 10))?;
            }
        }
        // The pragma frees one page per step.
        let mut vacuum = connection.prepare("PRAGMA incremental_vacuum")?;
        let mut pages = vacuum.query([])?;
        while pages.next()?.is_some() {}
        if is_too_large {
            // The moved pages went through the write-ahead log, which may itself exceed the size
            // limit.
            connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_row| Ok(()))?;
        }
        Ok(is_due || is_too_large)
    }
}

fn oldest(connection: &Connection) -> rusqlite::Result<Option<i64>> {
    connection.query_row(
        "SELECT min(at) FROM (SELECT min(until) AS at FROM changes UNION ALL SELECT min(until) FROM notified \
         UNION ALL SELECT min(until) FROM forwarded UNION ALL SELECT min(at) FROM dropped \
         UNION ALL SELECT min(at) FROM silence_versions UNION ALL SELECT min(at) FROM plans \
         WHERE id > (SELECT min(id) FROM plans))",
        [],
        |row| row.get(0),
    )
}

/// Returns the size of the file without its free pages.
fn used_bytes(connection: &Connection) -> rusqlite::Result<u64> {
    let number = |name| connection.pragma_query_value(None, name, |row| row.get::<_, i64>(0));
    let pages = number("page_count")? - number("freelist_count")?;
    Ok(u64::try_from(pages * number("page_size")?).unwrap_or_default())
}

/// Removes the rows before `cutoff`. Rows that newer ones may refer to are kept for `grace` longer.
fn remove_before(connection: &Connection, cutoff: i64, grace: i64) -> rusqlite::Result<()> {
    let transaction = connection.unchecked_transaction()?;
    let mut removed = 0;
    for statement in [
        // There is no index on time, so delete by ID up to the first row that is recent enough.
        // Always keep the last row, or SQLite would reuse its ID.
        "DELETE FROM notifications WHERE id < ifnull(\
         (SELECT id FROM notifications WHERE at >= ?1 ORDER BY id LIMIT 1), (SELECT max(id) FROM notifications))",
        "DELETE FROM forwarded WHERE until < ?1",
        "DELETE FROM notified WHERE until < ?1",
    ] {
        removed += transaction.execute(statement, [cutoff])?;
    }
    // Firings outlive their notifications, so a gap must tell readers that those were removed.
    let old_gaps = "DELETE FROM gaps WHERE at < ?1 AND (?2 OR cause != ?3)";
    transaction.execute(old_gaps, (cutoff, removed > 0, gaps::REMOVED))?;
    if removed > 0 {
        gaps::write(&transaction, gaps::REMOVED, [0, cutoff], 0)?;
    }
    for statement in [
        "DELETE FROM silences WHERE ends_at < ?1",
        "DELETE FROM silence_versions WHERE at < ?1",
        // The last configuration before the cutoff was still in use at that time.
        "DELETE FROM configurations WHERE at < (SELECT max(at) FROM configurations WHERE at < ?1)",
        "DELETE FROM plans WHERE id < (SELECT max(id) FROM plans WHERE at < ?1)",
        "DELETE FROM dropped WHERE at < ?1",
    ] {
        transaction.execute(statement, [cutoff])?;
    }
    for statement in [
        // A resolved notification may be newer than the firing that it refers to.
        "DELETE FROM texts WHERE id IN (SELECT id FROM changes WHERE until < ?1)",
        "DELETE FROM changes WHERE until < ?1",
        // The row of a relabelling rule may be older than the drops that refer to it.
        "DELETE FROM refusals WHERE at < ?1",
    ] {
        transaction.execute(statement, [cutoff.saturating_sub(grace)])?;
    }
    transaction.commit()
}
