//! Whether an Alertmanager has had a firing for long enough to page for it.
//!
//! Alertmanager notifies only when it flushes a group. So tocsin tracks each firing until one process has
//! had it for a *hold*, which is a little over `group_interval`. A firing that ends before then because of
//! a fault is delivered *late*: it is sent as firing for a hold, and then resolved. `review` decides that.
//!
//! | From | When | To |
//! |---|---|---|
//! | | The alert fires, or an additional Alertmanager is discovered | `Unsent` |
//! | `Unsent` | It is accepted promptly, or not | `OnTime`, or `Delayed` |
//! | `Unsent` | It has ended, no working replica is `OnTime`, and the review passes | `Owed` |
//! | `Delayed` | Likewise | `Holding` |
//! | `Owed` | It is accepted, or another sender's firing is listed | `Holding` |
//! | `OnTime` | A late inhibitor mutes it, the Alertmanager has an outage, or its status is missing | `Delayed` |
//! | any | The Alertmanager restarts | `Unsent` |
//! | any | The same process responds after `until` | Done, for all replicas |
//! | `OnTime` | Its resolve is accepted | Done, for all replicas |
//! | any | It is rejected, dropped, muted, withdrawn, too short or too old | Dropped |
//!
//! These are a firing's transitions, and `resolves` has those of its end. Records and snapshots store
//! these types, so their fields and variants are part of the journal format.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::{AlertId, Destination, Timestamp};

/// A firing that may not have been flushed, and so may not have paged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Unflushed {
    pub(crate) fired_at: Timestamp,
    pub(crate) flush_state: FlushState,
}

/// Whether the running process has the change. By `until`, its group has been flushed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum FlushState {
    Unsent,
    /// It arrived as it would have without any fault.
    OnTime {
        until: Timestamp,
    },
    Delayed {
        until: Timestamp,
    },
    /// It has ended, and is to be sent as firing.
    Owed(Hold),
    /// It has ended, and the Alertmanager has it as firing.
    Holding {
        until: Timestamp,
        hold: Hold,
    },
}

/// How long a firing that has ended is sent as firing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Hold {
    Flush(Duration),
    /// Only briefly, because it mutes other alerts, and its old start flushes its new group at once.
    Inhibitor,
}

/// A decision that the journal records. A replay could not repeat it, because it depends on what is not
/// stored, such as Alertmanager's configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum LateStep {
    /// Late delivery is on or off. Firings are tracked only from then on.
    Switch(bool),
    Set(Destination, Vec<(AlertId, FlushState)>),
    /// These firings are not delivered late to this Alertmanager.
    GiveUp(Destination, Vec<AlertId>),
    /// Nor to any other of its entry.
    Finish(Destination, Vec<AlertId>),
    /// Nor to any at all, because a person has withdrawn them.
    Withdraw(Vec<AlertId>),
    /// The Alertmanager needs the ends of these alerts again.
    Lost(Destination, Vec<AlertId>),
    /// It has their latest states again.
    Regained(Destination, Vec<AlertId>),
    /// It needs nothing more to close their incidents.
    Closed(Destination, Vec<AlertId>),
}

impl Hold {
    pub(super) fn length(self) -> Duration {
        match self {
            Self::Flush(length) => length,
            Self::Inhibitor => Duration::from_secs(1),
        }
    }
}

impl FlushState {
    pub(super) fn until(self) -> Option<Timestamp> {
        match self {
            Self::Unsent | Self::Owed(_) => None,
            Self::OnTime { until } | Self::Delayed { until } | Self::Holding { until, .. } => {
                Some(until)
            }
        }
    }

    pub(super) fn hold(self) -> Option<Hold> {
        match self {
            Self::Owed(hold) | Self::Holding { hold, .. } => Some(hold),
            Self::Unsent | Self::OnTime { .. } | Self::Delayed { .. } => None,
        }
    }

    pub(super) fn is_on_time(self) -> bool {
        matches!(self, Self::OnTime { .. })
    }

    pub(in crate::engine) fn set_clock_back(&mut self, by: Duration) {
        if let Self::OnTime { until } | Self::Delayed { until } | Self::Holding { until, .. } = self
        {
            *until = *until - by;
        }
    }
}
