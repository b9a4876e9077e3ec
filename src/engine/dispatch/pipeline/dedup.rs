//! Dedup stage: decides whether an integration must be notified, and changes nothing.
//!
//! As in Alertmanager, it is notified of new firing alerts, of resolves, and after
//! `repeat_interval`. Alertmanager finds those in its notification log. tocsin asks [`Receipts`],
//! which also knows of requests without a response and of alerts that have fired again.
//!
//! An alert is *restored* if it was read from disk at startup, and has not been pushed since. An
//! alert is *quiet* if it causes no repeats, for example because it is acknowledged.
//!
//! An alert is `Due` if the integration lacks its state, and `InDoubt` if the log cannot be trusted
//! for it, as after a request without a response.

use super::context::FlushContext;
use crate::engine::dispatch::batch::FlushBatch;
use crate::engine::dispatch::flush::IntegrationRun;
use crate::engine::dispatch::receipts::Standing::{Due, InDoubt};
use crate::engine::dispatch::receipts::{Comparison, Receipts};
use crate::model::{NotificationReason, Timestamp};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DedupResult {
    Notify(NotificationReason),
    UpToDate,
    /// A peer sends the group's final resolve.
    LeftToPeer,
    /// The group would resolve, but alerts that the integration knows as firing are still to come.
    Incomplete,
}

pub(super) fn dedup(
    run: &IntegrationRun,
    receipts: &Receipts,
    batch: &FlushBatch,
    context: &FlushContext<'_>,
) -> DedupResult {
    let found = receipts.compare(batch, context);
    if found.firing.is_none() && found.resolved.is_none() {
        // All alerts are restored and unknown to the integration. That resolves nothing.
        return DedupResult::UpToDate;
    }
    if receipts.is_left_to_peer(context.group) {
        return DedupResult::LeftToPeer;
    }
    let is_incomplete =
        found.firing.is_none() && !context.awaited(&run.integration, batch).is_empty();
    #[cfg(test)]
    let is_incomplete = is_incomplete && !context.firings.plays_alertmanager;
    if is_incomplete {
        return DedupResult::Incomplete;
    }
    let is_repeat_due =
        receipts.entry().is_some_and(|entry| is_repeat_due(entry.timestamp, run, batch, context));
    match needs_update(found, run.send_resolved, is_repeat_due) {
        NotificationReason::None => DedupResult::UpToDate,
        reason => DedupResult::Notify(reason),
    }
}

/// The most important reason to notify. The first five are Alertmanager's.
fn needs_update(found: Comparison, send_resolved: bool, is_repeat_due: bool) -> NotificationReason {
    let resolved = if send_resolved { found.resolved } else { None };
    match (found.is_open, found.firing, resolved) {
        (false, Some(_), _) => NotificationReason::FirstNotification,
        // Also without `send_resolved`, so that the log entry is cleared.
        (true, None, _) => NotificationReason::AllAlertsResolved,
        (_, Some(Due), _) => NotificationReason::NewAlertsAdded,
        (_, _, Some(Due)) => NotificationReason::SomeAlertsResolved,
        _ if is_repeat_due => NotificationReason::RepeatIntervalElapsed,
        (_, Some(InDoubt), _) => NotificationReason::NewAlertsAdded,
        (_, Some(_), Some(InDoubt)) => NotificationReason::SomeAlertsResolved,
        (_, None, Some(InDoubt)) => NotificationReason::AllAlertsResolved,
        _ => NotificationReason::None,
    }
}

/// Returns true if `repeat_interval` has elapsed since the last notification, or a backup's page
/// from an outage is due for its one repeat. Restored alerts and quiet ones cause neither.
fn is_repeat_due(
    logged_at: Timestamp,
    run: &IntegrationRun,
    batch: &FlushBatch,
    context: &FlushContext<'_>,
) -> bool {
    let pushed = || batch.firing(run.bit).filter(|alert| !alert.restored);
    if logged_at < batch.at - batch.options.repeat_interval {
        return pushed().next().is_some() && !context.are_all_quiet(run.bit, batch);
    }
    let Some(needs) = context.needs else { return false };
    pushed().any(|alert| {
        let due = needs.reminder_at(alert.id, batch.options.group_interval);
        due.is_some_and(|due| logged_at < due && due <= batch.at) && !context.is_quiet(alert.id)
    })
}
