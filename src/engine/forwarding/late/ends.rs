//! The states of an end at one Alertmanager, for `resolves` and `earlier`. None is durable.

use std::time::Duration;

use crate::model::{FiringEnd, Sequence, Timestamp};

/// An end that the running process has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::engine::forwarding) enum End {
    Flushing(Flush),
    Muted { until: Timestamp },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::engine::forwarding) struct Flush {
    /// When each of its groups has been flushed.
    pub(super) by: Timestamp,
    pub(super) until: Timestamp,
    /// Only the first repeat that is sent moves `until`.
    pub(super) was_repeated: bool,
    pub(super) renewal: Renewal,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Renewal {
    AfterFlush,
    Due,
    NotNeeded,
}

impl End {
    pub(super) fn is_flushed_by(self, running_at: Timestamp) -> bool {
        matches!(self, Self::Flushing(flush) if flush.until <= running_at)
    }

    pub(in crate::engine::forwarding) fn set_clock_back(&mut self, by: Duration) {
        let (Self::Flushing(Flush { until, .. }) | Self::Muted { until }) = self;
        *until = *until - by;
        if let Self::Flushing(flush) = self {
            flush.by = flush.by - by;
        }
    }
}

/// The resolve of an alert's previous firing.
#[derive(Debug, Clone, Copy)]
pub(in crate::engine::forwarding) struct EarlierResolve {
    pub(super) starts_at: Timestamp,
    pub(super) end: FiringEnd,
    /// It precedes that of the new firing, which tells their outcomes apart.
    pub(super) sequence: Sequence,
    pub(super) stage: Stage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// The running process has had it.
    Delivered,
    /// The next review decides whether it is due.
    Lost,
    Due,
    SentAt(Timestamp),
}

impl EarlierResolve {
    pub(super) fn lose(&mut self) {
        self.stage = Stage::Lost;
    }

    pub(super) fn is_active(self) -> bool {
        self.stage != Stage::Delivered
    }

    pub(in crate::engine::forwarding) fn set_clock_back(&mut self, by: Duration) {
        (self.starts_at, self.end.at) = (self.starts_at - by, self.end.at - by);
        if let Stage::SentAt(at) = &mut self.stage {
            *at = *at - by;
        }
    }
}
