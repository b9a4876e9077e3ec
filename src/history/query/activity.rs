//! Reads the notifications, firings and acknowledgements of a period, for `tocsin report`.

pub(in crate::history) mod record;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use rusqlite::{Connection, OptionalExtension as _, Row, Statement};

use self::record::{ActivityRecord, firing};
use super::forwards::{Forwards, PUSH_TIME, is_settled};
use super::observed::{Observed, ObservedPager};
use crate::engine::{DecisionReason, Paging};
use crate::history::error::HistoryError;
use crate::history::format::blocks::{self, Span};
use crate::history::format::decisions;
use crate::history::format::facts::LastFacts;
use crate::history::format::lists::{self, Alerts};
use crate::history::format::notified::{self, IndexEntry};
use crate::history::format::schema::{self, millis, timestamp};
use crate::history::format::texts::ContentReader;
use crate::history::handle::History;
use crate::history::records::NotificationOutcome;
use crate::history::types::RecordedFiring;
use crate::model::{Forwarding, HashedMap, LabelSet, Matchers, PagesMissed, Timestamp};

/// The most memory that a report may take, if the process can spare it. A list counts twice while it
/// grows, because it is then copied.
pub(super) const MAX_BYTES: usize = 100 << 20;
/// The memory of a firing, including an entry in `labels`.
const FIRING_BYTES: usize = 140;
/// What a firing takes in addition while the firings are read.
const SPAN_BYTES: usize = 118;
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
    /// The label hashes of the alerts that tocsin is still trying to forward.
    pub pending: HashSet<u64>,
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
    /// The first acknowledgement of each firing.
    pub acknowledgements: Vec<AcknowledgedFiring>,
    /// The alert and the arrival of each firing that no Alertmanager accepted.
    pub not_forwarded: Vec<(u64, Timestamp)>,
    /// Likewise, those that tocsin is still trying to forward. Most are among the former too.
    pub waiting: BTreeSet<(u64, Timestamp)>,
    /// Likewise, the firings that the first Alertmanager accepted late.
    pub forwarded_late: BTreeMap<(u64, Timestamp), Forwarding>,
    /// By ID: the author of each silence. Empty without [`Scope::paging`].
    pub silence_authors: HashMap<String, String>,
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
}

#[derive(Debug, Clone, Copy)]
pub struct AcknowledgedFiring {
    pub alert: u64,
    pub firing_since: Timestamp,
    pub at: Timestamp,
}

impl History {
    /// Returns `None` if the period needs too much memory. A delivery that took longer than
    /// `slow` counts as troubled. Blocks on I/O.
    pub fn activity(
        &self,
        period: &RangeInclusive<Timestamp>,
        slow: Duration,
        scope: &Scope,
    ) -> Result<Option<Activity>, HistoryError> {
        let connection = &self.open()?;
        // One snapshot for all queries. Closing the connection ends it.
        connection.execute_batch("BEGIN")?;

        let memory = Memory { used: 0, limit: self.query_bytes.min(MAX_BYTES) };
        let reader = Reader { connection, period, slow, scope, memory, found: Activity::default() };
        match reader.read() {
            Ok(activity) => Ok(Some(activity)),
            Err(Stop::TooLarge) => Ok(None),
            Err(Stop::Failed(error)) => Err(error.into()),
        }
    }
}

/// Why a period was not read to its end.
enum Stop {
    TooLarge,
    Failed(rusqlite::Error),
}

impl From<rusqlite::Error> for Stop {
    fn from(error: rusqlite::Error) -> Self {
        Self::Failed(error)
    }
}

/// An estimate of the memory that an [`Activity`] takes, in bytes.
struct Memory {
    used: usize,
    limit: usize,
}

impl Memory {
    fn reserve(&mut self, bytes: usize) -> Result<(), Stop> {
        self.used += bytes;
        if self.used > self.limit { Err(Stop::TooLarge) } else { Ok(()) }
    }

    fn release(&mut self, bytes: usize) {
        self.used -= bytes;
    }
}

struct Reader<'a> {
    connection: &'a Connection,
    period: &'a RangeInclusive<Timestamp>,
    slow: Duration,
    scope: &'a Scope,
    memory: Memory,
    found: Activity,
}

impl Reader<'_> {
    fn read(mut self) -> Result<Activity, Stop> {
        // The firings come first, because their labels decide which alerts are in scope.
        self.read_firings()?;
        if self.scope.paging.is_some() {
            self.read_decisions()?;
            self.read_silence_authors()?;
        }
        self.read_notifications()?;
        self.read_acknowledgements()?;

        self.found.began_at = schema::began_at(self.connection)?;
        Ok(self.found)
    }

    fn read_firings(&mut self) -> Result<(), Stop> {
        let (connection, scope) = (self.connection, self.scope);
        let (since, until) = (*self.period.start() - MARGIN, *self.period.end() + MARGIN);
        let max = self.memory.limit / (FIRING_BYTES + SPAN_BYTES);
        let is_wanted = |alert| scope.alert.is_none_or(|only| only == alert);
        let spans = blocks::some_firings_between(
            connection,
            is_wanted,
            (millis(since), millis(until)),
            max,
        )?;
        let span_bytes = spans.len() * SPAN_BYTES;
        self.memory.reserve(spans.len() * FIRING_BYTES + span_bytes)?;

        let forwards = Forwards::read(connection, since..=until + PUSH_TIME, is_wanted)?;
        if scope.paging.is_some() || scope.receiver.is_some() {
            self.found.facts = read_facts(connection, &spans, millis(until))?;
        }
        self.memory.reserve(forwards.bytes() + self.found.facts.bytes())?;

        self.add_firings(spans, &forwards)?;
        self.memory.release(span_bytes + forwards.bytes());
        Ok(())
    }

    fn add_firings(&mut self, spans: Vec<Span>, forwards: &Forwards) -> Result<(), Stop> {
        let mut texts = ContentReader::new(self.connection);
        let (mut names, mut backup_only) = (HashSet::new(), HashSet::new());
        self.found.firings.reserve_exact(spans.len());

        for span in spans {
            let known = self.found.labels.get(&span.alert);
            if known.is_none_or(|labels| names.contains(labels))
                && let Some(labels) = texts.labels(span.texts)?.and_then(LabelSet::from_packed)
            {
                if !self.scope.matchers.matches(&labels) {
                    continue;
                }
                if self.scope.alert.is_none() && PagesMissed::of(&labels).is_some() {
                    backup_only.insert(span.alert);
                }
                self.note_paging(&span, &labels)?;
                self.add_labels(span.alert, labels, &mut names)?;
            }

            // Its page counts, but it is no firing that an Alertmanager should have got.
            if backup_only.contains(&span.alert) {
                continue;
            }
            let forwarding = forwards.of(&span, i64::MAX);
            // One that began and ended while tocsin was down has an outcome if it was to be late.
            let was_owed = forwarding.is_some()
                && span.times.resolved_at.is_some_and(|end| end <= span.times.accepted_at);
            if is_settled(&span, *self.period.end())
                && (!span.lacks_start || was_owed)
                && !forwards.include(&span)
            {
                self.found.not_forwarded.push((span.alert, span.times.accepted_at));
            }
            if span.is_latest()
                && self.scope.pending.contains(&span.alert)
                && !forwards.include(&span)
            {
                self.found.waiting.insert((span.alert, span.times.accepted_at));
            }
            if let Some(late) = forwarding.filter(|it| it.delay().is_some()) {
                self.found.forwarded_late.insert((span.alert, span.times.accepted_at), late);
            }
            self.found.firings.push((span.alert, span.times));
        }
        Ok(())
    }

    /// Notes whether the alert must page, and whether it may.
    fn note_paging(&mut self, span: &Span, labels: &LabelSet) -> Result<(), Stop> {
        if self.scope.must_page.iter().any(|matchers| matchers.matches(labels)) {
            self.found.must_page.insert(span.alert);
        }

        let may_page = match self.found.facts.of(span.alert, span.times.pushed_start()) {
            Some(recorded) => recorded.may_page(),
            None => self.scope.paging.as_ref().is_some_and(|paging| paging.of(labels).may_page()),
        };
        if may_page && self.found.may_page.insert(span.alert) {
            self.memory.reserve(PAGING_BYTES)?;
        }
        Ok(())
    }

    /// Only an alert that may page or flap is listed in full. The others share `names`.
    fn add_labels(
        &mut self,
        alert: u64,
        mut labels: LabelSet,
        names: &mut HashSet<LabelSet>,
    ) -> Result<(), Stop> {
        let is_first_firing = !self.found.labels.contains_key(&alert);
        if is_first_firing && !self.found.may_page.contains(&alert) {
            labels = labels.only(|name| name == "alertname");
            if let Some(shared) = names.get(&labels) {
                self.found.labels.insert(alert, shared.clone());
                return Ok(());
            }
            names.insert(labels.clone());
        }

        self.memory.reserve(labels.as_packed().len() + 2 * size_of::<LabelSet>())?;
        self.found.labels.insert(alert, labels);
        Ok(())
    }

    fn read_decisions(&mut self) -> Result<(), Stop> {
        let since = millis(*self.period.start());
        let mut result = Ok(());
        lists::visit(self.connection, decisions::TABLE, since, |item, alerts| {
            let list = if item.outcome == DecisionReason::CopiedMute as u8 {
                &mut self.found.muted
            } else if item.outcome == DecisionReason::AlreadyNotified as u8 {
                &mut self.found.already_notified
            } else {
                return;
            };
            if result.is_ok() {
                list.extend(alerts.iter().map(|(alert, _)| (alert, timestamp(item.at))));
                result = self.memory.reserve(MUTE_BYTES * alerts.iter().count());
            }
        })?;
        result
    }

    fn read_silence_authors(&mut self) -> Result<(), Stop> {
        let mut query =
            self.connection.prepare("SELECT id, created_by FROM silences WHERE ends_at >= ?")?;
        for row in query.query_map([millis(*self.period.start())], |row| row.try_into())? {
            let (id, author): (String, String) = row?;
            self.memory.reserve(id.len() + author.len() + 4 * size_of::<String>())?;
            self.found.silence_authors.insert(id, author);
        }
        Ok(())
    }

    /// Scans the index once, and reads only the rows that can count.
    fn read_notifications(&mut self) -> Result<(), Stop> {
        let (connection, scope) = (self.connection, self.scope);
        let mut query = connection.prepare(record::QUERY)?;
        let receiver = scope.receiver.as_deref().map(notified::receiver_hash);

        let mut result = Ok(());
        notified::visit(connection, millis(*self.period.start() - MARGIN), |entry, alerts| {
            self.note_confirmation(entry);
            let is_wanted = receiver.is_none_or(|it| it == entry.receiver)
                && scope.alert.is_none_or(|only| alerts.iter().any(|(alert, _)| alert == only));
            if is_wanted && result.is_ok() {
                result = self.add_state(entry, alerts);
            }
            if is_wanted && result.is_ok() {
                result = self.add_page(&mut query, entry, alerts);
            }
        })?;
        result?;

        // The index lists the newest first, and the sorts keep the order of equal times.
        let found = &mut self.found;
        found.observed.reverse();
        found.observed.sort_by_key(|one| one.at);
        found.notifications.reverse();

        let missed = found.missed_pages(scope.receiver.as_deref());
        self.memory.reserve(missed.iter().map(ActivityRecord::bytes).sum())?;
        found.notifications.extend(missed);
        found.notifications.sort_by_key(|record| record.at);
        Ok(())
    }

    fn note_confirmation(&mut self, entry: IndexEntry) {
        let at = timestamp(entry.at);
        if entry.outcome == NotificationOutcome::UpstreamUnknown {
            self.found.has_unconfirmed |= self.period.contains(&at);
        } else if entry.outcome.is_confirmation() {
            self.found.confirmed_since = Some(at);
        }
    }

    /// Adds what an Alertmanager did, or tocsin's own silencing of the alerts.
    fn add_state(&mut self, entry: IndexEntry, alerts: Alerts<'_>) -> Result<(), Stop> {
        let pagers = self.scope.paging.as_ref().map(|paging| &paging.flags().pagers);
        let Activity { observed, labels, muted, .. } = &mut self.found;

        if entry.outcome.is_upstream() {
            let shared = Observed::read(self.connection, entry, pagers)?;
            let before = observed.len();
            for (alert, is_firing) in alerts.iter().filter(|(alert, _)| labels.contains_key(alert))
            {
                observed.push(Observed { alert, is_firing, ..shared.clone() });
            }
            let added = observed.len() - before;
            self.memory.reserve(2 * size_of::<Observed>() * added + size_of::<ObservedPager>())
        } else if entry.outcome == NotificationOutcome::Silenced && pagers.is_some() {
            muted.extend(firing(&alerts).map(|alert| (alert, timestamp(entry.at))));
            self.memory.reserve(MUTE_BYTES * firing(&alerts).count())
        } else {
            Ok(())
        }
    }

    fn add_page(
        &mut self,
        query: &mut Statement<'_>,
        entry: IndexEntry,
        alerts: Alerts<'_>,
    ) -> Result<(), Stop> {
        if !entry.outcome.is_page() || timestamp(entry.at) > *self.period.end() + MARGIN {
            return Ok(());
        }

        let read = |row: &Row<'_>| record::read(self.connection, row, entry, alerts, self.slow);
        let record = query.query_row([entry.id], read).optional()?.flatten();
        if let Some(record) = record.and_then(|record| self.narrow(record)) {
            self.memory.reserve(record.bytes())?;
            self.found.notifications.push(record);
        }
        Ok(())
    }

    fn read_acknowledgements(&mut self) -> rusqlite::Result<()> {
        let first = "SELECT since, min(at), alert FROM acknowledged GROUP BY alert, since";
        let mut query = self.connection.prepare(first)?;
        let mut rows = query.query([])?;
        while let Some(row) = rows.next()? {
            let alert = row.get::<_, i64>(2)?.cast_unsigned();
            if self.includes(alert) {
                let (since, at) = (timestamp(row.get(0)?), timestamp(row.get(1)?));
                self.found.acknowledgements.push(AcknowledgedFiring {
                    alert,
                    firing_since: since,
                    at,
                });
            }
        }
        Ok(())
    }

    fn includes(&self, alert: u64) -> bool {
        self.scope.matchers.as_slice().is_empty() || self.found.labels.contains_key(&alert)
    }

    /// Removes the alerts that are out of scope. Returns `None` if no alert is left.
    fn narrow(&self, mut record: ActivityRecord) -> Option<ActivityRecord> {
        if self.scope.matchers.as_slice().is_empty() {
            return Some(record);
        }

        let is_included = |alert: &u64| self.includes(*alert);
        record.firing = record.firing.iter().copied().filter(is_included).collect();
        if let Some(trouble) = &mut record.trouble {
            trouble.new_alerts.retain(is_included);
            trouble.omitted.retain(is_included);
        }

        let has_trouble = record.trouble.as_ref().is_some_and(|it| !it.new_alerts.is_empty());
        if has_trouble || !record.firing.is_empty() { Some(record) } else { None }
    }
}

pub(super) fn read_facts(
    connection: &Connection,
    spans: &[Span],
    until: i64,
) -> rusqlite::Result<LastFacts> {
    let first = spans.iter().map(|span| millis(span.times.began())).min();
    LastFacts::read(connection, spans, (first.unwrap_or(i64::MAX), until))
}
