//! What is remembered from before a stop, and for how long it counts.
//!
//! An alert of which nothing has been heard since we started is *remembered*. Its `endsAt` may have passed only because
//! nobody could push it to us, so that it goes on firing until a rule engine is heard about it, or for fifteen minutes:
//! a Prometheus that started together with us says nothing for as long as `for` in its rules asks. What an integration
//! is to hear of such an alert is said by the notification log ([`LastNotified::view`]). A gap in our own time (the
//! process was stopped, the machine slept, the clock was set) is a stop and a start.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::{Alert, Timestamp};

/// How long after a start what is remembered counts.
const GRACE_PERIOD: Duration = Duration::from_mins(15);

/// When we stopped, and started again. By default nothing is remembered.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestartGrace {
    /// The first stop from which something is still remembered.
    pub(in crate::engine) stopped_at: Timestamp,
    /// From when until when we ran before the last stop: what was heard then fires if it did at the end of that.
    pub(in crate::engine) previous_run: (Timestamp, Timestamp),
    pub(in crate::engine) started_at: Timestamp,
}

impl RestartGrace {
    /// After another stop. What was still remembered then is remembered on.
    pub(in crate::engine) fn after(self, stopped_at: Timestamp, started_at: Timestamp) -> Self {
        let previous_run = (self.started_at, stopped_at);
        let stopped_at = if stopped_at < self.ends_at() { self.stopped_at } else { stopped_at };
        Self { stopped_at, previous_run, started_at }
    }

    /// From when on an alert's own times count, whether or not it has been heard of.
    pub(in crate::engine) fn ends_at(self) -> Timestamp {
        self.started_at + GRACE_PERIOD
    }

    /// Whether nothing has been heard of the alert since we started, and that may still come.
    pub(in crate::engine) fn is_restored(self, alert: &Alert, now: Timestamp) -> bool {
        alert.updated_at < self.started_at && now < self.ends_at()
    }

    /// When the alert is over, unless it is heard of before.
    pub(in crate::engine) fn end_of(self, alert: &Alert) -> Timestamp {
        let (ran_from, ran_until) = self.previous_run;
        let stopped_at = if alert.updated_at < ran_from { self.stopped_at } else { ran_until };
        let fired = alert.updated_at < self.started_at
            && !alert.is_resolved_at(stopped_at.max(alert.updated_at));
        if fired && !alert.ends_at.is_zero() {
            alert.ends_at.max(self.ends_at())
        } else {
            alert.ends_at
        }
    }

    /// Until when something that was remembered may have fired when we ran before the last stop: of its end nobody had
    /// heard by then.
    pub(in crate::engine) fn previous_end(self) -> Timestamp {
        self.previous_run.0 + GRACE_PERIOD
    }

    /// Whether the alert fires; one that is remembered does if it did when we stopped.
    #[must_use]
    #[inline]
    pub fn is_firing(self, alert: &Alert, now: Timestamp) -> bool {
        // What is remembered fires for longer than it says, never for less.
        !alert.is_resolved_at(now) || self.end_of(alert) > now
    }

    /// The alert as readers see it, with the end that counts.
    #[must_use]
    pub fn shown(self, alert: &Arc<Alert>) -> Arc<Alert> {
        match self.end_of(alert) {
            ends_at if ends_at == alert.ends_at => Arc::clone(alert),
            ends_at => Arc::new(Alert { ends_at, ..Alert::clone(alert) }),
        }
    }

    /// Until when the alert inhibits others. Whoever sends it has as long to repeat it after a start as it fires without a
    /// repeat: what is over must not hold back a page for longer.
    pub(in crate::engine) fn inhibits_until(self, alert: &Alert) -> Timestamp {
        let resent_by = self.started_at + alert.ends_at.since(alert.updated_at);
        self.end_of(alert).min(alert.ends_at.max(resent_by))
    }
}
