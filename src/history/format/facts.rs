//! The facts of each firing, as the engine recorded them.
//!
//! Few of them differ, so firings share a row of `facts`. It has the journal's encoding, MessagePack,
//! and its last use in `at`.
//!
//! The engine stops following a firing a few minutes after its end. Suppose that Alertmanager pages at
//! 10:00, stops before tocsin has read its log, and returns at 10:30. The firing's last facts say
//! Unknown, although the history then gets a row for that page. So a reader adds such pages to the facts.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use rusqlite::{Connection, OptionalExtension as _, params};

use super::blocks::{self, Span};
use super::lists::{self, Item, List};
use super::notified::{self, receiver_hash};
use super::schema::millis;
use super::upstream::subject_of;
use crate::engine::RecordedFacts;
use crate::history::records::NotificationOutcome;
use crate::model::{FiringFacts, FiringPhase, HashedMap, PageEvidence, Timestamp};

/// A table of [`lists`]. In each item, `id` is a row of `facts`, and `target` is a [`firing_key`].
const TABLE: &str = "firing_facts";
/// Beyond this, the writer forgets its rows and adds new ones.
const MAX_KNOWN_ROWS: usize = 1024;
/// How many firings a search reads.
const MAX_FOUND: usize = 200_000;

/// Tells the firings of one alert apart.
fn firing_key(starts_at: Timestamp) -> u32 {
    millis(starts_at) as u32
}

pub(crate) struct FactWriter {
    list: List,
    /// The ID and the last use of each row. An index would double the table's size.
    rows: BTreeMap<Arc<FiringFacts>, (u32, i64)>,
}

impl FactWriter {
    pub(crate) fn new() -> Self {
        Self { list: List::new(TABLE), rows: BTreeMap::new() }
    }

    pub(crate) fn write(
        &mut self,
        connection: &Connection,
        all: &[&RecordedFacts],
    ) -> rusqlite::Result<()> {
        let Some(last_at) = all.iter().map(|one| millis(one.at)).max() else { return Ok(()) };
        for alike in
            all.chunk_by(|a, b| (a.at, a.starts_at, &a.facts) == (b.at, b.starts_at, &b.facts))
        {
            let RecordedFacts { at, starts_at, facts, .. } = alike[0];
            let id = self.row(connection, facts, last_at)?;
            let item = Item { at: millis(*at), id, target: firing_key(*starts_at), outcome: 0 };
            self.list.push(
                connection,
                item,
                &Vec::from_iter(alike.iter().map(|one| (one.alert, true))),
            )?;
        }
        if self.rows.len() > MAX_KNOWN_ROWS {
            self.rows.clear();
        }
        self.list.write(connection)
    }

    /// Notes a row's use. That also restores one that retention has removed.
    fn row(
        &mut self,
        connection: &Connection,
        facts: &Arc<FiringFacts>,
        at: i64,
    ) -> rusqlite::Result<u32> {
        let known = match self.rows.get(facts) {
            Some(&(id, used_at)) if used_at == at => return Ok(id),
            known => known.map(|(id, _)| *id),
        };
        // Writing to a vector cannot fail.
        let bytes = rmp_serde::to_vec(facts).unwrap_or_default();
        let mut put = connection.prepare_cached(
            "INSERT OR REPLACE INTO facts (id, at, facts) VALUES (?, ?, ?) RETURNING id",
        )?;
        let id = put.query_row(params![known, at, bytes], |row| row.get(0))?;
        self.rows.insert(Arc::clone(facts), (id, at));
        Ok(id)
    }
}

/// An alert, and a [`firing_key`].
pub(crate) type FiringId = (u64, u32);

pub(crate) fn firing_id(span: &Span) -> FiringId {
    (span.alert, firing_key(span.times.pushed_start()))
}

/// The last facts of some firings.
#[derive(Debug, Default)]
pub(crate) struct LastFacts {
    /// Each firing's alert and key, its row or 0, and when that was recorded. Sorted.
    firings: Vec<(u64, u32, u32, i64)>,
    /// Facts with an added page have IDs from `u32::MAX` down.
    rows: HashMap<u32, Arc<FiringFacts>>,
}

impl LastFacts {
    /// Reads what was recorded about these firings from `since` on. The `spans` are as known at `until`.
    pub(crate) fn read(
        connection: &Connection,
        spans: &[Span],
        (since, until): (i64, i64),
    ) -> rusqlite::Result<Self> {
        let mut found = Self::read_keys(connection, spans.iter().map(firing_id), since)?;
        found.add_logged_pages(connection, spans, until)?;
        Ok(found)
    }

    /// Reads the newest firings that have had wanted facts since a time. Their last facts may differ.
    /// Also returns their spans.
    pub(crate) fn find(
        connection: &Connection,
        since: i64,
        is_alert: impl Fn(u64) -> bool,
        is_wanted: impl Fn(&FiringFacts) -> bool,
    ) -> rusqlite::Result<(Self, Vec<Span>)> {
        let wanted = wanted_rows(connection, since, is_wanted)?;
        if wanted.is_empty() {
            return Ok((Self::default(), Vec::new()));
        }
        let mut firings = Vec::new();
        lists::visit(connection, TABLE, since, |item, alerts| {
            if wanted.contains(&item.id) && firings.len() < MAX_FOUND {
                let alerts = alerts.iter().filter(|(alert, _)| is_alert(*alert));
                firings.extend(alerts.map(|(alert, _)| (alert, item.target)));
            }
        })?;
        let mut found = Self::read_keys(connection, firings.into_iter(), since)?;

        let alerts: HashedMap<()> = found.firings.iter().map(|(alert, ..)| (*alert, ())).collect();
        let is_alert = |alert| alerts.contains_key(&alert);
        let is_found = |span: &Span| found.index(firing_id(span)).is_some();
        let spans = blocks::firings_where(connection, is_alert, i64::MAX, is_found, usize::MAX)?;
        found.add_logged_pages(connection, &spans, i64::MAX)?;
        Ok((found, spans))
    }

    fn read_keys(
        connection: &Connection,
        firings: impl Iterator<Item = FiringId>,
        since: i64,
    ) -> rusqlite::Result<Self> {
        let firings = firings.map(|(alert, key)| (alert, key, 0, 0));
        let mut found = Self { firings: firings.collect(), rows: HashMap::new() };
        found.firings.sort_unstable();
        found.firings.dedup();

        lists::visit(connection, TABLE, since, |item, alerts| {
            for (alert, _) in alerts.iter() {
                if let Some(index) = found.index((alert, item.target))
                    && found.firings[index].2 == 0
                {
                    found.firings[index] = (alert, item.target, item.id, item.at);
                }
            }
        })?;

        let mut query = connection.prepare("SELECT facts FROM facts WHERE id = ?")?;
        for &(_, _, id, _) in &found.firings {
            if id != 0 && !found.rows.contains_key(&id) {
                let bytes: Option<Vec<u8>> = query.query_row([id], |row| row.get(0)).optional()?;
                found
                    .rows
                    .extend(bytes.and_then(|it| Some((id, rmp_serde::from_slice(&it).ok()?))));
            }
        }
        Ok(found)
    }

    /// Marks the pagers that an Alertmanager's log shows to have got an ended firing.
    fn add_logged_pages(
        &mut self,
        connection: &Connection,
        spans: &[Span],
        until: i64,
    ) -> rusqlite::Result<()> {
        let mut query =
            connection.prepare("SELECT receiver, integration FROM notifications WHERE id = ?")?;
        let mut ids = BTreeMap::new();
        for (row, index) in self.unnoticed_pages(connection, spans, until)? {
            let pager = query.query_row([row], |row| {
                Ok(subject_of(row.get_ref(0)?.as_str()?, row.get_ref(1)?.as_str()?))
            });
            let (Some(pager), Some(old)) = (pager.optional()?, self.at(index)) else { continue };

            let mut facts = FiringFacts::clone(old);
            for page in facts.pagers.iter_mut().filter(|page| page.pager == pager) {
                page.evidence = PageEvidence::Logged;
            }
            let (facts, new_id) = (Arc::new(facts), u32::MAX - ids.len() as u32);
            let id = *ids.entry(Arc::clone(&facts)).or_insert(new_id);
            self.rows.entry(id).or_insert(facts);
            self.firings[index].2 = id;
        }
        Ok(())
    }

    /// The Alertmanagers' notifications to a receiver that lacks the page according to the facts. Each is
    /// a row of `notifications`, with the firing's index.
    fn unnoticed_pages(
        &self,
        connection: &Connection,
        spans: &[Span],
        until: i64,
    ) -> rusqlite::Result<Vec<(u32, usize)>> {
        let unpaged = |index: usize| {
            let ended = self.at(index).filter(|facts| facts.phase != FiringPhase::Firing);
            let pagers = ended.into_iter().flat_map(|facts| &facts.pagers);
            let unlogged = pagers.filter(|page| page.evidence != PageEvidence::Logged);
            unlogged.filter_map(|page| Some(receiver_hash(&page.pager.integration()?.receiver)))
        };

        // By alert and start: the firing's index, and when its pages end.
        let periods = BTreeMap::from_iter(spans.iter().filter_map(|span| {
            let index = self.index(firing_id(span)).filter(|it| unpaged(*it).next().is_some())?;
            Some(((span.alert, millis(span.times.began())), (index, span.next_start.min(until))))
        }));
        let mut pages = Vec::new();
        let Some(since) = periods.keys().map(|(_, start)| *start).min() else { return Ok(pages) };

        notified::visit(connection, since, |entry, alerts| {
            let is_page = entry.outcome == NotificationOutcome::UpstreamNotified;
            for (alert, _) in alerts.iter().filter(|(_, is_firing)| is_page && *is_firing) {
                let mut begun = periods.range((alert, i64::MIN)..=(alert, entry.at));
                if let Some((_, &(index, end))) = begun.next_back()
                    && entry.at < end
                    && unpaged(index).any(|receiver| receiver == entry.receiver)
                {
                    pages.push((entry.id, index));
                }
            }
        })?;
        Ok(pages)
    }

    /// Dates the firings whose last facts are wanted by their first such facts since a time.
    pub(crate) fn date_by_first(
        &mut self,
        connection: &Connection,
        since: i64,
        is_wanted: impl Fn(&FiringFacts) -> bool,
    ) -> rusqlite::Result<()> {
        if !self.rows.values().any(|facts| is_wanted(facts)) {
            return Ok(());
        }

        let wanted = wanted_rows(connection, since, is_wanted)?;
        lists::visit(connection, TABLE, since, |item, alerts| {
            for (alert, _) in alerts.iter().filter(|_| wanted.contains(&item.id)) {
                let Some(index) = self.index((alert, item.target)) else { continue };
                let (.., last_row, at) = &mut self.firings[index];
                if wanted.contains(last_row) {
                    *at = item.at.min(*at);
                }
            }
        })
    }

    fn index(&self, firing: FiringId) -> Option<usize> {
        self.firings.binary_search_by_key(&firing, |(alert, key, ..)| (*alert, *key)).ok()
    }

    pub(crate) fn of(&self, alert: u64, starts_at: Timestamp) -> Option<&Arc<FiringFacts>> {
        self.at(self.index((alert, firing_key(starts_at)))?)
    }

    fn at(&self, index: usize) -> Option<&Arc<FiringFacts>> {
        self.rows.get(&self.firings[index].2)
    }

    /// Each firing with its facts, and when those were recorded.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (FiringId, &FiringFacts, i64)> {
        self.firings
            .iter()
            .filter_map(|(alert, key, id, at)| Some(((*alert, *key), &**self.rows.get(id)?, *at)))
    }

    /// An estimate of its memory.
    pub(crate) fn bytes(&self) -> usize {
        size_of_val(&self.firings[..]) + 4 * size_of::<FiringFacts>() * self.rows.len()
    }
}

/// The rows with wanted facts that have been used since a time.
fn wanted_rows(
    connection: &Connection,
    since: i64,
    is_wanted: impl Fn(&FiringFacts) -> bool,
) -> rusqlite::Result<HashSet<u32>> {
    let mut query = connection.prepare("SELECT id, facts FROM facts WHERE at >= ?")?;
    let (mut rows, mut wanted) = (query.query([since])?, HashSet::<u32>::new());
    while let Some(row) = rows.next()? {
        if rmp_serde::from_slice(row.get_ref(1)?.as_blob()?).is_ok_and(|it| is_wanted(&it)) {
            wanted.insert(row.get(0)?);
        }
    }
    Ok(wanted)
}
