//! What the notification counters alone show about one firing at one integration.
//!
//! An Alertmanager with clustering off has no readable notification log. Its counters cannot
//! confirm a page, because they count all groups together, and often several receivers. Another
//! group's successes can then hide that this alert's page keeps failing. But Alertmanager repeats a
//! failed notification at every flush, so two failures, a flush apart, count against the alert.
//!
//! Suppose that an alert is accepted at 10:00, with default timers, while other requests succeed:
//!
//! - Failures are read at 10:01 and 10:06. The alert is overdue at its deadline, 10:07:30.
//! - Only the failure at 10:01 is read. From 10:07:30, the alert's state is *no failure seen*. A
//!   second failure still makes it overdue until 10:17:30. After that, the result is *settled*.

use std::time::Duration;

use super::health::IntegrationHealth;
use crate::engine::backup::counted_results::{CountedResults, Failures};
use crate::model::Timestamp;

impl CountedResults {
    pub(in crate::confirm) fn is_settled(self) -> bool {
        self.failures == Failures::Settled
    }

    /// Adds the successes and failures that were read after `waiting_since`, which is the alert's
    /// acceptance or the end of its last mute.
    pub(in crate::confirm) fn update(
        &mut self,
        health: &IntegrationHealth,
        waiting_since: Timestamp,
        flush_interval: Duration,
    ) {
        self.has_success |= health.succeeded_at > waiting_since;
        // Less than a whole interval, because the first failure may have been read late.
        let min_gap = flush_interval / 4 * 3;
        self.failures = match self.failures {
            Failures::None if health.failed_at > waiting_since => Failures::One(health.failed_at),
            Failures::One(first) if health.failed_at >= first + min_gap => Failures::Repeated,
            unchanged => unchanged,
        };
    }

    /// Returns true if an overdue alert has presumably been delivered. Alertmanager retries a failed
    /// notification at each flush, so it would have failed again within a `deadline`.
    pub(in crate::confirm) fn is_repaired(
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
