//! Reads what a shadow would have sent and what the Alertmanagers sent, for `tocsin compare`.

use std::sync::Arc;

use rusqlite::{Connection, OptionalExtension as _, Row};

use super::recorded::{HistoryReader, with_labels};
use crate::history::error::HistoryError;
use crate::history::format::schema::{millis, timestamp};
use crate::history::format::{blocks, details, notified, upstream};
use crate::history::handle::History;
use crate::history::records::NotificationOutcome;
use crate::history::rules::Rules;
use crate::history::types::RecordedFiring;
use crate::model::{ConfirmationState, HashedMap, LabelSet, Silence, Timestamp};

/// The most memory that a comparison may take, if the process can spare it.
const MAX_BYTES: usize = 200 << 20;
/// Estimates of the memory that comparing takes for a firing without its labels, for a record, and
/// for each alert that a record lists.
const FIRING_BYTES: usize = 800;
const RECORD_BYTES: usize = 350;
const LISTED_BYTES: usize = 48;

/// A period in which tocsin was a shadow.
#[derive(Debug, Default)]
pub struct ShadowPeriod {
    /// When shadow mode began, or a later time before the period.
    pub started_at: Timestamp,
    /// The firings that overlap the period, oldest first.
    pub firings: Vec<(LabelSet, RecordedFiring)>,
    /// By the alerts' label hashes, oldest first, each with whether it lists the alert as firing.
    pub records: HashedMap<Vec<(Arc<ShadowRecord>, bool)>>,
    pub silences: Vec<Silence>,
}

/// A row of `notifications`, without its alerts.
#[derive(Debug, Default)]
pub struct ShadowRecord {
    pub at: Timestamp,
    pub outcome: NotificationOutcome,
    pub receiver: String,
    /// For example, `webhook[0]`. Empty if the record is about a whole receiver or alert.
    pub integration: String,
    pub reason: String,
    /// The ID of the silence, or the fingerprint of the inhibiting alert.
    pub cause: String,
    pub warnings: Vec<String>,
    pub is_escalation: bool,
    /// Set if the record is the state of an alert at an Alertmanager.
    pub state: Option<ConfirmationState>,
}

impl History {
    /// Returns the period from `since`, or `None` if it needs too much memory. Blocks on I/O.
    pub fn shadow_period(
        &self,
        since: Timestamp,
        now: Timestamp,
    ) -> Result<Option<ShadowPeriod>, HistoryError> {
        let connection = self.open()?;
        // One snapshot for all queries. Closing the connection ends it.
        connection.execute_batch("BEGIN")?;

        let started_at = started_at(&connection, since)?.unwrap_or(now);
        let (limit, mut bytes) = (self.query_bytes.min(MAX_BYTES), 0);
        let Some(records) = records(&connection, since, limit, &mut bytes)? else {
            return Ok(None);
        };

        let period = (millis(since), millis(now));
        let spans = blocks::firings_between(&connection, period, (limit - bytes) / FIRING_BYTES)?;
        let mut firings = Vec::new();
        for firing in with_labels(&connection, spans) {
            let firing = firing?;
            bytes += FIRING_BYTES + firing.0.as_packed().len();
            if bytes > limit {
                return Ok(None);
            }
            firings.push(firing);
        }
        firings.sort_by_key(|(_, times)| times.received_at[0]);

        let silences = HistoryReader::of(connection).silences()?;
        Ok(Some(ShadowPeriod { started_at, firings, records, silences }))
    }
}

/// The time of the first in the latest series of shadow configurations.
fn started_at(connection: &Connection, since: Timestamp) -> rusqlite::Result<Option<Timestamp>> {
    let mut query = connection.prepare("SELECT at, plan FROM plans ORDER BY id DESC")?;
    let mut rows = query.query([])?;
    let mut started_at = None;
    while started_at.is_none_or(|at| at > since)
        && let Some(row) = rows.next()?
        && let Some(rules) = Rules::decode(&row.get::<_, String>(1)?)
        && rules.plan().is_some_and(|plan| plan.options().shadow)
    {
        started_at = Some(timestamp(row.get(0)?));
    }
    Ok(started_at)
}

type Records = HashedMap<Vec<(Arc<ShadowRecord>, bool)>>;

/// Adds the records' memory to `bytes`. Returns `None` if that exceeds `limit`.
fn records(
    connection: &Connection,
    since: Timestamp,
    limit: usize,
    bytes: &mut usize,
) -> rusqlite::Result<Option<Records>> {
    let mut listed = Vec::new();
    notified::visit(connection, millis(since), |entry, alerts| {
        *bytes += RECORD_BYTES + LISTED_BYTES * alerts.iter().count();
        if *bytes <= limit {
            listed.push((entry.at, entry.id, alerts.iter().collect::<Vec<_>>()));
        }
    })?;
    if *bytes > limit {
        return Ok(None);
    }

    listed.sort_unstable_by_key(|(at, id, _)| (*at, *id));
    let mut query = connection.prepare("SELECT * FROM notifications WHERE id = ?")?;
    let mut records = Records::default();
    for (_, id, alerts) in listed {
        let Some(record) = query.query_row([id], record).optional()?.map(Arc::new) else {
            continue;
        };
        for (alert, is_firing) in alerts {
            records.entry(alert).or_default().push((Arc::clone(&record), is_firing));
        }
    }
    Ok(Some(records))
}

fn record(row: &Row<'_>) -> rusqlite::Result<ShadowRecord> {
    Ok(ShadowRecord {
        at: timestamp(row.get("at")?),
        outcome: row.get("outcome")?,
        receiver: row.get("receiver")?,
        integration: row.get("integration")?,
        reason: row.get("reason")?,
        cause: row.get("cause")?,
        warnings: details::warnings(row)?,
        is_escalation: details::escalation(row)?.is_some(),
        state: upstream::confirmation(row)?.map(|confirmation| confirmation.state),
    })
}
