//! Answers for a search's entries that stand for one firing.

use std::collections::{BTreeMap, HashMap};

use rusqlite::Connection;

use super::activity::read_facts;
use super::alert_history;
use super::configs::rules_at;
use super::search::{Search, SearchEntry};
use crate::engine::LiveAlert;
use crate::history::error::HistoryError;
use crate::history::firing::{FiringEvidence, Missing};
use crate::history::format::notified::{self, IndexEntry};
use crate::history::format::schema::millis;
use crate::history::handle::History;
use crate::history::records::NotificationRecord;
use crate::history::rules::Rules;
use crate::model::{HashedMap, LabelSet};

/// How many rows are read for each receiver and outcome. A receiver has one for each integration.
const MAX_ROWS: usize = 8;

impl History {
    /// The `entries` must have their labels.
    pub(super) fn add_answers(
        &self,
        connection: &Connection,
        search: &Search,
        entries: &mut [SearchEntry],
    ) -> Result<(), HistoryError> {
        let spans = Vec::from_iter(entries.iter().filter_map(|it| Some(it.firing?.0)));
        let routed = || spans.iter().map(|span| span.times.routed_at());
        let Some((since, until)) = routed().min().zip(routed().max()) else { return Ok(()) };
        let configs = self.configs(since, until, &Rules::default())?;
        let (gaps, facts) = (self.gaps()?, read_facts(connection, &spans, i64::MAX)?);

        let has_unended = spans.iter().any(|span| span.times.resolved_at.is_none());
        let live = search.live.as_deref().filter(|_| has_unended);
        let alerts = live.iter().flat_map(|live| &live.alerts);
        let firing: HashMap<&LabelSet, &LiveAlert> =
            alerts.map(|it| (&it.alert.labels, it)).collect();

        let notifications = notifications(connection, entries)?;
        for (entry, notifications) in entries.iter_mut().zip(notifications) {
            // Of a firing that tocsin has not seen arrive, the record lacks too much.
            let Some((span, forwarded)) = entry.firing.filter(|it| !it.0.lacks_start) else {
                continue;
            };

            let (mut times, mut current) = (span.times, None);
            let is_open = span.is_latest() && times.resolved_at.is_none();
            if let Some((live, labels)) = live.zip(entry.labels.as_ref()).filter(|_| is_open) {
                match firing.get(labels) {
                    Some(alert) => current = Some((live, *alert)),
                    None => times.end_as_in(live, labels),
                }
            }

            let missing = Missing::find(&times, false, &gaps, configs.first_at, search.has_peers);
            let evidence = FiringEvidence {
                times,
                labels: entry.labels.as_ref(),
                rules: rules_at(&configs.periods, times.routed_at()),
                pagers: Some(&search.pagers),
                missing: missing.as_ref(),
                has_peers: search.has_peers,
                current,
                forwarded,
                is_pending: span.is_latest() && search.pending.contains(&span.alert),
                facts: facts.of(span.alert, times.pushed_start()),
                notifications: &notifications,
                ..FiringEvidence::default()
            };
            let record = evidence.record();
            entry.reason = format!("{} {}", entry.reason, record.reasons());
            entry.answer = Some(record.answer());
        }
        Ok(())
    }
}

/// For each entry, the first notifications of its firing, newest first. The search's dates may hide them.
fn notifications(
    connection: &Connection,
    entries: &[SearchEntry],
) -> rusqlite::Result<Vec<Vec<NotificationRecord>>> {
    let mut periods: HashedMap<Vec<_>> = HashedMap::default();
    let mut since = i64::MAX;
    for (index, entry) in entries.iter().enumerate() {
        let Some((span, _)) = entry.firing else { continue };
        let arrival = millis(span.times.accepted_at);
        periods.entry(span.alert).or_default().push((index, arrival..span.next_arrival));
        since = since.min(arrival);
    }

    // The index lists the newest first, so the oldest remain.
    let mut rows = vec![BTreeMap::<_, Vec<(IndexEntry, bool)>>::new(); entries.len()];
    notified::visit(connection, since, |row, alerts| {
        let firing = alerts.iter().filter(|(_, is_firing)| *is_firing);
        let of_alerts = firing.filter_map(|(alert, _)| periods.get(&alert)).flatten();
        for (index, _) in of_alerts.filter(|(_, period)| period.contains(&row.at)) {
            let alike = rows[*index].entry((row.receiver, row.outcome.as_str())).or_default();
            if alike.len() == MAX_ROWS {
                alike.remove(0);
            }
            alike.push((row, true));
        }
    })?;

    let loaded = entries.iter().zip(&rows).map(|(entry, rows)| match &entry.labels {
        Some(labels) => alert_history::notifications(connection, labels, rows.values().flatten()),
        None => Ok(Vec::new()),
    });
    loaded.collect()
}
