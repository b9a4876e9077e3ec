//! Fallback: drops the alerts that are left to the Alertmanagers. This stage is tocsin's own.

use crate::engine::flush::{Content, Context, FlushAlert};
use crate::engine::group::record_outcome;
use crate::model::{Outcome, Suppression};

/// Keeps the stranded alerts, and those that tocsin or a peer has notified as firing.
pub(crate) fn fallback(content: &mut Content, context: &mut Context<'_>) {
    let Some(coverage) = context.coverage else { return };
    context.group.note_logged(context.nflog);
    for alert in &mut content.alerts {
        if alert.muted.is_some() || !is_left_to_alertmanagers(alert, context) {
            continue;
        }
        alert.muted = Some(Suppression::FallbackIdle);
        // An alert that may yet be stranded gets its outcome from a later flush.
        if alert.resolved || !coverage.is_undecided(alert.id) {
            let outcome = Outcome::Suppressed(Suppression::FallbackIdle);
            record_outcome(context.balance, outcome, std::mem::take(&mut alert.pending));
        }
    }
}

/// Returns true if the fallback has nothing to say about the alert.
pub(crate) fn is_left_to_alertmanagers(alert: &FlushAlert, context: &Context<'_>) -> bool {
    context.coverage.is_some_and(|coverage| alert.resolved || !coverage.is_stranded(alert.id))
        && context.group.member(alert.id).is_none_or(|member| member.known_to() == 0)
}
