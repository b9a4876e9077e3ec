//! Keeps a wrong clock, such as that of one boot without time synchronization, from doing lasting
//! damage. A step forward looks like downtime until the clock is corrected.

use rusqlite::Connection;

use crate::history::format::gaps::AWAY;
use crate::history::format::schema::{self, millis};

/// A longer gap may be a clock step. An idle tocsin records only its daily snapshot.
const LONG_GAP_MILLIS: i64 = 2 * 86_400_000;
/// For how long after such a gap the clock may still be corrected.
const DOUBT_MILLIS: i64 = 86_400_000;

/// Returns true if `now` follows a long gap so closely that the clock may be wrong.
pub(super) fn may_be_ahead(connection: &Connection, now: i64) -> rusqlite::Result<bool> {
    // The gap's own row may still be queued.
    if schema::until(connection)?.is_some_and(|until| now - millis(until) > LONG_GAP_MILLIS) {
        return Ok(true);
    }

    let query = "SELECT EXISTS (SELECT 1 FROM gaps WHERE cause = ? AND at - since > ? AND at > ?)";
    connection.query_row(query, (AWAY, LONG_GAP_MILLIS, now - DOUBT_MILLIS), |row| row.get(0))
}

/// If `now` lies within a recorded downtime, the clock was ahead. Ends all gaps by `now` then.
pub(super) fn trim_future_gaps(connection: &Connection, now: i64) -> rusqlite::Result<()> {
    let query = "SELECT EXISTS (SELECT 1 FROM gaps WHERE cause = ?1 AND since < ?2 AND at > ?2)";
    let was_ahead: bool = connection.query_row(query, (AWAY, now), |row| row.get(0))?;
    if was_ahead {
        connection.execute("DELETE FROM gaps WHERE since > ?", [now])?;
        connection.execute("UPDATE gaps SET at = ?1 WHERE at > ?1", [now])?;
    }
    Ok(())
}

/// Shortens a downtime to the part after the last record. The correction of a clock that was
/// behind would otherwise mark the whole history as downtime.
pub(super) fn unrecorded_part(
    connection: &Connection,
    [since, end]: [i64; 2],
) -> rusqlite::Result<[i64; 2]> {
    if end - since <= LONG_GAP_MILLIS {
        return Ok([since, end]);
    }

    let query = "SELECT max(at) FROM (SELECT at FROM configurations UNION ALL SELECT until FROM changes \
                 UNION ALL SELECT until FROM notified) WHERE at > ? AND at < ?";
    let last: Option<i64> = connection.query_row(query, [since, end], |row| row.get(0))?;
    Ok([last.unwrap_or(since), end])
}
