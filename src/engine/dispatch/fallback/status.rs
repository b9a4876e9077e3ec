//! Whether tocsin is sending notifications itself, and the state of the fallback.

use crate::engine::dispatch::local_delivery::LocalDelivery;
use crate::model::AlertId;

/// Whether tocsin itself sends notifications.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum DeliveryRole {
    /// There is no plan, tocsin is a shadow, or the fallback is idle.
    #[default]
    Inactive,
    /// In place of the Alertmanagers, because alerts are stranded or every Alertmanager is down.
    Fallback,
    /// Regardless of any Alertmanager.
    Always,
}

impl LocalDelivery {
    #[must_use]
    pub fn role(&self) -> DeliveryRole {
        match self.plan.as_ref().map(|plan| plan.options()) {
            Some(options) if options.shadow => DeliveryRole::Inactive,
            Some(options) if options.fallback_after.is_none() => DeliveryRole::Always,
            Some(_) if !self.is_idle() => DeliveryRole::Fallback,
            _ => DeliveryRole::Inactive,
        }
    }

    /// Returns true if tocsin is a fallback with nothing to do: no alert is stranded, and an
    /// Alertmanager is up.
    pub(in crate::engine) fn is_idle(&self) -> bool {
        self.coverage.as_ref().is_some_and(|coverage| !coverage.is_active())
    }

    /// Returns true if tocsin is a fallback, and leaves the alert to the Alertmanagers.
    pub(in crate::engine) fn is_covered(&self, id: AlertId) -> bool {
        self.coverage.as_ref().is_some_and(|coverage| !coverage.is_stranded(id))
    }

    /// Returns true while an alert that matches `--delivery.fallback-on` fires.
    #[must_use]
    pub fn is_fallback_forced(&self) -> bool {
        self.coverage.as_ref().is_some_and(|coverage| coverage.forced_until.is_some())
    }

    /// How many alerts are stranded.
    #[must_use]
    pub fn stranded(&self) -> usize {
        self.coverage.as_ref().map_or(0, |coverage| coverage.stranded().len())
    }
}
