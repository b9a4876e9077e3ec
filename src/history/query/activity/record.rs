//! One notification, as `tocsin report` needs it.

use std::time::Duration;

use rusqlite::{Connection, Row};
use smol_str::SmolStr;

use crate::history::format::details::{self, NewAlerts};
use crate::history::format::lists::Alerts;
use crate::history::format::notified::IndexEntry;
use crate::history::format::schema::timestamp;
use crate::history::format::upstream::BY_COUNTERS;
use crate::history::pages::{PagePart, Sender};
use crate::history::records::Escalation;
use crate::history::write::receiver_tests::RECEIVER_TEST;
use crate::model::{EscalateWhen, NotificationReason, Timestamp};

/// Selects the columns that every record needs. They are read by position, which is faster.
pub(super) const QUERY: &str = "SELECT why, escalated_when, answered_at, receiver, integration, \
    omitted, fallback, cause FROM notifications WHERE id = ?";

/// A notification that was delivered with firing alerts, failed, or that an Alertmanager missed.
/// Receiver tests and announcements of acknowledgements are left out.
#[derive(Debug, Default)]
pub struct ActivityRecord {
    /// The flush, the time of a log entry, a missed deadline, or the end of a missed firing.
    pub at: Timestamp,
    pub delivered_at: Option<Timestamp>,
    pub sender: Sender,
    pub receiver: SmolStr,
    pub integration: SmolStr,
    /// True if it was sent only because alerts resolved.
    pub is_resolve: bool,
    pub is_repeat: bool,
    /// True if tocsin notified as the backup for the Alertmanagers.
    pub is_backup: bool,
    /// The reason that such a page gave. Empty if it was not recorded.
    pub fallback_reason: Box<str>,
    /// The firing alerts that the message had.
    pub firing: Box<[u64]>,
    pub escalation: Option<Box<Escalation>>,
    /// Set if it was not delivered, or only slowly or in part.
    pub trouble: Option<Box<Trouble>>,
}

#[derive(Debug)]
pub struct Trouble {
    /// The firing alerts that the integration did not know of yet.
    pub new_alerts: Vec<u64>,
    pub error: String,
    pub may_have_arrived: bool,
    /// The firing alerts that the delivered message counted, but had no room to list.
    pub omitted: Vec<u64>,
}

pub(super) fn firing(alerts: &Alerts<'_>) -> impl Iterator<Item = u64> {
    alerts.iter().filter_map(|(alert, is_firing)| is_firing.then_some(alert))
}

/// Reads a row of [`QUERY`]. A delivery that took longer than `slow` gets a [`Trouble`].
pub(super) fn read(
    connection: &Connection,
    row: &Row<'_>,
    entry: IndexEntry,
    alerts: Alerts<'_>,
    slow: Duration,
) -> rusqlite::Result<Option<ActivityRecord>> {
    use NotificationReason::{AllAlertsResolved, RepeatIntervalElapsed, SomeAlertsResolved};
    let (why, escalated_when) = (row.get_ref(0)?.as_str()?, row.get_ref(1)?.as_str_or_null()?);
    if why == RECEIVER_TEST || escalated_when == Some(EscalateWhen::Acknowledged.as_str()) {
        return Ok(None);
    }

    let is_resolve = why == SomeAlertsResolved.as_str() || why == AllAlertsResolved.as_str();
    let has_failed = entry.outcome.is_undelivered();
    let answered_at = row.get::<_, Option<i64>>(2)?.unwrap_or(entry.at);
    let is_backup: bool = row.get(6)?;
    let mut record = ActivityRecord {
        at: timestamp(entry.at),
        delivered_at: (!has_failed).then(|| timestamp(answered_at)),
        sender: Sender::of(entry.outcome, why),
        receiver: row.get_ref(3)?.as_str()?.into(),
        integration: row.get_ref(4)?.as_str()?.into(),
        is_resolve,
        is_repeat: why == RepeatIntervalElapsed.as_str(),
        is_backup,
        fallback_reason: if is_backup { row.get(7)? } else { Box::default() },
        firing: firing(&alerts).collect(),
        escalation: None,
        trouble: None,
    };

    let is_truncated = row.get_ref(5)?.as_blob_or_null()?.is_some();
    let is_troubled =
        is_truncated || record.delivered_at.is_none_or(|at| at.since(record.at) > slow);
    if is_troubled || escalated_when.is_some() {
        let mut query = connection.prepare_cached("SELECT * FROM notifications WHERE id = ?")?;
        query.query_row([entry.id], |row| {
            record.escalation = details::escalation(row)?.map(Box::new);
            if is_troubled { record.add_trouble(row) } else { Ok(()) }
        })?;
    }
    Ok(Some(record))
}

impl ActivityRecord {
    pub(crate) fn is_upstream(&self) -> bool {
        self.sender == Sender::Alertmanager
    }

    /// The firing alerts, including those that a truncated message only counted.
    pub(crate) fn counted(&self) -> impl Iterator<Item = u64> {
        self.firing.iter().chain(self.trouble.iter().flat_map(|it| &it.omitted)).copied()
    }

    pub(super) fn bytes(&self) -> usize {
        let trouble =
            self.trouble.as_ref().map_or(0, |it| it.error.len() + 8 * it.new_alerts.len());
        2 * size_of::<Self>() + 8 * self.counted().count() + self.fallback_reason.len() + trouble
    }

    pub(crate) fn part(&self) -> PagePart<'_> {
        let Self { at, receiver, integration, sender, is_backup, .. } = self;
        let alerts = self.counted().fold(0, u64::wrapping_add);
        PagePart { at: *at, receiver, integration, sender: *sender, is_backup: *is_backup, alerts }
    }

    fn add_trouble(&mut self, row: &Row<'_>) -> rusqlite::Result<()> {
        let omitted = details::omitted(row)?;
        let error = if !omitted.is_empty() {
            "left out of a truncated message".to_owned()
        } else if self.is_upstream() {
            self.at = timestamp(row.get("failed_at")?);
            row.get("reason")?
        } else {
            let reason = || row.get::<_, String>("reason");
            row.get::<_, Option<String>>("last_error")?.map_or_else(reason, Ok)?
        };

        let new = NewAlerts::of(row)?;
        // Older rows do not say which alerts were new.
        let may_be_new = !self.is_resolve && !self.is_repeat;
        let is_new = |alert: &u64| new.contains(*alert, true).unwrap_or(may_be_new);

        let (omitted, listed): (Vec<u64>, Vec<u64>) =
            self.firing.iter().copied().partition(|alert| omitted.contains(alert));
        self.trouble = Some(Box::new(Trouble {
            new_alerts: self.firing.iter().copied().filter(is_new).collect(),
            error,
            may_have_arrived: row.get("unconfirmed")?
                || row.get_ref("rule")?.as_str_or_null()? == Some(BY_COUNTERS),
            omitted,
        }));
        self.firing = listed.into();
        Ok(())
    }
}
