//! The history of one alert: its firings, its notifications, and its outcome at each Alertmanager.

use std::collections::HashMap;

use rusqlite::{Connection, OptionalExtension as _};

use crate::history::error::HistoryError;
use crate::history::format::lists::{self, Item};
use crate::history::format::schema::{millis, timestamp};
use crate::history::format::texts::{AlertContent, ContentReader};
use crate::history::format::{blocks, forwarded, notified};
use crate::history::handle::History;
use crate::history::rules::Rule;
use crate::history::types::{AlertEvent, Firing};
use crate::model::{LabelSet, Timestamp, hash_labels};

/// Limits firings, notifications and forwarding outcomes separately.
const MAX_RESULTS: usize = 200;
/// How far back to look for notifications that are still being retried.
const RETRY_LOOKBACK_MILLIS: i64 = 3_600_000;

/// What the history holds about one alert.
#[derive(Debug, Clone, Default)]
pub struct AlertHistory {
    /// The alert's content when it last started firing.
    pub alert: Option<AlertContent>,
    /// Newest first.
    pub firings: Vec<Firing>,
    /// The events of the latest firing, newest first.
    pub events: Vec<AlertEvent>,
}

impl AlertEvent {
    /// Returns the event as it stood at `until`. If the last response came later, a notification
    /// with several attempts was failing. One with a single attempt was in flight, or had not been
    /// sent yet if `duration` is too short to reach back to `until`.
    fn as_of(self, until: i64, duration: Option<i64>) -> Option<Self> {
        let was_sent =
            duration.is_none_or(|duration| millis(self.at).saturating_sub(duration) <= until);
        let (outcome, reason) = match (self.attempts, &*self.outcome) {
            _ if millis(self.at) <= until => return Some(self),
            (..=1, _) if !was_sent => return None,
            (..=1, _) => ("pending", String::new()),
            (_, "failed") => ("failed", self.reason),
            (attempts, _) => ("failed", format!("it took {attempts} attempts in the end")),
        };
        Some(Self { at: self.flushed_at, outcome: outcome.to_owned(), reason, attempts: 1, ..self })
    }
}

impl History {
    /// Returns the history of the alert with these labels, as of `at`. Blocks on I/O.
    pub fn alert_history(
        &self,
        labels: &LabelSet,
        at: Option<Timestamp>,
    ) -> Result<AlertHistory, HistoryError> {
        let connection = self.open()?;
        Ok(alert_history(&connection, hash_labels(labels), at.map_or(i64::MAX, millis))?)
    }

    /// Returns the receivers whose notifications were failing and being retried at `at`. Blocks on
    /// I/O.
    pub fn failing(&self, at: Timestamp) -> Result<Vec<String>, HistoryError> {
        let connection = self.open()?;
        let at = millis(at);
        let mut ids = Vec::new();
        notified::visit(&connection, at.saturating_sub(RETRY_LOOKBACK_MILLIS), |item, _| {
            if item.at <= at && ids.len() < MAX_RESULTS {
                ids.push(item.id);
            }
        })?;
        let mut query = connection.prepare(
            "SELECT receiver FROM notifications WHERE id = ?1 AND attempts > 1 AND (answered_at > ?2 OR retried)",
        )?;
        let found =
            ids.into_iter().map(|id| query.query_row((id, at), |row| row.get(0)).optional());
        Ok(found.filter_map(Result::transpose).collect::<rusqlite::Result<_>>()?)
    }
}

fn alert_history(
    connection: &Connection,
    alert: u64,
    until: i64,
) -> rusqlite::Result<AlertHistory> {
    let firings = blocks::firings(connection, Some(alert), until)?;
    let Some(newest) = firings.last() else { return Ok(AlertHistory::default()) };
    let content = ContentReader::new(connection).get(newest.texts)?;
    // The resolved notification may come long after the alert ended, so only the start is bounded
    // by the firing.
    let since = millis(newest.times.starts_at.min(newest.times.accepted_at));
    let mut events = notifications(connection, alert, since, until)?;
    events.extend(forwarding_events(connection, alert, (since, until), MAX_RESULTS)?);
    events.sort_by_key(|event| std::cmp::Reverse(event.at));
    let firings = firings.into_iter().rev().take(MAX_RESULTS).map(|span| span.times).collect();
    Ok(AlertHistory { alert: Some(content), firings, events })
}

fn notifications(
    connection: &Connection,
    alert: u64,
    since: i64,
    until: i64,
) -> rusqlite::Result<Vec<AlertEvent>> {
    let mut found = Vec::new();
    notified::visit(connection, since, |item, alerts| {
        let this = alerts.iter().find(|(other, _)| *other == alert);
        if let Some((_, firing)) = this.filter(|_| item.at <= until && found.len() < MAX_RESULTS) {
            found.push((item.id, firing));
        }
    })?;
    let mut query = connection.prepare(
        "SELECT ifnull(answered_at, at), outcome, receiver, reason, attempts, cause, rule, file, line, \
         at, ifnull(comment, ''), ends_at, integration, fallback, unconfirmed, duration \
         FROM notifications LEFT JOIN silences ON silences.id = cause WHERE notifications.id = ?",
    )?;
    let events = found.into_iter().map(|(id, firing)| {
        let event = query.query_row([id], |row| {
            let event = AlertEvent {
                at: timestamp(row.get(0)?),
                outcome: row.get(1)?,
                to: row.get(2)?,
                integration: row.get(12)?,
                is_forwarded: false,
                firing,
                reason: row.get(3)?,
                attempts: row.get(4)?,
                fallback: row.get(13)?,
                unconfirmed: row.get(14)?,
                cause: row.get(5)?,
                flushed_at: timestamp(row.get(9)?),
                comment: row.get(10)?,
                until: row.get::<_, Option<i64>>(11)?.map(timestamp),
                rule: Rule {
                    text: row.get(6)?,
                    file: row.get(7)?,
                    line: row.get::<_, Option<u32>>(8)?.unwrap_or_default(),
                },
            };
            Ok(event.as_of(until, row.get(15)?))
        });
        event.optional().map(Option::flatten)
    });
    events.filter_map(Result::transpose).collect()
}

/// Returns up to `limit` forwarding outcomes of an alert between two times, newest first.
fn forwarding_events(
    connection: &Connection,
    alert: u64,
    (since, until): (i64, i64),
    limit: usize,
) -> rusqlite::Result<Vec<AlertEvent>> {
    let mut found = Vec::new();
    lists::visit(connection, forwarded::TABLE, since, |item, alerts| {
        let this = alerts.iter().find(|(other, _)| *other == alert);
        if let Some((_, firing)) = this.filter(|_| item.at <= until && found.len() < limit) {
            found.push((item, firing));
        }
    })?;
    let mut alertmanagers = connection.prepare("SELECT id, url FROM alertmanagers")?;
    let urls = alertmanagers.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?;
    let urls: HashMap<u32, String> = urls.collect::<rusqlite::Result<_>>()?;
    let rejections = forwarded::rejections(connection)?;
    let event = |(item, firing): (Item, bool)| {
        let (outcome, reason) = forwarded::outcome_and_reason(item, &rejections)?;
        Some(AlertEvent {
            at: timestamp(item.at),
            outcome: outcome.to_owned(),
            to: urls.get(&item.target)?.clone(),
            is_forwarded: true,
            firing,
            reason: reason.to_owned(),
            rule: rejections.get(&item.id).map(|(_, rule)| rule.clone()).unwrap_or_default(),
            ..AlertEvent::default()
        })
    };
    Ok(found.into_iter().filter_map(event).collect())
}
