//! Whether one of Alertmanager's integrations works.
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
//! Two cases are misjudged. A hang goes unnoticed until Alertmanager gives up on it, if other
//! requests of the series succeed or one of its integrations has `send_resolved: false`. And a
//! working pager can count as failing until its next delivery, if a reload interrupts its request,
//! or puts it in the place of a failing receiver of its type.
//!
//! The 2m in this comment is the default of `--delivery.fallback-after`.

use std::collections::BTreeSet;
use std::time::Duration;

use super::counters::Series;
use super::reads::{Reads, RoutedIntegration};
use super::series::SeriesFailure;
use crate::engine::backup::failing_pagers::FailingPager;
use crate::model::{IntegrationId, Timestamp};

/// Alertmanager's retries of one notification are closer together than this.
const RETRY_GAP: Duration = Duration::from_mins(2);

/// The routed integrations that one series counts.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct SeriesMembers {
    pub(super) count: usize,
    pub(super) has_non_pager: bool,
    /// Whether any has `send_resolved: false`. Alertmanager counts a skipped resolve as a
    /// notification without a request, which looks like one that hangs.
    pub(super) skips_resolves: bool,
}

/// A counter has no timestamp, so most times here are those of the read that showed an increase.
/// Each is the last time that something happened, and zero until it has.
#[derive(Debug, Default)]
pub(in crate::confirm) struct IntegrationHealth {
    pub(super) is_pager: bool,
    /// See [`RoutedIntegration::replicas`].
    pub(super) replicas: BTreeSet<usize>,

    /// The series that counts the integration. `None` if no Alertmanager has one.
    pub(super) series: Option<Series>,
    /// The first round in which an Alertmanager had that series.
    counted_since: Option<Timestamp>,
    members: SeriesMembers,
    /// Whether another routed integration has the same series.
    pub(in crate::confirm) is_sharing: bool,

    /// Whether the series has counted a failed request, even before tocsin's first read.
    pub(in crate::confirm) has_failed_requests: bool,
    /// A request of the series succeeded.
    pub(in crate::confirm) succeeded_at: Timestamp,
    /// A request failed, even if a retry then succeeded.
    pub(in crate::confirm) request_failed_at: Timestamp,
    /// A request failed in a way that Alertmanager retries.
    retryable_at: Timestamp,
    /// The same, before the latest run of failed requests.
    earlier_retryable_at: Timestamp,
    /// A replica gave up on a notification.
    pub(in crate::confirm) gave_up_at: Timestamp,
    /// A replica gave up because the flush timed out, as after a request that hung.
    pub(in crate::confirm) timed_out_at: Timestamp,
    /// Every replica had given up, or had retried for 2m. Only this counts as a *failure*.
    pub(in crate::confirm) failed_at: Timestamp,
    /// The first success of the series after `failed_at`.
    pub(super) recovered_at: Option<Timestamp>,
    /// The first failure of the series since its last success.
    pub(super) open_failure: Option<SeriesFailure>,

    /// This integration itself delivered, by the log. Without the log, its series succeeded.
    pub(in crate::confirm) delivered_at: Timestamp,
    /// A delivery ended the pager's failing state.
    pub(in crate::confirm) repaired_at: Timestamp,
    /// The failure that makes the pager suspect.
    suspicion: Option<SeriesFailure>,
    /// Set while the pager is stalled, to 2m ago. A notification of its series has been unfinished
    /// since then.
    stalled_at: Option<Timestamp>,
    pub(super) failing: Option<FailingPager>,
}

impl IntegrationHealth {
    pub(in crate::confirm) const fn is_failing(&self) -> bool {
        self.failing.is_some()
    }

    pub(in crate::confirm) fn is_certainly_failing_pager(&self) -> bool {
        self.is_pager && self.failing.as_ref().is_some_and(|failing| !failing.is_uncertain)
    }

    /// Returns true if the pager is suspect only for an unfinished notification, which has not
    /// failed yet.
    pub(in crate::confirm) const fn is_only_stalled(&self) -> bool {
        self.stalled_at.is_some() && self.suspicion.is_none()
    }

    /// Returns true if tocsin first read the series less than a `deadline` ago. A failure before
    /// that read does not show as an increase.
    pub(in crate::confirm) fn is_newly_counted(&self, deadline: Duration, now: Timestamp) -> bool {
        self.counted_since.is_some_and(|at| now < at + deadline)
    }

    pub(in crate::confirm) const fn is_counted(&self) -> bool {
        self.series.is_some()
    }

    /// Returns true if a delivery at this time may have ended a run of retries. Its log entry can
    /// then be much later than its flush.
    pub(in crate::confirm) fn may_have_retried(&self, at: Timestamp) -> bool {
        (at - RETRY_GAP..at + RETRY_GAP).contains(&self.earlier_retryable_at)
    }

    /// Returns true if every integration of its series is a pager.
    pub(in crate::confirm) const fn counts_only_pagers(&self) -> bool {
        !self.members.has_non_pager
    }

    /// When the failure was seen that makes the pager suspect.
    pub(in crate::confirm) fn suspected_at(&self) -> Option<Timestamp> {
        self.suspicion.as_ref().map(|failure| failure.when.seen_at)
    }

    /// Returns true if the notification of a flush at this time may be the one that stays unfinished.
    pub(in crate::confirm) fn may_have_stalled(&self, flushed_at: Timestamp) -> bool {
        self.stalled_at >= Some(flushed_at)
    }

    /// Merges the replicas' counters into the timestamps of the series.
    pub(super) fn update_series(
        &mut self,
        id: &IntegrationId,
        routed: &RoutedIntegration,
        reads: &Reads<'_>,
    ) {
        let counted: Vec<_> = reads.replicas(routed).filter_map(|it| it.counters.of(id)).collect();
        // If only some Alertmanagers name receivers, the whole type sorts first.
        self.series = counted.iter().map(|(series, _)| *series).min().cloned();

        for (_, history) in counted {
            self.counted_since.get_or_insert(reads.now);
            self.has_failed_requests |= history.has_failed_requests();
            self.succeeded_at = self.succeeded_at.max(history.succeeded_at);

            // A new run of failed requests begins.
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

    pub(super) fn set_members(&mut self, members: SeriesMembers) {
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
    pub(super) fn update_pager(
        &mut self,
        id: &IntegrationId,
        routed: &RoutedIntegration,
        reads: &Reads<'_>,
    ) {
        // The counters of a shared series may be another receiver's. If any replica has a log, that
        // is better evidence.
        let leaves_to_log = self.is_sharing && reads.has_any_log;

        self.delivered_at = self.delivered_at.max(routed.logged_at);
        if !leaves_to_log && let Some(succeeded_at) = reads.basis.counted(self.succeeded_at) {
            self.delivered_at = self.delivered_at.max(succeeded_at);
        }

        // A delivery ends the failing state. So does a log, if that state was only a guess.
        let delivered_at = self.delivered_at;
        let is_repaired =
            |failing: &mut FailingPager| !routed.is_pager || delivered_at > failing.delivered_at;
        if self.failing.take_if(is_repaired).is_some() {
            self.repaired_at = delivered_at;
        }
        self.failing.take_if(|failing| failing.is_uncertain && reads.has_any_log);

        self.update_suspicion(id, routed, reads);
        if self.suspicion.is_some() && !leaves_to_log {
            self.set_failing(id, self.is_sharing);
        }
    }

    fn update_suspicion(
        &mut self,
        id: &IntegrationId,
        routed: &RoutedIntegration,
        reads: &Reads<'_>,
    ) {
        self.suspicion = None;
        self.stalled_at = None;
        if !routed.is_pager || !reads.are_complete {
            return;
        }

        // A failure counts only if it is certainly later than the last delivery.
        let failure = reads.failure(id, routed, self.delivered_at);
        self.suspicion = failure.filter(|failure| self.delivered_at <= failure.when.after);

        let since = reads.now - reads.margins.retries;
        let can_tell = reads.basis.suspects_hanging_requests() && !self.members.skips_resolves;
        if can_tell && reads.is_stalled(id, routed, since) {
            self.stalled_at = Some(since);
        }
    }

    /// Makes a suspect pager a failing one.
    pub(super) fn set_failing(&mut self, id: &IntegrationId, is_uncertain: bool) {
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
