//! A search's entries for the firings that no Alertmanager accepted, or that one accepted late.
//!
//! The file does not mark such a firing. Finding it means comparing every firing with every acceptance,
//! and the web UI repeats its search every 5s. So [`Unforwarded`] keeps the result, and the next search
//! reads only what has been recorded since.

use std::collections::BTreeMap;
use std::sync::PoisonError;

use rusqlite::Connection;

use super::activity::MAX_BYTES;
use super::configs::rules_at;
use super::forwards::{Forwards, is_settled};
use super::search::{Search, SearchEntry};
use crate::history::error::HistoryError;
use crate::history::format::blocks::{self, Cursor, Span};
use crate::history::format::texts::{ContentLocation, ContentReader};
use crate::history::format::{gaps, schema};
use crate::history::handle::History;
use crate::history::records::NotificationOutcome;
use crate::history::rules::Rules;
use crate::history::types::Gap;
use crate::model::{Answer, Forwarding, HashedMap, LabelSet, PagesMissed, Timestamp};

/// The memory of a firing, with its copy in a search.
const FIRING_BYTES: usize = 2 * size_of::<(Span, Forwarding)>();

/// By where each firing is stored.
type LateFirings = BTreeMap<ContentLocation, Forwarding>;

/// The firings that no Alertmanager had accepted in time as of the last search.
#[derive(Debug, Default)]
pub(in crate::history) struct Unforwarded {
    /// Oldest first.
    firings: Vec<Span>,
    /// Those of them that were accepted late.
    late: LateFirings,
    cursor: Cursor,
    /// The acceptances before this time have been compared with `firings`.
    compared_until: Timestamp,
    /// The arrival of the newest firing that was dropped to limit the memory.
    dropped_until: Option<Timestamp>,
}

impl Unforwarded {
    /// Catches up with the file, and keeps the newest `max` firings.
    fn updated(mut self, connection: &Connection, max: usize) -> rusqlite::Result<Self> {
        if !self.cursor.is_valid(connection)? {
            self = Self::default();
        }

        let first_block = blocks::first_id(connection)?.unwrap_or(i64::MAX);
        self.firings.retain(|span| span.texts.0 >= first_block);

        loop {
            let known = self.firings.len();
            let stopped_at = self.cursor.advance(connection, &mut self.firings)?;
            let new = self.firings.split_off(known);
            // A later acceptance may belong to a firing that the cursor has not reached.
            self.compare(connection, new, stopped_at.unwrap_or(Timestamp::MAX))?;

            let excess = self.firings.len().saturating_sub(max);
            let dropped = self.firings.drain(..excess).map(|span| span.times.accepted_at);
            self.dropped_until = self.dropped_until.max(dropped.max());

            let Some(reached) = stopped_at else { break };
            self.compared_until = reached;
        }

        self.compared_until = schema::until(connection)?.unwrap_or_default();
        self.firings.shrink_to_fit();
        self.late.retain(|at, _| self.firings.first().is_some_and(|oldest| oldest.texts <= *at));
        Ok(self)
    }

    /// Adds the `new` firings, and removes all that an Alertmanager had accepted in time by `until`.
    fn compare(
        &mut self,
        connection: &Connection,
        mut new: Vec<Span>,
        until: Timestamp,
    ) -> rusqlite::Result<()> {
        // If a firing's arrival is not recorded, its acceptance may not be either. One that had ended
        // before tocsin saw it may still be delivered late.
        new.retain(|span| {
            let end = span.times.resolved_at.filter(|_| span.has_fired());
            !span.lacks_start || end.is_some_and(|end| end <= span.times.accepted_at)
        });
        if new.is_empty() && self.firings.is_empty() {
            return Ok(());
        }

        // After the clock was set back, a new firing is older than the last comparison.
        let arrivals = new.iter().map(|span| span.times.accepted_at);
        let since = arrivals.fold(self.compared_until, Timestamp::min);
        let forwards = Forwards::read(connection, since..=until, |_| true)?;
        let mut is_kept = |span: &Span| {
            if let Some(late) = forwards.of(span, i64::MAX).filter(|it| it.delay().is_some()) {
                self.late.entry(span.texts).or_insert(late);
            }
            self.late.contains_key(&span.texts) || !forwards.include(span)
        };
        self.firings.retain(&mut is_kept);

        let mut texts = ContentReader::new(connection);
        for span in new.into_iter().filter(is_kept) {
            let labels = texts.labels(span.texts)?.and_then(LabelSet::from_packed);
            // `PagesMissed` is only for the backup.
            if labels.is_none_or(|labels| PagesMissed::of(&labels).is_none()) {
                self.firings.push(span);
            }
        }
        Ok(())
    }
}

impl History {
    /// Returns the entries, and true if there were too many firings to list them all. Firings share an
    /// entry if they arrived and ended together, with the same result.
    pub(super) fn unforwarded(
        &self,
        search: &Search,
        alerts: Option<&HashedMap<()>>,
    ) -> Result<(Vec<SearchEntry>, bool), HistoryError> {
        let Some(now) = search.unforwarded_at.filter(|_| search.receiver.is_none()) else {
            return Ok((Vec::new(), false));
        };
        let connection = self.open()?;
        let (mut firings, late, dropped_until) = self.unforwarded_firings(&connection)?;
        let is_incomplete = dropped_until.is_some_and(|at| at >= search.since.unwrap_or_default());
        firings.retain(|span| {
            (search.overlaps(span) || search.has_hour_of(span))
                && alerts.is_none_or(|wanted| wanted.contains_key(&span.alert))
        });
        self.retain_while_forwarding(&mut firings)?;

        // Retention removes acceptances before firings, which then only seem unforwarded.
        let removed_until = gaps::read(&connection)?.into_iter().find_map(|gap| match gap {
            Gap::Removed(before) => Some(before),
            _ => None,
        });
        let is_lost = |span: &Span| {
            is_settled(span, now)
                && !span.lacks_start
                && removed_until.is_none_or(|at| span.times.accepted_at >= at)
        };

        let mut rows = BTreeMap::<_, Vec<&Span>>::new();
        for span in &firings {
            let forwarding = match late.get(&span.texts) {
                Some(late) => *late,
                None if span.is_latest() && search.pending.contains(&span.alert) => {
                    Forwarding::Pending
                }
                None if is_lost(span) => Forwarding::GivenUp,
                None => continue,
            };
            rows.entry(Row::of(span, forwarding, search)).or_default().push(span);
        }
        Ok((
            rows.into_iter().filter_map(|(row, firings)| row.entry(&firings)).collect(),
            is_incomplete,
        ))
    }

    /// Returns the firings, [`Unforwarded::late`] and [`Unforwarded::dropped_until`].
    fn unforwarded_firings(
        &self,
        connection: &Connection,
    ) -> rusqlite::Result<(Vec<Span>, LateFirings, Option<Timestamp>)> {
        // The snapshot follows the lock, so that it is not older than another search's.
        let mut kept = self.unforwarded.lock().unwrap_or_else(PoisonError::into_inner);
        let snapshot = connection.unchecked_transaction()?;

        // After an error, the next search starts from the beginning.
        let max = self.query_bytes.min(MAX_BYTES) / FIRING_BYTES;
        *kept = std::mem::take(&mut *kept).updated(&snapshot, max)?;
        Ok((kept.firings.clone(), kept.late.clone(), kept.dropped_until))
    }

    /// Removes the firings that arrived under a configuration without Alertmanagers.
    fn retain_while_forwarding(&self, firings: &mut Vec<Span>) -> Result<(), HistoryError> {
        let arrivals = || firings.iter().map(|span| span.times.accepted_at);
        let Some((since, until)) = arrivals().min().zip(arrivals().max()) else { return Ok(()) };
        let periods = self.configs(since, until, &Rules::default())?.periods;
        firings
            .retain(|span| rules_at(&periods, span.times.accepted_at).is_none_or(Rules::forwards));
        Ok(())
    }
}

/// What the firings of one entry share.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Row {
    at: Timestamp,
    answered_at: Timestamp,
    forwarding: Forwarding,
    overlaps_dates: bool,
}

impl Row {
    fn of(span: &Span, forwarding: Forwarding, search: &Search) -> Self {
        let at = span.times.accepted_at;
        let end = span.times.resolved_at.filter(|_| forwarding != Forwarding::Pending);
        let answered_at = end.map_or(at, |end| end.max(at));
        Self { at, answered_at, forwarding, overlaps_dates: search.overlaps(span) }
    }

    /// It describes only forwarding, as a notification's entry describes only its own path.
    fn entry(self, firings: &[&Span]) -> Option<SearchEntry> {
        let Self { at, answered_at, forwarding, overlaps_dates } = self;
        let (outcome, tone, reason) = forwarding.judge()?;
        let answer = Answer::new(outcome, tone, reason.to_owned(), forwarding.delay());
        let (outcome, why) = match forwarding {
            Forwarding::Pending => (NotificationOutcome::Waiting, "waiting".to_owned()),
            Forwarding::GivenUp => (NotificationOutcome::NotForwarded, String::new()),
            _ => (NotificationOutcome::ForwardedLate, answer.name),
        };
        Some(SearchEntry {
            at,
            answered_at,
            outcome,
            overlaps_dates,
            alert: firings.first().map(|span| span.alert).unwrap_or_default(),
            count: firings.len() as u64,
            why,
            reason: answer.reason,
            firings: firings.iter().map(|span| span.alert).collect(),
            contents: firings.iter().map(|span| span.texts).collect(),
            ..SearchEntry::default()
        })
    }
}
