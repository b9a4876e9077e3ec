//! The history of one alert: its firings, its notifications, and its outcome at each Alertmanager.

use std::collections::{HashMap, HashSet};

use rusqlite::{Connection, OptionalExtension as _, Row};

use super::forwards::Forwards;
use super::stored_firing::{StoredFiring, select};
use super::upstream::{UpstreamHistory, both_ends};
use crate::history::error::HistoryError;
use crate::history::format::blocks::{self, Span};
use crate::history::format::facts::LastFacts;
use crate::history::format::lists::{self, Item};
use crate::history::format::notified::{self, IndexEntry};
use crate::history::format::schema::{millis, timestamp};
use crate::history::format::texts::{AlertContent, ContentReader};
use crate::history::format::{decisions, details, forwarded};
use crate::history::handle::History;
use crate::history::records::{
    DecisionRecord, ForwardRecord, NotificationOutcome, NotificationRecord,
};
use crate::history::rules::Rule;
use crate::history::types::RecordedFiring;
use crate::model::{ChangeOutcome, HashedMap, LabelSet, Timestamp, hash_labels};

/// How many of the newest firings, notifications and forwarding outcomes are read.
const MAX_RESULTS: usize = 200;
/// How many older notifications are checked after a receiver's first delivery, to find the first
/// deliveries of its other integrations.
const ROWS_AFTER_DELIVERY: usize = 256;
/// How far back the rows of earlier firings are read, and how many of them.
const EARLIER_MILLIS: i64 = 7 * 24 * 3_600_000;
const MAX_EARLIER_ROWS: usize = 1000;

/// What the history holds about one firing of an alert, and about those before it.
#[derive(Debug, Clone, Default)]
pub struct AlertHistory {
    /// The alert's content when the firing started.
    pub alert: Option<AlertContent>,
    /// The selected firing, and then the earlier ones.
    pub firings: Vec<StoredFiring>,
    /// The firing that has followed it.
    pub next_firing: Option<RecordedFiring>,
    /// Its newest notifications and, however old, each integration's first with each result. Those of
    /// the Alertmanagers, and their states, are among them. Newest first.
    pub notifications: Vec<NotificationRecord>,
    /// How many other notifications there are.
    pub skipped: usize,
    /// Its newest forwarding outcomes and, however old, its first acceptance. Newest first.
    pub forwards: Vec<ForwardRecord>,
    /// How many other acceptances of the firing alert there are.
    pub skipped_acceptances: usize,
    /// The engine's newest decisions about it, newest first.
    pub decisions: Vec<DecisionRecord>,
    /// What the Alertmanagers did with it.
    pub upstream: UpstreamHistory,
    pub earlier: EarlierRows,
}

/// The rows that had an alert as firing, before the selected firing arrived.
#[derive(Debug, Clone, Default)]
pub struct EarlierRows {
    /// Newest first.
    rows: Vec<NotificationRecord>,
    /// Older rows were not read.
    since: Timestamp,
}

impl EarlierRows {
    /// Returns true if the rows from this time on were read.
    pub(crate) fn includes(&self, since: Timestamp) -> bool {
        since >= self.since
    }

    /// `None` if the rows of that time were not read.
    pub(crate) fn between(
        &self,
        since: Timestamp,
        until: Timestamp,
    ) -> Option<Vec<NotificationRecord>> {
        let rows = self.rows.iter().filter(|row| (since..until).contains(&row.flushed_at));
        self.includes(since).then(|| rows.cloned().collect())
    }
}

impl AlertHistory {
    /// Selects a new firing, of which nothing is recorded.
    pub(crate) fn begin(&mut self, times: RecordedFiring) {
        let Self { alert, mut firings, mut notifications, mut earlier, .. } = std::mem::take(self);
        if let Some(previous) = firings.first_mut() {
            previous.times.resolved_at.get_or_insert(times.starts_at);
        }
        firings.insert(0, StoredFiring::new(times, false));
        notifications.append(&mut earlier.rows);

        let earlier = EarlierRows { rows: notifications, ..earlier };
        *self = Self { alert, firings, earlier, ..Self::default() };
    }
}

impl History {
    /// Returns all that is recorded of the alert's firing at `at`, or of its latest. Blocks on I/O.
    pub fn alert_history(
        &self,
        labels: &LabelSet,
        at: Option<Timestamp>,
    ) -> Result<AlertHistory, HistoryError> {
        Ok(self.alert_histories(&[labels], at)?.pop().unwrap_or_default())
    }

    /// Likewise for several alerts, reading every table once. Only the first gets its earlier rows.
    pub fn alert_histories(
        &self,
        alerts: &[&LabelSet],
        at: Option<Timestamp>,
    ) -> Result<Vec<AlertHistory>, HistoryError> {
        let connection = self.open()?;
        let snapshot = connection.unchecked_transaction()?;
        let hashes: Vec<u64> = alerts.iter().map(|labels| hash_labels(labels)).collect();
        let mut found = scan(&snapshot, &hashes, at.unwrap_or(Timestamp::MAX))?;
        let load = |(labels, alert): (&&LabelSet, &u64)| {
            load(&snapshot, labels, found.remove(alert).unwrap_or_default())
        };
        Ok(alerts.iter().zip(&hashes).map(load).collect::<rusqlite::Result<_>>()?)
    }
}

/// What the packed tables hold about one alert. Each item has whether the alert was firing.
#[derive(Default)]
struct Found {
    /// The spans of each firing up to the selected one, oldest first. The other lists are newest first.
    spans: Vec<Vec<Span>>,
    firings: Vec<StoredFiring>,
    next_firing: Option<RecordedFiring>,
    own: Vec<(IndexEntry, bool)>,
    upstream: Vec<(IndexEntry, bool)>,
    earlier: Vec<(IndexEntry, bool)>,
    forwards: Vec<(Item, bool)>,
    skipped_acceptances: usize,
    decisions: Vec<Item>,
}

impl Found {
    /// A page or a resolve can come long after the firing's end, so only the next firing ends its rows.
    fn includes(&self, at: i64) -> bool {
        self.since() <= at && self.next_firing.is_none_or(|next| at < millis(next.accepted_at))
    }

    fn selected(&self) -> Option<&RecordedFiring> {
        Some(&self.spans.last()?.first()?.times)
    }

    fn since(&self) -> i64 {
        self.selected().map_or(i64::MAX, |times| millis(times.began()))
    }

    fn earlier_since(&self) -> i64 {
        let limit = self.since().saturating_sub(EARLIER_MILLIS);
        let mut starts = self.spans.iter().flatten().map(|span| millis(span.times.began()));
        starts.find(|start| *start >= limit).unwrap_or(i64::MAX)
    }

    /// Items come newest first, so the acceptance that stays beyond the limit is the first.
    fn add_forward(&mut self, item: Item, firing: bool) {
        if self.forwards.len() < MAX_RESULTS {
            self.forwards.push((item, firing));
        } else if firing
            && ChangeOutcome::from_index(item.outcome).is_some_and(ChangeOutcome::is_delivered)
        {
            self.skipped_acceptances += self.forwards.len() - MAX_RESULTS;
            self.forwards.truncate(MAX_RESULTS);
            self.forwards.push((item, firing));
        }
    }

    fn add_decision(&mut self, item: Item) {
        if self.decisions.len() < MAX_RESULTS {
            self.decisions.push(item);
        }
    }
}

fn scan(
    connection: &Connection,
    alerts: &[u64],
    at: Timestamp,
) -> rusqlite::Result<HashedMap<Found>> {
    let mut spans: HashedMap<Vec<Span>> = alerts.iter().map(|alert| (*alert, Vec::new())).collect();
    for span in blocks::firings(connection, |alert| alerts.contains(&alert), i64::MAX)? {
        spans.entry(span.alert).or_default().push(span);
    }
    let found = spans.into_iter().map(|(alert, spans)| {
        let (mut spans, next_firing) = select(&spans, at);
        spans.drain(..spans.len().saturating_sub(MAX_RESULTS));
        (alert, Found { spans, next_firing, ..Found::default() })
    });
    let mut all: HashedMap<Found> = found.collect();

    let earliest = all.values().map(Found::earlier_since).min().unwrap_or(i64::MAX);
    notified::visit(connection, earliest, |entry, listed| {
        for (alert, firing) in listed.iter() {
            let Some(found) = all.get_mut(&alert) else { continue };
            if found.includes(entry.at) {
                let is_upstream = entry.outcome.is_upstream();
                if is_upstream { &mut found.upstream } else { &mut found.own }
                    .push((entry, firing));
            }
            let is_earlier = found.selected().is_some_and(|it| entry.at < millis(it.accepted_at));
            if firing && is_earlier && alerts.first() == Some(&alert) {
                found.earlier.push((entry, firing));
            }
        }
    })?;

    collect(connection, forwarded::TABLE, &mut all, Found::add_forward)?;
    collect(connection, decisions::TABLE, &mut all, |found, item, _| found.add_decision(item))?;
    add_firings(connection, &mut all, earliest)?;
    Ok(all)
}

/// Reads each firing's facts, and its forwarding from `since` on.
fn add_firings(
    connection: &Connection,
    all: &mut HashedMap<Found>,
    since: i64,
) -> rusqlite::Result<()> {
    let period = timestamp(since)..=Timestamp::MAX;
    let forwards = Forwards::read(connection, period, |alert| all.contains_key(&alert))?;

    // Read the whole week even without an earlier firing in it. A clock that is set back dates a
    // firing's last facts before its start.
    let began = all.values().map(Found::since).min().unwrap_or(i64::MAX);
    let spans = Vec::from_iter(all.values().flat_map(|found| found.spans.concat()));
    let period = (began.saturating_sub(EARLIER_MILLIS), i64::MAX);
    let facts = LastFacts::read(connection, &spans, period)?;

    for found in all.values_mut() {
        let firings = found.spans.iter().rev();
        found.firings = firings.filter_map(|it| StoredFiring::of(it, &forwards, &facts)).collect();
    }
    Ok(())
}

/// Passes a table's items about each alert's selected firing to `add`, newest first.
fn collect(
    connection: &Connection,
    table: &str,
    all: &mut HashedMap<Found>,
    add: impl Fn(&mut Found, Item, bool),
) -> rusqlite::Result<()> {
    let since = all.values().map(Found::since).min().unwrap_or(i64::MAX);
    lists::visit(connection, table, since, |item, alerts| {
        for (alert, firing) in alerts.iter() {
            if let Some(found) = all.get_mut(&alert)
                && found.includes(item.at)
            {
                add(found, item, firing);
            }
        }
    })
}

fn load(
    connection: &Connection,
    labels: &LabelSet,
    found: Found,
) -> rusqlite::Result<AlertHistory> {
    let next_firing = found.next_firing;
    let Some(newest) = found.spans.iter().flatten().next_back() else {
        return Ok(AlertHistory { next_firing, ..AlertHistory::default() });
    };

    let (newest_own, older) = found.own.split_at(found.own.len().min(MAX_RESULTS));
    let firsts = first_of_each_result(connection, hash_labels(labels), older)?;
    let upstream = both_ends(&found.upstream).filter(|(_, firing)| *firing);
    let selected = newest_own.iter().chain(firsts.iter().rev()).chain(upstream);

    // If rows remain unread, the earlier firings are complete only after the newest of them.
    let unread = found.earlier.get(MAX_EARLIER_ROWS).map(|(entry, _)| entry.at + 1);
    let earlier = EarlierRows {
        rows: notifications(connection, labels, found.earlier.iter().take(MAX_EARLIER_ROWS))?,
        since: timestamp(unread.unwrap_or_else(|| found.earlier_since())),
    };

    Ok(AlertHistory {
        alert: Some(ContentReader::new(connection).get(newest.texts)?),
        next_firing,
        notifications: notifications(connection, labels, selected)?,
        skipped: older.len() - firsts.len(),
        decisions: found.decisions.iter().filter_map(|item| decisions::record(*item)).collect(),
        upstream: UpstreamHistory::read(connection, &found.upstream)?,
        earlier,
        firings: found.firings,
        forwards: forwards(connection, found.forwards)?,
        skipped_acceptances: found.skipped_acceptances,
    })
}

/// Loads the rows of these entries, newest first.
pub(super) fn notifications<'a>(
    connection: &Connection,
    labels: &LabelSet,
    entries: impl Iterator<Item = &'a (IndexEntry, bool)>,
) -> rusqlite::Result<Vec<NotificationRecord>> {
    let mut query = connection.prepare_cached(
        "SELECT notifications.*, comment, ends_at FROM notifications \
         LEFT JOIN silences ON silences.id = cause WHERE notifications.id = ?",
    )?;
    let mut records = Vec::new();
    for (entry, firing) in entries {
        records.extend(
            query
                .query_row([entry.id], |row| record(row, hash_labels(labels), *firing))
                .optional()?,
        );
    }
    records.sort_by_key(|record| std::cmp::Reverse(record.at));
    Ok(records)
}

/// Of `entries`, which are newest first, returns each integration's first with each result, oldest
/// first.
fn first_of_each_result(
    connection: &Connection,
    alert: u64,
    entries: &[(IndexEntry, bool)],
) -> rusqlite::Result<Vec<(IndexEntry, bool)>> {
    let mut query = connection
        .prepare("SELECT integration, unconfirmed, omitted FROM notifications WHERE id = ?")?;
    let mut checked_after_delivery: HashMap<u32, usize> = HashMap::new();
    let mut seen = HashSet::new();
    let mut firsts = Vec::new();

    for &(entry, firing) in entries.iter().rev() {
        if let Some(checked) = checked_after_delivery.get_mut(&entry.receiver) {
            *checked += 1;
            if *checked > ROWS_AFTER_DELIVERY {
                continue;
            }
        }

        let read = |row: &Row<'_>| -> rusqlite::Result<(String, bool, bool)> {
            Ok((row.get(0)?, row.get(1)?, details::is_omitted(row, alert)?))
        };
        let Some((integration, unconfirmed, omitted)) =
            query.query_row([entry.id], read).optional()?
        else {
            continue;
        };

        if entry.outcome.is_completed() && firing && !omitted {
            checked_after_delivery.entry(entry.receiver).or_default();
        }
        if seen.insert((entry.receiver, integration, entry.outcome, firing, unconfirmed, omitted)) {
            firsts.push((entry, firing));
        }
    }
    Ok(firsts)
}

fn record(row: &Row<'_>, alert: u64, firing: bool) -> rusqlite::Result<NotificationRecord> {
    let flushed_at = timestamp(row.get("at")?);
    let answered_at: Option<i64> = row.get("answered_at")?;
    let outcome: NotificationOutcome = row.get("outcome")?;
    let is_retried: bool = row.get("retried")?;

    Ok(NotificationRecord {
        flushed_at,
        at: answered_at.map_or(flushed_at, timestamp),
        outcome,
        receiver: row.get("receiver")?,
        integration: row.get("integration")?,
        firing,
        is_new: details::NewAlerts::of(row)?.contains(alert, firing),
        omitted: details::is_omitted(row, alert)?,
        why: row.get("why")?,
        reason: row.get("reason")?,
        attempts: row.get("attempts")?,
        last_error: row.get::<_, Option<String>>("last_error")?.unwrap_or_default(),
        warnings: details::warnings(row)?,
        unconfirmed: row.get("unconfirmed")?
            || row.get::<_, Option<i64>>("unconfirmed_at")?.is_some(),
        in_flight: answered_at.is_none() && (outcome == NotificationOutcome::Pending || is_retried),
        backup: row.get("fallback")?,
        escalation: details::escalation(row)?,
        cause: row.get("cause")?,
        comment: row.get::<_, Option<String>>("comment")?.unwrap_or_default(),
        until: row.get::<_, Option<i64>>("ends_at")?.map(timestamp),
        rule: Rule::from_row(row)?,
    })
}

fn forwards(
    connection: &Connection,
    found: Vec<(Item, bool)>,
) -> rusqlite::Result<Vec<ForwardRecord>> {
    let mut alertmanagers = connection.prepare("SELECT id, url FROM alertmanagers")?;
    let urls = alertmanagers.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?;
    let urls: HashMap<u32, String> = urls.collect::<rusqlite::Result<_>>()?;
    let rejections = forwarded::rejections(connection)?;
    let record = |(item, firing): (Item, bool)| {
        let (outcome, reason) = forwarded::outcome_and_reason(item, &rejections)?;
        Some(ForwardRecord {
            at: timestamp(item.at),
            url: urls.get(&item.target)?.clone(),
            firing,
            outcome,
            reason: reason.to_owned(),
            rule: rejections.get(&item.id).map(|(_, rule)| rule.clone()).unwrap_or_default(),
        })
    };
    Ok(found.into_iter().filter_map(record).collect())
}
