//! What the counters alone show about one firing at one integration.
//!
//! They cannot confirm it, because a success may be another group's, and so may a failure. But
//! Alertmanager repeats a failed notification at every flush. So two failures, a flush apart, make
//! it overdue from its normal deadline, and otherwise it has *no failure seen*.
//!
//! Records and snapshots store these types, so they are part of the journal format.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::health::IntegrationHealth;
use crate::model::Timestamp;

/// What the series has had while the alert was waiting.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::engine) struct CountedResults {
    pub(in crate::engine) has_success: bool,
    pub(in crate::engine) failures: Failures,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::engine) enum Failures {
    #[default]
    None,
    /// The read of this time showed the first.
    One(Timestamp),
    Repeated,
    /// The alert's first notification is so long ago that no failure can concern it.
    Settled,
}

impl CountedResults {
    /// Counts from the last read before the alert began `waiting_since`.
    pub(in crate::engine) fn update(
        &mut self,
        health: &IntegrationHealth,
        waiting_since: Timestamp,
        flush_interval: Duration,
    ) {
        self.has_success |= health.succeeded_at > waiting_since;
        // The first failure may have been read late.
        let min_gap = flush_interval / 4 * 3;
        self.failures = match self.failures {
            Failures::None if health.failed_at > waiting_since => Failures::One(health.failed_at),
            Failures::One(first) if health.failed_at >= first + min_gap => Failures::Repeated,
            unchanged => unchanged,
        };
    }

    pub(in crate::engine) fn is_settled(self) -> bool {
        self.failures == Failures::Settled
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
