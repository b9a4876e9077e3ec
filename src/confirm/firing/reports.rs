//! The states that the history and the API show for a firing at each integration. None of this
//! decides a page.
//!
//! Every round computes every state again. Only real changes are reported, or the history would get
//! a row for each alert and round.

use std::sync::Arc;

use super::{ForwardedFiring, RoundPass};
use crate::confirm::decision::Decision;
use crate::confirm::delivery::ExpectedDelivery;
use crate::engine::Report;
use crate::engine::backup::acceptances::Acceptance;
use crate::model::Confirmation;
use crate::model::ConfirmationState::{Confirmed, Muted, NoFailureSeen, Waiting};

impl ForwardedFiring {
    /// Adds whether requests have failed, and whether the state rests on the counters instead of
    /// the log. Failed requests stay noted for as long as the deadline is missed.
    pub(super) fn with_failures(
        &self,
        mut new: Confirmation,
        delivery: &ExpectedDelivery,
        pass: &RoundPass<'_>,
    ) -> Confirmation {
        let Some(health) = pass.health_of(delivery) else { return new };
        let old = self.states.iter().find(|old| old.subject == new.subject);
        let by_counters = !pass.round.basis.names_alerts();

        match new.state {
            Waiting { .. } => {
                new.requests_failed =
                    delivery.has_failing_pager() && delivery.has_seen_failure(health);
                new.by_counters = by_counters;
            }
            Muted(_) => {
                // Here `by_counters` means that a success was counted since the alert was due, so
                // that it may have been sent before its mute began.
                let arrived_at = self.forwarded.alert.starts_at.max(self.accepted_at());
                let due_at = arrived_at + delivery.expected.group_wait;
                new.by_counters = match old.filter(|old| matches!(old.state, Muted(_))) {
                    Some(old) => old.by_counters,
                    None => by_counters && health.delivered_at >= due_at,
                };
            }
            _ if new.state.missed_deadline().is_some() => {
                let old = old.filter(|old| old.state.missed_deadline().is_some());
                new.requests_failed =
                    delivery.has_seen_failure(health) || old.is_some_and(|old| old.requests_failed);

                // A round that could not read the logs does not change what the state rests on.
                new.by_counters = by_counters
                    || (!pass.round.has_logs() && old.is_some_and(|old| old.by_counters));
            }
            _ => {}
        }
        new
    }

    /// Adds the `states` that differ from those of the last round to `decision`, with the latency
    /// of each new confirmation.
    pub(in crate::confirm) fn report_changes(
        &self,
        states: &[Confirmation],
        decision: &mut Decision,
    ) {
        let mut changed = Vec::new();
        for new in states {
            let old = self.states.iter().find(|old| old.subject == new.subject);
            if old.is_some_and(|old| is_same(old, new)) {
                continue;
            }

            if let Confirmed { at } = new.state
                && let Acceptance::At(accepted_at) = self.forwarded.acceptance
                && at >= accepted_at
            {
                decision.latencies.push(at.since(accepted_at));
            }
            changed.push(new.clone());
        }
        if changed.is_empty() {
            return;
        }

        changed.shrink_to_fit();
        let alert = Arc::clone(&self.forwarded.alert);
        decision.reports.push(Report::Confirmations { alert, changed });
    }
}

/// A repeated notification, a later deadline, and the same state from another replica are not
/// changes.
fn is_same(old: &Confirmation, new: &Confirmation) -> bool {
    let is_same_state = match (&old.state, &new.state) {
        (Confirmed { .. }, Confirmed { .. })
        | (NoFailureSeen { .. }, NoFailureSeen { .. })
        | (Waiting { .. }, Waiting { .. }) => true,
        _ => old.state == new.state,
    };
    is_same_state
        && (old.requests_failed, old.by_counters) == (new.requests_failed, new.by_counters)
}
