//! Escalation stage: keeps an alert from escalating if it has stopped being due. Alertmanager has
//! no such stage.
//!
//! An escalation rule copies the alerts that are due from their own group, the *source group*, to a
//! *derived group*, which notifies the rule's receiver. Suppose that an alert is copied at 03:15,
//! and is acknowledged while that notification waits for a retry. It must then not wake the second
//! receiver. One that the receiver already has stays, so that its resolve follows.
//!
//! In the source group, this module also starts and clears the *clocks*, which measure how long
//! each alert has gone unanswered.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::context::FlushContext;
use crate::engine::dispatch::balance::record_outcome;
use crate::engine::dispatch::batch::{FlushAlert, FlushBatch};
use crate::engine::dispatch::escalation::acknowledged::describe;
use crate::engine::dispatch::member::GroupMember;
use crate::model::{ChangeOutcome, Suppression};

/// Keeps the due alerts, and those that tocsin or a peer has escalated.
pub(super) fn escalation(batch: &mut FlushBatch, context: &mut FlushContext<'_>) {
    if context.due.is_none() {
        return;
    }
    context.group.mark_logged(context.nflog);
    for alert in batch.alerts.iter_mut().filter(|alert| alert.muted.is_none()) {
        if is_withdrawn(alert, context) {
            alert.muted = Some(Suppression::NothingNew);
            record_outcome(
                context.balance,
                ChangeOutcome::Superseded,
                std::mem::take(&mut alert.pending),
            );
        }
    }
    add_route_labels(batch, context);
}

/// Tells the templates why the firing alerts are listed.
fn add_route_labels(batch: &mut FlushBatch, context: &FlushContext<'_>) {
    let firing = || batch.unmuted().filter(|alert| !alert.resolved).map(|alert| alert.id);
    let due = || firing().filter(|id| !context.is_not_due(*id));
    let mut labels = BTreeMap::clone(&context.group.options.labels);
    if firing().next().is_some() && due().next().is_none() {
        // They only accompany another alert's resolve, which must not wake anyone.
        labels.insert("escalation_ended".into(), "true".to_owned());
    } else if context.group.announces_acknowledgements() {
        describe(&mut labels, due(), context.silences, context.now);
    }
    Arc::make_mut(&mut batch.options).labels = Arc::new(labels);
}

/// Keeps an alert that is not due from an integration that has not been sent it, although another has.
pub(super) fn hide_unescalated(bit: u8, batch: &mut FlushBatch, context: &FlushContext<'_>) {
    for alert in batch.alerts.iter_mut().filter(|alert| context.is_not_due(alert.id)) {
        if context.group.member(alert.id).is_none_or(|member| !member.known_to().contains(bit)) {
            alert.firing_for.remove(bit);
        }
    }
}

/// Notes that a source group's alerts are being sent, so that they may escalate.
pub(super) fn mark_attempted(bit: u8, batch: &FlushBatch, context: &mut FlushContext<'_>) {
    if context.group.clocks.is_none() {
        return;
    }
    for alert in batch.firing(bit) {
        let member = context.group.member_mut(alert.id);
        member.into_iter().for_each(|member| member.firing.was_attempted = true);
    }
}

/// Returns true if a retry would escalate an alert that has stopped being due.
pub(super) fn has_withdrawn(batch: &FlushBatch, context: &mut FlushContext<'_>) -> bool {
    context.due.is_some() && batch.unmuted().any(|alert| is_withdrawn(alert, context))
}

/// Mutes are looked up again, because they may have begun since the muting stages ran.
fn is_withdrawn(alert: &FlushAlert, context: &mut FlushContext<'_>) -> bool {
    if context.group.member(alert.id).is_some_and(GroupMember::is_known) {
        return false;
    }
    let (labels, now) = (&alert.alert.labels, context.now);
    context.is_not_due(alert.id)
        || context
            .inhibitor
            .muted_in(context.plan, context.root(), labels, now, &mut Vec::new())
            .is_some()
        || context.silences.muted_by(context.root(), alert.id, labels, now).is_some()
}

/// Runs a clock for each alert that the muting stages found firing, unmuted and unacknowledged.
pub(super) fn update_clocks(batch: &FlushBatch, context: &mut FlushContext<'_>) {
    let route = context.group.route.and_then(|index| context.plan.routes.get(index));
    let has_rules = route.is_some_and(|route| !route.derived.is_empty());
    if !has_rules && context.group.clocks.is_none() {
        return;
    }
    let is_running = |alert: &&FlushAlert| {
        has_rules
            && !alert.resolved
            && !context.is_left_to_alertmanager(alert.id)
            && !context.is_acknowledged(alert.id)
    };
    let was_attempted =
        |id| context.group.member(id).is_some_and(|member| context.group.was_attempted(member));
    let running = batch
        .unmuted()
        .filter(is_running)
        .map(|alert| (alert.id, was_attempted(alert.id)))
        .collect();
    let changed = context.group.clocks.get_or_insert_default().keep_running(running, context.now);
    context.outbox.flush_effects += u64::from(changed);
}

/// Counts the alerts that a delivered notification has escalated. Call it before they are marked
/// as notified.
pub(super) fn count_escalated(bit: u8, batch: &FlushBatch, context: &mut FlushContext<'_>) {
    let Some(rule) = &batch.options.escalation else { return };
    let is_first = |alert: &&FlushAlert| {
        context.group.member(alert.id).is_some_and(|member| !member.has_paged_any())
    };
    let count = batch.firing(bit).filter(is_first).count() as u64;
    let key = (Arc::clone(&rule.from), Arc::clone(&rule.to), rule.when);
    *context.counts.escalations.entry(key).or_default() += count;
}
