//! Silence stage: drops the alerts that an active silence matches, including resolved ones.

use super::context::FlushContext;
use super::muting::drop_muted;
use crate::engine::backup::need::state::BackupNeeds;
use crate::engine::dispatch::batch::{FlushAlert, FlushBatch};
use crate::engine::mute::silence::Silences;
use crate::engine::report::MutedBy;
use crate::engine::routing::plan::Plan;
use crate::model::{Suppression, Timestamp};

pub(super) fn silence(batch: &mut FlushBatch, context: &mut FlushContext<'_>) {
    let FlushContext { plan, needs, silences, now, counts, .. } = context;
    drop_muted(batch, Suppression::Silence, counts, |alert| {
        let silence = silences.muted_by(alert.id, &alert.alert.labels, *now)?;
        let is_muted = !is_overdue_elsewhere(alert, plan, *needs, silences, *now);
        is_muted.then_some(MutedBy::Silence(silence))
    });
}

/// Returns true if a silenced alert is overdue at an entry that has none of its silences.
///
/// Suppose that two clusters receive an alert. One has silenced it, and the other's pager is broken.
/// The copy of that silence must not cost the second cluster its page at the backup. Entries with the
/// same relabeling own their silences together. But an alert is overdue only where it is not muted,
/// so a copy is then taken for the other entry's.
pub(super) fn is_overdue_elsewhere(
    alert: &FlushAlert,
    plan: &Plan,
    needs: Option<&BackupNeeds>,
    silences: &Silences,
    now: Timestamp,
) -> bool {
    let (Some(policy), Some(needs)) = (&plan.backup, needs) else { return false };
    let entries = &policy.entries;
    if entries.len() < 2 {
        return false;
    }

    let mut overdue = entries.iter().filter(|entry| needs.overdue.is_at(alert.id, entry.set));
    overdue.any(|entry| {
        let is_distinct = entries.iter().all(|it| it.set == entry.set || it.key != entry.key);
        // A silence without owners was made in tocsin, for all entries.
        let is_own = |id: &str| {
            let owners = silences.table().owners().of(id);
            owners.is_none_or(|keys| is_distinct && keys.contains(&entry.key))
        };
        !silences.muting(&alert.alert.labels, now).iter().any(|id| is_own(id))
    })
}
