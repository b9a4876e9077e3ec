//! Joins an alert's spans into firings, and selects the firing of a time.

use std::sync::Arc;

use super::forwards::Forwards;
use crate::engine::StatusView;
use crate::history::format::blocks::Span;
use crate::history::format::facts::LastFacts;
use crate::history::types::RecordedFiring;
use crate::model::{FiringFacts, Forwarding, LabelSet, Timestamp};

/// One firing. It has several parts if it timed out and was then resumed.
#[derive(Debug, Clone)]
pub struct StoredFiring {
    /// From the start of its first part to the end of its last.
    pub times: RecordedFiring,
    /// Oldest first.
    pub parts: Vec<RecordedFiring>,
    /// True if it was first recorded with a notification or its resolve, and not on arrival.
    pub lacks_start: bool,
    pub facts: Option<Arc<FiringFacts>>,
    pub forwarded: Option<Forwarding>,
    /// False until the forwarding of its last part has an outcome.
    pub is_last_part_settled: bool,
}

impl StoredFiring {
    pub(super) fn new(times: RecordedFiring, lacks_start: bool) -> Self {
        Self {
            times,
            parts: vec![times],
            lacks_start,
            facts: None,
            forwarded: None,
            is_last_part_settled: false,
        }
    }

    pub(super) fn of(spans: &[Span], forwards: &Forwards, facts: &LastFacts) -> Option<Self> {
        let (first, last) = (spans.first()?, spans.last()?.times);
        let times = RecordedFiring {
            resolved_at: last.resolved_at,
            timed_out: last.timed_out,
            received_at: [first.times.received_at[0], last.received_at[1]],
            ..first.times
        };
        let mut all_facts =
            spans.iter().filter_map(|it| facts.of(it.alert, it.times.pushed_start()));

        Some(Self {
            parts: spans.iter().map(|span| span.times).collect(),
            facts: all_facts.next_back().cloned(),
            forwarded: spans.iter().filter_map(|span| forwards.of(span, i64::MAX)).min(),
            is_last_part_settled: forwards.of(spans.last()?, i64::MAX).is_some(),
            ..Self::new(times, first.lacks_start)
        })
    }

    pub(crate) fn includes_start(&self, starts_at: Timestamp) -> bool {
        self.parts.last().is_some_and(|last| last.includes_start(starts_at))
    }

    /// See [`RecordedFiring::end_as_in`].
    pub(crate) fn end_as_in(&mut self, live: &StatusView, labels: &LabelSet) {
        let Some(last) = self.parts.last_mut() else { return };
        last.end_as_in(live, labels);
        (self.times.resolved_at, self.times.timed_out) = (last.resolved_at, last.timed_out);
    }
}

/// Returns the spans of each firing up to that of `at`, and the next firing. `spans` are oldest first.
///
/// That is the firing that tocsin had at that time. If it had none, as during its downtime, it is the last
/// one that had begun.
pub(super) fn select(spans: &[Span], at: Timestamp) -> (Vec<Vec<Span>>, Option<RecordedFiring>) {
    let firings = spans.chunk_by(|earlier, later| later.times.resumes(&earlier.times));
    let mut firings = Vec::from_iter(firings.map(<[Span]>::to_vec));

    let arrived = firings.iter().rposition(|parts| parts[0].times.accepted_at <= at);
    let is_current = |index: &usize| {
        let last = firings[*index].last().map(|span| span.times).unwrap_or_default();
        at <= last.routed_at()
    };
    let begun = || firings.iter().rposition(|parts| parts[0].times.began() <= at);
    let count = arrived.filter(is_current).or_else(begun).map_or(0, |index| index + 1);

    let next = firings.get(count).map(|parts| parts[0].times);
    firings.truncate(count);
    (firings, next)
}
