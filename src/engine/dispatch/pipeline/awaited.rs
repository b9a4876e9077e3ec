//! Alerts that the notification log lists as firing and that a flush does not have yet. New entries keep
//! them, and the group does not resolve without them.

use std::collections::HashSet;

use super::context::FlushContext;
use crate::engine::dispatch::batch::FlushBatch;
use crate::engine::dispatch::flush::IntegrationRun;

/// Their hashes: those that have joined the group since its tick and, in the grace period after a
/// startup, those that may still be on their way.
pub(super) fn awaited(
    run: &IntegrationRun,
    batch: &FlushBatch,
    context: &FlushContext<'_>,
) -> Vec<u64> {
    let FlushContext { group, firings, .. } = context;
    let is_starting = context.now < context.grace.ends_at();
    let may_miss =
        firings.is_tracking() && (is_starting || group.members.len() > batch.alerts.len());
    let entry = may_miss.then(|| context.nflog.get(&group.key, &run.integration)).flatten();
    let Some(entry) = entry else { return Vec::new() };
    let mut missing: HashSet<u64> = entry.firing.iter().copied().collect();
    batch.alerts.iter().for_each(|alert| _ = missing.remove(&alert.hash));
    let mut awaited = Vec::new();
    for member in &group.members {
        if missing.remove(&member.hash) && !member.orphaned {
            awaited.push(member.hash);
        }
    }
    let is_on_its_way = |hash: &u64| {
        is_starting
            && missing.remove(hash)
            && firings.end_in(&group.key, *hash) < Some(entry.timestamp)
    };
    awaited.extend(entry.firing.iter().copied().filter(is_on_its_way));
    awaited
}
