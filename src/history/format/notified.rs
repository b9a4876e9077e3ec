//! The `notified` table: a compact index of the time, outcome, receiver and alerts of every
//! notification. A search scans it, and reads only the `notifications` rows that it returns.

use rusqlite::Connection;
use xxhash_rust::xxh64::xxh64;

use super::lists::{self, Alerts, Item};
use crate::model::HashedMap;

/// A table of [`lists`]. In each item, `id` is the row in `notifications`, `target` is the
/// [`receiver_hash`], and `outcome` is an index into [`OUTCOMES`]. An item without alerts updates
/// the outcome of an earlier notification.
pub(crate) const TABLE: &str = "notified";

/// The indexes are stored on disk.
pub(crate) const OUTCOMES: [&str; 8] =
    ["pending", "notified", "resolved", "withheld", "failed", "silenced", "inhibited", "muted"];

pub(crate) fn item(at: i64, id: i64, receiver: &str, outcome: &str) -> Item {
    let outcome = OUTCOMES.iter().position(|known| *known == outcome).unwrap_or_default() as u8;
    Item { at, id: u32::try_from(id).unwrap_or(u32::MAX), target: receiver_hash(receiver), outcome }
}

pub(crate) fn receiver_hash(name: &str) -> u32 {
    xxh64(name.as_bytes(), 0) as u32
}

/// Visits the notifications at or after `since` with their final outcomes, newest first.
pub(crate) fn visit(
    connection: &Connection,
    since: i64,
    mut visit: impl FnMut(Item, Alerts<'_>),
) -> rusqlite::Result<()> {
    // Retention keeps a list until all its items have expired, so some may refer to deleted rows.
    let oldest = connection.query_row("SELECT min(id) FROM notifications", [], |row| row.get(0))?;
    let Some(oldest): Option<u32> = oldest else { return Ok(()) };
    let mut changed: HashedMap<u8> = HashedMap::default();
    lists::visit(connection, TABLE, since, |item, alerts| {
        if alerts.is_empty() {
            // The scan runs backwards, so the first outcome seen is the final one.
            changed.entry(item.id.into()).or_insert(item.outcome);
        } else if item.id >= oldest {
            let changed = if changed.is_empty() { None } else { changed.remove(&item.id.into()) };
            visit(Item { outcome: changed.unwrap_or(item.outcome), ..item }, alerts);
        }
    })
}

#[cfg(test)]
mod tests {
    use super::super::lists::List;
    use super::*;

    #[test]
    fn visits_newest_first_with_the_final_outcome() {
        let file = Connection::open_in_memory().unwrap();
        file.execute_batch(
            "CREATE TABLE notifications (id INTEGER PRIMARY KEY); INSERT INTO notifications VALUES (2), (3), (4);
             CREATE TABLE notified (id INTEGER PRIMARY KEY, until INTEGER, items BLOB)",
        )
        .unwrap();
        let put = |list: &mut List, id: i64, outcome, alerts: &[(u64, bool)]| {
            list.push(&file, item(id * 10, id, "team", outcome), alerts).unwrap();
            list.write(&file).unwrap();
        };
        let [mut first, mut second] = [List::new(TABLE), List::new(TABLE)];
        put(&mut first, 1, "notified", &[(7, true)]);
        put(&mut first, 2, "pending", &[(7, false), (8, true)]);
        put(&mut first, 3, "muted", &[(9, true)]);
        put(&mut second, 2, "failed", &[]);
        put(&mut second, 4, "resolved", &[(7, false)]);
        put(&mut second, 2, "notified", &[]);
        let found = |since| {
            let mut found = Vec::new();
            visit(&file, since, |item, alerts| {
                assert_eq!(item.target, receiver_hash("team"));
                found.push((
                    item.id,
                    OUTCOMES[usize::from(item.outcome)],
                    alerts.iter().collect::<Vec<_>>(),
                ));
            })
            .unwrap();
            found
        };
        let second = (2, "notified", vec![(8, true), (7, false)]);
        assert_eq!(
            found(0),
            [(4, "resolved", vec![(7, false)]), (3, "muted", vec![(9, true)]), second]
        );
        assert_eq!(found(35).len(), 1);
    }
}
