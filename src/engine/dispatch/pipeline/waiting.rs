//! Keeps a notification true while it waits for its turn or for a retry.
//!
//! A flush copies its alerts at the tick, but a request can start minutes later. Suppose that the
//! resolve from 03:00 waits behind a rate limit, and the alert fires again at 03:01. Sent at 03:02,
//! the resolve would close an incident whose problem is back. Likewise, a peer may have notified
//! meanwhile, or a user may have silenced an alert.
//!
//! So before each request, `driver` asks here what is still to be sent. A *run* is the flush's
//! notification to one integration.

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

/// Returns true if a peer has notified the integration since the dedup stage ran. The run still goes
/// ahead if the peer has left out one of its firing alerts, and contradicts none of its alerts.
fn is_overtaken(run: &IntegrationRun, batch: &FlushBatch, context: &FlushContext<'_>) -> bool {
    let Some(by_peer) = newer_receipts(run, context) else { return false };

    let resolved_by_peer = by_peer.resolved();
    let is_contradicted = |alert: &FlushAlert| {
        if alert.firing_for.contains(run.bit) {
            resolved_by_peer.contains(&alert.hash)
        } else {
            by_peer.lists(alert.hash) && fires_now(alert, context)
        }
    };
    let has_sent_all = batch.firing(run.bit).all(|alert| by_peer.lists(alert.hash));
    has_sent_all || run.alerts(batch).any(is_contradicted)
}

/// What a peer has sent to the integration since the dedup stage ran, if anything.
fn newer_receipts(run: &IntegrationRun, context: &FlushContext<'_>) -> Option<Receipts> {
    let entry = context.nflog.get(&context.group.key, &run.integration)?;
    if entry.by != NotifiedBy::Peer || entry.timestamp <= run.logged_at {
        return None;
    }
    Some(run.receipts(context.group, context.nflog))
}

/// Returns true if the run would close an incident although one of its alerts fires again.
fn is_false_resolve(run: &IntegrationRun, batch: &FlushBatch, context: &FlushContext<'_>) -> bool {
    batch.firing(run.bit).next().is_none()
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
    for run in runs.iter().filter(|run| !run.is_done()) {
        let resolved = newer_receipts(run, context).map(|it| it.resolved()).unwrap_or_default();
        let due = run.due(batch, context).into_iter().map(|alert| alert.hash);
        pages.extend(due.filter(|hash| !resolved.contains(hash)));
    }
    pages.sort_unstable();
    pages
}

/// Leaves out the firing alerts that have been silenced or inhibited since the muting stages ran.
/// Returns false, and changes nothing, if the rest is not worth a request.
pub(super) fn leave_out_muted(
    run: &IntegrationRun,
    batch: &mut FlushBatch,
    context: &mut FlushContext<'_>,
) -> bool {
    let mutes = present_mutes(run, batch, context);
    if mutes.iter().all(Option::is_none) {
        return true;
    }
    if !is_rest_worth_sending(run, batch, &mutes, context) {
        return false;
    }

    let alerts = batch.alerts.iter_mut();
    let firing = alerts.filter(|alert| alert.muted.is_none() && alert.firing_for.contains(run.bit));
    // An alert that has not been pushed since startup would leave its group if it fired for no
    // integration.
    for (alert, mute) in firing.zip(mutes).filter(|(alert, _)| !alert.restored) {
        let Some(mute) = mute else { continue };
        let pending = alert.pending & IntegrationSet::single(run.bit);
        record_outcome(context.balance, ChangeOutcome::Suppressed(mute), pending);
        alert.pending -= pending;
        alert.firing_for.remove(run.bit);
    }
    true
}

/// What mutes each of the run's firing alerts at present.
fn present_mutes(
    run: &IntegrationRun,
    batch: &FlushBatch,
    context: &mut FlushContext<'_>,
) -> Vec<Option<Suppression>> {
    let root = context.root();
    let FlushContext { plan, inhibitor, silences, now, .. } = context;
    let mut scratch = Vec::new();
    let mute_of = |alert: &FlushAlert| {
        let labels = &alert.alert.labels;
        if inhibitor.muted_in(plan, root, labels, *now, &mut scratch).is_some() {
            Some(Suppression::Inhibition)
        } else if silences.mutes(root, alert.id, labels, *now) {
            Some(Suppression::Silence)
        } else {
            None
        }
    };
    batch.firing(run.bit).map(mute_of).collect()
}

/// Returns true if the run is worth a request without its muted alerts. `mutes` has an item for
/// each firing alert.
fn is_rest_worth_sending(
    run: &IntegrationRun,
    batch: &FlushBatch,
    mutes: &[Option<Suppression>],
    context: &FlushContext<'_>,
) -> bool {
    // Without a firing alert, the notification would read as the group's resolve.
    if mutes.iter().all(Option::is_some) {
        return false;
    }
    let has_resolves = run.alerts(batch).count() > mutes.len();
    if has_resolves {
        return true;
    }

    // A notification that was due for new alerts needs one of them. A repeat has none anyway.
    let unmuted = batch.firing(run.bit).zip(mutes).filter(|(_, mute)| mute.is_none());
    let unmuted: HashSet<AlertId> = unmuted.map(|(alert, _)| alert.id).collect();
    let new = run.due(batch, context);
    new.is_empty() || new.iter().any(|alert| unmuted.contains(&alert.id))
}
