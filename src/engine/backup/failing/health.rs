//! Whether each integration of one entry of `alerting.alertmanagers` works.
//!
//! An alert should not wait 7m30s for a pager that is known to be broken. But Alertmanager's
//! counters do not name the integration that failed. They count a whole *series*, such as all Slack
//! integrations. If every failure counted against the pager, a broken chat channel would page the
//! backup.
//!
//! So a failure only makes the pagers of its series *suspect*, and only once every replica has
//! counted one. A replica keeps retrying after its peer has delivered. Suppose that Slack rejects a
//! notification at 10:00:30, the second replica's at 10:00:45, and tocsin reads both at 10:01:
//!
//! | The series counts | The pager is *failing* |
//! |---|---|
//! | Only the pager | From 10:01 |
//! | Also a chat, and there is a notification log | Once an alert is overdue at the pager |
//! | Also a chat, and there is no log | From 10:01, marked as uncertain |
//!
//! Both states end with the pager's next delivery. A pager also stops being suspect once the
//! failure is older than its normal deadline, 7m30s by default.
//!
//! A request that hangs is not counted as failed for minutes. So a pager is also suspect, or
//! *stalled*, while a notification of its series has been unfinished for 2m. One hung request does
//! not show that the next will fail, so a stalled pager becomes failing only through an overdue
//! alert.
//!
//! # Timestamps
//!
//! These are the times in `IntegrationHealth`. A counter has no timestamp, so most are the time of
//! the read that showed an increase. Zero means never.
//!
//! | Field | Last time that | Used to |
//! |---|---|---|
//! | `succeeded_at` | A request of the series succeeded | End a failure |
//! | `request_failed_at` | A request failed, even if a retry then succeeded | Explain a missing page |
//! | `retryable_at` | A request failed, and was not a rejection | Set the next field |
//! | `earlier_retryable_at` | The same, before the latest run of failed requests | Distrust a log entry's time |
//! | `gave_up_at` | A replica gave up on a notification | Tell whether retries go on |
//! | `timed_out_at` | A replica gave up because the flush timed out | Notice a request that hung |
//! | `failed_at` | Every replica had given up, or retried for 2m | Count an alert's failures |
//! | `recovered_at` | The series first succeeded after `failed_at` | End an overdue state without the log |
//! | `delivered_at` | This integration itself delivered | End its suspect and failing states |
//! | `repaired_at` | A delivery ended its failing state | Distrust a log entry's time |
//!
//! The 2m in this comment is the default of `--delivery.fallback-after`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::counters::{CounterHistory, Series, SeriesFailure};
use super::summary::{FailingPager, FailingSeries};
use crate::model::{IntegrationId, Timestamp};

/// Alertmanager's retries of one notification are closer together than this.
const RETRY_GAP: Duration = Duration::from_mins(2);

/// An integration that a route leads to.
#[derive(Debug)]
pub(in crate::engine) struct RoutedIntegration {
    pub(in crate::engine) is_pager: bool,
    pub(in crate::engine) sends_resolved: bool,
    /// The longest normal deadline of the routes to the integration. An older failure is ignored.
    pub(in crate::engine) deadline: Duration,
    /// The integration's last delivery in the notification logs.
    pub(in crate::engine) logged_at: Timestamp,
    /// The Alertmanagers that may have such a route, as indexes of [`Reads::alertmanagers`].
    pub(in crate::engine) senders: BTreeSet<usize>,
}

/// One Alertmanager that could send to an integration.
#[derive(Debug)]
pub(in crate::engine) struct Sender<'a> {
    pub(in crate::engine) counters: &'a CounterHistory,
    /// Whether the Alertmanager has started so recently that it may not have sent anything yet.
    pub(in crate::engine) is_starting: bool,
}

/// What the Alertmanagers that are not down have reported by this round.
#[derive(Debug)]
pub(in crate::engine) struct Reads<'a> {
    pub(in crate::engine) now: Timestamp,
    pub(in crate::engine) fallback_after: Duration,
    pub(in crate::engine) alertmanagers: Vec<Sender<'a>>,
    /// Whether the counters stand in for the log.
    pub(in crate::engine) by_counters: bool,
    pub(in crate::engine) has_any_log: bool,
    /// False if one of the Alertmanagers could not be read. That one may have delivered.
    pub(in crate::engine) are_complete: bool,
}

impl Reads<'_> {
    fn senders(&self, routed: &RoutedIntegration) -> impl Iterator<Item = &Sender<'_>> {
        routed.senders.iter().filter_map(|index| self.alertmanagers.get(*index))
    }

    /// The oldest of the senders' latest failures, if each has one within a deadline. A replica keeps
    /// retrying after its peer has delivered, so its failures alone show nothing.
    fn failure(
        &self,
        id: &IntegrationId,
        routed: &RoutedIntegration,
        delivered_at: Timestamp,
    ) -> Option<SeriesFailure> {
        let (mut required, mut optional) = (Vec::new(), Vec::new());
        for sender in self.senders(routed) {
            let failure = sender.counters.of(id).and_then(|(_, it)| it.failure(delivered_at));
            let failure = failure.filter(|it| self.now.since(it.when.seen_at) <= routed.deadline);
            // A replica in a crash loop never gets to count a failure, and must not hold the page
            // back. With the log it cannot, because the normal deadline still applies.
            if sender.is_starting && self.by_counters {
                optional.extend(failure);
            } else {
                required.push(failure?);
            }
        }
        let failures = if required.is_empty() { optional } else { required };
        failures.into_iter().min_by_key(|failure| failure.when.seen_at)
    }

    /// Returns true if every sender has had an unfinished notification since this time.
    fn is_stalled(&self, id: &IntegrationId, routed: &RoutedIntegration, since: Timestamp) -> bool {
        !routed.senders.is_empty()
            && self.senders(routed).all(|Sender { counters, .. }| {
                counters.was_read_at(self.now)
                    && counters.unfinished_since(id).is_some_and(|at| at <= since)
            })
    }
}

/// The routed integrations that one series counts.
#[derive(Debug, Clone, Copy, Default)]
struct SeriesMembers {
    count: usize,
    has_non_pager: bool,
    /// Whether any has `send_resolved: false`. Alertmanager counts a skipped resolve as a
    /// notification without a request, which looks like one that hangs.
    skips_resolves: bool,
}

/// The module's comment has a table of the timestamps.
#[derive(Debug, Default)]
pub(in crate::engine) struct IntegrationHealth {
    /// The series that counts the integration. `None` if no Alertmanager has one.
    series: Option<Series>,
    /// The first round in which an Alertmanager had that series.
    counted_since: Option<Timestamp>,
    is_pager: bool,
    /// See [`RoutedIntegration::senders`].
    senders: BTreeSet<usize>,
    /// Whether another routed integration has the same series.
    pub(in crate::engine) is_sharing: bool,
    members: SeriesMembers,
    /// Whether the series has counted a failed request, even before tocsin's first read.
    pub(in crate::engine) has_failed_requests: bool,
    pub(in crate::engine) succeeded_at: Timestamp,
    pub(in crate::engine) request_failed_at: Timestamp,
    pub(in crate::engine) failed_at: Timestamp,
    retryable_at: Timestamp,
    earlier_retryable_at: Timestamp,
    pub(in crate::engine) gave_up_at: Timestamp,
    pub(in crate::engine) timed_out_at: Timestamp,
    /// `None` until the series has succeeded since `failed_at`.
    pub(super) recovered_at: Option<Timestamp>,
    /// The first failure of the series since its last success.
    open_failure: Option<SeriesFailure>,
    /// From the log. Without the log, this is the last success of the series.
    pub(in crate::engine) delivered_at: Timestamp,
    pub(in crate::engine) repaired_at: Timestamp,
    /// The failure that makes the pager suspect.
    suspicion: Option<SeriesFailure>,
    /// Set while the pager is stalled, to `--delivery.fallback-after` ago. A notification of its
    /// series has been unfinished since then.
    stalled_at: Option<Timestamp>,
    failing: Option<FailingPager>,
}

impl IntegrationHealth {
    pub(in crate::engine) const fn is_failing(&self) -> bool {
        self.failing.is_some()
    }

    /// Returns true if the pager is suspect only for an unfinished notification, which has not
    /// failed yet.
    pub(in crate::engine) const fn is_only_stalled(&self) -> bool {
        self.stalled_at.is_some() && self.suspicion.is_none()
    }

    /// Returns true if tocsin first read the series less than a `deadline` ago. A failure before
    /// that read does not show as an increase.
    pub(in crate::engine) fn is_newly_counted(&self, deadline: Duration, now: Timestamp) -> bool {
        self.counted_since.is_some_and(|at| now < at + deadline)
    }

    pub(in crate::engine) const fn is_counted(&self) -> bool {
        self.series.is_some()
    }

    /// Returns true if a delivery at this time may have ended a run of retries. Its log entry can
    /// then be much later than its flush.
    pub(in crate::engine) fn may_have_retried(&self, at: Timestamp) -> bool {
        (at - RETRY_GAP..at + RETRY_GAP).contains(&self.earlier_retryable_at)
    }

    pub(in crate::engine) const fn counts_only_pagers(&self) -> bool {
        !self.members.has_non_pager
    }

    /// When the failure was seen that makes the pager suspect.
    pub(in crate::engine) fn suspected_at(&self) -> Option<Timestamp> {
        self.suspicion.as_ref().map(|failure| failure.when.seen_at)
    }

    /// Returns true if the notification of a flush at this time may be the one that stays unfinished.
    pub(in crate::engine) fn may_have_stalled(&self, flushed_at: Timestamp) -> bool {
        self.stalled_at >= Some(flushed_at)
    }

    /// Merges the replicas' counters into the timestamps of the series.
    fn update_series(&mut self, id: &IntegrationId, routed: &RoutedIntegration, reads: &Reads<'_>) {
        let counted: Vec<_> = reads.senders(routed).filter_map(|it| it.counters.of(id)).collect();
        // If only some Alertmanagers name receivers, the whole type sorts first.
        self.series = counted.iter().map(|(series, _)| *series).min().cloned();

        for (_, history) in counted {
            self.counted_since.get_or_insert(reads.now);
            self.has_failed_requests |= history.has_failed_requests();
            self.succeeded_at = self.succeeded_at.max(history.succeeded_at);
            if history.request_failed_at > self.request_failed_at + RETRY_GAP {
                self.earlier_retryable_at = self.retryable_at;
            }
            self.retryable_at = self.retryable_at.max(history.retryable_at);
            self.request_failed_at = self.request_failed_at.max(history.request_failed_at);
            self.gave_up_at = self.gave_up_at.max(history.gave_up_at());
            self.timed_out_at = self.timed_out_at.max(history.timed_out_at);
        }

        if let Some(failure) = reads.failure(id, routed, self.succeeded_at)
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

    fn set_members(&mut self, members: SeriesMembers) {
        // A reload has removed an integration from the series, and it may be the one that failed.
        if (1..self.members.count).contains(&members.count) {
            self.open_failure = None;
            self.failing.take_if(|it| it.is_uncertain);
        }
        self.members = members;
        self.is_sharing = members.count > 1;
    }

    /// Decides whether the integration is suspect, stalled or failing. `update_series` must have
    /// run for all integrations, because that shows which of them share a series.
    fn update_pager(&mut self, id: &IntegrationId, routed: &RoutedIntegration, reads: &Reads<'_>) {
        self.delivered_at = self.delivered_at.max(routed.logged_at);
        // A peer's log is better evidence than a success that may be another receiver's.
        if reads.by_counters && !(self.is_sharing && reads.has_any_log) {
            self.delivered_at = self.delivered_at.max(self.succeeded_at);
        }
        let delivered_at = self.delivered_at;
        if self.failing.take_if(|it| !routed.is_pager || delivered_at > it.delivered_at).is_some() {
            self.repaired_at = delivered_at;
        }
        self.failing.take_if(|it| it.is_uncertain && reads.has_any_log);

        (self.suspicion, self.stalled_at) = (None, None);
        if routed.is_pager && reads.are_complete {
            let failure = reads.failure(id, routed, delivered_at);
            self.suspicion = failure.filter(|failure| delivered_at <= failure.when.after);

            let since = reads.now - reads.fallback_after;
            let can_tell = !reads.by_counters && !self.members.skips_resolves;
            if can_tell && reads.is_stalled(id, routed, since) {
                self.stalled_at = Some(since);
            }
        }
        if self.suspicion.is_some() && !(self.is_sharing && reads.has_any_log) {
            self.set_failing(id, self.is_sharing);
        }
    }

    /// Makes a suspect pager a failing one.
    fn set_failing(&mut self, id: &IntegrationId, is_uncertain: bool) {
        let Some(since) = self.suspected_at().or(self.stalled_at) else { return };
        let failing = self.failing.get_or_insert_with(|| FailingPager {
            pager: id.clone(),
            since,
            reason: None,
            delivered_at: self.delivered_at,
            is_uncertain,
        });
        failing.is_uncertain &= is_uncertain;
        if let Some(failure) = &self.suspicion
            && failure.reason.is_some()
        {
            failing.reason.clone_from(&failure.reason);
        }
    }
}

#[derive(Debug, Default)]
pub(in crate::engine) struct EntryHealth(BTreeMap<IntegrationId, IntegrationHealth>);

impl EntryHealth {
    /// Restores a pager that was failing before tocsin's startup.
    pub(in crate::engine) fn recall(&mut self, failing: &FailingPager) {
        let health = self.0.entry(failing.pager.clone()).or_default();
        health.delivered_at = health.delivered_at.max(failing.delivered_at);
        health.failing.get_or_insert_with(|| failing.clone());
    }

    pub(in crate::engine) fn update(
        &mut self,
        routed: &BTreeMap<&IntegrationId, RoutedIntegration>,
        reads: &Reads<'_>,
    ) {
        self.0.retain(|id, _| routed.contains_key(id));
        let mut by_series: BTreeMap<Series, SeriesMembers> = BTreeMap::new();
        for (&id, routed) in routed {
            let health = self.0.entry(id.clone()).or_default();
            health.update_series(id, routed, reads);
            if let Some(series) = &health.series {
                let members = by_series.entry(series.clone()).or_default();
                members.count += 1;
                members.has_non_pager |= !routed.is_pager;
                members.skips_resolves |= !routed.sends_resolved;
            }
        }
        for ((id, health), routed) in self.0.iter_mut().zip(routed.values()) {
            let members = health.series.as_ref().and_then(|series| by_series.get(series));
            health.set_members(members.copied().unwrap_or_default());
            health.is_pager = routed.is_pager;
            health.senders.clone_from(&routed.senders);
            health.update_pager(id, routed, reads);
        }
    }

    /// The log shows that an alert is overdue at this pager.
    pub(in crate::engine) fn note_overdue(&mut self, pager: &IntegrationId) {
        if let Some(health) = self.0.get_mut(pager) {
            health.set_failing(pager, false);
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
            // A success outweighs a failure in the same read, as it does for a pager's failing
            // state.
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
    pub(in crate::engine) fn failing_only_at(
        &self,
        sender: usize,
        counters: &CounterHistory,
    ) -> Vec<Series> {
        let mut found = Vec::new();
        for (id, health) in
            self.0.iter().filter(|(_, it)| it.is_pager && it.senders.contains(&sender))
        {
            let Some(after) = counters.failing_after(id) else { continue };
            // After a failure at all replicas, only the first one gets to deliver. The others must
            // not seem to be failing still.
            if health.failed_at.is_zero() || health.recovered_at.is_some_and(|at| at <= after) {
                found.extend(health.series.clone());
            }
        }
        found
    }

    /// The pagers that share a series with another routed integration.
    pub(in crate::engine) fn sharing(&self) -> impl Iterator<Item = &IntegrationId> {
        self.0.iter().filter(|(_, health)| health.is_pager && health.is_sharing).map(|(id, _)| id)
    }
}
