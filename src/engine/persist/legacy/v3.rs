//! Journal version 3 differs from version 4 only in having no firings.
//!
//! A replay repeats the decisions of the timers. Records up to this version are therefore replayed
//! with firings suspended, or pages that were never sent would seem to have been in flight.

use crate::engine::dispatch::firing::GroupFiring;
use crate::engine::routing::integration_set::IntegrationSet;
use crate::model::Alert;

pub(in crate::engine) const VERSION: u8 = 3;

/// The firing of a group member that these integrations were sent. Nothing is due for them.
pub(in crate::engine::persist) fn firing(alert: &Alert, notified: IntegrationSet) -> GroupFiring {
    GroupFiring { delivered: notified, was_attempted: true, ..GroupFiring::ongoing(alert) }
}
