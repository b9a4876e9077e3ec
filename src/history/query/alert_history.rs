//! The history of one alert: its firings, its notifications, and its outcome at each Alertmanager.

use std::collections::{HashMap, HashSet};

use rusqlite::{Connection, OptionalExtension as _, Row};

use super::upstream::UpstreamHistory;
use crate::history::error::HistoryError;
use crate::history::format::lists::{self, Item};
use crate::history::format::notified::{self, IndexEntry};
use crate::history::format::schema::{millis, timestamp};
use crate::history::format::texts::{AlertContent, ContentReader};
use crate::history::format::{blocks, details, forwarded};
use crate::history::handle::History;
use crate::history::records::{ForwardRecord, NotificationOutcome, NotificationRecord};
use crate::history::rules::Rule;
use crate::history::types::Firing;
use crate::model::{LabelSet, Outcome, Timestamp, hash_labels};

/// How many of the newest firings, notifications and forwarding outcomes are read.
const MAX_RESULTS: usize = 200;
/// How many older notifications are checked after a receiver's first delivery, to find the first
/// deliveries of its other integrations.
const ROWS_AFTER_DELIVERY: usize = 256;
/// How far back to look for notifications that are still being retried.
const RETRY_LOOKBACK_MILLIS: i64 = 3_600_000;

/// What the history holds about one alert.
#[derive(Debug, Clone, Default)]
pub struct AlertHistory {
    /// The alert's content when it last started firing.
    pub alert: Option<AlertContent>,
    /// Newest first.
    pub firings: Vec<Firing>,
    /// The first firing after the requested time.
    pub next_firing: Option<Firing>,
    /// True if the latest firing was first recorded with a notification or its resolve, and not on
    /// arrival.
    pub lacks_start: bool,
    /// The newest notifications of the latest firing and, however old, each integration's first
    /// with each result. Newest first.
    pub notifications: Vec<NotificationRecord>,
    /// How many other notifications there are.
    pub skipped: usize,
    /// The forwarding outcomes of the latest firing, newest first.
    pub forwards: Vec<ForwardRecord>,
    /// What the Alertmanagers did with the latest firing.
    pub upstream: UpstreamHistory,
}

impl History {
    /// Returns the history of the alert with these labels, as of `at`. Blocks on I/O.
    pub fn alert_history(
        &self,
        labels: &LabelSet,
        at: Option<Timestamp>,
    ) -> Result<AlertHistory, HistoryError> {
        let connection = self.open()?;
        let snapshot = connection.unchecked_transaction()?;
        Ok(alert_history(&snapshot, labels, at.map_or(i64::MAX, millis))?)
    }

    /// Returns the receivers whose notifications were being retried at `at`. Blocks on I/O.
    pub fn retrying(&self, at: Timestamp) -> Result<Vec<String>, HistoryError> {
        let connection = self.open()?;
        let at = millis(at);
        let mut ids = Vec::new();
        notified::visit(&connection, at.saturating_sub(RETRY_LOOKBACK_MILLIS), |entry, _| {
            if entry.has_failed && entry.at <= at && ids.len() < MAX_RESULTS {
                ids.push(entry.id);
            }
        })?;
        let mut query = connection.prepare(
            "SELECT receiver FROM notifications WHERE id = ?1 AND ifnull(failed_at, at) <= ?2 \
             AND attempts > 1 AND ifnull(answered_at > ?2, retried)",
        )?;
        let found =
            ids.into_iter().map(|id| query.query_row((id, at), |row| row.get(0)).optional());
        let mut names: Vec<String> =
            found.filter_map(Result::transpose).collect::<rusqlite::Result<_>>()?;
        names.sort_unstable();
        names.dedup();
        Ok(names)
    }
}

fn alert_history(
    connection: &Connection,
    labels: &LabelSet,
    until: i64,
) -> rusqlite::Result<AlertHistory> {
    let alert = hash_labels(labels);
    let firings = blocks::firings(connection, Some(alert), until)?;
    let all = if until == i64::MAX {
        Vec::new()
    } else {
        blocks::firings(connection, Some(alert), i64::MAX)?
    };
    let next_firing =
        all.iter().map(|span| span.times).find(|next| millis(next.accepted_at) > until);
    let Some(newest) = firings.last() else {
        return Ok(AlertHistory { next_firing, ..AlertHistory::default() });
    };
    // The resolved notification may come long after the alert ended, so only the start is bounded
    // by the firing.
    let since = millis(newest.times.began());
    let (mut own, mut upstream) = (Vec::new(), Vec::new());
    notified::visit(connection, since, |entry, alerts| {
        let this = alerts.iter().find(|(other, _)| *other == alert);
        let found = if entry.outcome.is_upstream() { &mut upstream } else { &mut own };
        found.extend(this.filter(|_| entry.at <= until).map(|(_, firing)| (entry, firing)));
    })?;
    let (notifications, skipped) = notifications(connection, labels, &own, until)?;
    Ok(AlertHistory {
        alert: Some(ContentReader::new(connection).get(newest.texts)?),
        firings: firings.iter().rev().take(MAX_RESULTS).map(|span| span.times).collect(),
        next_firing,
        lacks_start: newest.lacks_start,
        notifications,
        skipped,
        forwards: forwards(connection, alert, since, until)?,
        upstream: UpstreamHistory::read(connection, &upstream)?,
    })
}

/// Returns [`AlertHistory::notifications`] and [`AlertHistory::skipped`].
fn notifications(
    connection: &Connection,
    labels: &LabelSet,
    found: &[(IndexEntry, bool)],
    until: i64,
) -> rusqlite::Result<(Vec<NotificationRecord>, usize)> {
    let (newest, older) = found.split_at(found.len().min(MAX_RESULTS));
    let firsts = first_of_each_result(connection, hash_labels(labels), older)?;
    let mut query = connection.prepare(
        "SELECT notifications.*, comment, ends_at FROM notifications \
         LEFT JOIN silences ON silences.id = cause WHERE notifications.id = ?",
    )?;
    let mut records = Vec::new();
    for (entry, firing) in newest.iter().chain(firsts.iter().rev()) {
        let read = |row: &Row<'_>| as_of(record(row, labels, *firing)?, row, until);
        records.extend(query.query_row([entry.id], read).optional()?.flatten());
    }
    records.sort_by_key(|record| std::cmp::Reverse(record.at));
    Ok((records, older.len() - firsts.len()))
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

fn record(row: &Row<'_>, labels: &LabelSet, firing: bool) -> rusqlite::Result<NotificationRecord> {
    let alert = hash_labels(labels);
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
        group_labels: details::group_labels(row, Some(labels))?,
        omitted: details::is_omitted(row, alert)?,
        reason: row.get("reason")?,
        attempts: row.get("attempts")?,
        may_have_more_attempts: false,
        last_error: row.get::<_, Option<String>>("last_error")?.unwrap_or_default(),
        warnings: details::warnings(row)?,
        unconfirmed: row.get("unconfirmed")?
            || row.get::<_, Option<i64>>("unconfirmed_at")?.is_some(),
        in_flight: answered_at.is_none() && (outcome == NotificationOutcome::Pending || is_retried),
        fallback: row.get("fallback")?,
        escalation: details::escalation(row)?,
        cause: row.get("cause")?,
        comment: row.get::<_, Option<String>>("comment")?.unwrap_or_default(),
        until: row.get::<_, Option<i64>>("ends_at")?.map(timestamp),
        rule: Rule::from_row(row)?,
    })
}

/// Returns the record as it stood at `until`, or `None` if its first request had not started.
fn as_of(
    record: NotificationRecord,
    row: &Row<'_>,
    until: i64,
) -> rusqlite::Result<Option<NotificationRecord>> {
    if millis(record.at) <= until {
        return Ok(Some(record));
    }
    let time = |column| row.get::<_, Option<i64>>(column);
    let had_last_started = time("duration")?.is_none_or(|took| millis(record.at) - took <= until);
    if record.attempts <= 1 && !had_last_started {
        return Ok(None);
    }
    // Schema 9 has neither time, so assume the earliest.
    let earliest = |happened: bool| happened.then(|| millis(record.flushed_at));
    let failed_at = time("failed_at")?.or_else(|| earliest(record.attempts > 1));
    let unconfirmed_at = time("unconfirmed_at")?.or_else(|| earliest(record.unconfirmed));
    let then = NotificationRecord {
        omitted: false,
        attempts: 1,
        may_have_more_attempts: record.attempts > 1,
        warnings: Vec::new(),
        ..record
    };
    let Some(failed_at) = failed_at.filter(|at| *at <= until) else {
        return Ok(Some(NotificationRecord {
            at: then.flushed_at,
            outcome: NotificationOutcome::Pending,
            reason: "no response yet".to_owned(),
            last_error: String::new(),
            unconfirmed: false,
            in_flight: true,
            ..then
        }));
    };
    let reason = match then.outcome {
        NotificationOutcome::Failed => then.reason.clone(),
        _ if then.last_error.is_empty() => "the error was not kept".to_owned(),
        _ => then.last_error.clone(),
    };
    Ok(Some(NotificationRecord {
        at: timestamp(failed_at),
        outcome: NotificationOutcome::Failed,
        reason,
        unconfirmed: unconfirmed_at.is_some_and(|at| at <= until),
        in_flight: then.outcome.is_delivered() && had_last_started,
        ..then
    }))
}

/// Returns the newest forwarding outcomes of an alert between two times, newest first.
fn forwards(
    connection: &Connection,
    alert: u64,
    since: i64,
    until: i64,
) -> rusqlite::Result<Vec<ForwardRecord>> {
    let mut found = Vec::new();
    lists::visit(connection, forwarded::TABLE, since, |item, alerts| {
        let this = alerts.iter().find(|(other, _)| *other == alert);
        if let Some((_, firing)) = this.filter(|_| item.at <= until && found.len() < MAX_RESULTS) {
            found.push((item, firing));
        }
    })?;
    let mut alertmanagers = connection.prepare("SELECT id, url FROM alertmanagers")?;
    let urls = alertmanagers.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?;
    let urls: HashMap<u32, String> = urls.collect::<rusqlite::Result<_>>()?;
    let rejections = forwarded::rejections(connection)?;
    let record = |(item, firing): (Item, bool)| {
        let (_, reason) = forwarded::outcome_and_reason(item, &rejections)?;
        Some(ForwardRecord {
            at: timestamp(item.at),
            url: urls.get(&item.target)?.clone(),
            firing,
            outcome: Outcome::from_index(item.outcome)?,
            reason: reason.to_owned(),
            rule: rejections.get(&item.id).map(|(_, rule)| rule.clone()).unwrap_or_default(),
        })
    };
    Ok(found.into_iter().filter_map(record).collect())
}
