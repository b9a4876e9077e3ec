//! Silence stage: drops the alerts that an active silence matches, including resolved ones.

use super::context::FlushContext;
use super::muting::drop_muted;
use crate::engine::dispatch::batch::FlushBatch;
use crate::engine::report::MutedBy;
use crate::model::Suppression;

pub(super) fn silence(batch: &mut FlushBatch, context: &mut FlushContext<'_>) {
    drop_muted(batch, Suppression::Silence, context.counts, |alert| {
        context.silences.muted_by(alert.id, &alert.alert.labels, context.now).map(MutedBy::Silence)
    });
}
