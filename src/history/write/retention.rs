//! Enforces the history's age and size limits, and returns freed space to the file system.

use std::time::Duration;

use rusqlite::Connection;

use super::clock_steps;
use crate::history::format::{file, gaps};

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
/// Removing rows takes space in the write-ahead log first, so one transaction removes about a
/// fiftieth of the file from each table, and at least this many pages.
const MIN_STEP_PAGES: u64 = 8;
const STEPS_PER_FILE: u64 = 50;
const SHORT_ROWS_PER_PAGE: u64 = 16;
const DAY_MILLIS: i64 = 86_400_000;

impl Retention {
    /// Removes expired rows, then the oldest rows until the file fits. Returns true if rows may
    /// have been removed.
    pub(crate) fn enforce(&mut self, connection: &Connection, now: i64) -> rusqlite::Result<bool> {
        let retention = i64::try_from(self.time.as_millis()).unwrap_or(i64::MAX);
        let cutoff = now.saturating_sub(retention);
        // The clock may have been set back.
        self.checked_at = self.checked_at.min(now);
        let is_due = now.saturating_sub(self.checked_at) >= retention / CHECKS_PER_PERIOD
            && !clock_steps::may_be_ahead(connection, now)?;
        if is_due {
            self.checked_at = now;
            remove_before(connection, cutoff, DAY_MILLIS)?;
        }
        let was_too_large = shrink(connection, self.bytes, now)?;
        if was_too_large {
            // The write-ahead log may itself exceed the size limit.
            file::checkpoint(connection)?;
        }
        Ok(is_due || was_too_large)
    }
}

/// Removes the oldest rows until the file fits in `bytes`, and returns its free pages to the file
/// system. Returns true if it was too large.
pub(super) fn shrink(connection: &Connection, bytes: u64, now: i64) -> rusqlite::Result<bool> {
    let is_too_large = used_bytes(connection)? > bytes;
    if is_too_large {
        let mut cutoff = oldest(connection)?.unwrap_or(now);
        while cutoff < now && used_bytes(connection)? > bytes {
            cutoff += (now - cutoff) / SHRINK_STEPS + 1;
            remove_before(connection, cutoff, DAY_MILLIS.min((now - cutoff) / 10))?;
        }
    }
    vacuum(connection)?;
    Ok(is_too_large)
}

/// Moved pages go through the write-ahead log, so each step frees the space for the next one.
fn vacuum(connection: &Connection) -> rusqlite::Result<()> {
    let (free, mut freed) = (pragma(connection, "freelist_count")?, 0);
    while freed < free {
        let step = freed.max(MIN_STEP_PAGES);
        // The pragma returns a row for each page that it frees.
        let mut vacuum = connection.prepare(&format!("PRAGMA incremental_vacuum({step})"))?;
        let mut pages = vacuum.query([])?;
        while pages.next()?.is_some() {}
        reuse_log(connection)?;
        freed += step;
    }
    Ok(())
}

/// Lets the next transaction overwrite the write-ahead log instead of extending it.
fn reuse_log(connection: &Connection) -> rusqlite::Result<()> {
    connection.query_row("PRAGMA wal_checkpoint(PASSIVE)", [], |_row| Ok(()))
}

pub(super) fn pragma(connection: &Connection, name: &str) -> rusqlite::Result<u64> {
    connection.pragma_query_value(None, name, |row| row.get(0).map(i64::cast_unsigned))
}

fn oldest(connection: &Connection) -> rusqlite::Result<Option<i64>> {
    connection.query_row(
        "SELECT min(at) FROM (SELECT min(until) AS at FROM changes UNION ALL SELECT min(until) FROM notified \
         UNION ALL SELECT min(until) FROM forwarded UNION ALL SELECT min(at) FROM dropped \
         UNION ALL SELECT min(at) FROM silence_versions UNION ALL SELECT min(at) FROM acknowledged \
         UNION ALL SELECT min(at) FROM plans WHERE id > (SELECT min(id) FROM plans))",
        [],
        |row| row.get(0),
    )
}

/// Returns the size of the file without its free pages.
fn used_bytes(connection: &Connection) -> rusqlite::Result<u64> {
    let pages = pragma(connection, "page_count")? - pragma(connection, "freelist_count")?;
    Ok(pages * pragma(connection, "page_size")?)
}

/// Removes the rows before `cutoff`. Rows that newer ones may refer to are kept for `grace` longer.
fn remove_before(connection: &Connection, cutoff: i64, grace: i64) -> rusqlite::Result<()> {
    let pages = (pragma(connection, "page_count")? / STEPS_PER_FILE).max(MIN_STEP_PAGES);
    loop {
        reuse_log(connection)?;
        if !remove_some(connection, cutoff, grace, pages)? {
            return Ok(());
        }
    }
}

/// Removes about `pages` pages from each table, in one transaction. Returns true if more may remain.
fn remove_some(
    connection: &Connection,
    cutoff: i64,
    grace: i64,
    pages: u64,
) -> rusqlite::Result<bool> {
    let transaction = connection.unchecked_transaction()?;
    let rows = pages * SHORT_ROWS_PER_PAGE;
    let mut has_more = false;
    let mut remove = |table: &str, selection: &str, cutoff: i64, limit: u64| {
        let statement = format!(
            "DELETE FROM {table} WHERE rowid IN (SELECT rowid FROM {selection} LIMIT {limit})"
        );
        transaction
            .execute(&statement, [cutoff])
            .inspect(|&count| has_more |= count as u64 == limit)
    };

    // There is no index on time, so the scan ends at the first row just after the cutoff. A much
    // later one may have a wrong time. Always keep the last row, or SQLite would reuse its ID.
    let notifications = format!(
        "notifications WHERE at < ?1 AND id < ifnull(\
         (SELECT id FROM notifications WHERE at BETWEEN ?1 AND ?1 + {DAY_MILLIS} ORDER BY id LIMIT 1), \
         (SELECT max(id) FROM notifications))"
    );
    let removed = remove("notifications", &notifications, cutoff, rows)?
        + remove("forwarded", "forwarded WHERE until < ?1", cutoff, pages)?
        + remove("notified", "notified WHERE until < ?1", cutoff, pages)?;

    // Firings outlive their notifications, so a gap must tell readers that those were removed.
    let old_gaps = "DELETE FROM gaps WHERE at <= ?1 AND (?2 OR cause != ?3)";
    transaction.execute(old_gaps, (cutoff, removed > 0, gaps::REMOVED))?;
    if removed > 0 {
        gaps::write(&transaction, gaps::REMOVED, [0, cutoff], 0)?;
    }

    let earlier = cutoff.saturating_sub(grace);
    for (table, selection, cutoff, limit) in [
        ("silences", "silences WHERE ends_at < ?1", cutoff, rows),
        ("silence_versions", "silence_versions WHERE at < ?1", cutoff, rows),
        ("acknowledged", "acknowledged WHERE at < ?1", cutoff, rows),
        ("decisions", "decisions WHERE until < ?1", cutoff, pages),
        // The outage of an Alertmanager that has left service discovery never ends.
        ("outages", "outages WHERE ifnull(until, since) < ?1", cutoff, rows),
        ("dropped", "dropped WHERE at < ?1", cutoff, rows),
        // A resolved notification may be newer than the firing that it refers to.
        ("texts", "changes WHERE until < ?1 ORDER BY id", earlier, pages),
        ("changes", "changes WHERE until < ?1 ORDER BY id", earlier, pages),
        ("firing_facts", "firing_facts WHERE until < ?1", earlier, pages),
        // SQLite would reuse the last row's ID.
        ("facts", "facts WHERE at < ?1 AND id < (SELECT max(id) FROM facts)", earlier, rows),
        // The row of a relabelling rule may be older than the drops that refer to it.
        ("refusals", "refusals WHERE at < ?1", earlier, rows),
    ] {
        remove(table, selection, cutoff, limit)?;
    }

    for statement in [
        // The last configuration before the cutoff was still in use at that time.
        "DELETE FROM configurations WHERE at < (SELECT max(at) FROM configurations WHERE at < ?1)",
        "DELETE FROM plans WHERE id < (SELECT max(id) FROM plans WHERE at < ?1)",
    ] {
        transaction.execute(statement, [cutoff])?;
    }

    transaction.commit()?;
    Ok(has_more)
}
