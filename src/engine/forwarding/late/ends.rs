//! Whether an Alertmanager has flushed the end of a firing. An *end* is a resolve, or an `endsAt` that passes.
//!
//! An incident stays open if Alertmanager restarts before it has flushed the end and saved its notification
//! log. So tocsin tracks each end until then, and sends it again if needed. `resolves` has those rules, and
//! `earlier` has the ones for an alert that fires again meanwhile. None of this state is stored.
//!
//! An end is *repeated* in case a frozen Alertmanager applies an old firing after it. A script's is
//! also *renewed*, which means sent once more after its flush was due. A *review* is the regular
//! decision what one Alertmanager still needs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::inhibitions::Muting;
use crate::engine::store::alerts::AlertSlot;
use crate::model::{FiringEnd, Sequence, Timestamp};

/// The ends that one Alertmanager has, and may not have flushed or saved.
#[derive(Debug, Clone, Default)]
pub(in crate::engine::forwarding) struct Ends {
    pub(in crate::engine::forwarding) latest: BTreeMap<AlertSlot, End>,
    /// Those whose alerts fire again.
    pub(super) earlier: BTreeMap<AlertSlot, EarlierResolve>,
    /// The alerts whose end this process or an earlier one has flushed.
    flushed: BTreeSet<AlertSlot>,
    repeated_at: Timestamp,
    /// That of the last review.
    muting: Muting,
}

impl Ends {
    pub(super) fn on_restart(&mut self) {
        self.latest.clear();
        self.earlier.values_mut().for_each(|it| it.stage = Stage::Lost);
    }

    /// The Alertmanager may have been frozen, so the wait for each flush begins again.
    pub(super) fn on_outage(&mut self) {
        self.latest.retain(|_, it| matches!(it, End::Muted { .. }));
    }

    /// The process was still `running_at` that time.
    pub(super) fn note_if_flushed(&mut self, slot: AlertSlot, running_at: Timestamp) {
        if matches!(self.latest.get(&slot), Some(End::Flushing(it)) if it.by <= running_at) {
            self.flushed.insert(slot);
        }
    }

    /// The alert fires again. Returns true if its previous end was flushed.
    pub(super) fn take_flushed(&mut self, slot: AlertSlot) -> bool {
        self.flushed.remove(&slot)
    }

    /// An event's timeout counts only from the next accepted request, which may be the one that ends the
    /// inhibitor's hold. So a mute is kept for the next review, or that end would pass for flushed.
    pub(super) fn with_recent_mutes(&mut self, now: Timestamp, mut muting: Muting) -> Muting {
        muting.extend(&self.muting, now);
        self.muting.clone_from(&muting);
        muting
    }

    /// Returns true once per `interval`.
    pub(super) fn take_repeat(&mut self, now: Timestamp, interval: Duration) -> bool {
        let is_due = now >= self.repeated_at + interval;
        if is_due {
            self.repeated_at = now;
        }
        is_due
    }

    /// A repeat or a renewal has its outcome. If it was sent, its flush is due by `until`.
    pub(super) fn on_repeat(&mut self, slot: AlertSlot, until: Option<Timestamp>) {
        let Some(End::Flushing(flush)) = self.latest.get_mut(&slot) else { return };
        if flush.renewal == Renewal::Due {
            flush.renewal = Renewal::NotNeeded;
        } else if let Some(until) = until.filter(|_| flush.repeats == Repeats::None) {
            (flush.until, flush.repeats) = (flush.until.max(until), Repeats::Sent);
        }
    }

    /// The alert leaves the store.
    pub(in crate::engine::forwarding) fn forget(&mut self, slot: AlertSlot) {
        self.latest.remove(&slot);
        self.earlier.remove(&slot);
        self.flushed.remove(&slot);
    }

    pub(in crate::engine::forwarding) fn set_clock_back(&mut self, by: Duration) {
        self.latest.values_mut().for_each(|it| it.set_clock_back(by));
        self.earlier.values_mut().for_each(|it| it.set_clock_back(by));
        (self.repeated_at, self.muting) = (Timestamp::ZERO, Muting::default());
    }
}

/// An end that the running process has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::engine::forwarding) enum End {
    Flushing(Flush),
    /// An inhibitor that has ended still mutes it, so Alertmanager drops the resolve without a notification.
    Muted {
        until: Timestamp,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::engine::forwarding) struct Flush {
    /// When each of its groups has been flushed.
    pub(super) by: Timestamp,
    /// The resolve is repeated until then. This is never before `by`.
    pub(super) until: Timestamp,
    pub(super) repeats: Repeats,
    pub(super) renewal: Renewal,
}

/// Only the first repeat that is sent moves [`Flush::until`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Repeats {
    None,
    Sent,
}

/// A reload of Alertmanager can drop a resolve, so a script's is sent once more after its flush was due.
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

    fn set_clock_back(&mut self, by: Duration) {
        let (Self::Flushing(Flush { until, .. }) | Self::Muted { until }) = self;
        *until = *until - by;
        if let Self::Flushing(flush) = self {
            flush.by = flush.by - by;
        }
    }
}

/// The resolve of an alert's previous firing.
#[derive(Debug, Clone, Copy)]
pub(super) struct EarlierResolve {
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
    pub(super) fn is_active(self) -> bool {
        self.stage != Stage::Delivered
    }

    fn set_clock_back(&mut self, by: Duration) {
        (self.starts_at, self.end.at) = (self.starts_at - by, self.end.at - by);
        if let Stage::SentAt(at) = &mut self.stage {
            *at = *at - by;
        }
    }
}
