//! Groups the listed alerts into rows, and ranks the rows by urgency.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::ops::Range;

use super::options::ListOptions;
use crate::api::http::query::Query;
use crate::api::http::response::Response;
use crate::api::v1::alert_table::{AlertState, AlertTable, Severity};
use crate::api::v1::selection::Selection;
use crate::model::{LabelSet, MatcherMode, Timestamp};

/// Limits the total size of the listed alerts' labels.
pub(super) const MAX_LABEL_BYTES: usize = 2 << 20;
/// How many alerts the `open` row lists at a time.
const ALERTS_PER_PAGE: usize = 100;

/// Returns those of the `listed` alerts that are shown in the row with this `key`.
pub(in crate::api::v1) fn in_row(
    table: &AlertTable,
    listed: &[usize],
    group: Option<&str>,
    keys: &[&str],
) -> Vec<usize> {
    let rows = Rows::of(table, listed, group);
    let is_wanted: Vec<bool> =
        rows.labels.iter().map(|labels| keys.contains(&&*row_key(labels))).collect();
    rows.of
        .iter()
        .zip(listed)
        .filter(|(row, _)| is_wanted[**row])
        .map(|(_, index)| *index)
        .collect()
}

/// One row of the list.
pub(in crate::api::v1) struct ListedRow {
    pub(in crate::api::v1) key: String,
    /// The indexes of its alerts.
    pub(in crate::api::v1) alerts: Vec<usize>,
    /// The positions in `alerts` that the `open` row lists. Empty for the other rows.
    pub(in crate::api::v1) open: Range<usize>,
}

/// Returns the rows that `GET /api/v1/groups` lists for this query.
pub(in crate::api::v1) fn listed_rows(
    table: &AlertTable,
    query: &Query,
    mode: MatcherMode,
) -> Result<Vec<ListedRow>, Box<Response>> {
    let options = ListOptions::read(query)?;
    let mut listed = Selection::read(query, mode)?.find(table)?;
    listed.retain(|index| options.states.contains(&table.entries[*index].state));
    let rows = Rows::of(table, &listed, options.group.as_deref());
    let (rows, _) = rows.most_urgent(table, &listed, options.limit);
    let rows = rows.into_iter().map(|(labels, alerts)| {
        let key = row_key(&labels);
        let is_open = options.open.as_ref() == Some(&key);
        let open = if is_open { page(table, &alerts, options.offset) } else { 0..0 };
        ListedRow { key, alerts, open }
    });
    Ok(rows.collect())
}

pub(super) fn row_key(labels: &LabelSet) -> String {
    serde_json::to_string(labels).unwrap_or_default()
}

/// The sort key of an alert. The most urgent alert has the lowest key. An acknowledged alert
/// still needs attention, so it sorts among the firing ones of its severity.
type Rank = (AlertState, Severity, AlertState, Reverse<Timestamp>, usize);

/// The listed alerts, grouped into rows.
pub(super) struct Rows {
    labels: Vec<LabelSet>,
    /// The row of each listed alert.
    of: Vec<usize>,
}

impl Rows {
    pub(super) fn of(table: &AlertTable, listed: &[usize], group: Option<&str>) -> Self {
        let Some(names) = group else { return Self::by_route_groups(table, listed) };
        let names: BTreeSet<&str> = names.split(',').collect();
        let mut labels = Vec::new();
        let mut indexes = HashMap::new();
        let of = listed.iter().map(|index| {
            let alert = &table.live.alerts[*index].alert;
            let own: LabelSet =
                alert.labels.iter().filter(|(name, _)| names.contains(name)).collect();
            *indexes.entry(own.clone()).or_insert_with(|| {
                labels.push(own);
                labels.len() - 1
            })
        });
        let of = of.collect();
        Self { labels, of }
    }

    fn by_route_groups(table: &AlertTable, listed: &[usize]) -> Self {
        let (mut labels, mut indexes) = (Vec::new(), vec![None; table.rows.len()]);
        let of = listed.iter().map(|index| {
            let row = table.entries[*index].row;
            *indexes[row].get_or_insert_with(|| {
                labels.push(table.rows[row].labels());
                labels.len() - 1
            })
        });
        let of = of.collect();
        Self { labels, of }
    }

    /// Returns up to `limit` rows with their alerts, and the number of omitted rows. Rows are
    /// sorted by urgency, then newest first.
    pub(super) fn most_urgent(
        self,
        table: &AlertTable,
        listed: &[usize],
        limit: usize,
    ) -> (Vec<(LabelSet, Vec<usize>)>, usize) {
        let rank = |index: usize| {
            let entry = &table.entries[index];
            (
                entry.state.max(AlertState::Acknowledged),
                entry.severity,
                entry.state,
                Reverse(entry.starts_at),
                index,
            )
        };

        let mut first: Vec<Option<Rank>> = vec![None; self.labels.len()];
        for (row, index) in self.of.iter().zip(listed) {
            let rank = rank(*index);
            first[*row] = Some(first[*row].map_or(rank, |first| first.min(rank)));
        }

        let mut order: Vec<usize> = (0..first.len()).collect();
        order.sort_unstable_by_key(|row| first[*row]);
        let more = order.len().saturating_sub(limit);
        order.truncate(limit);

        let mut position_of = vec![usize::MAX; self.labels.len()];
        order.iter().enumerate().for_each(|(index, row)| position_of[*row] = index);
        let mut rows: Vec<_> =
            order.iter().map(|row| (self.labels[*row].clone(), Vec::new())).collect();
        for (row, index) in self.of.iter().zip(listed) {
            if let Some((_, alerts)) = rows.get_mut(position_of[*row]) {
                alerts.push(*index);
            }
        }
        rows.iter_mut().for_each(|(_, alerts)| alerts.sort_unstable_by_key(|index| rank(*index)));
        (rows, more)
    }
}

/// Returns the positions in `indexes` that the `open` row lists. An `offset` past the end, as after
/// alerts have resolved, selects the last page.
pub(super) fn page(table: &AlertTable, indexes: &[usize], offset: usize) -> Range<usize> {
    let last_page = indexes.len().saturating_sub(1) / ALERTS_PER_PAGE * ALERTS_PER_PAGE;
    let start = if offset < indexes.len() { offset } else { last_page };
    let mut bytes = 0;
    let fit = indexes[start..].iter().take(ALERTS_PER_PAGE).take_while(|index| {
        let has_room = bytes <= MAX_LABEL_BYTES;
        bytes += table.live.alerts[**index].alert.labels.as_packed().len();
        has_room
    });
    start..start + fit.count()
}
