//! Backup stage: drops the alerts that are left to the Alertmanagers. Alertmanager has no such
//! stage.
//!
//! The *backup* is the receiver that tocsin pages when Alertmanager does not. Every alert is in
//! tocsin's groups all the time, so that this page can go out at once. Without this stage, every
//! alert would page twice. An alert that the backup was paged for passes even after Alertmanager
//! has recovered, because only tocsin can resolve that incident.

use super::context::FlushContext;
use crate::engine::backup::need::withheld::Withheld;
use crate::engine::decision::DecisionReason;
use crate::engine::dispatch::balance::record_outcome;
use crate::engine::dispatch::batch::{FlushAlert, FlushBatch};
use crate::model::{ChangeOutcome, Suppression};

/// Keeps the unacknowledged alerts that need the backup, and those that tocsin or a peer has
/// notified as firing.
pub(super) fn backup(batch: &mut FlushBatch, context: &mut FlushContext<'_>) {
    let Some(needs) = context.needs else { return };
    context.group.mark_logged(context.nflog);
    for alert in &mut batch.alerts {
        if alert.muted.is_some() || !has_nothing_to_send(alert, context) {
            continue;
        }
        alert.muted = Some(Suppression::FallbackIdle);
        if needs.withheld.all().get(&alert.id).is_some_and(Withheld::is_copied_mute) {
            let reason = DecisionReason::CopiedMute;
            let decision = context.group.decision(context.now, &alert.alert, reason, None);
            context.outbox.reports.decide(context.now, decision);
        }
        // An alert that may yet need the backup gets its outcome from a later flush.
        if alert.resolved || !needs.is_undecided(alert.id) {
            let outcome = ChangeOutcome::Suppressed(Suppression::FallbackIdle);
            record_outcome(context.balance, outcome, std::mem::take(&mut alert.pending));
        }
    }
}

/// Returns true if tocsin is a backup and has nothing to send about the alert.
pub(super) fn has_nothing_to_send(alert: &FlushAlert, context: &FlushContext<'_>) -> bool {
    let Some(needs) = context.needs else { return false };
    let needs_no_page =
        alert.resolved || !needs.needs_backup(alert.id) || is_held_back(alert, context);
    needs_no_page && context.group.member(alert.id).is_none_or(|member| !member.is_known())
}

fn is_held_back(alert: &FlushAlert, context: &FlushContext<'_>) -> bool {
    context.plan.backup.is_some()
        && context.group.kind().is_routed()
        && context.is_acknowledged(alert.id)
}
