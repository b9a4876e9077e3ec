//! Reports why a flush holds an alert back, and why it sends one that is not new.
//!
//! A page can be late because it waited for the cluster, for a peer or for its turn. Afterwards,
//! the times alone do not show which. So the flush reports the reason as it decides, and `tocsin
//! explain` need not guess.
//!
//! A *run* is one flush's notification to one integration, and `bit` is that integration's index in
//! its receiver. Its *receipts* say what the integration has already been sent.

use super::context::FlushContext;
use crate::engine::decision::{DecisionReason, FiringDecision};
use crate::engine::dispatch::batch::{FlushAlert, FlushBatch};
use crate::engine::dispatch::firing::GroupFiring;
use crate::engine::dispatch::flush::{Flush, IntegrationRun, Phase, RunState};
use crate::engine::dispatch::member::GroupMember;
use crate::engine::dispatch::receipts::Receipts;
use crate::engine::routing::integration_set::IntegrationSet;
use crate::model::NotificationReason;

/// Reports the due pages of a flush that cannot go on at once.
pub(super) fn report_held(flush: &Flush, context: &mut FlushContext<'_>) {
    if !context.outbox.reports.is_enabled() {
        return;
    }
    let (reason, until) = match flush.phase {
        Phase::Settling => (DecisionReason::Settling, None),
        Phase::Waiting(until) => (DecisionReason::Peers, Some(until)),
        _ => {
            for run in flush.runs.iter().filter(|run| matches!(run.state, RunState::Queued(_))) {
                report_pending(run, DecisionReason::SendQueue, &flush.batch, context);
            }
            return;
        }
    };
    for alert in flush.batch.unmuted().filter(|alert| !alert.resolved) {
        let all = context.group.receiver.all();
        let is_notified =
            context.group.member(alert.id).is_some_and(|member| member.has_paged(all));
        if !alert.pending.is_empty() && !is_notified && !context.is_left_to_alertmanager(alert.id) {
            let decision = context.group.decision(context.now, &alert.alert, reason, until);
            context.outbox.reports.decide(context.now, decision);
        }
    }
}

/// Reports `reason` for each alert that has started firing since the integration last got it.
pub(super) fn report_pending(
    run: &IntegrationRun,
    reason: DecisionReason,
    batch: &FlushBatch,
    context: &mut FlushContext<'_>,
) {
    for alert in batch.firing(run.bit).filter(|alert| alert.pending.contains(run.bit)) {
        let decision = context.group.decision(context.now, &alert.alert, reason, None);
        let decision = FiringDecision { integration: Some(run.bit), ..decision };
        context.outbox.reports.decide(context.now, decision);
    }
}

/// Reports why each alert is sent, where the notification's own reason does not show that, as after
/// an acknowledgement has ended.
pub(super) fn report_sent(
    run: &IntegrationRun,
    batch: &FlushBatch,
    context: &mut FlushContext<'_>,
) {
    if !context.outbox.reports.is_enabled() {
        return;
    }
    let receipts = run.receipts(context.group, context.nflog);
    for alert in batch.firing(run.bit) {
        let Some(reason) = special_reason(alert, run, &receipts, batch, context) else { continue };
        let decision = context.group.decision(batch.at, &alert.alert, reason, None);
        let decision = FiringDecision { integration: Some(run.bit), ..decision };
        context.outbox.reports.decide(context.now, decision);
    }
}

fn special_reason(
    alert: &FlushAlert,
    run: &IntegrationRun,
    receipts: &Receipts,
    batch: &FlushBatch,
    context: &FlushContext<'_>,
) -> Option<DecisionReason> {
    let member = context.group.member(alert.id)?;
    if member.in_doubt().contains(run.bit) {
        Some(DecisionReason::Unconfirmed)
    } else if !member.has_paged(IntegrationSet::single(run.bit)) {
        let was_acknowledged = has_lost_acknowledgement(member, run.bit, context);
        let is_forced = context.needs.is_some_and(|needs| needs.forced_until.is_some());
        let forced = is_forced.then_some(DecisionReason::FallbackOn);
        was_acknowledged.then_some(DecisionReason::AcknowledgementEnded).or(forced)
    } else if run.reason == NotificationReason::RepeatIntervalElapsed {
        let is_early = run.logged_at >= batch.at - batch.options.repeat_interval;
        is_early.then_some(DecisionReason::Reminder)
    } else if run.logged_at.is_zero() {
        Some(DecisionReason::LogExpired)
    } else if !receipts.lists(alert.hash) {
        Some(DecisionReason::Unmuted)
    } else {
        None
    }
}

/// Returns true if pages are due, and each only because its acknowledgement has ended.
pub(super) fn is_after_acknowledgement(
    bit: u8,
    batch: &FlushBatch,
    context: &FlushContext<'_>,
) -> bool {
    let members = batch.firing(bit).filter_map(|alert| context.group.member(alert.id));
    let mut due =
        members.filter(|member| !member.has_paged(IntegrationSet::single(bit))).peekable();
    due.peek().is_some() && due.all(|member| has_lost_acknowledgement(member, bit, context))
}

fn has_lost_acknowledgement(member: &GroupMember, bit: u8, context: &FlushContext<'_>) -> bool {
    let GroupFiring { began_at, due_since, .. } = member.firing;
    let mut acknowledgements = context.silences.acknowledgements(member.id, context.now);
    member.told().contains(bit)
        && due_since > began_at
        && acknowledgements.any(|silence| silence.ends_at == due_since)
}
