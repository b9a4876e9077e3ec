//! Searches notifications and decisions not to notify, newest first.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use rusqlite::{Connection, OptionalExtension as _, Row};

use super::alerts;
use crate::history::error::HistoryError;
use crate::history::format::notified::{self, OUTCOMES};
use crate::history::format::schema::{millis, timestamp};
use crate::history::handle::History;
use crate::history::rules::Rule;
use crate::model::{Matchers, Timestamp};

/// The default and maximum of [`Search::limit`].
const DEFAULT_LIMIT: usize = 100;
const MAX_LIMIT: usize = 10_000;
/// How many rows are collected beyond the limit, because rows for several receivers merge into one
/// entry.
const EXTRA_ROWS: usize = 5000;

/// The filters of a search.
#[derive(Debug, Default)]
pub struct Search {
    pub labels: Matchers,
    /// A substring of a label value or the summary. Case-insensitive.
    pub text: String,
    pub receiver: Option<String>,
    pub outcome: Option<String>,
    /// Inclusive.
    pub since: Option<Timestamp>,
    /// Inclusive.
    pub until: Option<Timestamp>,
    /// The maximum number of entries.
    pub limit: Option<usize>,
    /// Requests hourly counts from this time on, regardless of `since` and `until`.
    pub hours_from: Option<Timestamp>,
}

#[derive(Debug, Default)]
pub struct SearchResult {
    /// The number of matches per outcome, ignoring [`Search::outcome`].
    pub counts: BTreeMap<&'static str, u64>,
    pub entries: Vec<SearchEntry>,
    /// How many older matches were omitted.
    pub more: u64,
    /// The number of matches per hour since [`Search::hours_from`]. Empty hours are omitted.
    pub hours: BTreeMap<u64, u64>,
}

/// One outcome for the same alerts at the same time, for one or more receivers.
#[derive(Debug, Clone)]
pub struct SearchEntry {
    /// The ID of one of the merged rows.
    pub id: i64,
    pub at: Timestamp,
    pub outcome: String,
    pub receivers: Vec<String>,
    /// For example, `team/webhook[0]`. Empty if the whole receiver was muted.
    pub integrations: Vec<String>,
    /// The name of the first alert, which `summary` and `fingerprint` also describe.
    pub alertname: String,
    pub summary: String,
    pub fingerprint: String,
    /// The number of alerts.
    pub count: u64,
    /// What triggered the notification.
    pub why: String,
    /// The service's response, or what muted the notification.
    pub reason: String,
    pub attempts: u32,
    /// True if tocsin notified as the fallback for the Alertmanagers.
    pub fallback: bool,
    pub rule: Rule,
}

impl History {
    /// Runs a search. Blocks on I/O.
    pub fn search(&self, search: &Search) -> Result<SearchResult, HistoryError> {
        let connection = self.open()?;
        find(&connection, search)
    }
}

fn find(connection: &Connection, search: &Search) -> Result<SearchResult, HistoryError> {
    let is_any = search.labels.is_empty() && search.text.is_empty();
    let wanted = (!is_any).then(|| alerts::searched(connection, search)).transpose()?;
    let receiver = search.receiver.as_deref().map(notified::receiver_hash);
    let outcome = search.outcome.as_deref();
    let outcomes = OUTCOMES.map(|name| outcome.is_none_or(|outcome| outcome == name));
    let since = search.since.map_or(i64::MIN, millis);
    let until = search.until.map_or(i64::MAX, millis);
    let hours_from = search.hours_from.map_or(i64::MAX, millis);
    let limit = search.limit.unwrap_or(DEFAULT_LIMIT).min(MAX_LIMIT);
    let (mut counts, mut hours) = ([0; OUTCOMES.len()], BTreeMap::new());
    let mut newest = NewestRows::new(limit + EXTRA_ROWS);
    notified::visit(connection, since.min(hours_from), |item, alerts| {
        let is_wanted = receiver.is_none_or(|receiver| item.target == receiver)
            && wanted
                .as_ref()
                .is_none_or(|wanted| alerts.iter().any(|(alert, _)| wanted.contains_key(&alert)));
        if !is_wanted {
            return;
        }
        let outcome = usize::from(item.outcome) % OUTCOMES.len();
        if (since..=until).contains(&item.at) {
            counts[outcome] += 1;
            if outcomes[outcome] {
                newest.push((item.at, item.id));
            }
        }
        if outcomes[outcome] && item.at >= hours_from {
            *hours.entry((item.at - hours_from).cast_unsigned() / 3_600_000).or_default() += 1;
        }
    })?;
    let all: u64 = outcomes
        .iter()
        .zip(counts)
        .filter(|(is_wanted, _)| **is_wanted)
        .map(|(_, count)| count)
        .sum();
    let (entries, shown) = page(connection, newest, limit)?;
    let counts = OUTCOMES.into_iter().zip(counts).filter(|(_, count)| *count > 0).collect();
    Ok(SearchResult { counts, entries, more: all.saturating_sub(shown), hours })
}

/// Keeps the newest `limit` rows.
struct NewestRows {
    rows: BinaryHeap<Reverse<(i64, u32)>>,
    limit: usize,
}

impl NewestRows {
    fn new(limit: usize) -> Self {
        Self { rows: BinaryHeap::new(), limit }
    }

    /// Adds a row, given as (time, ID).
    fn push(&mut self, row: (i64, u32)) {
        if self.rows.len() < self.limit {
            self.rows.push(Reverse(row));
        } else if let Some(mut oldest) = self.rows.peek_mut().filter(|oldest| oldest.0 < row) {
            *oldest = Reverse(row);
        }
    }
}

/// Loads and merges the newest rows. Returns the entries and how many rows they cover.
fn page(
    connection: &Connection,
    newest: NewestRows,
    limit: usize,
) -> rusqlite::Result<(Vec<SearchEntry>, u64)> {
    let mut query = connection.prepare(
        "SELECT id, at, outcome, receiver, name, summary, fingerprint, alerts, why, reason, attempts, \
         rule, file, line, fallback, integration FROM notifications WHERE id = ?",
    )?;
    let mut entries = Vec::new();
    let mut shown = 0;
    for Reverse((_, id)) in newest.rows.into_sorted_vec() {
        let Some(entry) = query.query_row([id], entry).optional()? else { continue };
        if !merge(&mut entries, &entry) {
            if entries.len() >= limit {
                break;
            }
            entries.push(entry);
        }
        shown += 1;
    }
    Ok((entries, shown))
}

fn entry(row: &Row<'_>) -> rusqlite::Result<SearchEntry> {
    let (receiver, integration): (String, String) = (row.get(3)?, row.get(15)?);
    Ok(SearchEntry {
        id: row.get(0)?,
        at: timestamp(row.get(1)?),
        outcome: row.get(2)?,
        integrations: Vec::from_iter(
            (!integration.is_empty()).then(|| format!("{receiver}/{integration}")),
        ),
        receivers: vec![receiver],
        alertname: row.get(4)?,
        summary: row.get(5)?,
        fingerprint: row.get(6)?,
        count: row.get::<_, i64>(7)?.cast_unsigned(),
        why: row.get(8)?,
        reason: row.get(9)?,
        attempts: row.get(10)?,
        fallback: row.get(14)?,
        rule: Rule {
            text: row.get(11)?,
            file: row.get(12)?,
            line: row.get::<_, Option<u32>>(13)?.unwrap_or_default(),
        },
    })
}

/// Merges `entry` into the last one if it is the same event for another receiver. Returns true if
/// it did.
fn merge(entries: &mut [SearchEntry], entry: &SearchEntry) -> bool {
    let Some(last) = entries.last_mut().filter(|last| {
        (last.at, &last.outcome, &last.fingerprint, last.count)
            == (entry.at, &entry.outcome, &entry.fingerprint, entry.count)
            // Successful responses differ only in their latency. Other reasons must be equal.
            && (last.reason == entry.reason || matches!(&*entry.outcome, "notified" | "resolved"))
    }) else {
        return false;
    };
    for name in &entry.receivers {
        if !last.receivers.contains(name) {
            last.receivers.push(name.clone());
        }
    }
    last.integrations.extend_from_slice(&entry.integrations);
    // Rows arrive newest first, so this ends up with the first receiver's response.
    last.reason.clone_from(&entry.reason);
    true
}
