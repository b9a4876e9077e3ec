//! One Alertmanager's notification counters, and when they rose.
//!
//! A failed request is not yet a lost page, because Alertmanager retries it. If every failed
//! request counted, one 500 from a working pager could page the backup. So a *failure* is only one
//! of these:
//!
//! - Alertmanager gave up on a notification, as it does at once after a 403.
//! - A request failed, and nothing was delivered in the following `--delivery.fallback-after` (2m).
//!
//! Suppose that the read at 10:01 shows a failed request. If a retry has succeeded by 10:02, there
//! is no failure. If the requests keep failing, the read at 10:03 finds one.
//!
//! A reload cancels the running notifications, and Alertmanager counts them as given up. It then
//! sends them again, so they are no failure if the same read shows that all were delivered.
//!
//! A request that hangs is not counted until it ends. Alertmanager counts its notification first,
//! though, so the hang shows as a notification that stays *unfinished*.
//!
//! The counters do not say when they rose. The first read is therefore only a *baseline*, and what
//! it shows counts as neither a success nor a failure.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use smol_str::SmolStr;

use crate::engine::routing::plan::Plan;
use crate::model::{FailureReason, IntegrationId, Timestamp};

/// One read of an Alertmanager's `/metrics`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Counters {
    /// The bits of `alertmanager_config_last_reload_success_timestamp_seconds`.
    pub reloaded_at: u64,
    /// Whether Alertmanager's last reload failed. Only the audit and the check use this.
    pub has_failed_reload: bool,
    pub series: BTreeMap<Series, SeriesCounts>,
}

impl Counters {
    /// Differs between two reads if a request has ended, or the process or its configuration has changed.
    #[must_use]
    pub fn version(&self) -> (u64, u64) {
        let counts = self.series.values().flat_map(|it| [it.requests, it.failed_requests]);
        (self.reloaded_at, counts.fold(0, u64::wrapping_add))
    }

    /// Alertmanager collects its counters one by one, so a request that fails meanwhile can look like
    /// a success. For each series, this keeps the response with fewer successes.
    pub(in crate::engine) fn checked_by(self, recount: Option<Self>) -> Self {
        let Some(mut recount) = recount else { return self };
        if recount.reloaded_at == self.reloaded_at {
            for (series, first) in self.series {
                if let Some(second) = recount.series.get_mut(&series)
                    && first.successes() < second.successes()
                {
                    *second = first;
                }
            }
        }
        recount
    }
}

/// The integrations that Alertmanager counts together.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Series {
    /// The integration type, such as `pagerduty`.
    pub kind: SmolStr,
    /// Set with `--enable-feature=receiver-name-in-metrics`.
    pub receiver: Option<Arc<str>>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SeriesCounts {
    /// `alertmanager_notifications_total`, which rises before a notification's first request.
    pub notifications: u64,
    /// `alertmanager_notification_requests_total`
    pub requests: u64,
    /// `alertmanager_notification_requests_failed_total`
    pub failed_requests: u64,
    /// `alertmanager_notifications_failed_total` by `reason`, which Alertmanager 0.25 leaves empty.
    pub given_up: BTreeMap<SmolStr, u64>,
}

impl SeriesCounts {
    const fn successes(&self) -> u64 {
        self.requests.saturating_sub(self.failed_requests)
    }

    /// The notifications that have neither succeeded nor failed. That includes, permanently, each
    /// resolve that `send_resolved: false` has skipped. So only a rise shows anything.
    fn unfinished(&self) -> u64 {
        self.notifications.saturating_sub(self.successes()).saturating_sub(self.total_given_up())
    }

    fn total_given_up(&self) -> u64 {
        self.given_up.values().copied().fold(0, u64::saturating_add)
    }

    /// The failed requests, without those on which Alertmanager gave up before its flush timed out.
    fn retryable(&self) -> i128 {
        i128::from(self.failed_requests) - i128::from(self.total_given_up() - self.timeouts())
    }

    fn timeouts(&self) -> u64 {
        self.given_up_for(FailureReason::ContextDeadlineExceeded)
    }

    fn given_up_for(&self, reason: FailureReason) -> u64 {
        self.given_up.get(reason.as_str()).copied().unwrap_or(0)
    }

    /// Takes over the cancellations of a `new` read and their failed requests, so that they do not
    /// show as a rise. With an unfinished notification at either read, the canceled request may be
    /// one that hangs, and the success another receiver's.
    fn excuse_cancellations(&mut self, new: &Self) {
        let reason = FailureReason::ContextCanceled;
        let canceled = new.given_up_for(reason).saturating_sub(self.given_up_for(reason));
        if canceled == 0 || self.unfinished() > 0 || new.unfinished() > 0 {
            return;
        }

        // A notification that is canceled before its first request has no failed one.
        let requests = canceled.min(new.failed_requests.saturating_sub(self.failed_requests));
        self.notifications = self.notifications.saturating_add(canceled);
        self.requests = self.requests.saturating_add(requests);
        self.failed_requests += requests;
        self.given_up.insert(reason.as_str().into(), new.given_up_for(reason));
    }
}

/// The two reads between which a counter rose.
#[derive(Debug, Clone, Copy)]
pub(super) struct Increase {
    /// The last read before the increase.
    pub(super) after: Timestamp,
    /// The read that showed it.
    pub(super) seen_at: Timestamp,
}

/// Alertmanager has given up on a notification, or has retried it for too long.
#[derive(Debug, Clone)]
pub(super) struct SeriesFailure {
    pub(super) when: Increase,
    pub(super) reason: Option<SmolStr>,
}

/// A rise of the unfinished notifications that no success, reload or restart has followed.
#[derive(Debug, Clone, Copy)]
struct Backlog {
    seen_at: Timestamp,
    /// The number of unfinished notifications before the rise.
    baseline: u64,
}

/// When the counters of one series rose at one Alertmanager.
#[derive(Debug, Default)]
pub(super) struct SeriesHistory {
    /// The values of the last read.
    counts: SeriesCounts,
    /// The most successes that this process has shown. An inconsistent read can show fewer.
    max_successes: u64,
    /// The last read that showed another successful request.
    pub(super) succeeded_at: Timestamp,
    /// The last read that showed another failed request.
    pub(super) request_failed_at: Timestamp,
    /// The last read that showed a failed request other than a rejection, which is never retried.
    pub(super) retryable_at: Timestamp,
    /// The last read that showed a request that had hung until its flush ended.
    pub(super) timed_out_at: Timestamp,
    /// The last notification on which Alertmanager gave up.
    given_up: Option<SeriesFailure>,
    /// The failed requests that Alertmanager still has time to retry, oldest first.
    retrying: VecDeque<Increase>,
    /// The latest failed request that is at least `--delivery.fallback-after` old.
    retried: Option<Increase>,
    backlog: Option<Backlog>,
    /// Whether the failures up to the next read are ignored, because they may be those of an
    /// integration that a reload has removed.
    is_discarding: bool,
}

impl SeriesHistory {
    fn count_from(&mut self, baseline: SeriesCounts) {
        self.max_successes = baseline.successes();
        self.counts = baseline;
        self.backlog = None;
    }

    fn update(&mut self, new: SeriesCounts, when: Increase) {
        // Counters fall only if they have started again from zero.
        if new.requests < self.counts.requests || new.failed_requests < self.counts.failed_requests
        {
            self.count_from(SeriesCounts::default());
        }
        if new.successes() > self.max_successes {
            self.max_successes = new.successes();
            self.succeeded_at = when.seen_at;
            self.backlog = None;
            self.counts.excuse_cancellations(&new);
        }
        self.update_backlog(new.unfinished(), when.seen_at);
        if std::mem::take(&mut self.is_discarding) {
            (self.counts, self.given_up, self.retried) = (new, None, None);
            self.retrying.clear();
            return;
        }

        let old = &self.counts;
        let has_failed_request = new.failed_requests > old.failed_requests;
        let mut reasons = new.given_up.iter();
        let risen =
            reasons.find(|(reason, count)| *count > old.given_up.get(*reason).unwrap_or(&0));
        let reason = risen.map(|(reason, _)| reason.clone());
        if new.timeouts() > old.timeouts() {
            self.timed_out_at = when.seen_at;
        }
        if has_failed_request && new.retryable() > old.retryable() {
            self.retryable_at = when.seen_at;
        }
        self.counts = new;
        if has_failed_request {
            self.request_failed_at = when.seen_at;
            self.retrying.push_back(when);
        }
        if let Some(reason) = reason {
            let reason = if reason.is_empty() { None } else { Some(reason) };
            self.given_up = Some(SeriesFailure { when, reason });
        }
    }

    fn update_backlog(&mut self, unfinished: u64, now: Timestamp) {
        self.backlog.take_if(|it| unfinished <= it.baseline);

        let baseline = self.counts.unfinished();
        if unfinished > baseline {
            self.backlog.get_or_insert(Backlog { seen_at: now, baseline });
        }
    }

    pub(super) const fn has_failed_requests(&self) -> bool {
        self.counts.failed_requests > 0
    }

    pub(super) fn gave_up_at(&self) -> Timestamp {
        self.given_up.as_ref().map(|it| it.when.seen_at).unwrap_or_default()
    }

    /// The latest failure. Failed requests are one only if nothing was delivered after them.
    pub(super) fn failure(&self, delivered_at: Timestamp) -> Option<SeriesFailure> {
        // Retries come up to 90s apart, so a read without a failed request does not show recovery.
        let has_recovered = self.retrying.is_empty() && self.succeeded_at >= self.request_failed_at;
        if let Some(when) = self.retried
            && !has_recovered
            && delivered_at <= when.after
            && self.given_up.as_ref().is_none_or(|it| it.when.seen_at < when.seen_at)
        {
            return Some(SeriesFailure { when, reason: None });
        }
        self.given_up.clone()
    }
}

#[derive(Debug, Clone, Copy)]
struct LastRead {
    at: Timestamp,
    started_at: Timestamp,
    reloaded_at: u64,
}

#[derive(Debug, Default)]
pub(in crate::engine) struct CounterHistory {
    last: Option<LastRead>,
    /// The last read that showed a reload.
    pub(in crate::engine) reload_seen_at: Timestamp,
    series: BTreeMap<Series, SeriesHistory>,
}

impl CounterHistory {
    /// Takes a read of an Alertmanager that has run since `started_at`. The first read is only a
    /// baseline, unless the Alertmanager has just started and tocsin was `running_since` before.
    pub(in crate::engine) fn read(
        &mut self,
        counters: Counters,
        started_at: Timestamp,
        running_since: Timestamp,
        fallback_after: Duration,
        now: Timestamp,
    ) {
        let Counters { reloaded_at, series, .. } = counters;
        let last = self.last.replace(LastRead { at: now, started_at, reloaded_at });
        let has_restarted = last.is_some_and(|last| last.started_at != started_at);
        let is_baseline = match last {
            None => started_at < running_since.max(now - fallback_after),
            // The address has passed to an Alertmanager that was already running.
            Some(last) => {
                has_restarted && started_at < last.started_at.max(last.at - fallback_after)
            }
        };

        let has_reloaded =
            !has_restarted && last.is_some_and(|last| last.reloaded_at != reloaded_at);
        if has_reloaded {
            self.reload_seen_at = now;
        }
        if has_restarted || has_reloaded {
            self.series.retain(|known, _| series.contains_key(known));
        }

        let when = Increase { after: last.map_or(started_at, |last| last.at), seen_at: now };
        for (series, counts) in series {
            let history = self.series.entry(series).or_default();
            if is_baseline {
                history.count_from(counts.clone());
            } else if has_restarted {
                history.count_from(SeriesCounts::default());
            }
            history.update(counts, when);

            if has_reloaded {
                history.backlog = None;
            }
            while history.retrying.front().is_some_and(|it| it.seen_at + fallback_after <= now) {
                history.retried = history.retrying.pop_front();
            }
        }
    }

    /// Discards the failures up to the next read of each series that a reload has left with fewer
    /// integrations. The remaining integrations would be blamed for those failures, and for a
    /// request that the reload canceled.
    pub(in crate::engine) fn discard_removed(&mut self, old: &Plan, new: &Plan) {
        let remaining = self.sizes(new);
        for (series, size) in self.sizes(old) {
            if remaining.get(&series) < Some(&size)
                && let Some(history) = self.series.get_mut(&series)
            {
                history.is_discarding = true;
            }
        }
    }

    /// How many routed integrations each series counts.
    fn sizes(&self, plan: &Plan) -> BTreeMap<Series, usize> {
        let routes = 0..plan.routes.iter().len();
        let routed: BTreeSet<_> = routes.flat_map(|route| plan.integrations_of(route)).collect();

        let mut sizes = BTreeMap::new();
        for (series, _) in routed.into_iter().filter_map(|id| self.of(id)) {
            *sizes.entry(series.clone()).or_default() += 1;
        }
        sizes
    }

    pub(in crate::engine) fn was_read_at(&self, now: Timestamp) -> bool {
        self.last.is_some_and(|last| last.at == now)
    }

    /// Since when an integration's series has had an unfinished notification, and no success.
    pub(super) fn unfinished_since(&self, id: &IntegrationId) -> Option<Timestamp> {
        let (_, history) = self.of(id)?;
        Some(history.backlog?.seen_at)
    }

    /// The read before an integration's last failure, unless a success or a restart has followed.
    pub(super) fn failing_after(&self, id: &IntegrationId) -> Option<Timestamp> {
        let (_, history) = self.of(id)?;
        let when = history.failure(history.succeeded_at)?.when;
        (when.seen_at > history.succeeded_at.max(self.last?.started_at)).then_some(when.after)
    }

    /// The series that counts an integration.
    pub(super) fn of(&self, id: &IntegrationId) -> Option<(&Series, &SeriesHistory)> {
        let named = Series { kind: (*id.kind).into(), receiver: Some(Arc::clone(&id.receiver)) };
        let found = self.series.get_key_value(&named);
        found.or_else(|| self.series.get_key_value(&Series { receiver: None, ..named }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each read has the totals of the notifications that have succeeded, were canceled, were
    /// rejected and are unfinished. Returns the reason of the failure, and whether a request failed.
    fn failure_after(reads: &[[u64; 4]]) -> (Option<SmolStr>, bool) {
        let (mut history, mut after) = (SeriesHistory::default(), Timestamp::from_unix(1, 0));
        for &[succeeded, canceled, rejected, unfinished] in reads {
            let requests = succeeded + canceled + rejected;
            let counts = SeriesCounts {
                notifications: requests + unfinished,
                requests,
                failed_requests: canceled + rejected,
                given_up: [("contextCanceled".into(), canceled), ("other".into(), rejected)].into(),
            };
            let seen_at = after + Duration::from_secs(30);
            history.update(counts, Increase { after, seen_at });
            after = seen_at;
        }
        let reason = history.failure(Timestamp::ZERO).and_then(|failure| failure.reason);
        (reason, !history.request_failed_at.is_zero())
    }

    #[test]
    fn canceled_notifications_that_are_then_delivered_are_no_failure() {
        assert_eq!(failure_after(&[[20, 19, 0, 0], [20, 19, 0, 0], [21, 20, 0, 0]]), (None, false));
    }

    #[test]
    fn a_rejection_beside_a_cancellation_is_a_failure() {
        assert_eq!(failure_after(&[[20, 19, 1, 0]]), (Some("other".into()), true));
    }

    #[test]
    fn a_canceled_request_that_may_have_hung_is_a_failure() {
        let failure = (Some("contextCanceled".into()), true);
        assert_eq!(failure_after(&[[0, 1, 0, 0]]), failure, "without a success");
        assert_eq!(failure_after(&[[1, 1, 0, 1]]), failure, "it hangs again");
        assert_eq!(failure_after(&[[0, 0, 0, 1], [1, 1, 0, 0]]), failure, "it was hanging");
    }
}
