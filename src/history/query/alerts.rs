//! Finds the alerts that have fired.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use rusqlite::Connection;
use tokio::time::Instant;

use crate::history::error::HistoryError;
use crate::history::format::blocks::{self, VisitedChange};
use crate::history::format::schema::{millis, timestamp};
use crate::history::format::texts::{ContentLocation, ContentReader, Prefilter};
use crate::history::handle::History;
use crate::model::{Fingerprint, HashedMap, LabelSet, Matchers, Timestamp};

const SEARCH_TIMEOUT: Duration = Duration::from_secs(5);
/// How many non-matching alerts a scan remembers. Beyond that, rereading their labels is faster.
const MAX_REMEMBERED_ALERTS: usize = 50_000;

impl History {
    /// Returns the matching alerts that fired before `until`, each with its latest start time.
    /// Blocks on I/O.
    pub fn alerts(
        &self,
        labels: &Matchers,
        until: Option<Timestamp>,
    ) -> Result<Vec<(Timestamp, LabelSet)>, HistoryError> {
        let mut found = Vec::new();
        visit(
            &self.open()?,
            (i64::MIN, until.map_or(i64::MAX, millis)),
            labels,
            |last, labels, _| {
                found.push((timestamp(last.since.min(last.at)), labels));
                Ok(())
            },
        )?;
        Ok(found)
    }

    /// Returns the matching alerts that were firing at `at`. Blocks on I/O.
    pub fn firing_at(
        &self,
        labels: &Matchers,
        at: Timestamp,
    ) -> Result<Vec<LabelSet>, HistoryError> {
        let mut found = Vec::new();
        visit(&self.open()?, (millis(at), millis(at)), labels, |_, labels, _| {
            found.push(labels);
            Ok(())
        })?;
        Ok(found)
    }

    /// Returns the names of these alerts by fingerprint, if they were firing at or after `since`.
    /// Blocks on I/O.
    pub(crate) fn alert_names<'a>(
        &self,
        fingerprints: impl Iterator<Item = &'a str>,
        since: Timestamp,
    ) -> Result<HashMap<String, String>, HistoryError> {
        let wanted: HashSet<Fingerprint> = fingerprints.flat_map(str::parse).collect();
        let mut names = HashMap::new();
        if !wanted.is_empty() {
            self.visit_since(since, |fingerprint, labels| {
                if wanted.contains(&fingerprint)
                    && let Some(name) = labels.get("alertname")
                {
                    names.insert(fingerprint.to_string(), name.to_owned());
                }
            })?;
        }
        Ok(names)
    }

    /// Visits every alert that was firing at or after `since`. Blocks on I/O.
    pub fn visit_since(
        &self,
        since: Timestamp,
        mut visitor: impl FnMut(Fingerprint, &LabelSet),
    ) -> Result<(), HistoryError> {
        visit(&self.open()?, (millis(since), i64::MAX), &Matchers::default(), |_, labels, _| {
            visitor(Fingerprint::of(&labels), &labels);
            Ok(())
        })
    }
}

/// Returns the labels of the alerts with these label hashes. Those that are `located` need no scan.
pub(super) fn labels_of<'a>(
    connection: &Connection,
    alerts: impl Iterator<Item = u64>,
    located: impl Iterator<Item = (&'a u64, &'a ContentLocation)>,
) -> rusqlite::Result<HashedMap<Option<LabelSet>>> {
    let mut found: HashedMap<Option<LabelSet>> = alerts.map(|alert| (alert, None)).collect();
    let mut texts = ContentReader::new(connection);
    for (alert, location) in located {
        if let Some(labels @ None) = found.get_mut(alert) {
            *labels = texts.labels(*location)?.and_then(LabelSet::from_packed);
        }
    }

    let mut missing = found.values().filter(|labels| labels.is_none()).count();
    // `Err(None)` ends the scan early.
    let scan = blocks::visit_back(connection, |change| -> Result<(), Option<rusqlite::Error>> {
        if let Some(location) = change.texts
            && let Some(labels @ None) = found.get_mut(&change.alert)
        {
            *labels = texts.labels(location)?.and_then(LabelSet::from_packed);
            missing -= usize::from(labels.is_some());
        }
        if missing == 0 { Err(None) } else { Ok(()) }
    });
    scan.err().flatten().map_or(Ok(found), Err)
}

/// Returns the label hashes of the alerts that fired before `until`, match `labels` and contain
/// each word of `text`.
pub(super) fn searched(
    connection: &Connection,
    labels: &Matchers,
    text: &str,
    until: i64,
) -> Result<HashedMap<()>, HistoryError> {
    let mut found = HashedMap::default();
    let text = text.to_lowercase();

    visit(connection, (i64::MIN, until), labels, |last, labels, texts| {
        let mut missing =
            Vec::from_iter(text.split_whitespace().filter(|it| !contains(&labels, it)));
        if let Some(location) = last.texts.filter(|_| !missing.is_empty()) {
            let packed = texts.annotations(location)?;
            // Few alerts contain the words at all, so check the packed form before the values.
            let lowercase = packed.to_lowercase();
            if missing.iter().all(|word| lowercase.contains(word))
                && let Some(annotations) = LabelSet::from_packed(packed)
            {
                missing.retain(|word| !contains(&annotations, word));
            }
        }
        if missing.is_empty() {
            found.insert(last.alert, ());
        }
        Ok(())
    })?;
    Ok(found)
}

/// Returns true if a value contains `word`, which must be lowercase.
pub(super) fn contains(labels: &LabelSet, word: &str) -> bool {
    let has_word = |text: &str| text.to_lowercase().contains(word);
    has_word(labels.as_packed()) && labels.iter().any(|(_, value)| has_word(value))
}

/// Visits each matching alert that fired between `from` and `until`, newest first, with its last
/// change as of `until`. An alert with no recorded resolve counts as still firing.
pub(crate) fn visit(
    connection: &Connection,
    (from, until): (i64, i64),
    labels: &Matchers,
    mut visitor: impl FnMut(
        &VisitedChange,
        LabelSet,
        &mut ContentReader<'_>,
    ) -> Result<(), HistoryError>,
) -> Result<(), HistoryError> {
    let started = Instant::now();
    let mut visited = 0_u32;
    let mut texts = ContentReader::with_prefilter(connection, Prefilter::of(labels));
    let mut seen: HashedMap<()> = HashedMap::default();

    blocks::visit_back(connection, |change| {
        // Skip a resolve at or after `from`, so that the scan reaches the firing that it ended.
        if change.at > until
            || (change.texts.is_none() && change.at >= from)
            || seen.contains_key(&change.alert)
        {
            return Ok(());
        }

        visited += 1;
        if visited.is_multiple_of(1000) && started.elapsed() > SEARCH_TIMEOUT {
            return Err(HistoryError::Timeout);
        }

        let Some(location) = change.texts else {
            seen.insert(change.alert, ());
            return Ok(());
        };
        let found = texts.labels(location)?.and_then(LabelSet::from_packed);
        let found = found.filter(|found| labels.passes_filter(found));
        if found.is_some() || seen.len() < MAX_REMEMBERED_ALERTS {
            seen.insert(change.alert, ());
        }
        found.map_or(Ok(()), |found| visitor(change, found, &mut texts))
    })
}
