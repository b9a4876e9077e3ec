//! Keeps a notification true while it waits for its turn or for a retry.

use std::collections::HashSet;

use super::context::FlushContext;
use super::escalation::has_withdrawn;
use super::fallback::has_nothing_to_send;
use crate::engine::dispatch::balance::record_outcome;
use crate::engine::dispatch::batch::{FlushAlert, FlushBatch};
use crate::engine::dispatch::flush::IntegrationRun;
use crate::engine::dispatch::receipts::Receipts;
use crate::engine::routing::integration_set::IntegrationSet;
use crate::model::{AlertId, ChangeOutcome, NotifiedBy, Suppression};

/// Returns true if the next flush must decide again, because a retry would be a duplicate or send
/// an older state after a newer one.
pub(super) fn is_outdated(
    run: &IntegrationRun,
    batch: &FlushBatch,
    context: &mut FlushContext<'_>,
) -> bool {
    is_overtaken(run, batch, context)
        || is_false_resolve(run, batch, context)
        || batch.unmuted().any(|alert| has_nothing_to_send(alert, context))
        || has_withdrawn(batch, context)
}

/// Returns true if a peer has notified the integration since the dedup stage ran, unless it left out
/// a page of this run and contradicts none of its alerts.
fn is_overtaken(run: &IntegrationRun, batch: &FlushBatch, context: &FlushContext<'_>) -> bool {
    let Some(receipts) = newer_receipts(run, context) else { return false };
    let resolved = receipts.resolved();
    let is_contradicted = |alert: &FlushAlert| match alert.firing_for.contains(run.bit) {
        true => resolved.contains(&alert.hash),
        false => receipts.lists(alert.hash) && fires_now(alert, context),
    };
    !context.scheduler.old_rules().allow_reviewing_requests()
        || batch.firing(run.bit).all(|alert| receipts.lists(alert.hash))
        || run.alerts(batch).any(is_contradicted)
}

fn newer_receipts(run: &IntegrationRun, context: &FlushContext<'_>) -> Option<Receipts> {
    let entry = context.nflog.get(&context.group.key, &run.integration)?;
    if entry.by != NotifiedBy::Peer || entry.timestamp <= run.logged_at {
        return None;
    }
    Some(run.receipts(context.group, context.nflog))
}

/// Returns true if the run would close an incident although one of its alerts fires again.
fn is_false_resolve(run: &IntegrationRun, batch: &FlushBatch, context: &FlushContext<'_>) -> bool {
    context.scheduler.old_rules().allow_reviewing_requests()
        && batch.firing(run.bit).next().is_none()
        && run.alerts(batch).any(|alert| fires_now(alert, context))
}

fn fires_now(alert: &FlushAlert, context: &FlushContext<'_>) -> bool {
    let member = context.group.member(alert.id);
    member.is_some_and(|member| !member.alert.is_resolved_at(context.now))
}

/// The hashes of the firing alerts whose page is sent even if they resolve first: those that an
/// integration still waits for, unless a peer has resolved them. Sorted.
pub(super) fn due_pages(
    runs: &[IntegrationRun],
    batch: &FlushBatch,
    context: &FlushContext<'_>,
) -> Vec<u64> {
    let mut pages = Vec::new();
    if !context.scheduler.old_rules().allow_reviewing_requests() {
        return pages;
    }
    for run in runs.iter().filter(|run| !run.is_done()) {
        let resolved = newer_receipts(run, context).map(|it| it.resolved()).unwrap_or_default();
        let due = run.due(batch, context).into_iter().map(|alert| alert.hash);
        pages.extend(due.filter(|hash| !resolved.contains(hash)));
    }
    pages.sort_unstable();
    pages
}

/// Leaves out the firing alerts that have been silenced or inhibited since the muting stages ran.
/// Returns false, and changes nothing, if the rest would read as a resolve or hold nothing new.
pub(super) fn leave_out_muted(
    run: &IntegrationRun,
    batch: &mut FlushBatch,
    context: &mut FlushContext<'_>,
) -> bool {
    if !context.scheduler.old_rules().allow_reviewing_requests() {
        return true;
    }

    let FlushContext { plan, inhibitor, silences, now, .. } = context;
    let mut scratch = Vec::new();
    let mut muted_by = |alert: &FlushAlert| {
        let labels = &alert.alert.labels;
        if inhibitor.muted_by(plan, labels, *now, &mut scratch).is_some() {
            Some(Suppression::Inhibition)
        } else if silences.mutes(alert.id, labels, *now) {
            Some(Suppression::Silence)
        } else {
            None
        }
    };
    let reasons: Vec<Option<Suppression>> = batch.firing(run.bit).map(&mut muted_by).collect();

    if reasons.iter().all(Option::is_some) {
        return reasons.is_empty();
    }
    if reasons.iter().any(Option::is_some) && run.alerts(batch).count() == reasons.len() {
        let rest = batch.firing(run.bit).zip(&reasons).filter(|(_, reason)| reason.is_none());
        let rest: HashSet<AlertId> = rest.map(|(alert, _)| alert.id).collect();
        let due = run.due(batch, context);
        if !due.is_empty() && !due.iter().any(|alert| rest.contains(&alert.id)) {
            return false;
        }
    }

    let alerts = batch.alerts.iter_mut();
    let firing = alerts.filter(|alert| alert.muted.is_none() && alert.firing_for.contains(run.bit));
    // A restored alert would leave its group if it fired for no integration.
    for (alert, reason) in firing.zip(reasons).filter(|(alert, _)| !alert.restored) {
        let Some(reason) = reason else { continue };
        let pending = alert.pending & IntegrationSet::single(run.bit);
        record_outcome(context.balance, ChangeOutcome::Suppressed(reason), pending);
        alert.pending -= pending;
        alert.firing_for.remove(run.bit);
    }
    true
}
