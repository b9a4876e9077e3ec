//! Journal version 3 differs from version 4 only in having no firings.
//!
//! A *firing* lasts from when an alert starts to fire until it resolves. Later versions page again
//! if a new one has begun since the last notification. Version 3 did not record that, so its alerts
//! count as paged, or the upgrade would notify everyone.

use crate::engine::dispatch::firing::{Firings, GroupFiring};
use crate::engine::engine::Engine;
use crate::engine::routing::integration_set::IntegrationSet;
use crate::model::Alert;

pub(in crate::engine) const VERSION: u8 = 3;

/// The firing of a group member that these integrations were sent. Nothing is due for them.
pub(in crate::engine::persist) fn firing(alert: &Alert, notified: IntegrationSet) -> GroupFiring {
    GroupFiring { delivered: notified, was_attempted: true, ..GroupFiring::ongoing(alert) }
}

/// Keeps the resolves and the ends of acknowledgements so far from making a page due.
pub(super) fn forget_firings(engine: &mut Engine) {
    engine.delivery.firings = Firings::tracked_since(engine.polled_at);
}
