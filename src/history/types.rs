//! The types that the writer and the queries share.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use super::Zone;
use crate::engine::StatusView;
use crate::model::{LabelSet, Timestamp};

/// An alert flaps if it fires again this soon after it resolved.
const FLAP_WINDOW: Duration = Duration::from_mins(30);
/// A `startsAt` that is further in the future does not tell when the alert started.
const MAX_CLOCK_SKEW_MILLIS: u64 = 1000;

/// The location and retention of the history.
#[derive(Debug, Clone)]
pub struct Settings {
    /// `--storage.path`
    pub directory: PathBuf,
    /// `--history.retention.time`
    pub retention_time: Duration,
    /// `--history.retention.size`
    pub retention_bytes: u64,
    /// The memory limit for alerts while a lost history is rebuilt from the journal, and for a
    /// report or a comparison.
    pub rebuild_memory_bytes: usize,
    /// The clock that retention uses.
    pub clock: fn() -> Timestamp,
}

/// Programs that use the `internals` feature know [`RecordedFiring`] by this name.
#[cfg(feature = "internals")]
pub type Firing = RecordedFiring;

/// One period in which an alert fired, from its arrival to its resolve or timeout.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RecordedFiring {
    /// Its `startsAt`, or its arrival if that came first: an alert fires on arrival.
    pub starts_at: Timestamp,
    /// How far in the future its `startsAt` was. A push with only an end starts at that end.
    pub ahead_millis: u64,
    pub accepted_at: Timestamp,
    pub resolved_at: Option<Timestamp>,
    /// True if it resolved because the rule engine stopped resending it.
    pub timed_out: bool,
    /// When tocsin received the firing and the resolve, in full precision for `tocsin replay`. Zero
    /// if unknown.
    pub received_at: [Timestamp; 2],
}

impl RecordedFiring {
    /// Returns when the alert began to fire. In an older release's export, `starts_at` can be later.
    #[must_use]
    pub fn began(&self) -> Timestamp {
        self.starts_at.min(self.accepted_at)
    }

    /// The time whose configuration applies to it. An alert that arrives after its end is routed on
    /// arrival.
    pub(crate) fn routed_at(&self) -> Timestamp {
        self.resolved_at.map_or(Timestamp::MAX, |end| end.max(self.accepted_at))
    }

    /// Ends a firing that the engine does not have. The history learns of a timeout only at the next
    /// sweep.
    pub(crate) fn end_as_in(&mut self, live: &StatusView, labels: &LabelSet) {
        // The history is read after the engine, so it may have an alert that has just arrived.
        if self.resolved_at.is_none() && self.received_at[0] <= live.at {
            let timed_out = live.timed_out.iter().find(|alert| alert.labels == *labels);
            self.timed_out = timed_out.is_some();
            self.resolved_at = Some(timed_out.map_or(live.at, |alert| alert.ends_at));
        }
    }

    /// Returns true if it ended as it started, as a resolve without a `startsAt` does.
    pub(crate) fn has_no_length(&self) -> bool {
        !self.timed_out && self.resolved_at == Some(self.starts_at)
    }

    /// The `startsAt` of its first push, by which the engine names its facts.
    pub(crate) fn pushed_start(&self) -> Timestamp {
        self.starts_at + Duration::from_millis(self.ahead_millis)
    }

    /// Returns true if a later state of the alert, with this `startsAt`, belongs to this firing.
    /// An event with only an end gets a later start with each push.
    pub(crate) fn includes_start(&self, starts_at: Timestamp) -> bool {
        let is_by = |limit: Timestamp| starts_at.unix_millis() <= limit.unix_millis();
        let has_moving_start = self.ahead_millis > MAX_CLOCK_SKEW_MILLIS;
        is_by(self.pushed_start()) || (has_moving_start && self.resolved_at.is_none_or(is_by))
    }

    /// Returns true if this firing claims to have started before the `previous` one ended, so that
    /// the alert has fired once. A rule engine keeps the `startsAt` of an alert that has timed out.
    pub(crate) fn resumes(&self, previous: &Self) -> bool {
        let is_end_recorded = !previous.received_at[1].is_zero();
        let overlaps = previous.resolved_at.is_some_and(|end| self.pushed_start() < end);
        self.pushed_start() <= previous.starts_at || (is_end_recorded && overlaps)
    }

    /// Returns true if a firing that began at `next` makes the alert flap. A timeout shows only that
    /// the rule engine went silent, and not that the condition ended.
    pub(crate) fn flaps_at(&self, next: Timestamp) -> bool {
        !self.timed_out && self.resolved_at.is_some_and(|end| next.since(end) <= FLAP_WINDOW)
    }
}

/// A period for which events are missing. A notification may have been sent in it without being
/// recorded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Gap {
    /// Retention removed the notifications before this time.
    Removed(Timestamp),
    /// The queue overflowed while the file could not be written.
    Dropped(Timestamp, Timestamp),
    /// tocsin was down for all of this period, or for the last part of it.
    Downtime(Timestamp, Timestamp),
    /// Events after this time are still queued, for the given reason.
    Queued(Timestamp, String),
}

impl Gap {
    /// Returns true for a downtime in which an Alertmanager could page for an alert that tocsin
    /// never saw firing. With default timers, that takes `group_wait`.
    #[must_use]
    pub fn may_hide_a_firing(&self) -> bool {
        matches!(self, Self::Downtime(since, end) if end.since(*since).as_secs() >= 30)
    }

    /// Returns true if the gap overlaps the given period.
    #[must_use]
    pub fn touches(&self, from: Timestamp, until: Timestamp) -> bool {
        match self {
            Self::Removed(before) => from < *before,
            Self::Dropped(since, end) | Self::Downtime(since, end) => from < *end && *since < until,
            Self::Queued(since, _) => *since < until,
        }
    }

    /// Returns a phrase with times in `zone`.
    pub(crate) fn describe(&self, zone: &Zone) -> String {
        let period = |since, end| (zone.date_time(since), zone.time_from(end, since));
        match *self {
            Self::Removed(before) => {
                format!(
                    "notifications before {} have expired (--history.retention.*)",
                    zone.date_time(before)
                )
            }
            Self::Dropped(since, end) => {
                let (since, end) = period(since, end);
                format!("some events between {since} and {end} were not recorded")
            }
            Self::Downtime(since, end) => {
                let (since, end) = period(since, end);
                format!("tocsin stopped at {since} or later and restarted at {end}")
            }
            Self::Queued(since, ref why) if since.is_zero() => {
                format!("the history has not been written yet ({why})")
            }
            Self::Queued(since, ref why) => {
                format!("the history has nothing after {} ({why})", zone.date_time(since))
            }
        }
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(&Zone::named(None)))
    }
}
