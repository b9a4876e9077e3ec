//! Wait stage: gives the peers with a lower position time to notify and to gossip their log
//! entries.
//!
//! As in Alertmanager, peers with overlapping downtime do not know what the others notified. A
//! notification can then be repeated, or an alert can leave a group's messages without a resolve.
//!
//! While a flush waits, its copy of the alerts, the *batch*, can become outdated. An alert may
//! resolve during the 15s that the second peer waits, and the first peer may send that resolve. So
//! the batch is refreshed afterwards.
//!
//! An alert is *restored* if it was read from disk at startup, and has not been pushed since.

use std::ops::ControlFlow;
use std::time::Duration;

use super::context::FlushContext;
use crate::engine::cluster::Cluster;
use crate::engine::dispatch::batch::{FlushAlert, FlushBatch};
use crate::engine::dispatch::flush::{Flush, Phase, flush_timeout};
use crate::model::Timestamp;

pub(super) fn wait(flush: &mut Flush, context: &mut FlushContext<'_>) -> ControlFlow<()> {
    let duration = peer_wait(context.cluster, context.plan.options().peer_timeout);
    flush.phase = Phase::Waiting(context.now + duration);
    if duration.is_zero() || flush.runs.is_empty() {
        ControlFlow::Continue(())
    } else {
        await_pages(flush, context);
        ControlFlow::Break(())
    }
}

/// Keeps this peer's backlog from using up a rate limit while an earlier peer sends a new page.
fn await_pages(flush: &Flush, context: &mut FlushContext<'_>) {
    if !context.scheduler.is_limited() {
        return;
    }
    for run in &flush.runs {
        let receipts = run.receipts(context.group, context.nflog);
        let mut firing = flush.batch.firing(run.bit);
        if firing.any(|alert| run.ticket.lacks(alert.hash) && !receipts.lists(alert.hash)) {
            context.scheduler.await_peer(run, &context.group.key, context.now);
        }
    }
}

/// How long this peer waits before it reads the notification log.
pub(crate) fn peer_wait(cluster: Cluster, peer_timeout: Duration) -> Duration {
    peer_timeout.saturating_mul(cluster.position)
}

/// Moves the end of a running wait to `until`.
pub(crate) fn reschedule_wait(flush: &mut Flush, until: Timestamp) {
    if let Phase::Waiting(end) = &mut flush.phase {
        *end = until;
        let batch = &mut flush.batch;
        batch.deadline = batch.deadline.max(until + flush_timeout(&batch.options));
    }
}

/// Updates the alerts that have fired, resolved or stopped being restored since the tick, and sets
/// `batch.at` to now if there are any. A peer may already have sent the new state, and an older
/// state must not follow it. The alerts with the sorted hashes `still_due` stay as they are.
pub(super) fn refresh_batch(
    batch: &mut FlushBatch,
    still_due: &[u64],
    context: &mut FlushContext<'_>,
) {
    let FlushContext { now, grace, .. } = *context;
    let all = context.group.receiver.all();
    let failing = context.group.failing;
    for alert in batch.alerts.iter_mut().filter(|alert| alert.muted.is_none()) {
        let Some(member) = context.group.member(alert.id) else { continue };
        let resolved = !grace.is_firing(member, now);
        let is_confirmed = alert.restored && !grace.is_restored(&member.alert, now);
        let is_still_due =
            resolved && !alert.restored && still_due.binary_search(&alert.hash).is_ok();
        if is_still_due || (resolved == alert.resolved && !is_confirmed) {
            continue;
        }

        if resolved && context.is_held(alert.id) {
            continue;
        }

        let Some(member) = context.group.member_mut(alert.id) else { continue };
        let pending = alert.pending;
        member.supersede(pending & member.pending, !alert.resolved, failing, context.balance);
        *alert = FlushAlert {
            unmutable: alert.unmutable,
            ..FlushAlert::take_from(member, all, grace, now)
        };
        alert.pending |= pending;
        batch.at = now;
    }
}
