//! Settle stage: holds a flush until the cluster has settled. That is when its number of peers has
//! stopped changing after startup. Before that, the notification log may lack what peers have sent,
//! and a flush would repeat it.

use std::ops::ControlFlow;

use super::context::FlushContext;
use crate::engine::dispatch::flush::{Flush, Phase};
use crate::model::Timestamp;

/// The error of a flush that times out in this stage.
pub(crate) const NOT_SETTLED: &str = "context deadline exceeded: the cluster has not settled";

pub(super) fn settle(flush: &mut Flush, context: &FlushContext<'_>) -> ControlFlow<()> {
    if context.cluster.settled {
        return ControlFlow::Continue(());
    }
    flush.phase = Phase::Settling;
    ControlFlow::Break(())
}

/// Schedules a held flush to continue at `now`, when the cluster has settled.
pub(crate) fn release(flush: &mut Flush, now: Timestamp) {
    if flush.phase == Phase::Settling {
        flush.phase = Phase::Settled(now);
    }
}
