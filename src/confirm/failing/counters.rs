//! One read of an Alertmanager's notification counters, from its `/metrics`.
//!
//! Alertmanager counts a *notification* once, when a flush begins to send it. It then counts each
//! *request*, including retries. If one notification fails twice and then succeeds, the counters
//! show 1 notification, 3 requests, 2 failed requests, and none *given up*. Successes have no
//! counter, and are derived from these.

use std::collections::BTreeMap;
use std::sync::Arc;

use smol_str::SmolStr;

use crate::model::{FailureReason, Timestamp};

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
    pub(in crate::confirm) fn checked_by(self, recount: Option<Self>) -> Self {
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

/// The counters of one integration type, if they show a failure and no later success.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailingSeries {
    pub series: Series,
    pub since: Timestamp,
    pub reason: Option<SmolStr>,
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
    pub(super) const fn successes(&self) -> u64 {
        self.requests.saturating_sub(self.failed_requests)
    }

    /// The notifications that have neither succeeded nor failed. That includes, permanently, each
    /// resolve that `send_resolved: false` has skipped. So only a rise shows anything.
    pub(super) fn unfinished(&self) -> u64 {
        self.notifications.saturating_sub(self.successes()).saturating_sub(self.total_given_up())
    }

    fn total_given_up(&self) -> u64 {
        self.given_up.values().copied().fold(0, u64::saturating_add)
    }

    /// The failed requests, without those on which Alertmanager gave up before its flush timed out.
    pub(super) fn retryable(&self) -> i128 {
        i128::from(self.failed_requests) - i128::from(self.total_given_up() - self.timeouts())
    }

    pub(super) fn timeouts(&self) -> u64 {
        self.given_up_for(FailureReason::ContextDeadlineExceeded)
    }

    fn given_up_for(&self, reason: FailureReason) -> u64 {
        self.given_up.get(reason.as_str()).copied().unwrap_or(0)
    }

    /// Takes over the cancellations of a `new` read and their failed requests, so that they do not
    /// show as a rise. With an unfinished notification at either read, the canceled request may be
    /// one that hangs, and the success another receiver's.
    pub(super) fn excuse_cancellations(&mut self, new: &Self) {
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
