//! Time mute stage: drops all alerts during any of the route's `mute_time_intervals`.

use super::context::FlushContext;
use super::muting::drop_muted;
use crate::engine::dispatch::batch::FlushBatch;
use crate::engine::report::MutedBy;
use crate::model::Suppression;

pub(super) fn time_mute(batch: &mut FlushBatch, context: &mut FlushContext<'_>) {
    let names = context
        .plan
        .time_intervals_of(context.root())
        .containing(&batch.options.mute_time_intervals, batch.at);
    if names.is_empty() {
        return;
    }
    let by = MutedBy::Time(names.as_slice().into());
    context.group.marker.set_muted(names);
    drop_muted(batch, Suppression::MuteTime, context.counts, |_| Some(by.clone()));
}
