//! Lists the periods for which the history is incomplete.

use crate::history::error::HistoryError;
use crate::history::format::{gaps, schema};
use crate::history::handle::History;
use crate::history::types::Gap;
use crate::model::Timestamp;

impl History {
    /// Returns all gaps, newest first. Call this before other queries, because the writer may close
    /// a gap in between. Blocks on I/O.
    pub fn gaps(&self) -> Result<Vec<Gap>, HistoryError> {
        let delay = self.delay();
        let connection = self.open()?;
        let until = schema::until(&connection)?.unwrap_or(Timestamp::ZERO);
        let unwritten = delay.map(|why| Gap::Queued(until, why));
        Ok(unwritten.into_iter().chain(gaps::read(&connection)?).collect())
    }
}
