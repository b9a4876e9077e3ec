//! A search's entries for the firings whose outcome no notification shows.

use std::collections::{BTreeMap, HashMap};

use rusqlite::Connection;

use super::search::{Search, SearchEntry};
use crate::history::format::blocks::Span;
use crate::history::format::facts::{LastFacts, firing_id};
use crate::history::format::schema::{millis, timestamp};
use crate::history::records::NotificationOutcome;
use crate::model::{FiringFacts, HashedMap, IntegrationId, PageLoss, PageOutcome};

/// How long before the period a firing's page is looked for.
const PAGE_LOOKBACK_MILLIS: i64 = 24 * 3_600_000;

/// Returns the entries from `since` on. Firings share one if their facts were recorded together.
pub(super) fn entries(
    connection: &Connection,
    search: &Search,
    since: i64,
    alerts: Option<&HashedMap<()>>,
) -> rusqlite::Result<Vec<SearchEntry>> {
    let is_page = |facts: &FiringFacts| facts.judge().outcome() == PageOutcome::ProbablyPaged;
    let outcome = |facts: &FiringFacts| {
        let is_for = |name: &String| pagers(facts).any(|id| *id.receiver == **name);
        match facts.loss() {
            _ if !search.receiver.as_ref().is_none_or(is_for) => None,
            Some(PageLoss::Certain) => Some(NotificationOutcome::Missed),
            Some(PageLoss::Possible) => Some(NotificationOutcome::PossiblyMissed),
            _ if is_page(facts) && !search.only_failures => {
                Some(NotificationOutcome::ProbablyPaged)
            }
            _ => None,
        }
    };
    let is_alert = |alert| alerts.is_none_or(|wanted| wanted.contains_key(&alert));
    let (mut found, spans) =
        LastFacts::find(connection, since, is_alert, |facts| outcome(facts).is_some())?;

    // Later facts, such as the firing's end, do not move its page.
    found.date_by_first(connection, since.saturating_sub(PAGE_LOOKBACK_MILLIS), is_page)?;

    let spans: HashMap<_, _> = spans.iter().map(|span| (firing_id(span), span)).collect();
    let mut shared = BTreeMap::<_, Vec<u64>>::new();
    for (firing @ (alert, _), facts, at) in found.iter() {
        let answered_at = spans.get(&firing).map_or(at, |span| selecting_time(span, at));
        shared.entry((at, answered_at, facts)).or_default().push(alert);
    }
    let entries = shared.into_iter().filter_map(|((at, answered_at, facts), alerts)| {
        let mut receivers = Vec::from_iter(pagers(facts).map(|id| id.receiver.to_string()));
        receivers.dedup();
        let name = |id: &IntegrationId| format!("{}/{}", id.receiver, id.short_name());
        Some(SearchEntry {
            at: timestamp(at),
            answered_at: timestamp(answered_at),
            outcome: outcome(facts)?,
            receivers,
            integrations: pagers(facts).map(name).collect(),
            alert: *alerts.first()?,
            count: alerts.len() as u64,
            reason: facts.judge().words(),
            firings: alerts,
            ..SearchEntry::default()
        })
    });
    Ok(entries.collect())
}

/// A time for which `explain` selects this firing. Its facts may have been recorded `at` a time when
/// the alert had fired again.
fn selecting_time(span: &Span, at: i64) -> i64 {
    if at < span.next_start {
        return at;
    }
    millis(span.times.routed_at()).min(span.next_arrival - 1).max(millis(span.times.accepted_at))
}

fn pagers(facts: &FiringFacts) -> impl Iterator<Item = &IntegrationId> {
    facts.pagers.iter().filter_map(|page| page.pager.integration())
}
