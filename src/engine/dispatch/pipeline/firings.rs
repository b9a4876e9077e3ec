//! Ends the firings that a flush finds resolved, and updates the others. Alertmanager has no such
//! stage.
//!
//! A *firing* lasts from when an alert starts to fire until it resolves. If its resolve is
//! silenced, the notification log never shows that end, and the next firing would pass for one that
//! has been paged. So this stage follows the muting stages, and sees the muted alerts too.
//!
//! An alert is *restored* if it was read from disk at startup, and has not been pushed since.

use super::context::FlushContext;
use crate::engine::dispatch::batch::FlushBatch;

pub(super) fn update_firings(batch: &FlushBatch, context: &mut FlushContext<'_>) {
    for alert in &batch.alerts {
        // Only the rule engine can confirm that a restored alert has resolved.
        if alert.resolved && !alert.restored {
            context.firings.end(&context.group.key, alert.hash, batch.at, context.nflog);
            context.outbox.flush_effects += 1;
        }
        let Some(member) = context.group.member(alert.id) else { continue };
        let mut firing = member.firing;
        if alert.resolved || alert.muted.is_some() || context.is_left_to_alertmanager(alert.id) {
            firing.paused_at = context.now;
        } else {
            firing = context.firings.review(
                context.group,
                member,
                context.silences,
                context.nflog,
                context.now,
            );
        }
        if firing != member.firing {
            context.group.set_firing(alert.id, firing);
        }
    }
    report_acknowledged(batch, context);
}

/// Reports to the history which firings are acknowledged. That is usually done when the
/// acknowledgement arrives. But it may have started later or arrived before the alert, or the
/// journal is being replayed.
fn report_acknowledged(batch: &FlushBatch, context: &mut FlushContext<'_>) {
    let FlushContext { group, silences, outbox, grace, now, .. } = context;
    if silences.table().acknowledgements_below == 0
        || !outbox.reports.is_enabled()
        || !group.kind().is_routed()
    {
        return;
    }
    for member in batch.alerts.iter().filter_map(|alert| group.member(alert.id)) {
        silences.compare_acknowledgements(member.id, &member.alert.labels, *now);
        outbox.report_acknowledged(member, member.firing, silences, *grace, *now);
    }
}
