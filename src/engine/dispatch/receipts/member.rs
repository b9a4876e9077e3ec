//! What a receiver's integrations know about one alert of a group, as far as the group itself has
//! recorded it.
//!
//! These methods read no notification log entry, and return sets of integrations. A *firing* lasts
//! from when the alert starts to fire until it resolves. An integration can consider the alert
//! firing and still lack the page of its current firing, if the resolve in between was muted.

use crate::engine::dispatch::firing::GroupFiring;
use crate::engine::dispatch::member::GroupMember;
use crate::engine::routing::integration_set::IntegrationSet;

impl GroupMember {
    /// The integrations that consider the alert firing, if only from an earlier firing.
    pub(crate) fn told(&self) -> IntegrationSet {
        self.notified
    }

    /// The integrations that may or may not have received a request with the alert.
    pub(crate) fn in_doubt(&self) -> IntegrationSet {
        self.unconfirmed
    }

    /// The integrations that may consider the alert firing.
    pub(crate) fn known_to(&self) -> IntegrationSet {
        self.notified | self.unconfirmed
    }

    /// Returns true if any integration may consider the alert firing.
    pub(crate) fn is_known(&self) -> bool {
        !self.known_to().is_empty()
    }

    /// The integrations that need no page of this `firing`. An alert `is_idle` while it needs no
    /// page from this group, as when the real Alertmanager delivers it or its escalation is not
    /// due. An earlier page is then enough.
    pub(crate) fn paged(&self, firing: &GroupFiring, is_idle: bool) -> IntegrationSet {
        if is_idle { self.notified } else { firing.delivered }
    }

    /// Returns true if the page of its current firing has reached each of the `integrations`.
    pub(crate) fn has_paged(&self, integrations: IntegrationSet) -> bool {
        (integrations - self.firing.delivered).is_empty()
    }

    /// Returns true if that page has reached any integration.
    pub(crate) fn has_paged_any(&self) -> bool {
        !self.firing.delivered.is_empty()
    }
}
