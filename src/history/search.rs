//! All notifications, and all decisions not to notify, the newest first.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use rusqlite::{Connection, OptionalExtension as _, Row};

use super::alerts;
use super::file::FileError;
use super::keeper::History;
use super::notified::{self, OUTCOMES};
use super::rules::Rule;
use super::schema::{millis, timestamp};
use crate::model::{Matchers, Timestamp};

/// How many entries an answer has if nobody says how many, and at most.
const PAGE: usize = 100;
const MOST: usize = 10_000;
/// How many more rows than entries are kept: receivers that are notified of the same have an entry together.
const SHARED: usize = 5000;

/// Why the history has no answer.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    #[error("the history cannot be read: {0}")]
    Sqlite(#[from] rusqlite::Error),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error("the search takes too long: ask for less")]
    TooLong,
    #[error(
        "the history is that of another version of tocsin: make the copy with the program that runs there"
    )]
    Foreign,
    #[error("the connection ended before all of the history had come")]
    Cut,
}

/// What to look for.
#[derive(Debug, Default)]
pub struct Search {
    /// Alerts whose labels match.
    pub labels: Matchers,
    /// Alerts whose label values or summary have this text, in upper or lower case.
    pub text: String,
    pub receiver: Option<String>,
    pub outcome: Option<String>,
    /// Not before.
    pub since: Option<Timestamp>,
    /// Not after.
    pub until: Option<Timestamp>,
    /// How many entries.
    pub limit: Option<usize>,
    /// Also count the entries of each hour from here on, whatever `since` and `until` say.
    pub hours_from: Option<Timestamp>,
}

/// What was found.
#[derive(Debug, Default)]
pub struct Found {
    /// How many entries there are, by outcome, whatever outcome was asked for.
    pub counts: BTreeMap<&'static str, u64>,
    pub entries: Vec<Entry>,
    /// How many older ones there are.
    pub more: u64,
    /// How many there are by the hour, counted from [`Search::hours_from`]. Hours without any are left out.
    pub hours: BTreeMap<u64, u64>,
}

/// The same that happened at the same time for one or more receivers.
#[derive(Debug, Clone)]
pub struct Entry {
    /// Of one of them.
    pub id: i64,
    pub at: Timestamp,
    pub outcome: String,
    pub receivers: Vec<String>,
    /// `team/webhook[0]`; none where the receiver as a whole was muted.
    pub integrations: Vec<String>,
    /// Of the first alert.
    pub alertname: String,
    pub summary: String,
    pub fingerprint: String,
    /// How many alerts.
    pub count: u64,
    /// Why the receiver was notified.
    pub why: String,
    /// The answer, or who or what has muted the notification.
    pub reason: String,
    pub attempts: u32,
    /// Whether it was in place of the Alertmanagers.
    pub fallback: bool,
    pub rule: Rule,
}

impl History {
    /// Reads the disk.
    pub fn search(&self, search: &Search) -> Result<Found, HistoryError> {
        let connection = self.open()?;
        find(&connection, search)
    }
}

fn find(connection: &Connection, search: &Search) -> Result<Found, HistoryError> {
    let is_any = search.labels.is_empty() && search.text.is_empty();
    let wanted = (!is_any).then(|| alerts::searched(connection, search)).transpose()?;
    let receiver = search.receiver.as_deref().map(notified::receiver);
    let outcome = search.outcome.as_deref();
    let outcomes = OUTCOMES.map(|name| outcome.is_none_or(|outcome| outcome == name));
    let (since, until) =
        (search.since.map_or(i64::MIN, millis), search.until.map_or(i64::MAX, millis));
    let hours_from = search.hours_from.map_or(i64::MAX, millis);
    let most = search.limit.unwrap_or(PAGE).min(MOST);
    let (mut counts, mut hours) = ([0; OUTCOMES.len()], BTreeMap::new());
    let mut newest = Newest::new(most + SHARED);
    notified::visit(connection, since.min(hours_from), |item, alerts| {
        let is_wanted = receiver.is_none_or(|receiver| item.who == receiver)
            && wanted
                .as_ref()
                .is_none_or(|wanted| alerts.iter().any(|(alert, _)| wanted.contains_key(&alert)));
        if !is_wanted {
            return;
        }
        let outcome = usize::from(item.what) % OUTCOMES.len();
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
    let (entries, shown) = page(connection, newest, most)?;
    let counts = OUTCOMES.into_iter().zip(counts).filter(|(_, count)| *count > 0).collect();
    Ok(Found { counts, entries, more: all.saturating_sub(shown), hours })
}

/// The newest rows of many.
struct Newest {
    rows: BinaryHeap<Reverse<(i64, u32)>>,
    most: usize,
}

impl Newest {
    fn new(most: usize) -> Self {
        Self { rows: BinaryHeap::new(), most }
    }

    /// Adds a row, by its time and number.
    fn push(&mut self, row: (i64, u32)) {
        if self.rows.len() < self.most {
            self.rows.push(Reverse(row));
        } else if let Some(mut oldest) = self.rows.peek_mut().filter(|oldest| oldest.0 < row) {
            *oldest = Reverse(row);
        }
    }
}

/// Makes entries of the newest rows, and says of how many.
fn page(
    connection: &Connection,
    newest: Newest,
    most: usize,
) -> rusqlite::Result<(Vec<Entry>, u64)> {
    let mut query = connection.prepare(
        "SELECT id, at, outcome, receiver, name, summary, fingerprint, alerts, why, reason, attempts, \
         rule, file, line, fallback, integration FROM notifications WHERE id = ?",
    )?;
    let (mut entries, mut shown) = (Vec::new(), 0);
    for Reverse((_, id)) in newest.rows.into_sorted_vec() {
        let Some(entry) = query.query_row([id], entry).optional()? else { continue };
        if !merge(&mut entries, &entry) {
            if entries.len() >= most {
                break;
            }
            entries.push(entry);
        }
        shown += 1;
    }
    Ok((entries, shown))
}

fn entry(row: &Row<'_>) -> rusqlite::Result<Entry> {
    let (receiver, integration): (String, String) = (row.get(3)?, row.get(15)?);
    Ok(Entry {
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

/// Whether the entry is part of the last one: the same happened at the same time for another receiver.
fn merge(entries: &mut [Entry], entry: &Entry) -> bool {
    let Some(last) = entries.last_mut().filter(|last| {
        (last.at, &last.outcome, &last.fingerprint, last.count)
            == (entry.at, &entry.outcome, &entry.fingerprint, entry.count)
            // Answers differ by how long they took. Why nobody was notified is not the same for all.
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
    // The answer shown is that of the first receiver: rows come in reverse.
    last.reason.clone_from(&entry.reason);
    true
}
