//! Packed lists of outcomes, many per row. A row per outcome, with the indexes that queries would
//! need, would cost more than the work that it records.
//!
//! An [`Item`] is a sequence of `u64`s: the label hashes of its alerts, firing ones first; the
//! alert counts, unless there is exactly one alert; the ID and target; the time and outcome. Items
//! are never changed, and lists are read backwards, newest first.

use rusqlite::{Connection, params};

use super::schema::PAGE_PAYLOAD_BYTES;

/// The low byte of an item's last word: the outcome, a flag for exactly one alert (the counts are
/// then omitted), and whether that alert is firing.
const OUTCOME_MASK: u64 = 0x1f;
const SINGLE: u64 = 0x20;
const FIRING: u64 = 0x40;

/// One outcome, without its alerts.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Item {
    /// In milliseconds.
    pub(crate) at: i64,
    /// A row ID in another table, or 0.
    pub(crate) id: u32,
    pub(crate) target: u32,
    /// Less than 32.
    pub(crate) outcome: u8,
}

/// The alerts of an item.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Alerts<'a> {
    keys: &'a [[u8; 8]],
    firing: usize,
}

impl Alerts<'_> {
    /// Iterates over the label hashes, each with whether the alert is firing.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, bool)> {
        let firing = (0..).map(|index| index < self.firing);
        self.keys.iter().map(|key| u64::from_le_bytes(*key)).zip(firing)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }
}

/// The list that the writer is filling for one table.
pub(crate) struct List {
    table: &'static str,
    /// The list's row ID, once it has been written. `written` counts the bytes of `items` in that
    /// row.
    id: Option<i64>,
    written: usize,
    /// The latest time in the list.
    until: i64,
    items: Vec<u8>,
}

impl List {
    pub(crate) fn new(table: &'static str) -> Self {
        Self { table, id: None, written: 0, until: 0, items: Vec::new() }
    }

    pub(crate) fn push(
        &mut self,
        connection: &Connection,
        item: Item,
        alerts: &[(u64, bool)],
    ) -> rusqlite::Result<()> {
        let mut put = |word: u64| self.items.extend(word.to_le_bytes());
        let mut last = u64::from(item.outcome);
        if let [(alert, fires)] = alerts {
            put(*alert);
            last |= SINGLE | if *fires { FIRING } else { 0 };
        } else {
            let firing = alerts.iter().filter(|(_, fires)| *fires);
            let resolved = alerts.iter().filter(|(_, fires)| !fires);
            let count = firing.clone().count() as u64;
            firing.chain(resolved).for_each(|(alert, _)| put(*alert));
            put((alerts.len() as u64) << 32 | count);
        }
        put(u64::from(item.id) << 32 | u64::from(item.target));
        put(item.at.cast_unsigned() << 8 | last);
        self.until = self.until.max(item.at);
        // Keep a list within one SQLite page, so that it takes one read.
        if self.items.len() >= PAGE_PAYLOAD_BYTES - 24 { self.write(connection) } else { Ok(()) }
    }

    /// Writes the list if it has changed.
    pub(crate) fn write(&mut self, connection: &Connection) -> rusqlite::Result<()> {
        if self.items.len() == self.written {
            return Ok(());
        }
        let put =
            format!("INSERT OR REPLACE INTO {} (id, until, items) VALUES (?, ?, ?)", self.table);
        let id =
            connection.prepare_cached(&put)?.insert(params![self.id, self.until, self.items])?;
        (self.id, self.written) = (Some(id), self.items.len());
        // Every write rewrites the whole list, so start a new one at half a page.
        if self.written >= PAGE_PAYLOAD_BYTES / 2 {
            self.items.clear();
            *self = Self { items: std::mem::take(&mut self.items), ..Self::new(self.table) };
        }
        Ok(())
    }
}

/// Visits the items at or after `since`, newest first.
pub(crate) fn visit(
    connection: &Connection,
    table: &str,
    since: i64,
    mut visit: impl FnMut(Item, Alerts<'_>),
) -> rusqlite::Result<()> {
    let lists = format!("SELECT items FROM {table} WHERE until >= ? ORDER BY id DESC");
    let mut lists = connection.prepare(&lists)?;
    let mut lists = lists.query([since])?;
    while let Some(list) = lists.next()? {
        let mut rest = list.get_ref(0)?.as_blob()?.as_chunks().0;
        while let Some((before, item, alerts)) = split_last_item(rest) {
            rest = before;
            if item.at >= since {
                visit(item, alerts);
            }
        }
    }
    Ok(())
}

/// Splits off the last item. Returns the words before it, the item and its alerts.
fn split_last_item(words: &[[u8; 8]]) -> Option<(&[[u8; 8]], Item, Alerts<'_>)> {
    let (rest, [target, last]) = words.split_last_chunk()?;
    let target = u64::from_le_bytes(*target);
    let last = u64::from_le_bytes(*last);
    let (rest, count, firing) = if last & SINGLE == 0 {
        let (counts, rest) = rest.split_last()?;
        let counts = u64::from_le_bytes(*counts);
        (rest, counts >> 32, counts & u64::from(u32::MAX))
    } else {
        (rest, 1, u64::from(last & FIRING != 0))
    };
    let (rest, keys) = rest.split_at_checked(rest.len().checked_sub(count as usize)?)?;
    let item = Item {
        at: last.cast_signed() >> 8,
        id: (target >> 32) as u32,
        target: target as u32,
        outcome: (last & OUTCOME_MASK) as u8,
    };
    Some((rest, item, Alerts { keys, firing: firing as usize }))
}
