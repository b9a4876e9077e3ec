//! Whether an Alertmanager has begun to flush. Pure: time is an argument.
//!
//! During its `--dispatch.start-delay`, it accepts alerts and notifies no one. A late alert whose hold
//! ended in that time would be lost. Its status does not show the flag, so a young process counts as
//! delayed until its metrics show otherwise.

use std::time::Duration;

use crate::model::Timestamp;

/// The delay that is assumed while the metrics show nothing.
const ASSUMED_DELAY: Duration = Duration::from_mins(2);
/// With `group-key-in-metrics`, the gauge is also absent while there is no group.
const MAX_DELAY: Duration = Duration::from_mins(15);
const READ_INTERVAL: Duration = Duration::from_secs(5);

/// What a version's gauge `alertmanager_alerts` says about the delay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Gauge {
    /// That version has no start delay.
    NotNeeded,
    /// It exists from the startup on, or the version is unknown.
    Misleading,
    /// It is absent during the delay.
    ShowsDelay,
}

impl Gauge {
    pub(super) fn of(version: Option<(u32, u32)>) -> Self {
        match version {
            Some((0, ..30)) => Self::NotNeeded,
            Some((0, 30..33)) | None => Self::Misleading,
            Some(_) => Self::ShowsDelay,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dispatch {
    Running,
    Delayed,
    Unknown,
}

#[derive(Debug, Default)]
pub(super) struct StartDelay {
    started_at: Option<Timestamp>,
    /// By this time, that process is expected to dispatch.
    pub(super) ends_at: Timestamp,
    limit: Timestamp,
    read_at: Timestamp,
}

impl StartDelay {
    /// A status has shown this start time. Returns true if the metrics are to be read now.
    pub(super) fn on_status(&mut self, started_at: Timestamp, now: Timestamp) -> bool {
        if self.started_at.replace(started_at) != Some(started_at) {
            // The Alertmanager's clock may be ahead.
            let since = started_at.min(now);
            (self.ends_at, self.limit) = (since + ASSUMED_DELAY, since + MAX_DELAY);
            self.read_at = Timestamp::ZERO;
        }

        // A process that is found late may still be delayed.
        let is_due = self.is_read_due(now) || (self.read_at.is_zero() && now < self.limit);
        if is_due {
            self.read_at = now;
        }
        is_due
    }

    pub(super) fn is_read_due(&self, now: Timestamp) -> bool {
        now < self.ends_at && now.since(self.read_at) >= READ_INTERVAL
    }

    pub(super) fn on_read(&mut self, dispatch: Dispatch, now: Timestamp) {
        match dispatch {
            Dispatch::Running => self.ends_at = Timestamp::ZERO,
            // Each extension resends the late alerts, so it is rare. It comes early enough for an idle
            // Alertmanager's next probe.
            Dispatch::Delayed if self.ends_at < now + ASSUMED_DELAY / 2 => {
                self.ends_at = self.limit.min(now + ASSUMED_DELAY);
            }
            Dispatch::Delayed | Dispatch::Unknown => {}
        }
    }
}
