//! Silence stage: drops the alerts that active silences mute, including resolved ones.

use super::context::FlushContext;
use super::muting::drop_muted;
use crate::engine::dispatch::batch::FlushBatch;
use crate::engine::report::MutedBy;
use crate::model::Suppression;

pub(super) fn silence(batch: &mut FlushBatch, context: &mut FlushContext<'_>) {
    let root = context.root();
    let FlushContext { silences, now, counts, .. } = context;
    drop_muted(batch, Suppression::Silence, counts, |alert| {
        silences.muted_by(root, alert.id, &alert.alert.labels, *now).map(MutedBy::Silence)
    });
}
