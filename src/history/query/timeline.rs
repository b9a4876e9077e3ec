//! Divides a period into slots, and counts what happened to some alerts in each of them.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ops::Range;
use std::time::Duration;

use rusqlite::{Connection, OptionalExtension as _};
use serde::Serialize;
use smol_str::SmolStr;

use super::muted_periods;
use crate::engine::Pagers;
use crate::history::error::HistoryError;
use crate::history::format::blocks::{self, Span};
use crate::history::format::details;
use crate::history::format::facts::LastFacts;
use crate::history::format::notified::{self, IndexEntry};
use crate::history::format::schema::{self, millis, timestamp};
use crate::history::handle::History;
use crate::history::pages::{PagePart, Sender, one_per_page};
use crate::history::records::NotificationOutcome;
use crate::history::types::RecordedFiring;
use crate::model::{EscalateWhen, HashedMap, Timestamp};

/// The most firings that one timeline reads, and the most notifications and mutes.
const MAX_EVENTS: usize = 200_000;
/// The memory of one such event, for a process that cannot spare that many.
const EVENT_BYTES: usize = 250;

/// Consecutive periods of one length.
#[derive(Debug, Clone, Copy)]
pub struct Slots {
    pub since: Timestamp,
    pub length: Duration,
    pub count: usize,
}

impl Slots {
    fn of(&self, at: Timestamp) -> Option<usize> {
        let slot = self.index(at);
        if at >= self.since && slot < self.count { Some(slot) } else { None }
    }

    fn index(&self, at: Timestamp) -> usize {
        (at.since(self.since).as_secs() / self.length.as_secs().max(1)) as usize
    }

    /// Counts an alert once in each slot that one of its `periods` touches. They are oldest first.
    fn count_once(&self, counts: &mut [u32], periods: &[Range<Timestamp>]) {
        let mut next = 0;
        for period in periods.iter().filter(|period| period.end >= self.since) {
            let end = self.index(period.end) + 1;
            for count in counts.iter_mut().take(end).skip(self.index(period.start).max(next)) {
                *count += 1;
            }
            next = next.max(end);
        }
    }
}

/// What to draw. Alerts are identified by their label hashes.
#[derive(Debug)]
pub struct TimelineRequest {
    pub slots: Slots,
    pub now: Timestamp,
    /// The alerts of each strip.
    pub strips: Vec<Vec<u64>>,
    /// Those that are firing, and that nothing mutes at present.
    pub unmuted: HashSet<u64>,
    pub pagers: Pagers,
}

#[derive(Debug)]
pub struct Timeline {
    /// When the history began, regardless of retention. `None` if it is empty.
    pub began_at: Option<Timestamp>,
    /// In the order of the request.
    pub strips: Vec<Strip>,
}

/// One count for each slot, oldest first.
#[derive(Debug, Serialize)]
pub struct Strip {
    /// The alerts that fired at some time in the slot.
    pub firing: Vec<u32>,
    /// The firings that began in it.
    pub started: Vec<u32>,
    /// The alerts that were muted for all their receivers at some time in it.
    pub muted: Vec<u32>,
    pub pages: Vec<u32>,
    /// The pages that failed. Where firings have no facts, those are the notifications that failed,
    /// left the alerts out, or were overdue at an Alertmanager.
    pub missed: Vec<u32>,
}

/// One integration's part of a page, as it concerns one strip.
struct Mark {
    at: Timestamp,
    receiver: SmolStr,
    integration: SmolStr,
    sender: Sender,
    is_backup: bool,
    /// The sum of the label hashes of the strip's alerts in it.
    alerts: u64,
}

impl Mark {
    fn part(&self) -> PagePart<'_> {
        let &Self { at, ref receiver, ref integration, sender, is_backup, alerts } = self;
        PagePart { at, receiver, integration, sender, is_backup, alerts }
    }
}

/// The marks of each strip, by its index and whether the page was missed.
type Marks = BTreeMap<(usize, bool), Vec<Mark>>;

/// A page that was delivered or missed, with its firing alerts that are in a strip.
type Notification = (IndexEntry, Vec<u64>);

/// The pages that have been missed and not delivered since, by alert, firing, receiver and outcome.
/// A page is retried at each flush, and an overdue one gets a row for each new reason, but it is
/// missed once.
#[derive(Default)]
struct Missed(HashSet<(u64, usize, u32, NotificationOutcome)>);

impl Missed {
    /// Takes the rows oldest first. Returns true if this one only repeats a miss.
    fn is_repeat(&mut self, entry: IndexEntry, alert: u64, firings: &[Range<Timestamp>]) -> bool {
        let firing = firings.partition_point(|period| millis(period.start) <= entry.at);
        if entry.outcome.is_undelivered() {
            return !self.0.insert((alert, firing, entry.receiver, entry.outcome));
        }
        if entry.outcome == NotificationOutcome::Notified {
            self.0.remove(&(alert, firing, entry.receiver, NotificationOutcome::Failed));
        }
        false
    }
}

/// What the facts of the firings show, by alert.
#[derive(Default)]
struct Judged {
    /// The start of its first firing that has facts.
    since: HashedMap<i64>,
    failures: HashedMap<Vec<Timestamp>>,
}

impl Judged {
    fn read(connection: &Connection, spans: &[Span], period: (i64, i64)) -> rusqlite::Result<Self> {
        let last = LastFacts::read(connection, spans, period)?;
        let mut judged = Self::default();
        for span in
            spans.iter().filter(|span| last.of(span.alert, span.times.pushed_start()).is_some())
        {
            judged.since.entry(span.alert).or_insert_with(|| millis(span.times.began()));
        }
        for ((alert, _), _, at) in last.iter().filter(|(_, facts, _)| facts.has_failed_page()) {
            judged.failures.entry(alert).or_default().push(timestamp(at));
        }
        Ok(judged)
    }
}

impl History {
    /// Reads the indexes once for all strips. Blocks on I/O.
    pub fn timeline(&self, request: &TimelineRequest) -> Result<Timeline, HistoryError> {
        let connection = self.open()?;
        let snapshot = connection.unchecked_transaction()?;
        let limit = (self.query_bytes / EVENT_BYTES).min(MAX_EVENTS);

        let mut strips_of: HashedMap<Vec<usize>> = HashedMap::default();
        for (index, alerts) in request.strips.iter().enumerate() {
            for alert in alerts {
                strips_of.entry(*alert).or_default().push(index);
            }
        }

        let period = (millis(request.slots.since), millis(request.now));
        let is_wanted = |alert| strips_of.contains_key(&alert);
        let spans = blocks::some_firings_between(&snapshot, is_wanted, period, limit)?;
        if spans.len() > limit {
            return Err(HistoryError::TooManyEvents);
        }

        let judged = Judged::read(&snapshot, &spans, period)?;
        let firings = firings(spans, request.now);
        let muted = muted_periods::read(&snapshot, &firings, &request.unmuted, request.now, limit)?;
        let marks = marks(&snapshot, request, &strips_of, &firings, &judged, limit)?;

        let slots = request.slots;
        let mut strips = Vec::new();
        for (index, alerts) in request.strips.iter().enumerate() {
            let mut strip = Strip {
                firing: vec![0; slots.count],
                started: vec![0; slots.count],
                muted: vec![0; slots.count],
                pages: count_pages(slots, marks.get(&(index, false))),
                missed: count_pages(slots, marks.get(&(index, true))),
            };

            for periods in alerts.iter().filter_map(|alert| firings.get(alert)) {
                slots.count_once(&mut strip.firing, periods);
                for slot in periods.iter().filter_map(|period| slots.of(period.start)) {
                    strip.started[slot] += 1;
                }
            }

            let failures = alerts.iter().filter_map(|alert| judged.failures.get(alert));
            // The firings of a storm are judged together, and count as one page.
            for slot in
                BTreeSet::from_iter(failures.flatten()).iter().filter_map(|at| slots.of(**at))
            {
                strip.missed[slot] += 1;
            }

            for periods in alerts.iter().filter_map(|alert| muted.get(alert)) {
                slots.count_once(&mut strip.muted, periods);
            }
            strips.push(strip);
        }

        Ok(Timeline { began_at: schema::began_at(&snapshot)?, strips })
    }
}

/// Returns each alert's firings, oldest first. One that has not ended lasts until now.
fn firings(spans: Vec<Span>, now: Timestamp) -> HashedMap<Vec<Range<Timestamp>>> {
    let mut firings: HashedMap<Vec<Range<Timestamp>>> = HashedMap::default();
    let mut latest: HashedMap<RecordedFiring> = HashedMap::default();
    for Span { alert, times, .. } in spans {
        let is_resumed = latest.insert(alert, times).is_some_and(|last| times.resumes(&last));
        let periods = firings.entry(alert).or_default();
        let end = times.resolved_at.unwrap_or(now);
        let start = match periods.last_mut() {
            Some(previous) if is_resumed => {
                previous.end = end.max(previous.end);
                continue;
            }
            Some(previous) => times.began().max(previous.end),
            None => times.began(),
        };
        periods.push(start..end.max(start));
    }
    firings
}

fn marks(
    connection: &Connection,
    request: &TimelineRequest,
    strips_of: &HashedMap<Vec<usize>>,
    firings: &HashedMap<Vec<Range<Timestamp>>>,
    judged: &Judged,
    limit: usize,
) -> Result<Marks, HistoryError> {
    let (mut marks, mut missed, mut count) = (Marks::new(), Missed::default(), 0);
    for (entry, mut alerts) in notifications(connection, request.slots.since, strips_of, limit)? {
        alerts.retain(|alert| {
            !missed.is_repeat(entry, *alert, firings.get(alert).map_or(&[], Vec::as_slice))
        });
        for (key, mark) in marks_of(connection, entry, &alerts, strips_of, judged)? {
            if mark.part().is_to(&request.pagers) {
                marks.entry(key).or_default().push(mark);
                count += 1;
            }
        }
        if count.max(missed.0.len()) > limit {
            return Err(HistoryError::TooManyEvents);
        }
    }
    Ok(marks)
}

/// Returns the notifications of the strips' alerts, oldest first.
fn notifications(
    connection: &Connection,
    since: Timestamp,
    strips_of: &HashedMap<Vec<usize>>,
    limit: usize,
) -> Result<Vec<Notification>, HistoryError> {
    let (mut found, mut bytes, max_bytes) = (Vec::new(), 0, limit * EVENT_BYTES);
    notified::visit(connection, millis(since), |entry, alerts| {
        if !entry.outcome.is_page() || bytes > max_bytes {
            return;
        }
        let wanted =
            alerts.iter().filter(|(alert, firing)| *firing && strips_of.contains_key(alert));
        let wanted = Vec::from_iter(wanted.map(|(alert, _)| alert));
        if !wanted.is_empty() {
            bytes += size_of::<Notification>() + wanted.capacity() * size_of::<u64>();
            found.push((entry, wanted));
        }
    })?;
    found.reverse();
    if bytes > max_bytes { Err(HistoryError::TooManyEvents) } else { Ok(found) }
}

/// Splits a notification by strip.
fn marks_of(
    connection: &Connection,
    entry: IndexEntry,
    alerts: &[u64],
    strips_of: &HashedMap<Vec<usize>>,
    judged: &Judged,
) -> rusqlite::Result<BTreeMap<(usize, bool), Mark>> {
    let mut query = connection.prepare_cached(
        "SELECT why, receiver, integration, escalated_when, omitted, fallback FROM notifications \
         WHERE id = ?",
    )?;

    let marks = query.query_row([entry.id], |row| {
        let mut marks = BTreeMap::new();
        if row.get_ref(3)?.as_str_or_null()? == Some(EscalateWhen::Acknowledged.as_str()) {
            return Ok(marks);
        }

        let sender = Sender::of(entry.outcome, row.get_ref(0)?.as_str()?);
        let (receiver, integration) = (row.get_ref(1)?.as_str()?, row.get_ref(2)?.as_str()?);
        let (omitted, is_backup) = (details::omitted(row)?, row.get("fallback")?);
        for &alert in alerts {
            let is_missed = entry.outcome.is_undelivered() || omitted.contains(&alert);
            if is_missed && judged.since.get(&alert).is_some_and(|since| *since <= entry.at) {
                continue;
            }
            for strip in strips_of.get(&alert).into_iter().flatten() {
                let mark = marks.entry((*strip, is_missed)).or_insert_with(|| Mark {
                    at: timestamp(entry.at),
                    receiver: receiver.into(),
                    integration: integration.into(),
                    sender,
                    is_backup,
                    alerts: 0,
                });
                mark.alerts = mark.alerts.wrapping_add(alert);
            }
        }
        Ok(marks)
    });
    Ok(marks.optional()?.unwrap_or_default())
}

fn count_pages(slots: Slots, marks: Option<&Vec<Mark>>) -> Vec<u32> {
    let mut counts = vec![0; slots.count];
    for page in one_per_page(marks.into_iter().flatten().collect(), Mark::part) {
        if let Some(slot) = slots.of(page.at) {
            counts[slot] += 1;
        }
    }
    counts
}
