//! Answers for a search's entries that stand for one firing.

use rusqlite::Connection;

use super::activity::read_facts;
use super::search::{Search, SearchEntry};
use crate::engine::{Plan, Root};
use crate::history::error::HistoryError;
use crate::history::format::blocks::Span;
use crate::history::handle::History;
use crate::history::rules::Rules;
use crate::model::{AtReceivers, FiringRecord, Forwarding, LabelSet, Timestamp};

impl History {
    /// The `entries` must have their labels.
    pub(super) fn add_answers(
        &self,
        connection: &Connection,
        search: &Search,
        entries: &mut [SearchEntry],
    ) -> Result<(), HistoryError> {
        let spans = Vec::from_iter(entries.iter().filter_map(|it| Some(it.firing?.0)));
        let arrivals = || spans.iter().map(|span| span.times.accepted_at);
        let Some((since, until)) = arrivals().min().zip(arrivals().max()) else { return Ok(()) };
        let periods = self.configs(since, until, &Rules::default())?.periods;
        let facts = read_facts(connection, &spans)?;

        for entry in entries {
            // Of a firing that tocsin has not seen arrive, the record lacks too much.
            let Some((span, recorded)) = entry.firing.filter(|it| !it.0.lacks_start) else {
                continue;
            };
            let rules = rules_at(&periods, span.times.accepted_at);
            let is_pending = span.is_latest() && search.pending.contains(&span.alert);
            let is_over = span.times.resolved_at.is_some();
            let plan = rules.and_then(Rules::plan);

            let record = FiringRecord {
                forwarding: match rules {
                    Some(rules) if !rules.forwards() => Forwarding::Absent,
                    _ => Forwarding::settle(recorded, is_pending, is_over),
                },
                facts: facts.of(span.alert, span.times.pushed_start()).map(AsRef::as_ref),
                paged_after: None,
                has_backup: plan.is_some_and(|plan| plan.has_backup()),
                own: (plan.zip(entry.labels.as_ref()))
                    .map(|(plan, labels)| without_notification(plan, labels, &span))
                    .unwrap_or_default(),
            };
            let answer = record.answer();
            entry.reason = format!("{} {}", entry.reason, answer.reason);
            entry.answer = Some(answer);
        }
        Ok(())
    }
}

/// The configuration at this time. The `periods` are newest first.
pub(super) fn rules_at(periods: &[(Timestamp, Rules)], at: Timestamp) -> Option<&Rules> {
    let period = periods.iter().find(|(loaded_at, _)| *loaded_at <= at);
    period.or_else(|| periods.last()).map(|(_, rules)| rules)
}

/// For a firing that no notification or mute mentions.
fn without_notification(plan: &Plan, labels: &LabelSet, span: &Span) -> AtReceivers {
    let root = if plan.has_second_root() { Root::Second } else { Root::First };
    if (root == Root::First && plan.has_backup()) || plan.options().shadow {
        return AtReceivers::Absent;
    }

    let routes = plan.routes.matching_in(root, labels).into_iter();
    let notifying = routes.filter(|route| plan.integrations_of(*route).next().is_some());
    let wait = notifying.filter_map(|route| Some(plan.routes.get(route)?.options.group_wait)).min();
    match (wait, span.times.resolved_at) {
        (Some(_), None) => AtReceivers::Pending,
        (Some(wait), Some(end)) if end.since(span.times.began()) < wait => {
            AtReceivers::EndedInGroupWait(wait)
        }
        _ => AtReceivers::NotNotified,
    }
}
