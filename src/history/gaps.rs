//! Times of which the history lacks facts. That it has no notification of such a time does not mean that there was none.

use std::fmt;

use rusqlite::{Connection, params};

use super::keeper::History;
use super::schema::{self, timestamp};
use super::search::HistoryError;
use crate::model::Timestamp;

/// The causes as the table has them.
pub(super) const REMOVED: &str = "removed";
pub(super) const DROPPED: &str = "dropped";
pub(super) const AWAY: &str = "away";

/// A time of which facts are missing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Gap {
    /// Retention has removed who was notified before then.
    Removed(Timestamp),
    /// Facts found no room while the file could not be written.
    Dropped(Timestamp, Timestamp),
    /// We did not run, for all or the last part of this time.
    Away(Timestamp, Timestamp),
    /// What has happened since still waits to be written, and why.
    Unwritten(Timestamp, String),
}

impl Gap {
    /// Whether it has a moment in common with this time.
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
    /// All gaps, the newest first. Ask before reading facts: more are written meanwhile. Reads the disk.
    pub fn gaps(&self) -> Result<Vec<Gap>, HistoryError> {
        let (delay, connection) = (self.delay(), self.open()?);
        let until = schema::until(&connection)?.unwrap_or(Timestamp::ZERO);
        let unwritten = delay.map(|why| Gap::Unwritten(until, why));
        Ok(unwritten.into_iter().chain(read(&connection)?).collect())
    }
}

/// Those that are written down, the newest first.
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

/// Writes one down, with how many facts are missing if that is known.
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
