//! Notices that one address returns the counters of several Alertmanagers, as a load balancer does.
//!
//! Suppose that replica `a` has counted 10 failures, and `b` has counted 3. Reads at 10:00, 10:01
//! and 10:02 reach `a`, `b` and `a`. That looks like a restart followed by new failures, and could
//! page the backup although nothing has failed.
//!
//! Each process reports when it last loaded its configuration, and never returns to an earlier
//! value. The third read does, so tocsin ignores these counters until a deadline (7m30s by default)
//! has passed without another such read.

use std::collections::VecDeque;
use std::time::Duration;

use super::counters::Counters;
use crate::model::Timestamp;

/// More than the replicas behind any address.
const MAX_REMEMBERED: usize = 32;

#[derive(Debug, Default)]
pub(in crate::confirm) struct BalancerDetector {
    /// The latest values of `Counters::reloaded_at`, newest first.
    reloads: VecDeque<u64>,
    /// The last read that returned to an earlier value.
    detected_at: Option<Timestamp>,
}

impl BalancerDetector {
    pub(in crate::confirm) fn observe(&mut self, response: &Counters, now: Timestamp) {
        if self.reloads.front() == Some(&response.reloaded_at) {
            return;
        }
        if self.reloads.contains(&response.reloaded_at) {
            self.detected_at = Some(now);
        }
        self.reloads.push_front(response.reloaded_at);
        self.reloads.truncate(MAX_REMEMBERED);
    }

    pub(in crate::confirm) fn detected_within(&self, period: Duration, now: Timestamp) -> bool {
        self.detected_at.is_some_and(|at| now < at + period)
    }
}
