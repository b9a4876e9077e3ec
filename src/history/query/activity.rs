//! Reads the notifications, firings and acknowledgements of a period, for `tocsin report`.

use std::collections::HashSet;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use rusqlite::{Connection, OptionalExtension as _, Row};
use smol_str::SmolStr;

use super::forwards::{Forwards, PUSH_TIME, is_settled};
use super::observed::{Observed, ObservedPager};
use crate::engine::{DecisionReason, Paging};
use crate::history::error::HistoryError;
use crate::history::format::details::{self, NewAlerts};
use crate::history::format::facts::LastFacts;
use crate::history::format::lists::{self, Alerts};
use crate::history::format::notified::{self, IndexEntry};
use crate::history::format::schema::{self, millis, timestamp};
use crate::history::format::texts::ContentReader;
use crate::history::format::upstream::BY_COUNTERS;
use crate::history::format::{blocks, decisions};
use crate::history::handle::History;
use crate::history::pages::{PagePart, Sender};
use crate::history::records::{Escalation, NotificationOutcome};
use crate::history::types::RecordedFiring;
use crate::history::write::receiver_tests::RECEIVER_TEST;
use crate::model::{
    EscalateWhen, HashedMap, LabelSet, Matchers, NotificationReason, PagesMissed, Timestamp,
};

/// The most memory that a report may take, if the process can spare it. A list counts twice while it
/// grows, because it is then copied.
pub(super) const MAX_BYTES: usize = 100 << 20;
/// The memory of a firing while it is read, and afterwards. Both include an entry in `labels`.
const FIRING_BYTES: (usize, usize) = (250, 140);
/// The memory for finding out who was paged for an alert.
const PAGING_BYTES: usize = 200;
const MUTE_BYTES: usize = 2 * size_of::<(u64, Timestamp)>();
/// How far outside the period events are read. They decide what is late and what flaps.
const MARGIN: Duration = Duration::from_hours(24);

/// Which part of the activity to read. The default is all of it.
#[derive(Debug, Default)]
pub struct Scope {
    pub matchers: Matchers,
    /// The label hash of the only alert that is wanted.
    pub alert: Option<u64>,
    pub receiver: Option<String>,
    /// `--delivery.must-page`
    pub must_page: Vec<Matchers>,
    /// Set if the report lists the firings that should have paged.
    pub paging: Option<Arc<Paging>>,
}

/// What happened in and around a period. Alerts are identified by their label hashes.
#[derive(Debug, Default)]
pub struct Activity {
    /// When the history began, regardless of retention. `None` if it is empty.
    pub began_at: Option<Timestamp>,
    /// Oldest first.
    pub notifications: Vec<ActivityRecord>,
    /// Oldest first.
    pub firings: Vec<(u64, RecordedFiring)>,
    /// Only `alertname`, unless the alert has fired more than once or may page.
    pub labels: HashedMap<LabelSet>,
    /// The alert of each acknowledged firing, when that began, and when it was first acknowledged.
    pub acknowledgements: Vec<(u64, Timestamp, Timestamp)>,
    /// The alert and the arrival of each firing that no Alertmanager accepted.
    pub not_forwarded: Vec<(u64, Timestamp)>,
    /// The time of the first state that confirmation read from an Alertmanager.
    pub confirmed_since: Option<Timestamp>,
    /// True if confirmation could not tell the state of some alert in the period.
    pub has_unconfirmed: bool,
    /// Oldest first.
    pub observed: Vec<Observed>,
    /// The alerts that match [`Scope::must_page`].
    pub must_page: HashSet<u64>,
    /// The alerts that may have had to page. Without recorded facts, [`Scope::paging`] decides that.
    pub may_page: HashSet<u64>,
    pub(crate) facts: LastFacts,
    /// The alerts that tocsin found silenced or under a copied mute at a flush, each with its time.
    pub muted: Vec<(u64, Timestamp)>,
    /// The alerts that fired while their incident at tocsin's receiver was still open, likewise.
    pub already_notified: Vec<(u64, Timestamp)>,
    /// An estimate of the memory that all this takes.
    bytes: usize,
}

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
    /// True if tocsin notified as the fallback for the Alertmanagers.
    pub is_fallback: bool,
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

impl History {
    /// Returns `None` if the period needs too much memory. A delivery that took longer than
    /// `slow` gets a [`Trouble`]. Blocks on I/O.
    pub fn activity(
        &self,
        period: &RangeInclusive<Timestamp>,
        slow: Duration,
        scope: &Scope,
    ) -> Result<Option<Activity>, HistoryError> {
        let connection = self.open()?;
        // One snapshot for all queries. Closing the connection ends it.
        connection.execute_batch("BEGIN")?;

        let (mut activity, limit) = (Activity::default(), self.query_bytes.min(MAX_BYTES));
        if !activity.read_firings(&connection, period, scope, limit)?
            || (scope.paging.is_some() && !activity.read_decisions(&connection, period, limit)?)
            || !activity.read_notifications(&connection, period, slow, scope, limit)?
        {
            return Ok(None);
        }

        activity.began_at = schema::began_at(&connection)?;
        let first = "SELECT since, min(at), alert FROM acknowledged GROUP BY alert, since";
        let mut query = connection.prepare(first)?;
        let mut rows = query.query([])?;
        while let Some(row) = rows.next()? {
            let alert = row.get::<_, i64>(2)?.cast_unsigned();
            if activity.includes(alert, scope) {
                activity.acknowledgements.push((
                    alert,
                    timestamp(row.get(0)?),
                    timestamp(row.get(1)?),
                ));
            }
        }
        Ok(Some(activity))
    }
}

impl Activity {
    /// Valid once the firings have been read.
    fn includes(&self, alert: u64, scope: &Scope) -> bool {
        scope.matchers.as_slice().is_empty() || self.labels.contains_key(&alert)
    }

    /// Removes the alerts that are out of scope. Returns `None` if no alert is left.
    fn narrow(&self, mut record: ActivityRecord, scope: &Scope) -> Option<ActivityRecord> {
        if scope.matchers.as_slice().is_empty() {
            return Some(record);
        }
        let is_included = |alert: &u64| self.includes(*alert, scope);
        record.firing = record.firing.iter().copied().filter(is_included).collect();
        if let Some(trouble) = &mut record.trouble {
            trouble.new_alerts.retain(is_included);
            trouble.omitted.retain(is_included);
        }
        let has_trouble = record.trouble.as_ref().is_some_and(|it| !it.new_alerts.is_empty());
        if has_trouble || !record.firing.is_empty() { Some(record) } else { None }
    }

    /// Adds an Alertmanager's state or notification, and returns the memory that it takes.
    fn observe(&mut self, shared: &Observed, alerts: &Alerts<'_>) -> usize {
        let before = self.observed.len();
        let known = alerts.iter().filter(|(alert, _)| self.labels.contains_key(alert));
        self.observed.extend(known.map(|(alert, is_firing)| Observed {
            alert,
            is_firing,
            ..shared.clone()
        }));
        2 * size_of::<Observed>() * (self.observed.len() - before) + size_of::<ObservedPager>()
    }

    /// Returns false if the memory exceeds `limit`.
    fn read_decisions(
        &mut self,
        connection: &Connection,
        period: &RangeInclusive<Timestamp>,
        limit: usize,
    ) -> rusqlite::Result<bool> {
        lists::visit(connection, decisions::TABLE, millis(*period.start()), |item, alerts| {
            let list = if item.outcome == DecisionReason::CopiedMute as u8 {
                &mut self.muted
            } else if item.outcome == DecisionReason::AlreadyNotified as u8 {
                &mut self.already_notified
            } else {
                return;
            };
            if self.bytes <= limit {
                list.extend(alerts.iter().map(|(alert, _)| (alert, timestamp(item.at))));
                self.bytes += MUTE_BYTES * alerts.iter().count();
            }
        })?;
        Ok(self.bytes <= limit)
    }

    /// Scans the index once, and reads only the rows that can count. Returns false if the memory
    /// exceeds `limit`.
    fn read_notifications(
        &mut self,
        connection: &Connection,
        period: &RangeInclusive<Timestamp>,
        slow: Duration,
        scope: &Scope,
        limit: usize,
    ) -> rusqlite::Result<bool> {
        let mut query = connection.prepare(
            "SELECT why, escalated_when, answered_at, receiver, integration, omitted, fallback, cause \
             FROM notifications WHERE id = ?",
        )?;
        let (mut bytes, mut error) = (self.bytes, None);
        let receiver = scope.receiver.as_deref().map(notified::receiver_hash);
        let pagers = scope.paging.as_ref().map(|paging| &paging.flags().pagers);

        notified::visit(connection, millis(*period.start() - MARGIN), |entry, alerts| {
            let (at, outcome) = (timestamp(entry.at), entry.outcome);
            if outcome == NotificationOutcome::UpstreamUnknown {
                self.has_unconfirmed |= period.contains(&at);
            } else if outcome.is_confirmation() {
                self.confirmed_since = Some(at);
            }

            if bytes > limit || error.is_some() || receiver.is_some_and(|it| it != entry.receiver) {
                return;
            }
            if scope.alert.is_some_and(|only| alerts.iter().all(|(alert, _)| alert != only)) {
                return;
            }

            if outcome.is_upstream() {
                match Observed::read(connection, entry, pagers) {
                    Ok(shared) => bytes += self.observe(&shared, &alerts),
                    Err(failure) => error = Some(failure),
                }
            } else if outcome == NotificationOutcome::Silenced && pagers.is_some() {
                self.muted.extend(firing(&alerts).map(|alert| (alert, at)));
                bytes += MUTE_BYTES * firing(&alerts).count();
            }

            if !outcome.is_page() || at > *period.end() + MARGIN {
                return;
            }
            let read = |row: &Row<'_>| record(connection, row, entry, alerts, slow);
            let found = query.query_row([entry.id], read).optional();
            match found.map(|found| self.narrow(found??, scope)) {
                Ok(Some(record)) => {
                    bytes += record.bytes();
                    self.notifications.push(record);
                }
                Ok(None) => {}
                Err(failure) => error = Some(failure),
            }
        })?;

        self.observed.reverse();
        self.observed.sort_by_key(|one| one.at);
        self.notifications.reverse();

        let missed = self.missed_pages(scope.receiver.as_deref());
        bytes += missed.iter().map(ActivityRecord::bytes).sum::<usize>();
        self.notifications.extend(missed);
        self.notifications.sort_by_key(|record| record.at);
        error.map_or(Ok(bytes <= limit), Err)
    }

    /// Returns false if the memory exceeds `limit`.
    fn read_firings(
        &mut self,
        connection: &Connection,
        period: &RangeInclusive<Timestamp>,
        scope: &Scope,
        limit: usize,
    ) -> rusqlite::Result<bool> {
        let (since, until) = (*period.start() - MARGIN, *period.end() + MARGIN);
        let max = limit / FIRING_BYTES.0;
        let is_wanted = |alert| scope.alert.is_none_or(|only| only == alert);
        let spans = blocks::some_firings_between(
            connection,
            is_wanted,
            (millis(since), millis(until)),
            max,
        )?;
        if spans.len() > max {
            return Ok(false);
        }

        let forwards = Forwards::read(connection, since..=until + PUSH_TIME)?;
        if scope.paging.is_some() || scope.receiver.is_some() {
            self.facts = read_facts(connection, &spans)?;
        }
        let transient = spans.len() * (FIRING_BYTES.0 - FIRING_BYTES.1) + forwards.bytes();
        self.bytes = spans.len() * FIRING_BYTES.1 + self.facts.bytes();
        self.firings.reserve_exact(spans.len());

        let (mut texts, mut names) = (ContentReader::new(connection), HashSet::new());
        let mut backup_only = HashSet::new();
        for span in spans {
            if self.labels.get(&span.alert).is_none_or(|known| names.contains(known))
                && let Some(labels) = texts.labels(span.texts)?.and_then(LabelSet::from_packed)
            {
                if !scope.matchers.matches(&labels) {
                    continue;
                }
                if scope.alert.is_none() && PagesMissed::of(&labels).is_some() {
                    backup_only.insert(span.alert);
                }
                self.note_paging(&span, &labels, scope);
                self.add_labels(span.alert, labels, &mut names);
            }
            if self.bytes + transient > limit {
                return Ok(false);
            }

            // Its page counts, but it is no firing that an Alertmanager should have got.
            if !backup_only.contains(&span.alert) {
                self.add_firing(&span, &forwards, *period.end());
            }
        }
        Ok(true)
    }

    /// Notes whether the alert must page, and whether it may.
    fn note_paging(&mut self, span: &blocks::Span, labels: &LabelSet, scope: &Scope) {
        if scope.must_page.iter().any(|matchers| matchers.matches(labels)) {
            self.must_page.insert(span.alert);
        }

        let may_page = match self.facts.of(span.alert, span.times.pushed_start()) {
            Some(recorded) => recorded.may_page(),
            None => scope.paging.as_ref().is_some_and(|paging| paging.of(labels).may_page()),
        };
        if may_page && self.may_page.insert(span.alert) {
            self.bytes += PAGING_BYTES;
        }
    }

    fn add_firing(&mut self, span: &blocks::Span, forwards: &Forwards, until: Timestamp) {
        if is_settled(span, until) && !span.lacks_start && !forwards.include(span) {
            self.not_forwarded.push((span.alert, span.times.accepted_at));
        }
        self.firings.push((span.alert, span.times));
    }

    /// Only an alert that may page or flap is listed in full. The others share `names`.
    fn add_labels(&mut self, alert: u64, mut labels: LabelSet, names: &mut HashSet<LabelSet>) {
        let is_first_firing = !self.labels.contains_key(&alert);
        if is_first_firing && !self.may_page.contains(&alert) {
            labels = labels.only(|name| name == "alertname");
            if let Some(shared) = names.get(&labels) {
                self.labels.insert(alert, shared.clone());
                return;
            }
            names.insert(labels.clone());
        }
        self.bytes += labels.as_packed().len() + 2 * size_of::<LabelSet>();
        self.labels.insert(alert, labels);
    }
}

fn read_facts(connection: &Connection, spans: &[blocks::Span]) -> rusqlite::Result<LastFacts> {
    let firings = spans.iter().map(|span| (span.alert, span.times.pushed_start()));
    let first = spans.iter().map(|span| millis(span.times.began())).min();
    LastFacts::read(connection, firings, first.unwrap_or(i64::MAX)..=i64::MAX)
}

fn firing(alerts: &Alerts<'_>) -> impl Iterator<Item = u64> {
    alerts.iter().filter_map(|(alert, is_firing)| is_firing.then_some(alert))
}

/// `row` has only the columns that every record needs. It is read by position, which is faster.
fn record(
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
    let is_fallback: bool = row.get(6)?;
    let mut record = ActivityRecord {
        at: timestamp(entry.at),
        delivered_at: (!has_failed).then(|| timestamp(answered_at)),
        sender: Sender::of(entry.outcome, why),
        receiver: row.get_ref(3)?.as_str()?.into(),
        integration: row.get_ref(4)?.as_str()?.into(),
        is_resolve,
        is_repeat: why == RepeatIntervalElapsed.as_str(),
        is_fallback,
        fallback_reason: if is_fallback { row.get(7)? } else { Box::default() },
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

    fn bytes(&self) -> usize {
        let trouble =
            self.trouble.as_ref().map_or(0, |it| it.error.len() + 8 * it.new_alerts.len());
        2 * size_of::<Self>() + 8 * self.counted().count() + self.fallback_reason.len() + trouble
    }

    pub(crate) fn part(&self) -> PagePart<'_> {
        let Self { at, receiver, integration, sender, .. } = self;
        let alerts = self.counted().fold(0, u64::wrapping_add);
        PagePart { at: *at, receiver, integration, sender: *sender, alerts }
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
