//! Time active stage: drops all alerts outside the route's `active_time_intervals`, if it has any.

use super::context::FlushContext;
use super::muting::drop_muted;
use crate::engine::dispatch::batch::FlushBatch;
use crate::engine::report::MutedBy;
use crate::model::Suppression;

pub(super) fn time_active(batch: &mut FlushBatch, context: &mut FlushContext<'_>) {
    let names = &batch.options.active_time_intervals;
    if names.is_empty()
        || !context.plan.time_intervals_of(context.root()).containing(names, batch.at).is_empty()
    {
        return;
    }
    let by = MutedBy::Time(names.as_slice().into());
    context.group.marker.set_muted(names.clone());
    drop_muted(batch, Suppression::ActiveTime, context.counts, |_| Some(by.clone()));
}
