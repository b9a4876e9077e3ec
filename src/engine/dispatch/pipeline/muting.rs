//! What the stages for inhibitions, time intervals and silences share.
//!
//! Such a stage *drops* an alert by marking it in the flush, so that no integration is sent it.
//! Once all have run, each dropped alert is counted as muted, and the cause is reported to the
//! history for `tocsin explain`.

use std::sync::Arc;

use super::context::FlushContext;
use super::fallback::has_nothing_to_send;
use crate::engine::counts::PipelineCounts;
use crate::engine::dispatch::balance::record_outcome;
use crate::engine::dispatch::batch::{FlushAlert, FlushBatch};
use crate::engine::dispatch::marker::AlertState;
use crate::engine::report::{MutedAlert, MutedBy, Report, ReportLevel};
use crate::model::{ChangeOutcome, Suppression};

/// Drops each remaining alert for which `muted_by` returns a cause. An `unmutable` resolve stays,
/// because it must close its incident even under a mute.
pub(super) fn drop_muted(
    batch: &mut FlushBatch,
    reason: Suppression,
    counts: &mut PipelineCounts,
    mut muted_by: impl FnMut(&FlushAlert) -> Option<MutedBy>,
) {
    let mut dropped = 0;
    for alert in batch.alerts.iter_mut().filter(|alert| alert.muted.is_none()) {
        if alert.unmutable && alert.resolved {
            continue;
        }
        if let Some(by) = muted_by(alert) {
            alert.muted = Some(reason);
            alert.muted_by = Some(by);
            dropped += 1;
        }
    }
    if dropped > 0 {
        *counts.suppressed.entry(reason).or_default() += dropped;
    }
}

/// Gives the dropped alerts their outcome, updates every member's state, and reports the result.
pub(super) fn record_muted(batch: &mut FlushBatch, context: &mut FlushContext<'_>) {
    let reached_silences =
        batch.alerts.iter().any(|alert| matches!(alert.muted, None | Some(Suppression::Silence)));
    for alert in &mut batch.alerts {
        if let Some(reason) = alert.muted {
            let pending = std::mem::take(&mut alert.pending);
            record_outcome(context.balance, ChangeOutcome::Suppressed(reason), pending);
        }
        let Some(member) = context.group.member_mut(alert.id) else { continue };
        member.state = match alert.muted {
            Some(Suppression::Silence | Suppression::Inhibition) => AlertState::Suppressed,
            // The silence stage was skipped, so its previous result still stands.
            Some(_) if !reached_silences && member.state == AlertState::Suppressed => {
                AlertState::Suppressed
            }
            _ => AlertState::Active,
        };
    }
    context.touch(batch);
    report_muted(batch, context);
}

/// Emits one report per reason.
fn report_muted(batch: &FlushBatch, context: &mut FlushContext<'_>) {
    let detail = context.outbox.reports.detail;
    if detail == ReportLevel::Nothing {
        return;
    }

    let mut muted: Vec<(Suppression, Vec<MutedAlert>)> = Vec::new();
    for alert in &batch.alerts {
        let by = match &alert.muted_by {
            // tocsin is only Alertmanager's backup here, and would have sent nothing anyway.
            _ if has_nothing_to_send(alert, context) => None,
            // The Alertmanagers' silences apply to an alert that is left to them, but tocsin's
            // inhibition rules and time intervals do not.
            Some(MutedBy::Inhibition { .. } | MutedBy::Time(_))
                if context.is_left_to_alertmanager(alert.id) =>
            {
                None
            }
            by => by.as_ref(),
        };

        let key = by.map_or(0, MutedBy::key);
        let Some(member) = context.group.member_mut(alert.id) else { continue };
        let is_new = std::mem::replace(&mut member.muted_by, key) != key;
        let (Some(reason), Some(by)) = (alert.muted, by.cloned()) else { continue };
        if !is_new && detail < ReportLevel::Everything {
            continue;
        }

        let dropped = MutedAlert { alert: Arc::clone(&alert.alert), by, is_new };
        match muted.iter_mut().find(|(known, _)| *known == reason) {
            Some((_, alerts)) => alerts.push(dropped),
            None => muted.push((reason, vec![dropped])),
        }
    }

    let group = context.group.origin();
    for (reason, alerts) in muted {
        let report = Report::Muted { group: group.clone(), reason, alerts };
        context.outbox.reports.push(context.now, report);
    }
}
