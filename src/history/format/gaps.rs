//! The `gaps` table: periods for which the history is incomplete.

use rusqlite::{Connection, params};

use super::schema::timestamp;
use crate::history::types::Gap;

/// The values of the `cause` column.
pub(crate) const REMOVED: &str = "removed";
pub(crate) const DROPPED: &str = "dropped";
pub(crate) const AWAY: &str = "away";

/// Returns the stored gaps, newest first.
pub(crate) fn read(connection: &Connection) -> rusqlite::Result<Vec<Gap>> {
    let mut query = connection.prepare("SELECT since, at, cause FROM gaps ORDER BY at DESC")?;
    let gaps = query.query_map([], |row| {
        let since = timestamp(row.get(0)?);
        let end = timestamp(row.get(1)?);
        Ok(match &*row.get::<_, String>(2)? {
            REMOVED => Gap::Removed(end),
            AWAY => Gap::Downtime(since, end),
            _ => Gap::Dropped(since, end),
        })
    })?;
    gaps.collect()
}

/// Stores a gap. `events` is the number of missing events, or 0 if that is unknown.
pub(crate) fn write(
    connection: &Connection,
    cause: &str,
    [since, end]: [i64; 2],
    events: u64,
) -> rusqlite::Result<()> {
    let mut insert = connection
        .prepare_cached("INSERT INTO gaps (since, at, cause, facts) VALUES (?, ?, ?, ?)")?;
    insert.execute(params![since, end, cause, events.cast_signed()]).map(drop)
}
