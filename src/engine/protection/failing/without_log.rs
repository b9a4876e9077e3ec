//! What the counters alone show about one firing at one integration.
//!
//! They cannot confirm it, because a success may be another group's. So a failure of the series
//! makes it overdue at its normal deadline, and otherwise it has *no failure seen*.

use std::time::Duration;

use super::health::IntegrationHealth;
use crate::model::Timestamp;

#[derive(Debug, Clone, Copy, Default)]
pub(in crate::engine) struct Tally {
    /// Whether the series has had a failure, and a success, while the alert was waiting.
    pub(in crate::engine) has_failure: bool,
    pub(in crate::engine) has_success: bool,
    /// Whether tocsin has only just begun to count, so that the baseline may hide its failure.
    pub(in crate::engine) is_premature: bool,
    /// Whether its first notification is so long ago that no failure can concern it.
    pub(in crate::engine) is_settled: bool,
}

impl Tally {
    /// Counts from the last read before the alert began `waiting_since`.
    pub(in crate::engine) fn update(
        &mut self,
        health: &IntegrationHealth,
        waiting_since: Timestamp,
        deadline: Duration,
        now: Timestamp,
    ) {
        self.has_failure |= health.failed_at > waiting_since;
        self.has_success |= health.succeeded_at > waiting_since;
        self.is_premature =
            !self.has_success && health.counted_since.is_some_and(|at| now < at + deadline);
    }

    /// Returns true if an overdue alert has presumably been delivered. Alertmanager retries a failed
    /// notification at each flush, so it would have failed again within a `deadline`.
    pub(in crate::engine) fn is_repaired(
        self,
        health: &IntegrationHealth,
        waiting_since: Timestamp,
        deadline: Duration,
        now: Timestamp,
    ) -> bool {
        // A reload flushes at once, so one read can show both the alert's new route and its page.
        let has_success = self.has_success
            || (health.succeeded_at == waiting_since && waiting_since + deadline <= now);
        has_success && health.recovered_at.is_some_and(|at| at + deadline <= now)
    }
}
