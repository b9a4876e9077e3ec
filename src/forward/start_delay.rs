//! Whether an Alertmanager has begun to flush. Pure: time is an argument.
//!
//! During its `--dispatch.start-delay`, it accepts alerts and notifies no one. A late alert whose hold
//! ended in that time would be lost. Its status does not show the flag, so a young process counts as
//! delayed until its metrics show otherwise.

use std::time::Duration;

use crate::model::Timestamp;

const MAX_DELAY: Duration = Duration::from_mins(2);
const READ_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct StartDelay {
    started_at: Option<Timestamp>,
    /// By this time, that process dispatches.
    pub(super) ends_at: Timestamp,
    read_at: Timestamp,
}

impl StartDelay {
    /// A status has shown this start time. Returns true if the metrics are to be read now.
    pub(super) fn on_status(&mut self, started_at: Timestamp, now: Timestamp) -> bool {
        if self.started_at.replace(started_at) != Some(started_at) {
            // The Alertmanager's clock may be ahead.
            (self.ends_at, self.read_at) = (started_at.min(now) + MAX_DELAY, Timestamp::ZERO);
        }

        let is_due = self.is_read_due(now);
        if is_due {
            self.read_at = now;
        }
        is_due
    }

    pub(super) fn is_read_due(&self, now: Timestamp) -> bool {
        now < self.ends_at && now.since(self.read_at) >= READ_INTERVAL
    }

    pub(super) fn end(&mut self) {
        self.ends_at = Timestamp::ZERO;
    }
}
