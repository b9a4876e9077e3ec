//! Finds alerts that were not accepted: dropped by a rule or a limit, or pushed in a rejected
//! request.

use rusqlite::{OptionalExtension as _, Row};

use crate::history::error::HistoryError;
use crate::history::format::schema::{millis, timestamp};
use crate::history::handle::History;
use crate::model::{LabelSet, Matchers, Timestamp, sentence};

const MAX_SCANNED_ROWS: u32 = 10_000;
const MAX_RESULTS: usize = 5;

/// An alert that was not accepted.
#[derive(Debug, Clone)]
pub struct Dropped {
    pub labels: String,
    /// The rule or limit that dropped it, or the error of the rejected push.
    pub by: String,
    /// The HTTP status, if the push was rejected.
    pub status: Option<u16>,
    /// When this last happened.
    pub at: Timestamp,
    pub times: u64,
}

impl Dropped {
    /// What has happened to the alert, as a sentence.
    pub(super) fn reason(&self) -> String {
        sentence(&match self.status {
            None => format!("tocsin dropped it on arrival, because of {}", self.by),
            Some(status) => format!("tocsin rejected its push with status {status}: {}", self.by),
        })
    }

    /// The `labels` of a rejected push whose alerts are unknown.
    pub const NO_LABELS: &str = "{}";

    fn from_row(row: &Row<'_>) -> rusqlite::Result<Self> {
        Ok(Self {
            labels: row.get("labels")?,
            by: row.get("reason")?,
            status: row.get("status")?,
            at: timestamp(row.get("at")?),
            times: row.get::<_, i64>("times")?.cast_unsigned(),
        })
    }
}

impl History {
    /// Returns the last few matching alerts that were not accepted at or after `since`. Blocks on I/O.
    pub fn dropped(
        &self,
        wanted: &Matchers,
        since: Timestamp,
    ) -> Result<Vec<Dropped>, HistoryError> {
        self.dropped_where(since, MAX_RESULTS, |labels| wanted.passes_filter(labels))
    }

    /// Like [`Self::dropped`], for up to `max` alerts with the wanted labels.
    pub(crate) fn dropped_where(
        &self,
        since: Timestamp,
        max: usize,
        is_wanted: impl Fn(&LabelSet) -> bool,
    ) -> Result<Vec<Dropped>, HistoryError> {
        let connection = self.open()?;
        let mut query = connection.prepare(
            "SELECT * FROM dropped WHERE at >= ? AND labels != ? ORDER BY at DESC LIMIT ?",
        )?;
        let parameters = (millis(since), Dropped::NO_LABELS, MAX_SCANNED_ROWS);
        let all = query.query_map(parameters, Dropped::from_row)?;
        let matches =
            |row: &Dropped| LabelSet::from_formatted(&row.labels).is_some_and(|it| is_wanted(&it));
        let found = all.filter(|row| !row.as_ref().is_ok_and(|row| !matches(row)));
        Ok(found.take(max).collect::<rusqlite::Result<_>>()?)
    }

    /// Returns the last push at or after `since` that was rejected and whose alerts are unknown.
    /// Blocks on I/O.
    pub fn unreadable_push(&self, since: Timestamp) -> Result<Option<Dropped>, HistoryError> {
        let query = "SELECT * FROM dropped WHERE labels = ? AND at >= ? AND status IS NOT NULL \
                     ORDER BY at DESC LIMIT 1";
        let parameters = (Dropped::NO_LABELS, millis(since));
        Ok(self.open()?.query_row(query, parameters, Dropped::from_row).optional()?)
    }

    /// Returns the last push in this period that got a 401. Blocks on I/O.
    pub fn unauthorized_push(
        &self,
        since: Timestamp,
        until: Timestamp,
    ) -> Result<Option<Dropped>, HistoryError> {
        let query = "SELECT * FROM dropped WHERE labels = ? AND at BETWEEN ? AND ? AND status = 401 \
                     ORDER BY at DESC LIMIT 1";
        let parameters = (Dropped::NO_LABELS, millis(since), millis(until));
        Ok(self.open()?.query_row(query, parameters, Dropped::from_row).optional()?)
    }
}
