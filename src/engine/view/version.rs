//! Tells readers whether a cached view is still valid.

use crate::engine::engine::Engine;
use crate::model::{Sequence, Timestamp};

/// While this is the same, so are the views of alerts and groups, and what they say of their
/// status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Edition {
    sequence: Sequence,
    changes: u64,
    /// How often the configuration was read: not all of it is in the plan.
    configuration: u64,
    /// When the engine does something by itself next.
    due: Option<Timestamp>,
    /// When time alone may change a status next.
    until: Option<Timestamp>,
}

impl Engine {
    /// The edition of `now`.
    #[must_use]
    pub fn edition(&self, now: Timestamp, configuration: u64) -> Edition {
        let delivery = &self.delivery;
        let grace = self.delivery.grace;
        let alerts = self.alerts.iter().map(|stored| &stored.alert);
        let ends = alerts
            .flat_map(|alert| [alert.ends_at, grace.end_of(alert), grace.inhibits_until(alert)]);
        let silences = delivery.silences().table().iter();
        let silences = silences.flat_map(|(silence, _)| [silence.starts_at, silence.ends_at]);
        // The labels of a route are templates, which may look at the clock.
        let routes = delivery.plan().into_iter().flat_map(|plan| plan.routes.iter());
        let templates = routes.filter(|route| !route.options.labels.is_empty()).map(|_| now);
        let until = ends.chain(silences).chain(templates).filter(|at| *at >= now).min();
        Edition {
            sequence: self.sequence,
            changes: self.changes(),
            configuration,
            due: self.next_timeout(),
            until,
        }
    }
}
