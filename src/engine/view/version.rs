//! Tells readers whether a cached view is still valid.
//!
//! Building the list of a million alerts takes long, and clients poll it. The list changes with
//! each input, but also with time alone: a silence begins, or an alert times out. So a version also
//! says until when it holds.

use crate::engine::engine::Engine;
use crate::engine::store::ends::Audience;
use crate::model::{Sequence, Timestamp};

/// A cache key. While it is unchanged, so are the views of alerts and groups, and the statuses
/// computed from them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateVersion {
    sequence: Sequence,
    changes: u64,
    /// Counts config loads, because the plan does not contain the whole configuration.
    configuration: u64,
    /// The engine's next timer.
    due: Option<Timestamp>,
    /// When the passing of time may next change a status.
    until: Option<Timestamp>,
}

impl Engine {
    #[must_use]
    pub fn state_version(&self, now: Timestamp, configuration: u64) -> StateVersion {
        let delivery = &self.delivery;
        let grace = self.delivery.grace;
        let ends = self.alerts.iter().flat_map(|stored| {
            let ends =
                [Audience::Sender, Audience::Routes, Audience::Anyone].map(|to| stored.end(to));
            ends.into_iter()
                .chain([grace.end_of(&(stored, Audience::Anyone)), grace.inhibits_until(stored)])
        });

        let silences = delivery.silences().table().iter();
        let silences = silences.flat_map(|(silence, _)| [silence.starts_at, silence.ends_at]);

        // Route labels are templates, which may read the clock.
        let routes = delivery.plan().into_iter().flat_map(|plan| plan.routes.iter());
        let templates = routes.filter(|route| !route.options.labels.is_empty()).map(|_| now);

        // Time intervals begin and end on the minute.
        let minute_end = Timestamp::from_unix(now.unix_seconds().div_euclid(60) * 60 + 60, 0);
        let routes = delivery.plan().into_iter().flat_map(|plan| plan.routes.iter());
        let intervals = routes
            .flat_map(|route| {
                [&route.options.mute_time_intervals, &route.options.active_time_intervals]
            })
            .filter(|names| !names.is_empty())
            .map(|_| minute_end);

        let until =
            ends.chain(silences).chain(templates).chain(intervals).filter(|at| *at >= now).min();
        StateVersion {
            sequence: self.sequence,
            changes: self.revision(),
            configuration,
            due: self.next_timeout(),
            until,
        }
    }
}
