//! Finds the configurations that were in force during a period.

use crate::history::error::HistoryError;
use crate::history::format::schema::{millis, timestamp};
use crate::history::handle::History;
use crate::history::rules::Rules;
use crate::model::Timestamp;

/// Each configuration has to be compiled, so only the last few of a period are read.
const MAX_CONFIGS: usize = 4;

/// The configurations of a period.
#[derive(Debug, Default)]
pub struct ConfigHistory {
    /// Each with when it was loaded, newest first. Empty if the one at the period's end is unknown.
    pub periods: Vec<(Timestamp, Rules)>,
    /// When the first and the last of all recorded configurations were loaded.
    pub first_at: Option<Timestamp>,
    pub last_at: Option<Timestamp>,
}

impl History {
    /// Returns the last configurations between two times. `running` saves compiling that one again.
    /// Blocks on I/O.
    pub fn configs(
        &self,
        from: Timestamp,
        until: Timestamp,
        running: &Rules,
    ) -> Result<ConfigHistory, HistoryError> {
        let connection = self.open()?;
        let mut list = connection.prepare("SELECT id, at, digest FROM plans ORDER BY id DESC")?;
        let all = list.query_map([], |row| <(i64, i64, i64)>::try_from(row))?;
        let all = all.collect::<rusqlite::Result<Vec<_>>>()?;

        let mut periods = Vec::new();
        for &(id, at, digest) in all.iter().filter(|(_, at, _)| *at <= millis(until)) {
            let rules = if digest == running.digest() {
                Some(running.clone())
            } else {
                let query = "SELECT plan FROM plans WHERE id = ?";
                Rules::decode(&connection.query_row(query, [id], |row| row.get::<_, String>(0))?)
            };
            let Some(rules) = rules else { break };
            periods.push((timestamp(at), rules));
            if at <= millis(from) || periods.len() == MAX_CONFIGS {
                break;
            }
        }

        let [first_at, last_at] =
            [all.last(), all.first()].map(|row| row.map(|(_, at, _)| timestamp(*at)));
        Ok(ConfigHistory { periods, first_at, last_at })
    }
}

/// The configuration at this time. The `periods` are newest first.
pub(crate) fn rules_at(periods: &[(Timestamp, Rules)], at: Timestamp) -> Option<&Rules> {
    let period = periods.iter().find(|(loaded_at, _)| *loaded_at <= at);
    period.or_else(|| periods.last()).map(|(_, rules)| rules)
}
