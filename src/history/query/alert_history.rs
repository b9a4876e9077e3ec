//! The history of one alert: its firings, its notifications, and its outcome at each Alertmanager.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use rusqlite::{Connection, OptionalExtension as _, Row};

use super::earlier::EarlierPages;
use super::forwards::Forwards;
use super::upstream::UpstreamHistory;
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
use crate::model::{
    ChangeOutcome, FiringFacts, Forwarding, HashedMap, LabelSet, Timestamp, hash_labels,
};

/// How many of the newest firings, notifications and forwarding outcomes are read.
const MAX_RESULTS: usize = 200;
/// How many older notifications are checked after a receiver's first delivery, to find the first
/// deliveries of its other integrations.
const ROWS_AFTER_DELIVERY: usize = 256;
/// How far back the pages of earlier firings are read.
const EARLIER_MILLIS: i64 = 7 * 24 * 3_600_000;

/// What the history holds about one alert.
#[derive(Debug, Clone, Default)]
pub struct AlertHistory {
    /// The alert's content when it last started firing.
    pub alert: Option<AlertContent>,
    /// Newest first.
    pub firings: Vec<RecordedFiring>,
    /// The first firing after the requested time.
    pub next_firing: Option<RecordedFiring>,
    /// True if the latest firing was first recorded with a notification or its resolve, and not on
    /// arrival.
    pub lacks_start: bool,
    /// The newest notifications of the latest firing and, however old, each integration's first
    /// with each result. Newest first.
    pub notifications: Vec<NotificationRecord>,
    /// How many other notifications there are.
    pub skipped: usize,
    /// The newest forwarding outcomes of the latest firing and, however old, its first acceptance.
    /// Newest first.
    pub forwards: Vec<ForwardRecord>,
    /// How many other acceptances of the firing alert there are.
    pub skipped_acceptances: usize,
    /// The engine's newest decisions about the latest firing, newest first.
    pub decisions: Vec<DecisionRecord>,
    pub earlier: EarlierPages,
    /// What the Alertmanagers did with the latest firing.
    pub upstream: UpstreamHistory,
    /// Those that were recorded for the latest firing and the week before it, by `startsAt`.
    pub facts: BTreeMap<Timestamp, Arc<FiringFacts>>,
    /// Likewise.
    pub forwarding: BTreeMap<Timestamp, Forwarding>,
}

impl History {
    /// Returns the history of the alert with these labels, as of `at`. Blocks on I/O.
    pub fn alert_history(
        &self,
        labels: &LabelSet,
        at: Option<Timestamp>,
    ) -> Result<AlertHistory, HistoryError> {
        Ok(self.alert_histories(&[labels], at)?.pop().unwrap_or_default())
    }

    /// Returns the history of each of these alerts, reading every table once. Blocks on I/O.
    pub fn alert_histories(
        &self,
        alerts: &[&LabelSet],
        at: Option<Timestamp>,
    ) -> Result<Vec<AlertHistory>, HistoryError> {
        let connection = self.open()?;
        let snapshot = connection.unchecked_transaction()?;
        let until = at.map_or(i64::MAX, millis);
        let hashes: Vec<u64> = alerts.iter().map(|labels| hash_labels(labels)).collect();
        let mut found = scan(&snapshot, &hashes, until)?;
        let load = |(labels, alert): (&&LabelSet, &u64)| {
            load(&snapshot, labels, found.remove(alert).unwrap_or_default(), until)
        };
        Ok(alerts.iter().zip(&hashes).map(load).collect::<rusqlite::Result<_>>()?)
    }
}

/// What the packed tables hold about one alert. Each item has whether the alert was firing.
#[derive(Default)]
struct Found {
    /// Oldest first. The other lists are newest first.
    firings: Vec<Span>,
    next_firing: Option<RecordedFiring>,
    own: Vec<(IndexEntry, bool)>,
    upstream: Vec<(IndexEntry, bool)>,
    /// The notifications from before the latest firing.
    earlier: Vec<(IndexEntry, bool)>,
    forwards: Vec<(Item, bool)>,
    skipped_acceptances: usize,
    decisions: Vec<Item>,
    facts: BTreeMap<Timestamp, Arc<FiringFacts>>,
    forwarding: BTreeMap<Timestamp, Forwarding>,
}

impl Found {
    /// A firing that had ended by `until` has its final answer. Until the next one, it can be delivered.
    fn delivered_until(&self, until: i64) -> i64 {
        match self.firings.last() {
            Some(newest) if newest.times.resolved_at.is_some() => newest.next_arrival - 1,
            _ => until,
        }
    }

    /// The resolved notification may come long after the alert ended, so only the start is bounded
    /// by the firing.
    fn since(&self) -> i64 {
        self.firings.last().map_or(i64::MAX, |newest| millis(newest.times.began()))
    }

    fn earlier_since(&self) -> i64 {
        let limit = self.since().saturating_sub(EARLIER_MILLIS);
        let mut starts = self.firings.iter().map(|span| millis(span.times.began()));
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

fn scan(connection: &Connection, alerts: &[u64], until: i64) -> rusqlite::Result<HashedMap<Found>> {
    let mut all: HashedMap<Found> = alerts.iter().map(|alert| (*alert, Found::default())).collect();
    for span in blocks::firings(connection, |alert| all.contains_key(&alert), until)? {
        all.entry(span.alert).or_default().firings.push(span);
    }

    if until < i64::MAX {
        for span in blocks::firings(connection, |alert| all.contains_key(&alert), i64::MAX)? {
            if millis(span.times.accepted_at) > until {
                let found = all.entry(span.alert).or_default();
                let next = found.next_firing.get_or_insert(span.times);
                if let Some(newest) = found.firings.last_mut() {
                    newest.next_arrival = millis(next.accepted_at);
                }
            }
        }
    }

    let earliest = all.values().map(Found::earlier_since).min().unwrap_or(i64::MAX);
    notified::visit(connection, earliest, |entry, alerts| {
        for (alert, firing) in alerts.iter() {
            let Some(found) = all.get_mut(&alert) else { continue };
            if entry.at > if firing { found.delivered_until(until) } else { until } {
                continue;
            }
            let list = match entry.outcome.is_upstream() {
                _ if entry.at < found.since() => &mut found.earlier,
                true => &mut found.upstream,
                false => &mut found.own,
            };
            list.push((entry, firing));
        }
    })?;

    collect(connection, forwarded::TABLE, &mut all, |found, item, firing| {
        if item.at <= found.delivered_until(until) {
            found.add_forward(item, firing);
        }
    })?;
    collect(connection, decisions::TABLE, &mut all, |found, item, _| {
        if item.at <= until {
            found.add_decision(item);
        }
    })?;
    add_facts(connection, &mut all, until)?;
    add_forwarding(connection, &mut all, earliest, until)?;
    Ok(all)
}

fn add_forwarding(
    connection: &Connection,
    all: &mut HashedMap<Found>,
    since: i64,
    until: i64,
) -> rusqlite::Result<()> {
    let period = timestamp(since)..=Timestamp::MAX;
    let forwards = Forwards::read(connection, period, |alert| all.contains_key(&alert))?;
    for found in all.values_mut() {
        for span in &found.firings {
            let until = if span.times.resolved_at.is_some() { i64::MAX } else { until };
            // A firing that resumes another has the same `startsAt`.
            if let Some(new) = forwards.of(span, until) {
                let known = found.forwarding.entry(span.times.starts_at).or_insert(new);
                *known = new.min(*known);
            }
        }
    }
    Ok(())
}

fn add_facts(
    connection: &Connection,
    all: &mut HashedMap<Found>,
    until: i64,
) -> rusqlite::Result<()> {
    // Read the whole week even without an earlier firing in it. A clock that is set back dates a
    // firing's last facts before its start.
    let began = all.values().map(Found::since).min().unwrap_or(i64::MAX);
    let since = began.saturating_sub(EARLIER_MILLIS);

    let spans = all.values().flat_map(|found| found.firings.iter().rev().take(MAX_RESULTS));
    let has_unended = spans.clone().any(|span| span.times.resolved_at.is_none());
    let firings = spans.map(|span| (span.alert, span.times.pushed_start()));
    let last = LastFacts::read(connection, firings.clone(), since..=i64::MAX)?;
    let then = (has_unended && until < i64::MAX)
        .then(|| LastFacts::read(connection, firings, since..=until))
        .transpose()?;
    for found in all.values_mut() {
        for Span { alert, times, .. } in &found.firings {
            // A firing that had ended by then has its final outcome.
            let known = then.as_ref().filter(|_| times.resolved_at.is_none()).unwrap_or(&last);
            if let Some(facts) = known.of(*alert, times.pushed_start()) {
                found.facts.insert(times.starts_at, Arc::clone(facts));
            }
        }
    }
    Ok(())
}

/// Passes a table's items about each alert's latest firing to `add`, newest first.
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
                && found.since() <= item.at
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
    until: i64,
) -> rusqlite::Result<AlertHistory> {
    let Found { firings, next_firing, .. } = &found;
    let Some(newest) = firings.last() else {
        return Ok(AlertHistory { next_firing: *next_firing, ..AlertHistory::default() });
    };

    let content = ContentReader::new(connection).get(newest.texts)?;
    let (notifications, skipped) = notifications(connection, labels, &found, until)?;
    Ok(AlertHistory {
        alert: Some(content),
        firings: firings.iter().rev().take(MAX_RESULTS).map(|span| span.times).collect(),
        next_firing: *next_firing,
        lacks_start: newest.lacks_start,
        notifications,
        skipped,
        decisions: found.decisions.iter().filter_map(|item| decisions::record(*item)).collect(),
        earlier: EarlierPages::read(
            connection,
            hash_labels(labels),
            &found.earlier,
            found.earlier_since(),
        )?,
        upstream: UpstreamHistory::read(connection, &found.upstream)?,
        facts: found.facts,
        forwarding: found.forwarding,
        forwards: forwards(connection, found.forwards)?,
        skipped_acceptances: found.skipped_acceptances,
    })
}

/// Returns [`AlertHistory::notifications`] and [`AlertHistory::skipped`].
fn notifications(
    connection: &Connection,
    labels: &LabelSet,
    found: &Found,
    until: i64,
) -> rusqlite::Result<(Vec<NotificationRecord>, usize)> {
    let (newest, older) = found.own.split_at(found.own.len().min(MAX_RESULTS));
    let firsts = first_of_each_result(connection, hash_labels(labels), older)?;
    let mut query = connection.prepare(
        "SELECT notifications.*, comment, ends_at FROM notifications \
         LEFT JOIN silences ON silences.id = cause WHERE notifications.id = ?",
    )?;
    let mut records = Vec::new();
    for (entry, firing) in newest.iter().chain(firsts.iter().rev()) {
        let until = if *firing { found.delivered_until(until) } else { until };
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
        why: row.get("why")?,
        reason: row.get("reason")?,
        attempts: row.get("attempts")?,
        may_have_more_attempts: false,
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

/// Returns the record as it stood at `until`, or `None` if its first request had not started.
///
/// Each attempt overwrites the row, which keeps only the times of the first failure and of the first
/// unconfirmed request. Before its last response, a notification was therefore in one of two states:
/// its first request was in flight, or a request had failed.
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

    let record = without_last_response(record);
    Ok(Some(match failed_at.filter(|at| *at <= until) {
        None => awaiting_first_response(record),
        Some(failed_at) => NotificationRecord {
            at: timestamp(failed_at),
            outcome: NotificationOutcome::Failed,
            reason: failure_reason(&record),
            unconfirmed: unconfirmed_at.is_some_and(|at| at <= until),
            // Only a request that was to succeed matters, because it may already have arrived.
            in_flight: record.outcome.is_delivered() && had_last_started,
            ..record
        },
    }))
}

/// The row does not say when each attempt began, so only the first is certain.
fn without_last_response(record: NotificationRecord) -> NotificationRecord {
    NotificationRecord {
        omitted: false,
        attempts: 1,
        may_have_more_attempts: record.attempts > 1,
        warnings: Vec::new(),
        ..record
    }
}

fn awaiting_first_response(record: NotificationRecord) -> NotificationRecord {
    NotificationRecord {
        at: record.flushed_at,
        outcome: NotificationOutcome::Pending,
        reason: "no response yet".to_owned(),
        last_error: String::new(),
        unconfirmed: false,
        in_flight: true,
        ..record
    }
}

/// After a successful retry, `reason` has that response instead of the error.
fn failure_reason(record: &NotificationRecord) -> String {
    if record.outcome == NotificationOutcome::Failed {
        record.reason.clone()
    } else if record.last_error.is_empty() {
        "the error was not kept".to_owned()
    } else {
        record.last_error.clone()
    }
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
