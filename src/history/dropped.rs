//! Alerts that never came in: a relabelling rule or a limit dropped them.

use super::keeper::History;
use super::schema::{millis, timestamp};
use super::search::HistoryError;
use crate::model::{Matchers, Timestamp};

/// How many dropped alerts are looked at.
const DROPS: u32 = 10_000;

/// An alert that never came in.
#[derive(Debug, Clone)]
pub struct Dropped {
    pub labels: String,
    /// The rule or the limit.
    pub by: String,
    /// The last time.
    pub at: Timestamp,
    pub times: u64,
}

impl History {
    /// The last alert with such labels that was not accepted, at `since` or later. Reads the disk.
    pub fn dropped(
        &self,
        wanted: &Matchers,
        since: Timestamp,
    ) -> Result<Option<Dropped>, HistoryError> {
        let connection = self.open()?;
        let mut query = connection.prepare(
            "SELECT labels, reason, at, times FROM dropped WHERE at >= ? ORDER BY at DESC LIMIT ?",
        )?;
        let mut rows = query.query((millis(since), DROPS))?;
        while let Some(row) = rows.next()? {
            let labels: String = row.get(0)?;
            if wanted.passes_written(&labels) {
                let (by, at, times) = (row.get(1)?, timestamp(row.get(2)?), row.get::<_, i64>(3)?);
                return Ok(Some(Dropped { labels, by, at, times: times.cast_unsigned() }));
            }
        }
        Ok(None)
    }
}
