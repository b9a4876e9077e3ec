//! Notices that one address returns the counters of several processes. Their differences would look
//! like failures and successes.

use std::collections::VecDeque;
use std::time::Duration;

use super::counters::Counters;
use crate::model::Timestamp;

/// More than the replicas behind any address.
const MAX_REMEMBERED: usize = 32;

#[derive(Debug, Default)]
pub(in crate::engine) struct BalancerDetector {
    /// The latest reload timestamps, newest first. One process never returns to an earlier one.
    reloads: VecDeque<u64>,
    detected_at: Option<Timestamp>,
}

impl BalancerDetector {
    pub(in crate::engine) fn observe(&mut self, response: &Counters, now: Timestamp) {
        if self.reloads.front() == Some(&response.reloaded_at) {
            return;
        }
        if self.reloads.contains(&response.reloaded_at) {
            self.detected_at = Some(now);
        }
        self.reloads.push_front(response.reloaded_at);
        self.reloads.truncate(MAX_REMEMBERED);
    }

    pub(in crate::engine) fn detected_within(&self, period: Duration, now: Timestamp) -> bool {
        self.detected_at.is_some_and(|at| now < at + period)
    }
}
