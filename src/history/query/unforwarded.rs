//! A search's entries for the firings that no Alertmanager accepted.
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
use crate::history::format::texts::ContentReader;
use crate::history::format::{gaps, schema};
use crate::history::handle::History;
use crate::history::records::NotificationOutcome;
use crate::history::rules::Rules;
use crate::history::types::{Gap, RecordedFiring};
use crate::model::{Forwarding, HashedMap, LabelSet, PagesMissed, Timestamp};

/// The memory of a firing, with its copy in a search.
const FIRING_BYTES: usize = 2 * size_of::<Span>();

/// The firings that no Alertmanager had accepted as of the last search.
#[derive(Debug, Default)]
pub(in crate::history) struct Unforwarded {
    /// Oldest first.
    firings: Vec<Span>,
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
        Ok(self)
    }

    /// Adds the `new` firings, and removes all that an Alertmanager had accepted by `until`.
    fn compare(
        &mut self,
        connection: &Connection,
        mut new: Vec<Span>,
        until: Timestamp,
    ) -> rusqlite::Result<()> {
        // If a firing's arrival is not recorded, its acceptance may not be either.
        new.retain(|span| !span.lacks_start);
        if new.is_empty() && self.firings.is_empty() {
            return Ok(());
        }

        // After the clock was set back, a new firing is older than the last comparison.
        let arrivals = new.iter().map(|span| span.times.accepted_at);
        let since = arrivals.fold(self.compared_until, Timestamp::min);
        let forwards = Forwards::read(connection, since..=until, |_| true)?;
        self.firings.retain(|span| !forwards.include(span));

        let mut texts = ContentReader::new(connection);
        for span in new.into_iter().filter(|span| !forwards.include(span)) {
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
    /// Returns the entries from `since` on, and true if there were too many firings to list them all.
    /// Firings share an entry if they arrived and ended together.
    pub(super) fn unforwarded(
        &self,
        search: &Search,
        since: Timestamp,
        alerts: Option<&HashedMap<()>>,
    ) -> Result<(Vec<SearchEntry>, bool), HistoryError> {
        let Some(now) = search.unforwarded_at.filter(|_| search.receiver.is_none()) else {
            return Ok((Vec::new(), false));
        };
        let connection = self.open()?;
        let (mut firings, dropped_until) = self.unforwarded_firings(&connection)?;
        let is_incomplete = dropped_until.is_some_and(|at| at >= search.since.unwrap_or_default());

        // Retention removes acceptances before firings, which then only seem unforwarded.
        let removed_until = gaps::read(&connection)?.into_iter().find_map(|gap| match gap {
            Gap::Removed(before) => Some(before),
            _ => None,
        });
        let is_waiting = |span: &Span| span.is_latest() && search.pending.contains(&span.alert);
        let is_lost = |span: &Span| {
            is_settled(span, now) && removed_until.is_none_or(|at| span.times.accepted_at >= at)
        };
        firings.retain(|span| {
            span.times.accepted_at >= since
                && alerts.is_none_or(|wanted| wanted.contains_key(&span.alert))
                && (is_waiting(span) || is_lost(span))
        });
        self.retain_while_forwarding(&mut firings, since, search.until.unwrap_or(now))?;

        let mut by_arrival = BTreeMap::<_, Vec<&Span>>::new();
        for span in &firings {
            let RecordedFiring { accepted_at, resolved_at, .. } = span.times;
            // Only from its end on does a lost firing have its answer.
            let lost_at = (!is_waiting(span))
                .then(|| resolved_at.map_or(accepted_at, |end| end.max(accepted_at)));
            by_arrival.entry((accepted_at, lost_at)).or_default().push(span);
        }
        let entries = by_arrival.iter().map(|((at, lost_at), all)| entry(*at, *lost_at, all));
        Ok((entries.collect(), is_incomplete))
    }

    /// Returns the firings and [`Unforwarded::dropped_until`].
    fn unforwarded_firings(
        &self,
        connection: &Connection,
    ) -> rusqlite::Result<(Vec<Span>, Option<Timestamp>)> {
        // The snapshot follows the lock, so that it is not older than another search's.
        let mut kept = self.unforwarded.lock().unwrap_or_else(PoisonError::into_inner);
        let snapshot = connection.unchecked_transaction()?;

        // After an error, the next search starts from the beginning.
        let max = self.query_bytes.min(MAX_BYTES) / FIRING_BYTES;
        *kept = std::mem::take(&mut *kept).updated(&snapshot, max)?;
        Ok((kept.firings.clone(), kept.dropped_until))
    }

    /// Removes the firings that arrived under a configuration without Alertmanagers.
    fn retain_while_forwarding(
        &self,
        firings: &mut Vec<Span>,
        since: Timestamp,
        until: Timestamp,
    ) -> Result<(), HistoryError> {
        if firings.is_empty() {
            return Ok(());
        }
        let periods = self.configs(since, until, &Rules::default())?.periods;
        firings
            .retain(|span| rules_at(&periods, span.times.accepted_at).is_none_or(Rules::forwards));
        Ok(())
    }
}

fn entry(at: Timestamp, lost_at: Option<Timestamp>, firings: &[&Span]) -> SearchEntry {
    let is_waiting = lost_at.is_none();
    let forwarding = Forwarding::settle(None, is_waiting, true);
    SearchEntry {
        at,
        answered_at: lost_at.unwrap_or(at),
        outcome: NotificationOutcome::NotForwarded,
        alert: firings.first().map(|span| span.alert).unwrap_or_default(),
        count: firings.len() as u64,
        why: if is_waiting { "waiting" } else { "" }.to_owned(),
        reason: forwarding.judge().map(|(.., reason)| reason.to_owned()).unwrap_or_default(),
        firings: firings.iter().map(|span| span.alert).collect(),
        contents: firings.iter().map(|span| span.texts).collect(),
        ..SearchEntry::default()
    }
}
