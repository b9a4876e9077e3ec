//! What the Alertmanagers did with one alert, as `--delivery.confirm` recorded it.

use std::cmp::Reverse;

use rusqlite::{Connection, OptionalExtension as _, Row};

use crate::history::format::notified::IndexEntry;
use crate::history::format::schema::timestamp;
use crate::history::format::upstream;
use crate::history::records::UpstreamRecord;
use crate::model::{Confirmation, Timestamp};

/// How many of the newest rows of each kind are read, and how many of the oldest.
const MAX_ROWS: usize = 100;

/// The Alertmanagers' notifications and states of one firing.
#[derive(Debug, Clone, Default)]
pub struct UpstreamHistory {
    /// Newest first. A log entry from before the firing shows only in `states`.
    pub notifications: Vec<UpstreamRecord>,
    /// Each change of a state, with when tocsin saw it, newest first.
    pub states: Vec<(Timestamp, Confirmation)>,
}

impl UpstreamHistory {
    pub(crate) fn is_empty(&self) -> bool {
        self.notifications.is_empty() && self.states.is_empty()
    }

    /// Loads `entries`, which are newest first, each with whether the alert was firing.
    pub(super) fn read(
        connection: &Connection,
        entries: &[(IndexEntry, bool)],
    ) -> rusqlite::Result<Self> {
        let mut query = connection.prepare("SELECT * FROM notifications WHERE id = ?")?;
        let (states, notifications): (Vec<_>, Vec<_>) =
            entries.iter().partition(|(entry, _)| entry.outcome.is_confirmation());
        let mut found = Self::default();
        for (entry, _) in both_ends(&states) {
            let state = query.query_row([entry.id], upstream::confirmation).optional()?.flatten();
            found.states.extend(state.map(|state| (timestamp(entry.at), state)));
        }
        for (entry, firing) in both_ends(&notifications) {
            let read = |row: &Row<'_>| upstream::notification(row, *firing);
            found.notifications.extend(query.query_row([entry.id], read).optional()?.flatten());
        }
        found.notifications.sort_by_key(|record| Reverse(record.at));
        Ok(found)
    }
}

pub(super) fn both_ends(
    entries: &[(IndexEntry, bool)],
) -> impl Iterator<Item = &(IndexEntry, bool)> {
    let (newest, older) = entries.split_at(entries.len().min(MAX_ROWS));
    newest.iter().chain(&older[older.len().saturating_sub(MAX_ROWS)..])
}
