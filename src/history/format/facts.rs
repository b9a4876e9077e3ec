//! The facts of each firing, as the engine recorded them.
//!
//! Few of them differ, so the table `facts` has each value once, as JSON, with its last use in `at`.

use std::collections::{BTreeMap, HashMap};
use std::ops::RangeInclusive;
use std::sync::Arc;

use rusqlite::{Connection, OptionalExtension as _, params};

use super::lists::{self, Item, List};
use super::schema::millis;
use crate::engine::RecordedFacts;
use crate::model::{FiringFacts, Timestamp};

/// A table of [`lists`]. In each item, `id` is a row of `facts`, and `target` is a [`firing_key`].
pub(crate) const TABLE: &str = "firing_facts";

/// Tells the firings of one alert apart.
fn firing_key(starts_at: Timestamp) -> u32 {
    millis(starts_at) as u32
}

pub(crate) fn write(
    connection: &Connection,
    list: &mut List,
    all: &[&RecordedFacts],
) -> rusqlite::Result<()> {
    let Some(last_at) = all.iter().map(|one| millis(one.at)).max() else { return Ok(()) };
    let mut put = connection.prepare_cached(
        "INSERT INTO facts (at, facts) VALUES (?, ?) ON CONFLICT DO UPDATE SET at = excluded.at RETURNING id",
    )?;
    let mut ids: BTreeMap<&FiringFacts, u32> = BTreeMap::new();
    for alike in all.chunk_by(|a, b| (a.at, a.starts_at, &a.facts) == (b.at, b.starts_at, &b.facts))
    {
        let RecordedFacts { at, starts_at, facts, .. } = alike[0];
        if !ids.contains_key(&**facts) {
            // No map is involved, so this cannot fail.
            let json = serde_json::to_string(facts).unwrap_or_default();
            ids.insert(facts, put.query_row(params![last_at, json], |row| row.get(0))?);
        }
        let item =
            Item { at: millis(*at), id: ids[&**facts], target: firing_key(*starts_at), outcome: 0 };
        list.push(connection, item, &Vec::from_iter(alike.iter().map(|one| (one.alert, true))))?;
    }
    list.write(connection)
}

/// The last facts of some firings.
#[derive(Debug, Default)]
pub(crate) struct LastFacts {
    /// The alert, the [`firing_key`] and the row of each firing, sorted.
    firings: Vec<(u64, u32, Option<u32>)>,
    rows: HashMap<u32, Arc<FiringFacts>>,
}

impl LastFacts {
    /// Reads what a period recorded about the `firings`, each an alert with its `startsAt`.
    pub(crate) fn read(
        connection: &Connection,
        firings: impl Iterator<Item = (u64, Timestamp)>,
        period: RangeInclusive<i64>,
    ) -> rusqlite::Result<Self> {
        let firings = firings.map(|(alert, starts_at)| (alert, firing_key(starts_at), None));
        let mut found = Self { firings: firings.collect(), rows: HashMap::new() };
        found.firings.sort_unstable();
        found.firings.dedup();
        lists::visit(connection, TABLE, *period.start(), |item, alerts| {
            for (alert, _) in alerts.iter().filter(|_| item.at <= *period.end()) {
                if let Some(index) = found.index(alert, item.target) {
                    found.firings[index].2.get_or_insert(item.id);
                }
            }
        })?;
        let mut query = connection.prepare("SELECT facts FROM facts WHERE id = ?")?;
        for id in found.firings.iter().filter_map(|(.., id)| *id) {
            if !found.rows.contains_key(&id) {
                let json: Option<String> = query.query_row([id], |row| row.get(0)).optional()?;
                found
                    .rows
                    .extend(json.and_then(|json| Some((id, serde_json::from_str(&json).ok()?))));
            }
        }
        Ok(found)
    }

    fn index(&self, alert: u64, key: u32) -> Option<usize> {
        self.firings.binary_search_by_key(&(alert, key), |(alert, key, _)| (*alert, *key)).ok()
    }

    pub(crate) fn of(&self, alert: u64, starts_at: Timestamp) -> Option<&Arc<FiringFacts>> {
        let (.., id) = self.firings[self.index(alert, firing_key(starts_at))?];
        self.rows.get(&id?)
    }

    /// An estimate of its memory.
    pub(crate) fn bytes(&self) -> usize {
        size_of_val(&self.firings[..]) + 4 * size_of::<FiringFacts>() * self.rows.len()
    }
}
