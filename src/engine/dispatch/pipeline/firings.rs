//! Follows the muting stages: ends the firings that a flush finds resolved, muted or not, and reviews
//! the others. Alertmanager has no such stage.

use super::context::FlushContext;
use crate::engine::dispatch::batch::FlushBatch;

pub(super) fn update_firings(batch: &FlushBatch, context: &mut FlushContext<'_>) {
    if !context.firings.is_tracking() {
        return;
    }
    for alert in &batch.alerts {
        // Only the rule engine can confirm that a restored alert has resolved.
        if alert.resolved && !alert.restored {
            context.firings.end(&context.group.key, alert.hash, batch.at, context.nflog);
            context.outbox.flush_effects += 1;
        }
        let Some(member) = context.group.member(alert.id) else { continue };
        let mut firing = member.firing;
        if alert.resolved || alert.muted.is_some() || context.is_covered(alert.id) {
            firing.paused_at = context.now;
        } else {
            let found = (&*context.group, member);
            firing = context.firings.review(found, context.silences, context.nflog, context.now);
        }
        if firing != member.firing {
            context.group.set_firing(alert.id, firing);
        }
    }
}
