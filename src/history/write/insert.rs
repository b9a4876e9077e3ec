//! Inserts and updates the rows for alerts, notifications, silences and configurations.

use std::borrow::Cow;
use std::sync::Arc;

use rusqlite::{Transaction, params};

use super::cache::{LastRows, RowCache};
use crate::engine::{NotifyRequest, RequestStatus};
use crate::history::event::{HistoryEvent, PushOrigin};
use crate::history::format::blocks::{self, ChangeKind};
use crate::history::format::notified;
use crate::history::format::schema::{UNFINISHED, key, millis};
use crate::history::rules::Rule;
use crate::history::types::INTERRUPTED_REASON;
use crate::model::{
    Alert, IntegrationId, Receipt, Silence, Timestamp, hash_labels, truncate_for_display,
};

/// Writes rows within one transaction.
pub(super) struct RowWriter<'a> {
    pub(super) transaction: &'a Transaction<'a>,
    pub(super) cache: &'a mut RowCache,
    pub(super) last: LastRows,
}

impl<'a> RowWriter<'a> {
    pub(super) fn new(transaction: &'a Transaction<'a>, cache: &'a mut RowCache) -> Self {
        Self { transaction, cache, last: LastRows::default() }
    }

    pub(super) fn record_firing(
        &mut self,
        key: u64,
        alert: &Alert,
        kind: ChangeKind,
        at: Timestamp,
        push: Option<&PushOrigin>,
    ) -> rusqlite::Result<()> {
        self.cache.alerts.insert(key, ());
        let change = blocks::Change { alert: key, since: alert.starts_at, received_at: at, kind };
        self.cache.block.push(self.transaction, change, alert, push)
    }

    pub(super) fn record_resolved(
        &mut self,
        key: u64,
        alert: &Alert,
        kind: ChangeKind,
        at: Timestamp,
    ) -> rusqlite::Result<()> {
        if !self.cache.alerts.contains_key(&key) {
            self.record_firing(key, alert, ChangeKind::StillFiring, at, None)?;
        }
        let change = blocks::Change { alert: key, since: alert.ends_at, received_at: at, kind };
        self.cache.block.push(self.transaction, change, alert, None)
    }

    /// Records the alert of a notification if it is not known to be in the file. It may have fired
    /// before the history began.
    fn ensure_recorded(&mut self, key: u64, alert: &Alert, at: Timestamp) -> rusqlite::Result<()> {
        match self.cache.alerts.contains_key(&key) {
            true => Ok(()),
            false if alert.is_resolved_at(at) => {
                self.record_resolved(key, alert, ChangeKind::Resolved, at)
            }
            false => self.record_firing(key, alert, ChangeKind::StillFiring, at, None),
        }
    }

    pub(super) fn configured(&self, event: &HistoryEvent) -> rusqlite::Result<()> {
        let mut insert =
            self.transaction.prepare("INSERT INTO configurations VALUES (?, ?, ?, ?, ?)")?;
        for (kind, file, md5) in event.rules.files() {
            let file = std::path::absolute(file).unwrap_or_else(|_| file.clone());
            insert.execute(params![
                millis(event.at),
                kind.name(),
                file.to_string_lossy(),
                md5,
                env!("CARGO_PKG_VERSION")
            ])?;
        }
        Ok(())
    }

    /// At startup, marks the requests that were in flight as failed. Their responses will never
    /// arrive.
    pub(super) fn fail_in_flight(&mut self, now: Timestamp) -> rusqlite::Result<()> {
        let mut pending = self.transaction.prepare(&format!(
            "UPDATE notifications SET outcome = 'failed', reason = ?1, unconfirmed = TRUE, retried = FALSE \
             WHERE {UNFINISHED} AND answered_at IS NULL RETURNING id"
        ))?;
        let ids = pending
            .query_map([INTERRUPTED_REASON], |row| row.get(0))?
            .collect::<rusqlite::Result<Vec<i64>>>()?;
        self.cache.open.clear();
        ids.into_iter().try_for_each(|id| self.add_to_index(now, id, ("", "failed"), &[]))
    }

    pub(super) fn notification(
        &mut self,
        event: &HistoryEvent,
        request: &NotifyRequest,
        answer: &RequestStatus,
    ) -> rusqlite::Result<()> {
        let is_first = request.attempts == 1 && *answer == RequestStatus::InFlight;
        let known = self.cache.open.get(&request.delivery.0).copied();
        let known = match known {
            // An event without a receipt was recovered from the journal, so its row may already
            // exist.
            None if event.receipt.is_none() && !is_first => self.find_in_flight(request)?,
            known => known,
        };
        if let Some(id) = known.filter(|_| *answer == RequestStatus::InFlight) {
            return self.record_retry(id, request);
        }
        let is_firing = |alert: &Arc<Alert>| !alert.is_resolved_at(request.flushed_at);
        let some_fire = request.alerts.iter().any(is_firing);
        let receipt = event.receipt.as_deref();
        let (outcome, reason) = match answer {
            RequestStatus::InFlight => ("pending", "on its way".to_owned()),
            RequestStatus::Withheld => ("withheld", "not sent: --delivery.local=shadow".to_owned()),
            RequestStatus::Accepted => (delivered_outcome(some_fire), accepted(receipt)),
            RequestStatus::Failed { error, .. } => ("failed", error.clone()),
        };
        let (retried, unconfirmed) = match answer {
            RequestStatus::Failed { is_retried, unconfirmed, .. } => (*is_retried, *unconfirmed),
            _ => (false, false),
        };
        let duration =
            receipt.map(|receipt| i64::try_from(receipt.duration.as_millis()).unwrap_or(i64::MAX));
        let id = if let Some(id) = known {
            let mut update = self.transaction.prepare_cached(
                "UPDATE notifications SET outcome = ?2, reason = ?3, answered_at = ?4, duration = ?5, attempts = ?6, \
                 unconfirmed = ?7, retried = ?8 WHERE id = ?1",
            )?;
            let at = millis(event.at);
            let attempts = request.attempts;
            update.execute(params![
                id,
                outcome,
                reason,
                at,
                duration,
                attempts,
                unconfirmed,
                retried
            ])?;
            self.add_to_index(event.at, id, ("", outcome), &[])?;
            id
        } else {
            let row = NotificationRow {
                outcome,
                receiver: &request.integration.receiver,
                integration: format!("{}[{}]", request.integration.kind, request.integration.index),
                reason,
                why: request.reason.as_str(),
                fallback: request.fallback,
                unconfirmed,
                retried,
                duration,
                attempts: request.attempts,
                answered_at: (*answer != RequestStatus::InFlight).then(|| millis(event.at)),
                rule: Cow::Borrowed(event.rules.route(request.group.route)),
                ..NotificationRow::default()
            };
            let alerts: Vec<_> =
                request.alerts.iter().map(|alert| (&**alert, is_firing(alert))).collect();
            self.insert(request.flushed_at, &row, &alerts)?
        };
        match answer {
            RequestStatus::Accepted
            | RequestStatus::Withheld
            | RequestStatus::Failed { is_retried: false, .. } => {
                self.cache.open.remove(&request.delivery.0);
            }
            RequestStatus::InFlight | RequestStatus::Failed { .. } => {
                self.cache.open.insert(request.delivery.0, id);
            }
        }
        Ok(())
    }

    /// Records a retry. The previous attempt's outcome stays until this one has a response.
    fn record_retry(&self, id: i64, request: &NotifyRequest) -> rusqlite::Result<()> {
        let update = "UPDATE notifications SET attempts = ?, answered_at = NULL WHERE id = ?";
        self.transaction.prepare_cached(update)?.execute(params![request.attempts, id]).map(drop)
    }

    /// Finds the row of a notification that was in flight when tocsin was killed.
    fn find_in_flight(&self, request: &NotifyRequest) -> rusqlite::Result<Option<i64>> {
        let IntegrationId { receiver, kind, index } = &request.integration;
        let mut find = self.transaction.prepare_cached(&format!(
            "SELECT id FROM notifications \
             WHERE {UNFINISHED} AND at = ? AND receiver = ? AND integration = ? AND alert = ?"
        ))?;
        let alert = request.alerts.first().map_or(0, |alert| key(&alert.labels));
        let integration = format!("{kind}[{index}]");
        let rows = find.query_map(
            params![millis(request.flushed_at), &**receiver, integration, alert],
            |row| row.get(0),
        )?;
        // Two routes may send an alert to the same receiver at the same time.
        let belongs_to_other_delivery =
            |id: &i64| self.cache.open.values().any(|other| other == id);
        rows.filter(|id| !id.as_ref().is_ok_and(belongs_to_other_delivery)).last().transpose()
    }

    /// Inserts a `notifications` row, and any of its alerts that are not recorded yet. Returns the
    /// row ID.
    pub(super) fn insert(
        &mut self,
        at: Timestamp,
        row: &NotificationRow<'_>,
        alerts: &[(&Alert, bool)],
    ) -> rusqlite::Result<i64> {
        let keys: Vec<(u64, bool)> =
            alerts.iter().map(|(alert, fires)| (hash_labels(&alert.labels), *fires)).collect();
        for ((key, _), (alert, _)) in keys.iter().zip(alerts) {
            self.ensure_recorded(*key, alert, at)?;
        }
        self.last.forget(&keys, row.receiver);
        let first = alerts.first().map(|(alert, _)| *alert);
        let mut insert = self.transaction.prepare_cached(
            "INSERT INTO notifications (at, outcome, receiver, integration, alert, fingerprint, name, summary, \
             alerts, why, fallback, reason, unconfirmed, retried, answered_at, duration, attempts, cause, rule, file, line) \
             VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
        )?;
        let Rule { text, file, line } = &*row.rule;
        let id = insert.insert(params![
            millis(at),
            row.outcome,
            row.receiver,
            row.integration,
            keys.first().map_or(0, |(key, _)| key.cast_signed()),
            first.map(|alert| alert.fingerprint().to_string()).unwrap_or_default(),
            first.map(|alert| truncate_for_display(alert.name())).unwrap_or_default(),
            first.map(|alert| truncate_for_display(alert.summary())).unwrap_or_default(),
            i64::try_from(alerts.len()).unwrap_or(i64::MAX),
            row.why,
            row.fallback,
            row.reason,
            row.unconfirmed,
            row.retried,
            row.answered_at,
            row.duration,
            row.attempts,
            row.cause,
            text,
            file,
            (*line > 0).then_some(line),
        ])?;
        self.add_to_index(at, id, (row.receiver, row.outcome), &keys)?;
        Ok(id)
    }

    /// Adds a notification to the search index. With no alerts, updates its outcome there.
    fn add_to_index(
        &mut self,
        at: Timestamp,
        id: i64,
        (receiver, outcome): (&str, &str),
        alerts: &[(u64, bool)],
    ) -> rusqlite::Result<()> {
        self.cache.notified.push(
            self.transaction,
            notified::item(millis(at), id, receiver, outcome),
            alerts,
        )
    }

    pub(super) fn silence(&self, at: Timestamp, silence: &Silence) -> rusqlite::Result<()> {
        let mut insert = self.transaction.prepare_cached(
            "INSERT OR REPLACE INTO silences \
             (id, matchers, created_by, comment, starts_at, ends_at, updated_at, definition) \
             VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
        )?;
        let times = [silence.starts_at, silence.ends_at, silence.updated_at].map(millis);
        let matchers = matchers(silence);
        // A silence holds only strings and numbers, so serializing cannot fail.
        let definition =
            serde_json::to_string(&Silence { wire: None, ..silence.clone() }).unwrap_or_default();
        let mut version =
            self.transaction.prepare_cached("INSERT INTO silence_versions VALUES (?, ?)")?;
        version.execute(params![millis(at), definition])?;
        insert
            .execute(params![
                &*silence.id,
                matchers,
                silence.created_by,
                silence.comment,
                times[0],
                times[1],
                times[2],
                definition
            ])
            .map(drop)
    }
}

/// Returns the outcome of a delivered notification.
pub(super) const fn delivered_outcome(some_fire: bool) -> &'static str {
    if some_fire { "notified" } else { "resolved" }
}

/// A row of `notifications`, without its alerts.
#[derive(Debug, Default)]
pub(super) struct NotificationRow<'a> {
    pub(super) outcome: &'static str,
    pub(super) receiver: &'a str,
    pub(super) integration: String,
    pub(super) reason: String,
    pub(super) why: &'static str,
    /// True if tocsin notified as the fallback for the Alertmanagers.
    pub(super) fallback: bool,
    /// True if the notification failed but may have arrived.
    pub(super) unconfirmed: bool,
    /// True if another attempt was scheduled.
    pub(super) retried: bool,
    pub(super) duration: Option<i64>,
    pub(super) attempts: u32,
    pub(super) answered_at: Option<i64>,
    pub(super) cause: String,
    pub(super) rule: Cow<'a, Rule>,
}

/// Formats the reason of a delivered notification, such as `200 OK in 210 ms`.
fn accepted(receipt: Option<&Receipt>) -> String {
    let Some(receipt) = receipt else { return "accepted; the answer was not kept".to_owned() };
    let answer = if receipt.response.is_empty() { "accepted" } else { &receipt.response };
    format!("{answer} in {} ms", receipt.duration.as_millis())
}

/// Formats the matchers of a silence.
pub(super) fn matchers(silence: &Silence) -> String {
    let sets = silence.matcher_sets.iter().map(|set| {
        let matchers: Vec<String> = set.iter().map(ToString::to_string).collect();
        format!("{{{}}}", matchers.join(","))
    });
    sets.collect::<Vec<_>>().join(" or ")
}
