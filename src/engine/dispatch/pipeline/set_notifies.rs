//! Set-notifies stage: records a notification in the group, the notification log and the balance,
//! and gossips the log entry.
//!
//! This is what keeps the next flush, and every peer, from sending the notification again.
//!
//! A *run* is one flush's notification to one integration, with its retries. The *balance* counts
//! each alert's pending change until it has an outcome, such as delivered. In *shadow mode*, tocsin
//! records what it would have sent.

use std::sync::Arc;
use std::time::Duration;

use super::context::FlushContext;
use crate::engine::dispatch::balance::record_outcome;
use crate::engine::dispatch::batch::FlushBatch;
use crate::engine::dispatch::flush::{IntegrationRun, RunState};
use crate::engine::dispatch::last_notification::carried_over;
use crate::engine::dispatch::nflog::NotifiedAlerts;
use crate::engine::report::{PeerNotification, Report};
use crate::engine::routing::integration_set::IntegrationSet;
use crate::engine::routing::route::RouteOptions;
use crate::model::{ChangeOutcome, NotifiedBy, ReceiverData, Suppression};

/// Finishes a run that was delivered, or withheld in shadow mode (`NotifiedBy::Nobody`). The entry
/// lists resolved alerts even without `send_resolved`.
pub(super) fn set_notifies(
    run: &mut IntegrationRun,
    by: NotifiedBy,
    receiver_data: Option<Arc<ReceiverData>>,
    batch: &mut FlushBatch,
    context: &mut FlushContext<'_>,
) {
    let outcome = match by {
        NotifiedBy::Nobody => ChangeOutcome::Suppressed(Suppression::Shadow),
        _ => ChangeOutcome::Delivered,
    };
    finish_run(run, false, outcome, batch, context);
    let key = context.log_key(&run.integration);
    let (mut firing, resolved) = batch.hashes(run.bit);
    firing.extend(context.awaited(&run.integration, batch).into_iter().flat_map(carried_over));
    // Usually one list is empty, and the default needs no allocation.
    let [firing, resolved] =
        [firing, resolved].map(|all| if all.is_empty() { Arc::default() } else { all.into() });
    let notified = NotifiedAlerts { firing, resolved, receiver_data, by };
    let lifetime = entry_lifetime(&batch.options, context.plan.options().retention);
    let entry = context.nflog.log(key.clone(), notified, lifetime, context.now);
    context.outbox.gossip_entry(key, entry);
}

/// Extends the entry of a group that sends no repeats. It would otherwise expire while its alerts
/// fire, and they would be notified as new.
pub(super) fn renew_entry(
    run: &IntegrationRun,
    batch: &FlushBatch,
    context: &mut FlushContext<'_>,
) {
    let key = context.log_key(&run.integration);
    let lifetime = entry_lifetime(&batch.options, context.plan.options().retention);
    if let Some(entry) = context.nflog.renew(&key, lifetime, context.now) {
        context.outbox.gossip_entry(key, entry);
    }
}

/// How long the notification log keeps a route's entries.
pub(crate) fn entry_lifetime(options: &RouteOptions, retention: Duration) -> Duration {
    options.repeat_interval.saturating_mul(2).min(retention)
}

/// Marks the integration as up to date with the batch, and ends its pending changes. They get
/// `outcome` unless a more specific one applies.
pub(super) fn finish_run(
    run: &mut IntegrationRun,
    by_peer: bool,
    outcome: ChangeOutcome,
    batch: &mut FlushBatch,
    context: &mut FlushContext<'_>,
) {
    run.state = RunState::Done(true);
    context.touch(batch);
    let was_sent = matches!(
        outcome,
        ChangeOutcome::Delivered | ChangeOutcome::Suppressed(Suppression::Shadow)
    );
    if by_peer {
        report_peer(run, batch, context);
    }

    for alert in batch.alerts.iter_mut().filter(|alert| alert.muted.is_none()) {
        let is_firing = alert.firing_for.contains(run.bit);
        let is_resolved = alert.resolved_for.contains(run.bit);
        if let Some(member) = context.group.member_mut(alert.id) {
            member.record_told(run.bit, alert, was_sent);
        }

        let outcome = if is_resolved && !run.send_resolved {
            ChangeOutcome::Suppressed(Suppression::SendResolved)
        } else if by_peer {
            ChangeOutcome::Suppressed(Suppression::Peer)
        } else if !is_firing && alert.alert.updated_at < context.grace.started_at && !was_sent {
            // The alert ended while tocsin was down.
            ChangeOutcome::Unnoticed
        } else {
            outcome
        };

        let decided = alert.decidable() & IntegrationSet::single(run.bit);
        record_outcome(context.balance, outcome, decided);
        alert.pending -= decided;
    }
}

/// Reports the pending changes that a peer has already sent to the integration.
fn report_peer(run: &IntegrationRun, batch: &FlushBatch, context: &mut FlushContext<'_>) {
    let pending = run.alerts(batch).filter(|alert| alert.decidable().contains(run.bit));
    let alerts: Vec<_> = pending.map(|alert| Arc::clone(&alert.alert)).collect();
    if alerts.is_empty() {
        return;
    }
    let group = context.group.origin();
    let integration = run.integration.clone();
    let peer = context.nflog.get(&group.key, &integration).and_then(|entry| entry.peer.clone());
    let notification = PeerNotification { at: run.logged_at, peer, group, integration, alerts };
    context.outbox.reports.note(context.now, || Report::NotifiedByPeer(Box::new(notification)));
}
