//! The grace period for restored alerts.
//!
//! An alert is *restored* if it has not been pushed since startup. Its `endsAt` may have passed
//! only because tocsin was down, so it keeps firing until it is pushed again, for up to 15 minutes.
//! A Prometheus that restarted together with tocsin sends nothing for a rule's `for` duration.
//!
//! An *event* is an alert that no rule engine resends, such as a cron job's, so a restart does not
//! give it that period. Otherwise its incident would stay open, and swallow the page of its next
//! firing.
//!
//! The notification log decides what an integration is told about a restored alert; see `Receipts`.
//! A time in which the process was suspended counts as a restart.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::alerts::{Alerts, Origin, StoredAlert};
use super::ends::Audience;
use crate::model::{Alert, AlertId, HashedMap, Timestamp};

pub(in crate::engine) const GRACE_PERIOD: Duration = Duration::from_mins(15);

/// For how long after a startup a restored alert keeps firing, whatever its `endsAt`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Extension {
    /// Any alert that is not an event.
    #[default]
    GracePeriod,
    /// An event that its sender has been repeating, for as long as one push is valid.
    Validity,
    /// Another event without `endsAt`. It lasts just long enough for tocsin to decide whether it
    /// still needs a page.
    Startup,
    None,
}

impl StoredAlert {
    pub(in crate::engine) fn extension(&self) -> Extension {
        match self.origin {
            Origin::RuleEngine | Origin::Switch | Origin::Backup => Extension::GracePeriod,
            Origin::Event { fired_at, .. } if fired_at < self.alert.updated_at => {
                Extension::Validity
            }
            Origin::Event { .. } if self.alert.timeout => Extension::Startup,
            Origin::Event { .. } => Extension::None,
        }
    }
}

/// The stored events' extensions, for the copies of alerts, which lack their origin. An alert is not
/// restored once it has been pushed again, so a push need not update this.
#[derive(Debug, Clone, Default)]
pub(in crate::engine) struct Extensions(Arc<HashedMap<Extension>>);

impl Extensions {
    pub(in crate::engine) fn new(alerts: &Alerts) -> Self {
        let events = alerts.iter().filter(|it| it.is_event());
        Self(Arc::new(events.map(|it| (it.id.0, it.extension())).collect()))
    }

    pub(in crate::engine) fn of(&self, id: AlertId) -> Extension {
        self.0.get(&id.0).copied().unwrap_or_default()
    }
}

/// A state in the store, or its copy in a group.
pub trait Pushed {
    /// When it was pushed, and its end. Unless an audience is given, that is the end for the routes.
    fn times(&self) -> (Timestamp, Timestamp);

    fn extension(&self) -> Extension;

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

    fn extension(&self) -> Extension {
        Self::extension(self)
    }
}

impl Pushed for (&StoredAlert, Audience) {
    fn times(&self) -> (Timestamp, Timestamp) {
        (self.0.alert.updated_at, self.0.end(self.1))
    }

    fn extension(&self) -> Extension {
        self.0.extension()
    }
}

impl Pushed for (&Arc<Alert>, Extension) {
    fn times(&self) -> (Timestamp, Timestamp) {
        (self.0.updated_at, self.0.ends_at)
    }

    fn extension(&self) -> Extension {
        self.1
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
    /// previous run, and would revive those that timed out during that run. So `stopped_at` moves
    /// as close to `stop` as the alerts that are still restored allow.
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
        if !fired {
            return ends_at;
        }

        let length = match alert.extension() {
            Extension::GracePeriod => return ends_at.max(self.ends_at()),
            Extension::Validity => ends_at.since(updated_at).min(GRACE_PERIOD),
            Extension::Startup => Duration::from_nanos(1),
            Extension::None => return ends_at,
        };
        // A second restart does not revive an event that has ended since the first.
        let has_ended = ends_at.max(ran_from + length) <= ran_until;
        if has_ended { ends_at } else { ends_at.max(self.started_at + length) }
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
    pub fn shown(self, alert: &Arc<Alert>, extension: Extension) -> Arc<Alert> {
        match self.end_of(&(alert, extension)) {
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
