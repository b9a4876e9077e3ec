//! An unseen firing's state at one Alertmanager. [`super::unseen`] has the transitions.
//!
//! Records and snapshots store these types, so their fields and variants are part of the journal format.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::engine::store::alerts::StoredAlert;
use crate::model::{AlertId, Destination, Timestamp};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Unseen {
    pub(super) exposure: Exposure,
    /// Whether it is an event without `endsAt`.
    pub(super) is_kept: bool,
    /// `None` if it is never delivered late.
    pub(super) fired_at: Option<Timestamp>,
    /// How long it is shown, once it has ended and was found worth sending.
    #[serde(skip)]
    pub(super) hold: Option<Duration>,
}

/// Whether the running process has the firing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Exposure {
    Unsent,
    Shown {
        since: Timestamp,
        /// By then, its group has been flushed. A kept event times out there at this time.
        until: Timestamp,
        /// Whether it arrived as it would have without any fault.
        is_on_time: bool,
    },
}

/// The decisions that depend on what is not stored, such as Alertmanager's configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum LateStep {
    /// Late delivery is on or off. Firings are tracked only from then on.
    Switch(bool),
    Expose(Destination, Vec<(AlertId, Exposure)>),
    /// These firings are not delivered late to this Alertmanager.
    GiveUp(Destination, Vec<AlertId>),
    /// Nor to any other of its entry.
    Finish(Destination, Vec<AlertId>),
}

impl Exposure {
    /// That of a kept event that was accepted long ago, with its timeout there.
    pub(crate) fn of_kept(timeout: Option<Timestamp>) -> Self {
        let shown = |until| Self::Shown { since: Timestamp::ZERO, until, is_on_time: false };
        timeout.map_or(Self::Unsent, shown)
    }

    pub(crate) fn until(self) -> Option<Timestamp> {
        match self {
            Self::Unsent => None,
            Self::Shown { until, .. } => Some(until),
        }
    }

    pub(super) fn is_on_time(self) -> bool {
        matches!(self, Self::Shown { is_on_time: true, .. })
    }
}

impl Unseen {
    pub(crate) fn kept(exposure: Exposure) -> Self {
        Self { exposure, is_kept: true, fired_at: None, hold: None }
    }

    pub(super) fn fired(at: Timestamp) -> Self {
        Self { exposure: Exposure::Unsent, is_kept: false, fired_at: Some(at), hold: None }
    }

    /// From when an accepted request shows that it was seen. Nothing is owed after the end of an
    /// event that was on time.
    pub(super) fn seen_at(self, stored: &StoredAlert) -> Option<Timestamp> {
        let end = stored.fixed_end().filter(|_| self.exposure.is_on_time());
        Some(self.exposure.until()?.min(end.unwrap_or(Timestamp::MAX)))
    }

    pub(super) fn set_clock_back(&mut self, by: Duration) {
        self.fired_at = self.fired_at.map(|at| at - by);
        if let Exposure::Shown { since, until, .. } = &mut self.exposure {
            (*since, *until) = (*since - by, *until - by);
        }
    }
}
