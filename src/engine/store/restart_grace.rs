//! The grace period for restored alerts.
//!
//! An alert is *restored* if it has not been pushed since startup. Its `endsAt` may have passed
//! only because tocsin was down, so it keeps firing until it is pushed again, for up to 15 minutes.
//! A Prometheus that restarted together with tocsin sends nothing for a rule's `for` duration.
//!
//! The notification log decides what an integration is told about a restored alert; see
//! `Receipts`. A clock gap counts as a restart.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::alerts::StoredAlert;
use super::ends::Audience;
use crate::model::{Alert, Timestamp};

pub(in crate::engine) const GRACE_PERIOD: Duration = Duration::from_mins(15);

/// A state in the store, or its copy in a group.
pub trait Pushed {
    /// When it was pushed, and its end. Unless an audience is given, that is the end for the routes.
    fn times(&self) -> (Timestamp, Timestamp);

    /// Returns true if that end has passed.
    fn has_ended(&self, now: Timestamp) -> bool {
        let (_, end) = self.times();
        !end.is_zero() && end <= now
    }
}

impl Pushed for StoredAlert {
    fn times(&self) -> (Timestamp, Timestamp) {
        (self.alert.updated_at, self.end(Audience::Routes))
    }
}

impl Pushed for (&StoredAlert, Audience) {
    fn times(&self) -> (Timestamp, Timestamp) {
        (self.0.alert.updated_at, self.0.end(self.1))
    }
}

impl Pushed for Alert {
    fn times(&self) -> (Timestamp, Timestamp) {
        (self.updated_at, self.ends_at)
    }
}

impl Pushed for Arc<Alert> {
    fn times(&self) -> (Timestamp, Timestamp) {
        Alert::times(self)
    }
}

/// When tocsin last stopped and started. With the default value, no alert is restored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestartGrace {
    /// An alert from before the previous run keeps firing if it was firing at this time.
    pub(in crate::engine) stopped_at: Timestamp,
    /// The start and end of the previous run. An alert pushed during it keeps firing if it was
    /// firing at its end.
    pub(in crate::engine) previous_run: (Timestamp, Timestamp),
    pub(in crate::engine) started_at: Timestamp,
}

impl RestartGrace {
    /// The value after another restart. Alerts that were still restored at the stop stay restored.
    pub(in crate::engine) fn after(self, stopped_at: Timestamp, started_at: Timestamp) -> Self {
        let previous_run = (self.started_at, stopped_at);
        let stopped_at = if stopped_at < self.ends_at() { self.stopped_at } else { stopped_at };
        Self { stopped_at, previous_run, started_at }
    }

    /// Called before [`Self::after`]. From then on, `stopped_at` also decides on the alerts of the
    /// previous run, and would revive those that timed out during it. So it moves as close to
    /// `stop` as the alerts that are still restored allow.
    pub(in crate::engine) fn exclude_timed_out<'a>(
        &mut self,
        alerts: impl Iterator<Item = &'a StoredAlert>,
        stop: Timestamp,
    ) {
        let restored = alerts.filter(|it| it.has_ended(stop) && self.is_firing(*it, stop));
        let limits = restored.map(|it| it.end(Audience::Routes) - Duration::from_nanos(1));
        self.stopped_at = limits.fold(stop, Timestamp::min);
    }

    /// The end of the grace period. From then on, every alert's own `endsAt` applies.
    pub(in crate::engine) fn ends_at(self) -> Timestamp {
        self.started_at + GRACE_PERIOD
    }

    /// Returns true if the alert has not been pushed since startup and the grace period is running.
    pub(in crate::engine) fn is_restored(self, alert: &Alert, now: Timestamp) -> bool {
        alert.updated_at < self.started_at && now < self.ends_at()
    }

    /// When the alert resolves unless it is pushed again.
    pub(in crate::engine) fn end_of(self, alert: &impl Pushed) -> Timestamp {
        let (updated_at, ends_at) = alert.times();
        let (ran_from, ran_until) = self.previous_run;
        let stopped_at = if updated_at < ran_from { self.stopped_at } else { ran_until };
        let fired = updated_at < self.started_at && stopped_at.max(updated_at) < ends_at;
        if fired { ends_at.max(self.ends_at()) } else { ends_at }
    }

    /// The end of the previous run's grace period, until which its restored alerts may have counted
    /// as firing.
    pub(in crate::engine) fn previous_end(self) -> Timestamp {
        self.previous_run.0 + GRACE_PERIOD
    }

    /// Returns true if the alert is firing. A restored alert is firing if it was at the stop.
    #[must_use]
    #[inline]
    pub fn is_firing(self, alert: &impl Pushed, now: Timestamp) -> bool {
        // The grace period only ever extends an alert.
        !alert.has_ended(now) || self.end_of(alert) > now
    }

    /// The alert with its effective `endsAt`.
    #[must_use]
    pub fn shown(self, alert: &Arc<Alert>) -> Arc<Alert> {
        match self.end_of(alert) {
            ends_at if ends_at == alert.ends_at => Arc::clone(alert),
            ends_at => Arc::new(Alert { ends_at, ..Alert::clone(alert) }),
        }
    }

    /// Until when the alert inhibits others. A restored source gets only its usual validity period
    /// after startup, because an alert that has really resolved must not suppress a page for
    /// longer.
    pub(in crate::engine) fn inhibits_until(self, alert: &impl Pushed) -> Timestamp {
        let (updated_at, ends_at) = alert.times();
        let resent_by = self.started_at + ends_at.since(updated_at);
        self.end_of(alert).min(ends_at.max(resent_by))
    }
}
