//! The `gaps` table: periods for which the history is incomplete.

use std::fmt;

use rusqlite::{Connection, params};

use super::keeper::History;
use super::schema::{self, timestamp};
use super::search::HistoryError;
use crate::model::Timestamp;

/// The values of the `cause` column.
pub(super) const REMOVED: &str = "removed";
pub(super) const DROPPED: &str = "dropped";
pub(super) const AWAY: &str = "away";

/// A period for which events are missing. A notification may have been sent in it without being
/// recorded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Gap {
    /// Retention removed the notifications before this time.
    Removed(Timestamp),
    /// The queue overflowed while the file could not be written.
    Dropped(Timestamp, Timestamp),
    /// tocsin was down for all of this period, or for the last part of it.
    Away(Timestamp, Timestamp),
    /// Events after this time are still queued, for the given reason.
    Unwritten(Timestamp, String),
}

impl Gap {
    /// Returns true if the gap overlaps the given period.
    #[must_use]
    pub fn touches(&self, from: Timestamp, until: Timestamp) -> bool {
        match self {
            Self::Removed(before) => from < *before,
            Self::Dropped(since, end) | Self::Away(since, end) => from < *end && *since < until,
            Self::Unwritten(since, _) => *since < until,
        }
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = |at: &Timestamp| at.to_rfc3339_millis();
        match self {
            Self::Removed(before) => {
                write!(
                    f,
                    "notifications before {} have expired (--history.retention.*)",
                    shown(before)
                )
            }
            Self::Dropped(since, end) => {
                write!(
                    f,
                    "the history could not keep all between {} and {}",
                    shown(since),
                    shown(end)
                )
            }
            Self::Away(since, end) => {
                write!(
                    f,
                    "tocsin stopped at {} or later, and was back at {}",
                    shown(since),
                    shown(end)
                )
            }
            Self::Unwritten(since, why) if since.is_zero() => {
                write!(f, "the history is not written yet ({why})")
            }
            Self::Unwritten(since, why) => {
                write!(f, "the history has nothing after {} ({why})", shown(since))
            }
        }
    }
}

impl History {
    /// Returns all gaps, newest first. Call this before other queries, because the writer may close
    /// a gap in between. Blocks on I/O.
    pub fn gaps(&self) -> Result<Vec<Gap>, HistoryError> {
        let (delay, connection) = (self.delay(), self.open()?);
        let until = schema::until(&connection)?.unwrap_or(Timestamp::ZERO);
        let unwritten = delay.map(|why| Gap::Unwritten(until, why));
        Ok(unwritten.into_iter().chain(read(&connection)?).collect())
    }
}

/// Returns the stored gaps, newest first.
pub(super) fn read(connection: &Connection) -> rusqlite::Result<Vec<Gap>> {
    let mut query = connection.prepare("SELECT since, at, cause FROM gaps ORDER BY at DESC")?;
    let gaps = query.query_map([], |row| {
        let (since, end) = (timestamp(row.get(0)?), timestamp(row.get(1)?));
        Ok(match &*row.get::<_, String>(2)? {
            REMOVED => Gap::Removed(end),
            AWAY => Gap::Away(since, end),
            _ => Gap::Dropped(since, end),
        })
    })?;
    gaps.collect()
}

/// Stores a gap. `events` is the number of missing events, or 0 if that is unknown.
pub(super) fn write(
    connection: &Connection,
    cause: &str,
    [since, end]: [i64; 2],
    facts: u64,
) -> rusqlite::Result<()> {
    let mut insert = connection
        .prepare_cached("INSERT INTO gaps (since, at, cause, facts) VALUES (?, ?, ?, ?)")?;
    insert.execute(params![since, end, cause, facts.cast_signed()]).map(drop)
}
