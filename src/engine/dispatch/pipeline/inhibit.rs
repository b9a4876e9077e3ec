//! Inhibit stage: drops the alerts that a firing alert inhibits, including resolved ones.

use std::sync::Arc;

use super::context::FlushContext;
use super::muting::drop_muted;
use crate::engine::dispatch::batch::FlushBatch;
use crate::engine::report::MutedBy;
use crate::model::Suppression;

pub(super) fn inhibit(batch: &mut FlushBatch, context: &mut FlushContext<'_>) {
    let (root, mut scratch) = (context.root(), Vec::new());
    drop_muted(batch, Suppression::Inhibition, context.counts, |alert| {
        let labels = &alert.alert.labels;
        let (rule, source) =
            context.inhibitor.muted_in(context.plan, root, labels, context.now, &mut scratch)?;
        Some(MutedBy::Inhibition { rule, source: Arc::clone(source) })
    });
}
