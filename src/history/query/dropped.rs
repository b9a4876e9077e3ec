//! Finds alerts that a relabelling rule or a limit dropped at intake.

use crate::history::error::HistoryError;
use crate::history::format::schema::{millis, timestamp};
use crate::history::handle::History;
use crate::model::{Matchers, Timestamp};

const MAX_SCANNED_ROWS: u32 = 10_000;

/// An alert that was dropped at intake.
#[derive(Debug, Clone)]
pub struct Dropped {
    pub labels: String,
    /// The rule or limit that dropped it.
    pub by: String,
    /// When it was last dropped.
    pub at: Timestamp,
    pub times: u64,
}

impl History {
    /// Returns the most recent matching alert that was dropped at or after `since`. Blocks on I/O.
    pub fn dropped(
        &self,
        wanted: &Matchers,
        since: Timestamp,
    ) -> Result<Option<Dropped>, HistoryError> {
        let connection = self.open()?;
        let mut query = connection.prepare(
            "SELECT labels, reason, at, times FROM dropped WHERE at >= ? ORDER BY at DESC LIMIT ?",
        )?;
        let mut rows = query.query((millis(since), MAX_SCANNED_ROWS))?;
        while let Some(row) = rows.next()? {
            let labels: String = row.get(0)?;
            if wanted.passes_formatted(&labels) {
                let (by, at, times) = (row.get(1)?, timestamp(row.get(2)?), row.get::<_, i64>(3)?);
                return Ok(Some(Dropped { labels, by, at, times: times.cast_unsigned() }));
            }
        }
        Ok(None)
    }
}
