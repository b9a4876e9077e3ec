//! The `notified` table: a compact index of the time, outcome, receiver and alerts of every
//! notification. A search scans it, and reads only the `notifications` rows that it returns.

use rusqlite::Connection;
use xxhash_rust::xxh64::xxh64;

use super::lists::{self, Alerts, Item};
use crate::history::records::NotificationOutcome;
use crate::model::HashedMap;

/// A table of [`lists`]. In each item, `id` is the row in `notifications`, `target` is the
/// [`receiver_hash`], and `outcome` is a [`NotificationOutcome`]. An item without alerts updates
/// the outcome of an earlier notification.
pub(crate) const TABLE: &str = "notified";

/// A notification in the index.
#[derive(Debug, Clone, Copy)]
pub(crate) struct IndexEntry {
    /// The time of the flush, in milliseconds.
    pub(crate) at: i64,
    pub(crate) id: u32,
    /// The [`receiver_hash`].
    pub(crate) receiver: u32,
    pub(crate) outcome: NotificationOutcome,
    /// True if any attempt failed.
    pub(crate) has_failed: bool,
}

pub(crate) fn item(at: i64, id: i64, receiver: &str, outcome: NotificationOutcome) -> Item {
    let id = u32::try_from(id).unwrap_or(u32::MAX);
    Item { at, id, target: receiver_hash(receiver), outcome: outcome as u8 }
}

pub(crate) fn receiver_hash(name: &str) -> u32 {
    xxh64(name.as_bytes(), 0) as u32
}

/// Visits the notifications at or after `since` with their final outcomes, newest first.
pub(crate) fn visit(
    connection: &Connection,
    since: i64,
    mut visit: impl FnMut(IndexEntry, Alerts<'_>),
) -> rusqlite::Result<()> {
    // Retention keeps a list until all its items have expired, so some may refer to deleted rows.
    let oldest = connection.query_row("SELECT min(id) FROM notifications", [], |row| row.get(0))?;
    let Some(oldest): Option<u32> = oldest else { return Ok(()) };

    let mut updates: HashedMap<(NotificationOutcome, bool)> = HashedMap::default();
    lists::visit(connection, TABLE, since, |item, alerts| {
        let outcome =
            NotificationOutcome::ALL[usize::from(item.outcome) % NotificationOutcome::ALL.len()];
        let is_failed = outcome == NotificationOutcome::Failed;
        if alerts.is_empty() {
            // The scan runs backwards, so the first outcome seen is the final one.
            updates.entry(item.id.into()).or_insert((outcome, false)).1 |= is_failed;
        } else if item.id >= oldest {
            let update = if updates.is_empty() { None } else { updates.remove(&item.id.into()) };
            let (outcome, failed_later) = update.unwrap_or((outcome, false));
            let has_failed = is_failed || failed_later;
            visit(
                IndexEntry { at: item.at, id: item.id, receiver: item.target, outcome, has_failed },
                alerts,
            );
        }
    })
}

#[cfg(test)]
mod tests {
    use super::super::lists::List;
    use super::*;
    use NotificationOutcome::{Failed, Muted, Notified, Pending, Resolved};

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
        put(&mut first, 1, Notified, &[(7, true)]);
        put(&mut first, 2, Pending, &[(7, false), (8, true)]);
        put(&mut first, 3, Muted, &[(9, true)]);
        put(&mut second, 2, Failed, &[]);
        put(&mut second, 4, Resolved, &[(7, false)]);
        put(&mut second, 2, Notified, &[]);
        let found = |since| {
            let mut found = Vec::new();
            visit(&file, since, |item, alerts| {
                assert_eq!(item.receiver, receiver_hash("team"));
                assert_eq!(item.has_failed, item.id == 2);
                found.push((item.id, item.outcome, alerts.iter().collect::<Vec<_>>()));
            })
            .unwrap();
            found
        };
        let second = (2, Notified, vec![(8, true), (7, false)]);
        assert_eq!(
            found(0),
            [(4, Resolved, vec![(7, false)]), (3, Muted, vec![(9, true)]), second]
        );
        assert_eq!(found(35).len(), 1);
    }
}
