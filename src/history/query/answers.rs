//! Answers for a search's entries that stand for one firing.

use std::collections::HashMap;

use rusqlite::Connection;

use super::activity::read_facts;
use super::configs::rules_at;
use super::search::{Search, SearchEntry};
use crate::engine::LiveAlert;
use crate::history::error::HistoryError;
use crate::history::firing::{FiringEvidence, Missing};
use crate::history::handle::History;
use crate::history::rules::Rules;
use crate::model::LabelSet;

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
        let (gaps, facts) = (self.gaps()?, read_facts(connection, &spans)?);

        let has_unended = spans.iter().any(|span| span.times.resolved_at.is_none());
        let live = search.live.as_deref().filter(|_| has_unended);
        let alerts = live.iter().flat_map(|live| &live.alerts);
        let firing: HashMap<&LabelSet, &LiveAlert> =
            alerts.map(|it| (&it.alert.labels, it)).collect();

        for entry in entries {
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
                missing: missing.as_ref(),
                has_peers: search.has_peers,
                current,
                forwarded,
                is_pending: span.is_latest() && search.pending.contains(&span.alert),
                facts: facts.of(span.alert, times.pushed_start()),
                ..FiringEvidence::default()
            };
            let record = evidence.record();
            entry.reason = format!("{} {}", entry.reason, record.reasons());
            entry.answer = Some(record.answer());
        }
        Ok(())
    }
}
