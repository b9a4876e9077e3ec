//! Tracks whether an integration is failing, for `tocsin check` and the web UI.
//!
//! An integration is *failing* from a failed request until its next success. Real notifications may
//! be weeks apart. So the periodic tests of `receiver_tests` count too, the last result outlasts a
//! restart, and a failure expires once nothing is retried.

use std::time::Duration;

use super::{FailureStreak, LastFailure};
use crate::engine::engine::Engine;
use crate::model::{DeliveryOutcome, IntegrationId, Timestamp};

/// How long an integration stays failing once nothing is pending for it.
const FAILURE_RETENTION: Duration = Duration::from_hours(1);

/// No decision depends on whether an integration is failing, so the journal records none of this.
impl Engine {
    /// Records the result of a receiver test. It does not count as a notification.
    pub fn count_test(
        &mut self,
        now: Timestamp,
        integration: IntegrationId,
        outcome: &DeliveryOutcome,
        is_resolve: bool,
    ) {
        let counts = self.delivery.counts.integrations.entry(integration).or_default();
        counts.add_result(LastFailure::of(outcome, is_resolve, now), now);
        if let Some(streak) = &mut counts.failure_streak {
            streak.has_failed_test = true;
        }
    }

    /// Merges an integration's last success and its failures from before a restart.
    pub fn restore_results(
        &mut self,
        integration: IntegrationId,
        succeeded_at: Option<Timestamp>,
        streak: Option<FailureStreak>,
    ) {
        let counts = self.delivery.counts.integrations.entry(integration).or_default();
        let succeeded_at = counts.succeeded_at.max(succeeded_at);
        let mut streaks = streak.into_iter().chain(counts.failure_streak.take());
        counts.failure_streak = streaks.find(|streak| Some(streak.failed_at) >= succeeded_at);
        counts.succeeded_at = succeeded_at;
        counts.last_failure.take_if(|failure| Some(failure.at) < succeeded_at);
    }

    /// Restores an integration's last failure from before a restart, unless a later result is known.
    pub fn restore_failure(&mut self, integration: IntegrationId, failure: LastFailure) {
        let counts = self.delivery.counts.integrations.entry(integration).or_default();
        let failed_at = counts.last_failure.as_ref().map(|known| known.at);
        if Some(failure.at) >= counts.succeeded_at.max(failed_at) {
            counts.last_failure = Some(failure);
        } else if let Some(later) = &mut counts.last_failure
            && Some(failure.at) >= counts.succeeded_at
        {
            later.only_resolves &= failure.only_resolves;
        }
    }

    /// Ends the failures of integrations for which nothing has been pending for an hour, because no
    /// success may come for weeks. A failed test stays while its receiver `is_tested`. Call this
    /// periodically.
    pub fn expire_failures(&mut self, now: Timestamp, is_tested: impl Fn(&str) -> bool) {
        let integrations = &mut self.delivery.counts.integrations;
        if integrations.values().all(|counts| counts.failure_streak.is_none()) {
            return;
        }
        for group in self.delivery.dispatcher.groups().filter(|group| !group.failing.is_empty()) {
            for (bit, (id, _)) in (0..).zip(&group.receiver.integrations) {
                let streak =
                    integrations.get_mut(id).and_then(|counts| counts.failure_streak.as_mut());
                // A group retries at each flush. One that has skipped a flush is muted.
                if let Some(streak) = streak
                    && group.failing.contains(bit)
                    && now.since(streak.failed_at) <= group.options.group_interval
                {
                    streak.pending_at = now;
                }
            }
        }
        for (id, counts) in integrations {
            counts.failure_streak.take_if(|streak| {
                now.since(streak.failed_at.max(streak.pending_at)) >= FAILURE_RETENTION
                    && !(streak.has_failed_test && is_tested(&id.receiver))
            });
        }
    }
}
