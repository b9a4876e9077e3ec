//! Accounting for local delivery: each change of an alert is pending once per integration, until it
//! gets exactly one outcome.
//!
//! A *change* is an alert that starts to fire or resolves. Its outcome is, for example, delivered,
//! muted, or superseded by the next change. Metrics and debug builds use these counts to show that
//! no change is lost.

use crate::engine::routing::integration_set::IntegrationSet;
use crate::model::{Balance, ChangeOutcome};

/// Counts one change as pending for each of `integrations`.
pub(crate) fn record_pending(balance: &mut Balance, integrations: IntegrationSet) {
    balance.accepted += integrations.len();
    balance.pending += integrations.len();
}

/// Ends one alert's pending change with `outcome` for each of `integrations`.
pub(crate) fn record_outcome(
    balance: &mut Balance,
    outcome: ChangeOutcome,
    integrations: IntegrationSet,
) {
    record_outcomes(balance, outcome, integrations.len());
}

/// Ends `count` pending changes with `outcome`.
pub(super) fn record_outcomes(balance: &mut Balance, outcome: ChangeOutcome, count: u64) {
    debug_assert!(balance.pending >= count, "{count} changes end as {outcome:?}: {balance:?}");
    balance.pending = balance.pending.saturating_sub(count);
    if let Some(total) = balance.outcomes.get_mut(usize::from(outcome.index())) {
        *total += count;
    }
}
