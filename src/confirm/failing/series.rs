//! When the counters of one *series* rose at one Alertmanager, and which rise is a failure. A series
//! is the integrations that Alertmanager counts together, such as all that use PagerDuty.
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

use std::collections::VecDeque;
use std::time::Duration;

use smol_str::SmolStr;

use super::counters::SeriesCounts;
use crate::model::Timestamp;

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
    pub(super) is_discarding: bool,
}

impl SeriesHistory {
    /// Takes counts that show neither a success nor a failure.
    pub(super) fn count_from(&mut self, baseline: SeriesCounts) {
        self.max_successes = baseline.successes();
        self.counts = baseline;
        self.backlog = None;
    }

    /// Takes the `new` counts of a read.
    pub(super) fn update(&mut self, new: SeriesCounts, when: Increase) {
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
            self.given_up = None;
            self.retried = None;
            self.retrying.clear();
        } else {
            self.note_failures(&new, when);
        }
        self.counts = new;
    }

    fn note_failures(&mut self, new: &SeriesCounts, when: Increase) {
        let old = &self.counts;
        if new.failed_requests > old.failed_requests {
            self.request_failed_at = when.seen_at;
            self.retrying.push_back(when);
            if new.retryable() > old.retryable() {
                self.retryable_at = when.seen_at;
            }
        }
        if new.timeouts() > old.timeouts() {
            self.timed_out_at = when.seen_at;
        }

        let mut reasons = new.given_up.iter();
        let risen =
            reasons.find(|(reason, count)| *count > old.given_up.get(*reason).unwrap_or(&0));
        if let Some((reason, _)) = risen {
            let reason = if reason.is_empty() { None } else { Some(reason.clone()) };
            self.given_up = Some(SeriesFailure { when, reason });
        }
    }

    /// Notes the failed requests that Alertmanager has had `retry_time` to retry.
    pub(super) fn expire_retries(&mut self, retry_time: Duration, now: Timestamp) {
        while self.retrying.front().is_some_and(|failed| failed.seen_at + retry_time <= now) {
            self.retried = self.retrying.pop_front();
        }
    }

    /// A reload has canceled whatever was unfinished.
    pub(super) fn forget_backlog(&mut self) {
        self.backlog = None;
    }

    /// Since when the series has had an unfinished notification, and no success.
    pub(super) fn unfinished_since(&self) -> Option<Timestamp> {
        self.backlog.map(|backlog| backlog.seen_at)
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

        // A request that was retried in vain counts, unless Alertmanager has given up on a later
        // one.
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
