//! The periods in which forwarding to an Alertmanager failed.

use crate::history::error::HistoryError;
use crate::history::format::schema::{millis, timestamp};
use crate::history::handle::History;
use crate::model::Timestamp;

/// A shorter outage is a retry, and explains nothing.
const MIN_MILLIS: i64 = 2000;

/// A period in which every request to an Alertmanager failed.
#[derive(Debug, Clone)]
pub struct Outage {
    /// The Alertmanager's push URL.
    pub url: String,
    /// The first error.
    pub error: String,
    pub since: Timestamp,
    /// `None` if no request has succeeded since.
    pub until: Option<Timestamp>,
}

impl History {
    /// Returns the last `limit` outages that overlap a period, oldest first. Blocks on I/O.
    pub fn outages(
        &self,
        from: Timestamp,
        until: Timestamp,
        limit: u32,
    ) -> Result<Vec<Outage>, HistoryError> {
        let connection = self.open()?;
        let mut query = connection.prepare(
            "SELECT url, error, since, until FROM outages \
             WHERE since <= ?2 AND ifnull(until >= max(?1, since + ?3), TRUE) \
             ORDER BY since DESC LIMIT ?4",
        )?;
        let outages =
            query.query_map([millis(from), millis(until), MIN_MILLIS, limit.into()], |row| {
                let (url, error, since, until): (_, _, _, Option<i64>) = row.try_into()?;
                Ok(Outage { url, error, since: timestamp(since), until: until.map(timestamp) })
            })?;
        let mut outages: Vec<_> = outages.collect::<rusqlite::Result<_>>()?;
        outages.reverse();
        Ok(outages)
    }
}
