//! Exports the history to plain SQL tables that users can query. The live file packs its rows for
//! fast writes, so SQL cannot read them.

use std::fs::OpenOptions;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use rusqlite::{Connection, OpenFlags, OptionalExtension as _, Transaction, params};

use crate::history::error::HistoryError;

use crate::history::format::schema::{millis, nanos};
use crate::history::format::texts::ContentReader;
use crate::history::format::{blocks, details, file, forwarded, lists, notified};
use crate::model::{Fingerprint, LabelSet, summary};

const TABLES: &str = "
CREATE TABLE alerts (
  id INTEGER PRIMARY KEY,
  fingerprint TEXT NOT NULL,
  name TEXT NOT NULL,
  labels TEXT NOT NULL,
  summary TEXT NOT NULL);
CREATE TABLE firings (
  alert INTEGER NOT NULL,
  name TEXT NOT NULL,
  starts_at INTEGER NOT NULL,
  accepted_at INTEGER NOT NULL,
  resolved_at INTEGER,
  timed_out INTEGER NOT NULL,
  annotations TEXT NOT NULL,
  generator_url TEXT NOT NULL,
  heard_at INTEGER NOT NULL,
  heard_resolved_at INTEGER,
  pushed_by TEXT NOT NULL,
  pushed_labels TEXT);
CREATE TABLE forwarded (
  alert INTEGER NOT NULL,
  at INTEGER NOT NULL,
  alertmanager INTEGER NOT NULL,
  change TEXT NOT NULL,
  outcome TEXT NOT NULL,
  reason TEXT NOT NULL);
CREATE TABLE alertmanagers AS SELECT * FROM history.alertmanagers;
CREATE TABLE silences AS SELECT * FROM history.silences;
CREATE TABLE outages AS SELECT * FROM history.outages;
CREATE TABLE gaps AS SELECT * FROM history.gaps;
CREATE TABLE configurations AS SELECT * FROM history.configurations;
CREATE TABLE silence_versions AS SELECT * FROM history.silence_versions;
CREATE TABLE acknowledged AS SELECT silence, at, alert, since FROM history.acknowledged;
CREATE TABLE dropped AS SELECT * FROM history.dropped;
CREATE TABLE recorded AS SELECT * FROM history.recorded;
CREATE TABLE notifications AS SELECT * FROM history.notifications;
CREATE TABLE notified_alerts (
  alert INTEGER NOT NULL,
  notification INTEGER NOT NULL,
  firing INTEGER NOT NULL,
  at INTEGER NOT NULL,
  outcome TEXT NOT NULL,
  is_new INTEGER);
";

/// Indexes for the documented example queries and similar ones.
const INDEXES: &str = "
CREATE INDEX firings_by_alert ON firings (alert, starts_at);
CREATE INDEX firings_by_name ON firings (name, starts_at, resolved_at);
CREATE INDEX notifications_by_id ON notifications (id);
CREATE INDEX notifications_by_time ON notifications (outcome, at);
CREATE INDEX notifications_by_name ON notifications (outcome, name);
CREATE INDEX notifications_by_hour ON notifications (outcome, receiver, at / 3600000);
CREATE INDEX notifications_by_duration ON notifications (receiver, integration, duration);
CREATE INDEX notified_alerts_by_alert ON notified_alerts (alert, outcome, at);
CREATE INDEX notified_alerts_by_notification ON notified_alerts (notification);
CREATE INDEX forwarded_by_alert ON forwarded (alert);
CREATE INDEX forwarded_by_outcome ON forwarded (outcome);
PRAGMA analysis_limit = 1000;
ANALYZE main;
";

/// Exports `history` to `copy`, which must not exist. Removes the copy on failure.
pub(super) fn export(history: &Path, copy: &Path) -> Result<(), HistoryError> {
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(copy)?;
    let written = write(history, copy);
    if written.is_err() {
        drop(std::fs::remove_file(copy));
    }
    written
}

fn write(history: &Path, copy: &Path) -> Result<(), HistoryError> {
    let mut connection = Connection::open_with_flags(
        copy,
        OpenFlags::SQLITE_OPEN_READ_WRITE
            | OpenFlags::SQLITE_OPEN_NO_MUTEX
            | OpenFlags::SQLITE_OPEN_URI,
    )?;
    // Durability does not matter: after a crash, the user exports again.
    connection.pragma_update(None, "journal_mode", "OFF")?;
    connection.pragma_update(None, "synchronous", "OFF")?;
    file::use_memory_temp_store(&connection)?;
    connection.execute("ATTACH ? AS history", [read_only(history)?])?;
    let transaction = connection.transaction()?;
    transaction.execute_batch(TABLES)?;
    copy_firings(&transaction)?;
    transaction.execute_batch(details::EXPAND_GROUP_LABELS)?;
    copy_notified_alerts(&transaction)?;
    copy_forwarded(&transaction)?;
    transaction.execute_batch(INDEXES)?;
    transaction.commit()?;
    Ok(())
}

/// Returns the SQLite URI that opens `path` read-only.
fn read_only(path: &Path) -> Result<String, HistoryError> {
    let path = path.canonicalize()?;
    let mut url = url::Url::parse("file:///").map_err(std::io::Error::other)?;
    url.set_path(&path.to_string_lossy());
    url.set_query(Some("mode=ro"));
    Ok(url.into())
}

fn copy_firings(transaction: &Transaction<'_>) -> rusqlite::Result<()> {
    let mut put_alert = transaction.prepare(
        "INSERT INTO alerts (id, fingerprint, name, labels, summary) VALUES (?, ?, ?, ?, ?) \
         ON CONFLICT DO UPDATE SET summary = excluded.summary",
    )?;
    let mut put_firing =
        transaction.prepare("INSERT INTO firings VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)")?;

    let mut texts = ContentReader::new(transaction);
    for span in blocks::firings(transaction, |_| true, i64::MAX)? {
        let content = texts.get(span.texts)?;
        let times = span.times;
        let alert = span.alert.cast_signed();
        let name = content.labels.get("alertname").unwrap_or_default();

        put_alert.execute(params![
            alert,
            Fingerprint::of(&content.labels).to_string(),
            name,
            json(&content.labels),
            summary(&content.annotations)
        ])?;

        // The alert has its row anyway, because `forwarded` refers to it.
        if !span.has_fired() {
            continue;
        }
        put_firing.execute(params![
            alert,
            name,
            millis(times.starts_at),
            millis(times.accepted_at),
            times.resolved_at.map(millis),
            times.timed_out,
            json(&content.annotations),
            content.generator_url,
            nanos(times.received_at[0]),
            times
                .resolved_at
                .filter(|_| !times.received_at[1].is_zero())
                .map(|_| nanos(times.received_at[1])),
            content.origin.sender,
            content.origin.labels.as_ref().map(json),
        ])?;
    }
    Ok(())
}

/// Writes one row per alert and notification.
fn copy_notified_alerts(transaction: &Transaction<'_>) -> rusqlite::Result<()> {
    let mut put = transaction.prepare("INSERT INTO notified_alerts VALUES (?, ?, ?, ?, ?, ?)")?;
    let mut get = transaction
        .prepare("SELECT new_count, new_alerts FROM history.notifications WHERE id = ?")?;
    let mut copy = |item: notified::IndexEntry,
                    alerts: lists::Alerts<'_>|
     -> rusqlite::Result<()> {
        let new = get.query_row([item.id], details::NewAlerts::of).optional()?;
        for (alert, firing) in alerts.iter() {
            let is_new = new.as_ref().and_then(|new| new.contains(alert, firing));
            let outcome = item.outcome.as_str();
            put.execute(params![alert.cast_signed(), item.id, firing, item.at, outcome, is_new])?;
        }
        Ok(())
    };
    let mut written = Ok(());
    notified::visit(transaction, i64::MIN, |item, alerts| {
        if written.is_ok() {
            written = copy(item, alerts);
        }
    })?;
    written
}

/// Writes one row per alert and forwarding outcome.
fn copy_forwarded(transaction: &Transaction<'_>) -> rusqlite::Result<()> {
    let rejections = forwarded::rejections(transaction)?;
    let mut put = transaction.prepare("INSERT INTO forwarded VALUES (?, ?, ?, ?, ?, ?)")?;

    let mut written = Ok(0);
    lists::visit(
        transaction,
        &format!("history.{}", forwarded::TABLE),
        i64::MIN,
        |item, alerts| {
            let Some((outcome, reason)) = forwarded::outcome_and_reason(item, &rejections) else {
                return;
            };
            for (alert, firing) in alerts.iter() {
                if written.is_ok() {
                    let change = if firing { "firing" } else { "resolved" };
                    written = put.execute(params![
                        alert.cast_signed(),
                        item.at,
                        item.target,
                        change,
                        outcome.name(),
                        reason
                    ]);
                }
            }
        },
    )?;
    written.map(drop)
}

/// Serializes labels as JSON. A map of strings always serializes.
fn json(labels: &LabelSet) -> String {
    serde_json::to_string(labels).unwrap_or_default()
}
