//! Reads a period of history as input for `tocsin replay`.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rusqlite::{Connection, Row};

use crate::config::FileKind;
use crate::history::error::HistoryError;
use crate::history::format::schema::{from_nanos, millis, timestamp};
use crate::history::format::texts::ContentReader;
use crate::history::format::{blocks, file, gaps, notified, upstream};
use crate::history::records::NotificationOutcome;
use crate::history::types::{Gap, RecordedFiring};
use crate::model::{Fingerprint, LabelSet, Silence, Timestamp};

/// The history of one period.
#[derive(Debug)]
pub struct RecordedPeriod {
    pub since: Timestamp,
    /// The time of the last recorded event.
    pub until: Timestamp,
    /// Oldest first. Some started before `since`.
    pub firings: Vec<(LabelSet, RecordedFiring)>,
    /// The latest version of each silence.
    pub silences: Vec<Silence>,
    /// Every version of every silence, with the time it was received, oldest first.
    pub silence_versions: Vec<(Timestamp, Silence)>,
    /// Oldest first.
    pub notifications: Vec<RecordedNotification>,
}

/// A notification that was attempted, whether or not the service accepted it.
#[derive(Debug)]
pub struct RecordedNotification {
    pub(super) id: i64,
    pub at: Timestamp,
    pub receiver: String,
    /// For example, `webhook[0]`.
    pub integration: String,
    /// What triggered the notification.
    pub why: String,
    /// The service's response.
    pub reason: String,
    /// The alerts' [label hashes](crate::model::hash_labels), each with whether it was firing.
    pub alerts: Vec<(u64, bool)>,
    /// How many requests tocsin made. 0 if a peer sent the notification.
    pub attempts: u32,
    /// True if the last request has finished.
    pub has_ended: bool,
}

/// A history opened for reading: the live file or an export.
#[derive(Debug)]
pub struct HistoryReader {
    connection: Connection,
    is_copy: bool,
}

impl HistoryReader {
    /// Opens `copy`, a file from `tocsin history export`, or else the history in `storage`.
    pub fn open(copy: Option<&Path>, storage: &Path) -> Result<Self, HistoryError> {
        let connection =
            file::open_for_reading(&copy.map_or_else(|| file::path(storage), Path::to_owned))?;
        let is_copy = connection.table_exists(None, "alerts")?;
        Ok(Self { connection, is_copy })
    }

    /// Wraps a connection to the live file.
    pub(super) fn of(connection: Connection) -> Self {
        Self { connection, is_copy: false }
    }

    /// Returns the path and MD5 of each file of this kind in the most recent configuration.
    pub fn configuration(&self, kind: FileKind) -> Result<Vec<(PathBuf, String)>, HistoryError> {
        // Two reloads can share a time. With `max`, SQLite returns the MD5 of a file's last row.
        let last = "SELECT file, md5, max(rowid) AS last FROM configurations \
                    WHERE kind = ? AND at = (SELECT at FROM configurations ORDER BY rowid DESC LIMIT 1) \
                    GROUP BY file ORDER BY last";
        let read = |row: &Row<'_>| Ok((PathBuf::from(row.get::<_, String>(0)?), row.get(1)?));
        let mut statement = self.connection.prepare(last)?;
        let files = statement.query_map([kind.name()], read)?;
        Ok(files.collect::<Result<_, _>>()?)
    }

    /// Returns the time of the last recorded event.
    pub fn until(&self) -> Result<Timestamp, HistoryError> {
        let query = "SELECT until FROM recorded";
        Ok(self.connection.query_row(query, [], |row| row.get(0).map(from_nanos))?)
    }

    /// Returns the last `length` of history, or as much as retention has kept. Also includes the
    /// alerts that fired up to `before` earlier.
    pub fn last(&self, length: Duration, before: Duration) -> Result<RecordedPeriod, HistoryError> {
        let until = self.until()?;
        let since =
            gaps::read(&self.connection)?.iter().fold(until - length, |since, gap| match gap {
                Gap::Removed(before) => since.max(*before),
                _ => since,
            });
        Ok(RecordedPeriod {
            since,
            until,
            firings: self.firings(since - before, until)?,
            silences: self.silences()?,
            silence_versions: self
                .definitions("SELECT at, definition FROM silence_versions ORDER BY rowid")?,
            notifications: self.notifications_since(since)?,
        })
    }

    /// Returns the row with this ID. A decision not to notify has an empty `integration`.
    pub(super) fn notification(
        &self,
        id: i64,
    ) -> Result<Option<RecordedNotification>, HistoryError> {
        Ok(self.notifications(i64::MIN, Some(id))?.pop())
    }

    /// Returns the alerts that inhibited one of these label hashes between two times.
    pub(super) fn inhibitors(
        &self,
        of: &HashSet<u64>,
        since: Timestamp,
        until: Timestamp,
    ) -> Result<HashSet<Fingerprint>, HistoryError> {
        let mut ids = Vec::new();
        notified::visit(&self.connection, millis(since), |entry, alerts| {
            if entry.outcome == NotificationOutcome::Inhibited
                && entry.at <= millis(until)
                && alerts.iter().any(|(alert, _)| of.contains(&alert))
            {
                ids.push(entry.id);
            }
        })?;
        let mut query = self.connection.prepare("SELECT cause FROM notifications WHERE id = ?")?;
        let mut found = HashSet::new();
        for id in ids {
            found.extend(
                query.query_row([id], |row| row.get::<_, String>(0))?.parse::<Fingerprint>().ok(),
            );
        }
        Ok(found)
    }

    /// Returns the notifications of tocsin and its peers at or after `since`, oldest first.
    pub fn notifications_since(
        &self,
        since: Timestamp,
    ) -> Result<Vec<RecordedNotification>, HistoryError> {
        Ok(self.notifications(millis(since), None)?)
    }

    /// Returns the firings that overlap the period, oldest first.
    pub fn firings(
        &self,
        since: Timestamp,
        until: Timestamp,
    ) -> Result<Vec<(LabelSet, RecordedFiring)>, HistoryError> {
        let period = (millis(since), millis(until));
        let mut firings = if self.is_copy {
            self.copied_firings(period.0, period.1)?
        } else {
            let spans = blocks::firings_between(&self.connection, period, usize::MAX)?;
            with_labels(&self.connection, spans).collect::<rusqlite::Result<_>>()?
        };
        firings.sort_by_key(|(_, times)| times.received_at[0]);
        Ok(firings)
    }

    fn copied_firings(
        &self,
        since: i64,
        until: i64,
    ) -> rusqlite::Result<Vec<(LabelSet, RecordedFiring)>> {
        let mut query = self.connection.prepare(
            "SELECT labels, starts_at, accepted_at, resolved_at, timed_out, heard_at, heard_resolved_at \
             FROM firings JOIN alerts ON alerts.id = alert \
             WHERE accepted_at <= ?2 AND (resolved_at IS NULL OR resolved_at >= ?1)",
        )?;

        let firings = query.query_map([since, until], |row| {
            let labels: BTreeMap<String, String> =
                serde_json::from_str(&row.get::<_, String>(0)?).unwrap_or_default();
            let times = RecordedFiring {
                starts_at: timestamp(row.get(1)?),
                ahead_millis: 0,
                accepted_at: timestamp(row.get(2)?),
                resolved_at: row.get::<_, Option<i64>>(3)?.map(timestamp),
                timed_out: row.get(4)?,
                received_at: [
                    from_nanos(row.get(5)?),
                    row.get::<_, Option<i64>>(6)?.map_or(Timestamp::ZERO, from_nanos),
                ],
            };
            Ok((labels.iter().collect(), times))
        })?;
        firings.collect()
    }

    /// Returns the latest version of every silence.
    pub fn silences(&self) -> Result<Vec<Silence>, HistoryError> {
        let silences =
            self.definitions("SELECT starts_at, definition FROM silences ORDER BY starts_at")?;
        Ok(silences.into_iter().map(|(_, silence)| silence).collect())
    }

    fn definitions(&self, query: &str) -> rusqlite::Result<Vec<(Timestamp, Silence)>> {
        let mut query = self.connection.prepare(query)?;
        let silences = query.query_map([], |row| {
            let at = timestamp(row.get(0)?);
            Ok(serde_json::from_str(row.get_ref(1)?.as_str()?).ok().map(|silence| (at, silence)))
        })?;
        silences.filter_map(Result::transpose).collect()
    }

    /// Returns the notifications at or after `since`, oldest first, or only the row with ID `id`.
    fn notifications(
        &self,
        since: i64,
        id: Option<i64>,
    ) -> rusqlite::Result<Vec<RecordedNotification>> {
        let mut alerts = self.alerts_notified(since, id)?;
        let mut query = self.connection.prepare(
            "SELECT id, at, receiver, integration, why, reason, attempts, answered_at IS NOT NULL \
             FROM notifications \
             WHERE id >= ?1 AND id <= ?2 AND at >= ?3 \
             AND (?4 OR integration != '' AND outcome NOT GLOB 'alertmanager_*') ORDER BY at, id",
        )?;

        let first = id.or_else(|| alerts.keys().copied().min()).unwrap_or(i64::MAX);
        let rows =
            query.query_map((first, id.unwrap_or(i64::MAX), since, id.is_some()), |row| {
                Ok(RecordedNotification {
                    id: row.get(0)?,
                    at: timestamp(row.get(1)?),
                    receiver: row.get(2)?,
                    integration: upstream::integration_name(row.get_ref(3)?.as_str()?).to_owned(),
                    why: row.get(4)?,
                    reason: row.get(5)?,
                    alerts: alerts.remove(&row.get(0)?).unwrap_or_default(),
                    attempts: row.get(6)?,
                    has_ended: row.get(7)?,
                })
            })?;
        rows.collect()
    }

    /// Returns the alerts of each notification by row ID, as label hashes with whether they were
    /// firing.
    fn alerts_notified(
        &self,
        since: i64,
        id: Option<i64>,
    ) -> rusqlite::Result<HashMap<i64, Vec<(u64, bool)>>> {
        let mut alerts: HashMap<i64, Vec<(u64, bool)>> = HashMap::new();
        if !self.is_copy {
            notified::visit(&self.connection, since, |item, item_alerts| {
                if id.is_none_or(|id| i64::from(item.id) == id) {
                    alerts.insert(item.id.into(), item_alerts.iter().collect());
                }
            })?;
            return Ok(alerts);
        }
        let mut query = self.connection.prepare(
            "SELECT notification, alert, firing FROM notified_alerts WHERE at >= ?1 AND ifnull(notification = ?2, TRUE)",
        )?;
        let mut rows = query.query((since, id))?;
        while let Some(row) = rows.next()? {
            let alert = (row.get::<_, i64>(1)?.cast_unsigned(), row.get(2)?);
            alerts.entry(row.get(0)?).or_default().push(alert);
        }
        Ok(alerts)
    }
}

/// Reads the labels of each firing.
pub(super) fn with_labels(
    connection: &Connection,
    spans: Vec<blocks::Span>,
) -> impl Iterator<Item = rusqlite::Result<(LabelSet, RecordedFiring)>> {
    let mut texts = ContentReader::new(connection);
    spans.into_iter().map(move |span| {
        let labels = texts.labels(span.texts)?.and_then(LabelSet::from_packed);
        Ok((labels.unwrap_or_default(), span.times))
    })
}
