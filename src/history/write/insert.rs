//! Inserts and updates the rows for alerts, notifications and silences.

use rusqlite::{Transaction, params};
use xxhash_rust::xxh64::xxh64;

use super::cache::{LastRows, RowCache};
use super::row::{Added, NotificationRow};
use crate::engine::{NotifyRequest, RequestStatus};
use crate::history::event::{HistoryEvent, PushOrigin};
use crate::history::format::blocks::{self, ChangeKind};
use crate::history::format::schema::{UNFINISHED, key, millis};
use crate::history::format::{details, notified};
use crate::history::records::{INTERRUPTED_REASON, NotificationOutcome};
use crate::history::rules::Rule;
use crate::model::{Alert, Silence, Timestamp, hash_labels, truncate_for_display};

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
        self.cache.alerts.insert(key);
        let change = blocks::Change { alert: key, since: alert.starts_at, received_at: at, kind };
        self.cache.block.push(self.transaction, change, alert, push)
    }

    pub(super) fn record_resolved(
        &mut self,
        key: u64,
        alert: &Alert,
        kind: ChangeKind,
        at: Timestamp,
        push: Option<&PushOrigin>,
    ) -> rusqlite::Result<()> {
        if !self.cache.alerts.contains(key) {
            self.record_firing(key, alert, ChangeKind::StillFiring, at, push)?;
        }
        let change = blocks::Change { alert: key, since: alert.ends_at, received_at: at, kind };
        self.cache.block.push(self.transaction, change, alert, None)
    }

    /// Records the alert of a notification if it is not known to be in the file. It may have fired
    /// before the history began.
    pub(super) fn ensure_recorded(
        &mut self,
        key: u64,
        alert: &Alert,
        at: Timestamp,
    ) -> rusqlite::Result<()> {
        match self.cache.alerts.contains(key) {
            true => Ok(()),
            false if alert.is_resolved_at(at) => {
                // A pushed resolve has ended by the time it arrives.
                let has_timed_out = alert.ends_at > alert.updated_at;
                let kind = if has_timed_out { ChangeKind::TimedOut } else { ChangeKind::Resolved };
                self.record_resolved(key, alert, kind, at, None)
            }
            false => self.record_firing(key, alert, ChangeKind::StillFiring, at, None),
        }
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
        ids.into_iter()
            .try_for_each(|id| self.add_to_index(now, id, ("", NotificationOutcome::Failed), &[]))
    }

    pub(super) fn notification(
        &mut self,
        event: &HistoryEvent,
        request: &NotifyRequest,
        answer: &RequestStatus,
    ) -> rusqlite::Result<()> {
        if let (RequestStatus::Withheld, Some(receipt)) = (answer, &event.receipt) {
            return self.add_warnings(request, &receipt.warnings);
        }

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

        let row = NotificationRow::of(event, request, answer);
        let id = if let Some(id) = known {
            self.update(event.at, id, &row)?;
            id
        } else {
            self.insert(request.flushed_at, &row, &flagged_alerts(request))?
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

    /// Records the response to a later attempt. What earlier attempts left behind stays.
    fn update(
        &mut self,
        at: Timestamp,
        id: i64,
        row: &NotificationRow<'_>,
    ) -> rusqlite::Result<()> {
        let mut update = self.transaction.prepare_cached(
            "UPDATE notifications SET outcome = ?, reason = ?, answered_at = ?, duration = ?, \
             attempts = ?, unconfirmed = ?, retried = ?, last_error = ifnull(?, last_error), \
             failed_at = ifnull(failed_at, ?), unconfirmed_at = ifnull(unconfirmed_at, ?), \
             warnings = ?, omitted = ?, failure = ifnull(?, failure) WHERE id = ?",
        )?;
        update.execute(params![
            row.outcome.as_str(),
            row.reason,
            row.answered_at,
            row.duration,
            row.attempts,
            row.unconfirmed_at.is_some(),
            row.retried,
            row.error(),
            row.error().and(row.answered_at),
            row.unconfirmed_at,
            details::encode_warnings(row.warnings),
            details::encode_omitted(row.omitted),
            row.failure.and_then(details::encode_failure),
            id,
        ])?;

        self.add_to_index(at, id, ("", row.outcome), &[])
    }

    /// Completes a withheld notification, whose message is rendered after its row is written.
    fn add_warnings(&self, request: &NotifyRequest, warnings: &[String]) -> rusqlite::Result<()> {
        let mut update = self.transaction.prepare_cached(
            "UPDATE notifications SET warnings = ? WHERE id = (SELECT id FROM notifications \
             WHERE at = ? AND alert = ? AND receiver = ? AND integration = ? ORDER BY id DESC LIMIT 1)",
        )?;
        update.execute(params![
            details::encode_warnings(warnings),
            millis(request.flushed_at),
            leading_key(request),
            &*request.integration.receiver,
            request.integration.short_name(),
        ])?;
        Ok(())
    }

    /// Records a retry. The previous attempt's outcome stays until this one has a response.
    fn record_retry(&self, id: i64, request: &NotifyRequest) -> rusqlite::Result<()> {
        let update = "UPDATE notifications SET attempts = ?, answered_at = NULL WHERE id = ?";
        self.transaction.prepare_cached(update)?.execute(params![request.attempts, id]).map(drop)
    }

    /// Finds the row of a notification that was in flight when tocsin was killed.
    fn find_in_flight(&self, request: &NotifyRequest) -> rusqlite::Result<Option<i64>> {
        let mut find = self.transaction.prepare_cached(&format!(
            "SELECT id FROM notifications \
             WHERE {UNFINISHED} AND at = ? AND receiver = ? AND integration = ? AND alert IN (?, ?)"
        ))?;
        // Before schema 11, a row had the first alert even if another was new.
        let first = request.alerts.first().map_or(0, |alert| key(&alert.labels));
        let rows = find.query_map(
            params![
                millis(request.flushed_at),
                &*request.integration.receiver,
                request.integration.short_name(),
                first,
                leading_key(request)
            ],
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

        let new = row.added.indexes(alerts);
        let leading = leading_index(new.as_deref());
        let first = alerts.get(leading).map(|(alert, _)| *alert);
        let group = row.group_labels.zip(first);

        let mut insert = self.transaction.prepare_cached(
            "INSERT INTO notifications (at, outcome, receiver, integration, alert, fingerprint, name, \
             summary, alerts, why, fallback, reason, unconfirmed, retried, answered_at, duration, \
             attempts, cause, rule, file, line, last_error, failed_at, unconfirmed_at, warnings, \
             omitted, escalated_from, escalated_when, escalation_file, escalation_line, \
             group_labels, new_count, new_alerts, failure) \
             VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
        )?;
        let escalation = row.escalation.as_ref();
        let Rule { text, file, line } = &*row.rule;
        let id = insert.insert(params![
            millis(at),
            row.outcome.as_str(),
            row.receiver,
            row.integration,
            keys.get(leading).map_or(0, |(key, _)| key.cast_signed()),
            first.map(|alert| alert.fingerprint().to_string()).unwrap_or_default(),
            first.map(|alert| truncate_for_display(alert.name())).unwrap_or_default(),
            first.map(|alert| truncate_for_display(alert.summary())).unwrap_or_default(),
            i64::try_from(alerts.len()).unwrap_or(i64::MAX),
            row.why,
            row.backup,
            row.reason,
            row.unconfirmed_at.is_some() && !row.outcome.is_upstream(),
            row.retried,
            row.answered_at,
            row.duration,
            row.attempts,
            row.cause,
            text,
            file,
            (*line > 0).then_some(line),
            row.error(),
            row.error().and(row.answered_at).or(row.deadline),
            row.unconfirmed_at,
            details::encode_warnings(row.warnings),
            details::encode_omitted(row.omitted),
            escalation.map(|rule| &rule.from),
            escalation.map(|rule| &rule.when),
            escalation.map(|rule| &rule.file),
            escalation.map(|rule| rule.line),
            group.map(|(group, alert)| details::encode_group_labels(group, &alert.labels)),
            new.as_ref().and_then(|new| i64::try_from(new.len()).ok()),
            new.as_ref().and_then(|new| details::encode_new_alerts(new, &keys)),
            row.failure.and_then(details::encode_failure),
        ])?;

        self.add_to_index(at, id, (row.receiver, row.outcome), &keys)?;
        Ok(id)
    }

    /// Adds a notification to the search index. With no alerts, updates its outcome there.
    fn add_to_index(
        &mut self,
        at: Timestamp,
        id: i64,
        (receiver, outcome): (&str, NotificationOutcome),
        alerts: &[(u64, bool)],
    ) -> rusqlite::Result<()> {
        self.cache.notified.push(
            self.transaction,
            notified::item(millis(at), id, receiver, outcome),
            alerts,
        )
    }

    /// Records that an acknowledgement covers the firing that began at `since`. The engine reports
    /// that again after a restart, and for each group of the alert.
    pub(super) fn acknowledged(
        &mut self,
        at: Timestamp,
        silence: &Silence,
        alert: &Alert,
        since: Timestamp,
    ) -> rusqlite::Result<()> {
        let key = hash_labels(&alert.labels);
        self.ensure_recorded(key, alert, at)?;
        let insert = "INSERT OR IGNORE INTO acknowledged VALUES (?, ?, ?, ?, ?)";
        let id = xxh64(silence.id.as_bytes(), key).cast_signed();
        let row = (id, &*silence.id, millis(silence.starts_at), key.cast_signed(), millis(since));
        self.transaction.prepare_cached(insert)?.execute(row).map(drop)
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

/// Returns the alerts of a request, each with whether it is firing.
pub(super) fn flagged_alerts(request: &NotifyRequest) -> Vec<(&Alert, bool)> {
    let alerts = request.alerts.iter();
    alerts.map(|alert| (&**alert, !alert.is_resolved_at(request.flushed_at))).collect()
}

/// Returns the index of the alert that a row describes: the first new one, or else the first.
fn leading_index(new: Option<&[usize]>) -> usize {
    new.and_then(<[usize]>::first).copied().unwrap_or_default()
}

/// Returns the `alert` column of a request's row.
fn leading_key(request: &NotifyRequest) -> i64 {
    let alerts = flagged_alerts(request);
    let leading = leading_index(Added::of(request).indexes(&alerts).as_deref());
    alerts.get(leading).map_or(0, |(alert, _)| key(&alert.labels))
}

/// Formats the matchers of a silence.
pub(super) fn matchers(silence: &Silence) -> String {
    let sets = silence.matcher_sets.iter().map(|set| {
        let matchers: Vec<String> = set.iter().map(ToString::to_string).collect();
        format!("{{{}}}", matchers.join(","))
    });
    sets.collect::<Vec<_>>().join(" or ")
}
