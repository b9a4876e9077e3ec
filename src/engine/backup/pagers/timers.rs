//! The timers of an alert's routes, at the Alertmanagers and in the backup's own configuration.
//!
//! Suppose that the pager's route has `group_wait: 10m`, to let brief alerts pass. If all
//! Alertmanagers die at 10:00, just before an alert fires, the backup would be paged at 10:02,
//! where a working Alertmanager might never page. With the route's timers, tocsin waits until
//! 10:10.
//!
//! The *backup* is the receiver that tocsin pages when Alertmanager does not. A *pager* is an
//! integration that wakes a person.

use std::time::Duration;

use super::mutes::muting_interval;
use super::paging::Paging;
use crate::engine::routing::plan::Plan;
use crate::engine::routing::route::RouteOptions;
use crate::model::{LabelSet, Timestamp};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::engine) struct RouteTimers {
    /// The shortest `group_wait` of the routes, after which the first notification goes out.
    pub(in crate::engine) group_wait: Duration,
    /// The longest `group_interval` of the routes, after which the last resolve goes out.
    pub(in crate::engine) group_interval: Duration,
}

impl RouteTimers {
    /// The timers of the alert's routes in the backup's own configuration.
    pub(in crate::engine) fn own(plan: &Plan, labels: &LabelSet) -> Option<Self> {
        let routes = plan.routes.matching(labels).into_iter();
        Self::of(&Vec::from_iter(routes.filter_map(|it| Some(&*plan.routes.get(it)?.options))))
    }

    /// The timers of the alert's routes to pagers that no time interval mutes. `None` if there is
    /// no such route, or if a configuration that was not understood may have another.
    pub(crate) fn copied(paging: &Paging, labels: &LabelSet, now: Timestamp) -> Option<Self> {
        let mut routes = Vec::new();
        for (entry, received) in paging.responsible(labels) {
            if !entry.is_understood() {
                return None;
            }
            for plan in entry.plans() {
                for route in plan.routes.matching(&received) {
                    if paging.has_pager(plan, route) && muting_interval(plan, route, now).is_none()
                    {
                        routes.push(&*plan.routes.get(route)?.options);
                    }
                }
            }
        }
        Self::of(&routes)
    }

    fn of(routes: &[&RouteOptions]) -> Option<Self> {
        Some(Self {
            group_wait: routes.iter().map(|route| route.group_wait).min()?,
            group_interval: routes.iter().map(|route| route.group_interval).max()?,
        })
    }
}
