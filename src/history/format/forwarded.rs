//! The `forwarded` table: the outcome of each change at each Alertmanager.

use std::collections::HashMap;

use rusqlite::Connection;

use super::lists::Item;
use crate::history::rules::Rule;
use crate::model::ChangeOutcome;

/// A table of [`lists`](super::lists). In each item, `target` is a row of `alertmanagers`,
/// `outcome` is an [`ChangeOutcome::index`], and `id` is the row of `refusals` that holds the
/// Alertmanager's error or the rule that dropped the alert.
pub(crate) const TABLE: &str = "forwarded";

/// Why alerts did not reach an Alertmanager, by row ID: its error, or a relabelling rule.
pub(crate) type Rejections = HashMap<u32, (String, Rule)>;

pub(crate) fn rejections(connection: &Connection) -> rusqlite::Result<Rejections> {
    let mut query = connection.prepare("SELECT id, reason, rule, file, line FROM refusals")?;
    let rejections = query.query_map([], |row| {
        let rule = Rule { text: row.get(2)?, file: row.get(3)?, line: row.get(4)? };
        Ok((row.get(0)?, (row.get(1)?, rule)))
    })?;
    rejections.collect()
}

/// Returns an item's outcome and reason.
pub(crate) fn outcome_and_reason(
    item: Item,
    rejections: &Rejections,
) -> Option<(ChangeOutcome, &str)> {
    let outcome = ChangeOutcome::from_index(item.outcome)?;
    let rejection = rejections.get(&item.id).map(|(reason, _)| reason.as_str());
    Some((outcome, rejection.unwrap_or_else(|| outcome.reason())))
}
