//! Whether each integration of one entry works.
//!
//! A series has a failure once every Alertmanager that is not down has counted one. A pager of that
//! series is *suspect* until it delivers. It is *failing* if the failure is evidently its own: it
//! has the series to itself, or the log shows that an alert is overdue at it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::counters::{CounterHistory, Series, SeriesFailure};
use super::summary::{FailingPager, FailingSeries};
use crate::model::{CountedRequests, IntegrationId, Timestamp};

/// How long a failure casts doubt on the pagers that share its series.
const DOUBT: Duration = Duration::from_hours(24);

/// An integration that a route leads to.
#[derive(Debug)]
pub(in crate::engine) struct Routed {
    pub(in crate::engine) is_pager: bool,
    /// The longest normal deadline of its routes.
    pub(in crate::engine) deadline: Duration,
    /// Its last delivery in the logs.
    pub(in crate::engine) logged_at: Timestamp,
}

/// What the Alertmanagers that are not down have reported by this round.
#[derive(Debug)]
pub(in crate::engine) struct Reads<'a> {
    pub(in crate::engine) now: Timestamp,
    pub(in crate::engine) counters: Vec<&'a CounterHistory>,
    /// Whether the counters stand in for the log.
    pub(in crate::engine) by_counters: bool,
    pub(in crate::engine) has_any_log: bool,
    /// False if one of them could not be read. It may have delivered.
    pub(in crate::engine) are_complete: bool,
}

impl Reads<'_> {
    /// The oldest of the Alertmanagers' latest failures, if each has one within `deadline`.
    fn failure(
        &self,
        id: &IntegrationId,
        delivered_at: Timestamp,
        deadline: Duration,
    ) -> Option<SeriesFailure> {
        let mut failures = Vec::new();
        for counters in &self.counters {
            let (_, history) = counters.of(id)?;
            failures.push(history.failure(delivered_at)?);
        }
        let oldest = failures.into_iter().min_by_key(|failure| failure.when.seen_at);
        oldest.filter(|failure| self.now.since(failure.when.seen_at) <= deadline)
    }
}

#[derive(Debug, Default)]
pub(in crate::engine) struct IntegrationHealth {
    /// `None` if no Alertmanager counts it.
    series: Option<Series>,
    /// The first round in which one did.
    pub(super) counted_since: Option<Timestamp>,
    is_pager: bool,
    /// Whether another routed integration has the same series.
    pub(in crate::engine) is_sharing: bool,
    /// The last round whose counts may be another integration's.
    shared_at: Timestamp,
    /// The last reads that showed a success of the series, a failed request, and a failure.
    pub(super) succeeded_at: Timestamp,
    pub(in crate::engine) request_failed_at: Timestamp,
    pub(super) failed_at: Timestamp,
    /// The last read that showed a failed request beside a reload. Only the views use it.
    excused_at: Timestamp,
    /// The first success of the series since its last failure.
    pub(super) recovered_at: Option<Timestamp>,
    /// The first failure of the series since its last success.
    open_failure: Option<SeriesFailure>,
    /// Its own last delivery. Without the log, that is the last success of the series.
    pub(in crate::engine) delivered_at: Timestamp,
    /// The last delivery that ended its failing state.
    repaired_at: Timestamp,
    /// The failure that makes the pager suspect.
    suspicion: Option<SeriesFailure>,
    failing: Option<FailingPager>,
}

impl IntegrationHealth {
    pub(in crate::engine) const fn is_failing(&self) -> bool {
        self.failing.is_some()
    }

    /// `None` if nothing was counted after `at`, but the counters were not read by then.
    pub(in crate::engine) fn requests_since(&self, at: Timestamp) -> Option<CountedRequests> {
        let has_failed = self.request_failed_at.max(self.failed_at) > at;
        let is_own = !self.is_sharing && self.shared_at <= at;
        // The next flush follows a timeout at once, so one read shows both that and the repair.
        let has_recovered = self.succeeded_at >= self.request_failed_at
            && (self.succeeded_at > self.failed_at || self.repaired_at == self.failed_at);
        Some(match (has_failed, self.succeeded_at > at) {
            (false, false) if self.excused_at > at => CountedRequests::NoneSucceeded,
            (false, true) if self.excused_at > at => CountedRequests::SomeFailed,
            (false, false) if self.counted_since? > at => return None,
            (false, false) => CountedRequests::Nothing,
            (false, true) => CountedRequests::AllSucceeded,
            (true, false) if is_own => CountedRequests::AllFailed,
            (true, false) => CountedRequests::NoneSucceeded,
            (true, true) if is_own && has_recovered => CountedRequests::Recovered,
            (true, true) if is_own && self.succeeded_at < self.request_failed_at => {
                CountedRequests::FailedLater
            }
            (true, true) => CountedRequests::SomeFailed,
        })
    }

    pub(in crate::engine) const fn is_counted(&self) -> bool {
        self.series.is_some()
    }

    /// When the failure was seen that makes the pager suspect.
    pub(in crate::engine) fn suspected_at(&self) -> Option<Timestamp> {
        self.suspicion.as_ref().map(|failure| failure.when.seen_at)
    }

    fn update_series(&mut self, id: &IntegrationId, routed: &Routed, reads: &Reads<'_>) {
        let counted: Vec<_> = reads.counters.iter().filter_map(|it| it.of(id)).collect();
        // If only some Alertmanagers name receivers, the whole type sorts first.
        self.series = counted.iter().map(|(series, _)| *series).min().cloned();
        for (_, history) in counted {
            self.counted_since.get_or_insert(reads.now);
            self.succeeded_at = self.succeeded_at.max(history.succeeded_at);
            self.request_failed_at = self.request_failed_at.max(history.request_failed_at);
            self.excused_at = self.excused_at.max(history.excused_at);
        }
        if let Some(failure) = reads.failure(id, self.succeeded_at, routed.deadline)
            && failure.when.seen_at > self.failed_at
        {
            self.failed_at = failure.when.seen_at;
            self.recovered_at = None;
            let open = self.open_failure.get_or_insert_with(|| failure.clone());
            open.reason = failure.reason.or_else(|| open.reason.take());
        }
        if self.succeeded_at > self.failed_at {
            self.recovered_at.get_or_insert(self.succeeded_at);
            self.open_failure = None;
        }
    }

    fn update_pager(&mut self, id: &IntegrationId, routed: &Routed, reads: &Reads<'_>) {
        self.delivered_at = self.delivered_at.max(routed.logged_at);
        // A peer's log is better evidence than a success that may be another receiver's.
        if reads.by_counters && !(self.is_sharing && reads.has_any_log) {
            self.delivered_at = self.delivered_at.max(self.succeeded_at);
        }
        let delivered_at = self.delivered_at;
        if self.failing.take_if(|it| !routed.is_pager || delivered_at > it.delivered_at).is_some() {
            self.repaired_at = delivered_at;
        }
        self.suspicion = None;
        if routed.is_pager && reads.are_complete {
            let failure = reads.failure(id, delivered_at, routed.deadline);
            self.suspicion = failure.filter(|failure| delivered_at <= failure.when.after);
        }
        if self.suspected_at() > Some(self.shared_at) && !self.is_sharing {
            self.blame(id);
        }
    }

    /// Takes the failure, if there is one, as the pager's own.
    fn blame(&mut self, id: &IntegrationId) {
        let Some(failure) = &self.suspicion else { return };
        let failing = self.failing.get_or_insert_with(|| FailingPager {
            pager: id.clone(),
            since: failure.when.seen_at,
            reason: None,
            delivered_at: self.delivered_at,
        });
        if failure.reason.is_some() {
            failing.reason.clone_from(&failure.reason);
        }
    }
}

#[derive(Debug, Default)]
pub(in crate::engine) struct EntryHealth(BTreeMap<IntegrationId, IntegrationHealth>);

impl EntryHealth {
    /// Takes a state from before tocsin's startup.
    pub(in crate::engine) fn recall(&mut self, failing: &FailingPager) {
        let health = self.0.entry(failing.pager.clone()).or_default();
        health.delivered_at = health.delivered_at.max(failing.delivered_at);
        health.failing.get_or_insert_with(|| failing.clone());
    }

    pub(in crate::engine) fn update(
        &mut self,
        routed: &BTreeMap<&IntegrationId, Routed>,
        reads: &Reads<'_>,
    ) {
        let removed = self.0.extract_if(.., |id, _| !routed.contains_key(id));
        let left: BTreeSet<Series> = removed.filter_map(|(_, health)| health.series).collect();
        let mut sizes: BTreeMap<Series, usize> = BTreeMap::new();
        for (&id, routed) in routed {
            let health = self.0.entry(id.clone()).or_default();
            health.update_series(id, routed, reads);
            if let Some(series) = &health.series {
                *sizes.entry(series.clone()).or_default() += 1;
            }
        }
        for ((id, health), routed) in self.0.iter_mut().zip(routed.values()) {
            let size = health.series.as_ref().and_then(|series| sizes.get(series));
            health.is_pager = routed.is_pager;
            health.is_sharing = size > Some(&1);
            if health.is_sharing || health.series.as_ref().is_some_and(|it| left.contains(it)) {
                health.shared_at = reads.now;
            }
            health.update_pager(id, routed, reads);
        }
    }

    /// The log shows that an alert is overdue at this pager.
    pub(in crate::engine) fn note_overdue(&mut self, pager: &IntegrationId) {
        if let Some(health) = self.0.get_mut(pager) {
            health.blame(pager);
        }
    }

    pub(in crate::engine) fn of(&self, id: Option<&IntegrationId>) -> Option<&IntegrationHealth> {
        self.0.get(id?)
    }

    pub(in crate::engine) fn failing(&self) -> Vec<FailingPager> {
        self.0.values().filter_map(|health| health.failing.clone()).collect()
    }

    /// The series with a failure that no failing pager accounts for.
    pub(in crate::engine) fn failing_series(&self) -> Vec<FailingSeries> {
        let mut found = BTreeMap::new();
        for health in self.0.values() {
            // As for its failing state, a success outweighs a failure in the same read.
            if health.is_pager && !health.is_sharing && health.succeeded_at >= health.failed_at {
                continue;
            }
            if let (Some(series), Some(failure)) = (&health.series, &health.open_failure) {
                let (since, reason) = (failure.when.seen_at, failure.reason.clone());
                found.insert(series, FailingSeries { series: series.clone(), since, reason });
            }
        }
        for series in self.0.values().filter(|it| it.is_failing()).flat_map(|it| &it.series) {
            found.remove(series);
        }
        found.into_values().collect()
    }

    /// The pagers' series that fail at one Alertmanager, but not at all of them.
    pub(in crate::engine) fn failing_only_at(&self, counters: &CounterHistory) -> Vec<Series> {
        let mut found = Vec::new();
        for (id, health) in self.0.iter().filter(|(_, health)| health.is_pager) {
            let Some(after) = counters.failing_after(id) else { continue };
            // After a common failure, only the first peer gets to show the repair.
            if health.failed_at.is_zero() || health.recovered_at.is_some_and(|at| at <= after) {
                found.extend(health.series.clone());
            }
        }
        found
    }

    /// The pagers whose shared series has had a recent failure, each with the time of the last.
    /// Without the log, no success shows that the same pager works again.
    pub(in crate::engine) fn in_doubt(&self, now: Timestamp) -> Vec<(IntegrationId, Timestamp)> {
        let failures = self.sharing().map(|id| (id, self.0[id].failed_at));
        let recent = failures.filter(|(_, at)| !at.is_zero() && now.since(*at) < DOUBT);
        recent.map(|(id, at)| (id.clone(), at)).collect()
    }

    /// The pagers that share a series with another routed integration.
    pub(in crate::engine) fn sharing(&self) -> impl Iterator<Item = &IntegrationId> {
        self.0.iter().filter(|(_, health)| health.is_pager && health.is_sharing).map(|(id, _)| id)
    }
}
