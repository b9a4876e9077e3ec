//! Runs the dedup stage for one integration, and acts on its decision. `dedup` only decides.
//!
//! A *run* is one flush's notification to one integration, with its retries. If the integration
//! already knows all that the flush has, because this instance or a peer has told it, the run ends
//! here without a request.

use super::context::FlushContext;
use super::decisions::report_pending;
use super::dedup::{DedupResult, dedup};
use super::escalation::hide_unescalated;
use super::set_notifies::{finish_run, renew_entry};
use crate::engine::decision::DecisionReason;
use crate::engine::dispatch::batch::FlushBatch;
use crate::engine::dispatch::flush::{IntegrationRun, RunState};
use crate::engine::dispatch::orphans::keep_unlogged_resolves;
use crate::engine::dispatch::receipts::Receipts;
use crate::model::{ChangeOutcome, NotificationReason, Suppression};

/// Sets `run.reason`, and finishes the run if there is no reason to notify.
pub(super) fn deduplicate_run(
    run: &mut IntegrationRun,
    batch: &mut FlushBatch,
    context: &mut FlushContext<'_>,
) {
    // A stage after the wait or a reload has dropped every alert. That resolves nothing.
    if !batch.has_unmuted() {
        run.state = RunState::Done(true);
        return;
    }

    let entry = context.nflog.query(&context.group.key, &run.integration);
    run.logged_at = entry.as_ref().map(|entry| entry.timestamp).unwrap_or_default();
    let receipts = Receipts::new(run.bit, run.send_resolved, entry);
    receipts.classify_restored(batch, context);
    hide_unescalated(run.bit, batch, context);
    receipts.record_proven(batch, context);

    run.reason = NotificationReason::None;
    match dedup(run, &receipts, batch, context) {
        DedupResult::Notify(reason) => {
            run.receiver_data = match reason {
                NotificationReason::FirstNotification => None,
                _ => receipts.entry().and_then(|entry| entry.receiver_data.clone()),
            };
            run.reason = reason;
        }
        DedupResult::UpToDate => skip(run, &receipts, batch, context),
        DedupResult::LeftToPeer => {
            keep_unlogged_resolves(run.bit, batch, receipts.entry());
            skip(run, &receipts, batch, context);
        }
        DedupResult::Incomplete => {
            // The resolves stay pending, and their alerts stay in the group.
            context.group.mark_logged(context.nflog);
            run.state = RunState::Done(true);
        }
    }
}

/// Finishes a run without a request.
fn skip(
    run: &mut IntegrationRun,
    receipts: &Receipts,
    batch: &mut FlushBatch,
    context: &mut FlushContext<'_>,
) {
    if !receipts.is_by_peer() {
        report_pending(run, DecisionReason::AlreadyNotified, batch, context);
    }
    let nothing_new = ChangeOutcome::Suppressed(Suppression::NothingNew);
    finish_run(run, receipts.is_by_peer(), nothing_new, batch, context);
    let soon = context.now + batch.options.group_interval * 2;
    if receipts.entry().is_some_and(|entry| entry.expires_at <= soon)
        && context.are_all_quiet(run.bit, batch)
    {
        renew_entry(run, batch, context);
    }
}
