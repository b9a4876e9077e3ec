//! How old and how large the history gets. What goes is given back to the disk.

use std::time::Duration;

use rusqlite::Connection;

use super::gaps;

/// `--history.retention.time` and `--history.retention.size`.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Retention {
    pub(super) time: Duration,
    pub(super) bytes: u64,
    /// When it was last looked for what is too old. That reads much.
    pub(super) looked_at: i64,
}

/// How much of the time that is kept goes at once when the file is too large: a fiftieth.
const SLICES: i64 = 50;
/// How often it is looked for what is too old in the time for which it is kept.
const LOOKS: i64 = 500;
const DAY: i64 = 86_400_000;

impl Retention {
    /// Removes what is too old at `now`, and the oldest while the file is too large. Whether anything may have gone.
    pub(super) fn enforce(&mut self, connection: &Connection, now: i64) -> rusqlite::Result<bool> {
        let kept = i64::try_from(self.time.as_millis()).unwrap_or(i64::MAX);
        let cutoff = now.saturating_sub(kept);
        let is_due = now.saturating_sub(self.looked_at) >= kept / LOOKS;
        if is_due {
            self.looked_at = now;
            remove_before(connection, cutoff, DAY)?;
        }
        let is_too_large = used_bytes(connection)? > self.bytes;
        if is_too_large {
            let mut cutoff = oldest(connection)?.unwrap_or(now);
            while cutoff < now && used_bytes(connection)? > self.bytes {
                cutoff += (now - cutoff) / SLICES + 1;
                remove_before(connection, cutoff, DAY.min((now - cutoff) / 10))?;
            }
        }
        // A statement that steps through all free pages.
        let mut vacuum = connection.prepare("PRAGMA incremental_vacuum")?;
        let mut pages = vacuum.query([])?;
        while pages.next()?.is_some() {}
        if is_too_large {
            // All that was moved has gone through SQLite's log, which may be larger than the limit by now.
            connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_row| Ok(()))?;
        }
        Ok(is_due || is_too_large)
    }
}

fn oldest(connection: &Connection) -> rusqlite::Result<Option<i64>> {
    connection.query_row(
        "SELECT min(at) FROM (SELECT min(until) AS at FROM changes UNION ALL SELECT min(until) FROM notified \
         UNION ALL SELECT min(until) FROM forwarded UNION ALL SELECT min(at) FROM dropped \
         UNION ALL SELECT min(at) FROM silence_versions)",
        [],
        |row| row.get(0),
    )
}

/// Without the free pages.
fn used_bytes(connection: &Connection) -> rusqlite::Result<u64> {
    let number = |name| connection.pragma_query_value(None, name, |row| row.get::<_, i64>(0));
    let pages = number("page_count")? - number("freelist_count")?;
    Ok(u64::try_from(pages * number("page_size")?).unwrap_or_default())
}

/// What later rows may name stays for so much `longer`.
fn remove_before(connection: &Connection, cutoff: i64, longer: i64) -> rusqlite::Result<()> {
    let transaction = connection.unchecked_transaction()?;
    let mut removed = 0;
    for statement in [
        // All before the first that is young enough: there is no index by time. The last stays, or its number would be given
        // once more.
        "DELETE FROM notifications WHERE id < ifnull(\
         (SELECT id FROM notifications WHERE at >= ?1 ORDER BY id LIMIT 1), (SELECT max(id) FROM notifications))",
        "DELETE FROM forwarded WHERE until < ?1",
        "DELETE FROM notified WHERE until < ?1",
    ] {
        removed += transaction.execute(statement, [cutoff])?;
    }
    // Firings stay for longer: whoever reads them has to know that their notifications are gone.
    let old_gaps = "DELETE FROM gaps WHERE at < ?1 AND (?2 OR cause != ?3)";
    transaction.execute(old_gaps, (cutoff, removed > 0, gaps::REMOVED))?;
    if removed > 0 {
        gaps::write(&transaction, gaps::REMOVED, [0, cutoff], 0)?;
    }
    for statement in [
        "DELETE FROM silences WHERE ends_at < ?1",
        "DELETE FROM silence_versions WHERE at < ?1",
        // The last before then was still in use.
        "DELETE FROM configurations WHERE at < (SELECT max(at) FROM configurations WHERE at < ?1)",
        "DELETE FROM dropped WHERE at < ?1",
    ] {
        transaction.execute(statement, [cutoff])?;
    }
    for statement in [
        // Somebody may have been notified later that an alert is resolved.
        "DELETE FROM texts WHERE id IN (SELECT id FROM changes WHERE until < ?1)",
        "DELETE FROM changes WHERE until < ?1",
        // The row of a relabelling rule may be older than what it has dropped.
        "DELETE FROM refusals WHERE at < ?1",
    ] {
        transaction.execute(statement, [cutoff.saturating_sub(longer)])?;
    }
    transaction.commit()
}
