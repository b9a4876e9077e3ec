//! Whom the Alertmanagers should notify of an alert, and how soon.
//!
//! Alertmanager reports only what it has sent. To notice what it has not sent, tocsin routes the
//! alert through the same configuration, and expects a notification at each integration that it
//! reaches.
//!
//! With `group_wait: 30s` and `group_interval: 5m`, an alert that arrives at 10:00 is flushed by
//! 10:05:30. If a second route with `group_interval: 1m` leads to the same integration, the faster
//! route counts, and the flush is expected by 10:01:30.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::engine::routing::route::group_key;
use crate::engine::{Plan, Route, RouteOptions, muting_interval};
use crate::model::{ConfirmationSubject, IntegrationId, LabelSet, Timestamp};

/// One destination of an alert, with the timers that apply there. If several routes lead to an
/// integration, the fastest one counts that no time interval mutes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Expectation {
    /// An integration, a receiver without integrations, or the missing pager of a misrouted alert.
    pub(super) subject: ConfirmationSubject,
    /// The longest time from an alert's arrival to the flush of its group.
    pub(super) flush_within: Duration,
    pub(super) group_wait: Duration,
    pub(super) repeat_interval: Duration,
    pub(super) sends_resolved: bool,
}

impl Expectation {
    fn new(subject: ConfirmationSubject, options: &RouteOptions, sends_resolved: bool) -> Self {
        // Nothing waits for a receiver without integrations, so its timers restart no deadline.
        let [flush_within, group_wait, repeat_interval] = match subject {
            ConfirmationSubject::Receiver(_) => [Duration::ZERO; 3],
            _ => [flush_within(options), options.group_wait, options.repeat_interval],
        };
        Self { subject, flush_within, group_wait, repeat_interval, sends_resolved }
    }

    /// The longest time between two flushes of a group.
    pub(super) const fn flush_interval(&self) -> Duration {
        self.flush_within.saturating_sub(self.group_wait)
    }

    pub(super) const fn integration(&self) -> Option<&IntegrationId> {
        self.subject.integration()
    }
}

/// The longest time from an alert's arrival at a route to the flush of its group. The alert may just
/// miss a flush that empties its group, and then wait in a new one.
fn flush_within(options: &RouteOptions) -> Duration {
    options.group_wait.saturating_add(options.group_wait.max(options.group_interval))
}

/// The length of the normal deadline for an alert that takes only this route.
#[must_use]
pub fn normal_deadline(options: &RouteOptions, fallback_after: Duration) -> Duration {
    flush_within(options).saturating_add(fallback_after)
}

/// The distinct expectations of an entry, which its alerts share to save memory.
pub(super) type Expectations = BTreeSet<Arc<Expectation>>;

/// The integrations that any of `plans` notifies of an alert, and its receivers without any. A
/// misrouted alert also waits for a pager, as long as for the slowest of its routes.
pub(super) fn expected(
    plans: &[Arc<Plan>],
    labels: &LabelSet,
    is_misrouted: bool,
    shared: &mut Expectations,
    now: Timestamp,
) -> Vec<Arc<Expectation>> {
    // Each route's expectation, and whether a time interval mutes the route.
    let mut all: BTreeMap<ConfirmationSubject, Vec<(Expectation, bool)>> = BTreeMap::new();
    for plan in plans {
        for index in plan.routes.matching(labels) {
            let Some(Route { options, .. }) = plan.routes.get(index) else { continue };
            let Some(receiver) = plan.receiver(&options.receiver) else { continue };
            let is_muted = muting_interval(plan, index, now).is_some();
            let mut add = |subject: ConfirmationSubject, sends_resolved| {
                let expected = Expectation::new(subject.clone(), options, sends_resolved);
                all.entry(subject).or_default().push((expected, is_muted));
            };

            if receiver.integrations.is_empty() {
                add(ConfirmationSubject::Receiver(Arc::clone(&receiver.name)), false);
            }
            for (id, sends_resolved) in &receiver.integrations {
                add(ConfirmationSubject::Integration(id.clone()), *sends_resolved);
            }
            if is_misrouted {
                add(ConfirmationSubject::Pager, false);
            }
        }
    }

    let share = |new: Expectation| {
        let known = shared.get(&new).cloned().unwrap_or_else(|| Arc::new(new));
        shared.insert(Arc::clone(&known));
        known
    };
    all.into_values().filter_map(combine).map(share).collect()
}

/// Combines the routes to one subject, each with whether a time interval mutes it. The fastest
/// unmuted route sets the timers, or the fastest of all if each is muted. For a missing pager, the
/// slowest does.
fn combine(mut routes: Vec<(Expectation, bool)>) -> Option<Expectation> {
    routes.sort_by_key(|(_, is_muted)| *is_muted);
    let mut routes = routes.into_iter();
    let (mut all, are_all_muted) = routes.next()?;

    for (route, is_muted) in routes {
        // Any route's log entry may be the one that confirms.
        all.repeat_interval = all.repeat_interval.max(route.repeat_interval);
        if all.subject == ConfirmationSubject::Pager {
            all.flush_within = all.flush_within.max(route.flush_within);
            all.group_wait = all.group_wait.max(route.group_wait);
        } else if are_all_muted || !is_muted {
            all.flush_within = all.flush_within.min(route.flush_within);
            all.group_wait = all.group_wait.min(route.group_wait);
        }
    }
    Some(all)
}

/// For each route of `plans`, whether a time interval mutes it.
pub(super) fn muted_routes(plans: &[Arc<Plan>], now: Timestamp) -> Vec<bool> {
    let mut muted = Vec::new();
    for plan in plans {
        let routes = 0..plan.routes.iter().len();
        muted.extend(routes.map(|route| muting_interval(plan, route, now).is_some()));
    }
    muted
}

/// The keys of the alert's groups at this receiver.
pub(super) fn group_keys(plans: &[Arc<Plan>], labels: &LabelSet, receiver: &str) -> Vec<String> {
    let mut keys = Vec::new();
    for route in routes(plans, labels) {
        if *route.options.receiver == *receiver {
            keys.push(group_key(&route.key, &route.options.group_labels(labels)));
        }
    }
    keys
}

/// The routes that the alert matches, in every plan.
pub(super) fn routes<'a>(
    plans: &'a [Arc<Plan>],
    labels: &'a LabelSet,
) -> impl Iterator<Item = &'a Route> {
    plans.iter().flat_map(|plan| {
        plan.routes.matching(labels).into_iter().filter_map(|route| plan.routes.get(route))
    })
}

/// The labels of the alert's group with this key. Empty if no route of `plans` has such a group.
pub(super) fn group_labels(plans: &[Arc<Plan>], labels: &LabelSet, group_key: &str) -> LabelSet {
    // Alertmanager does not print `group_by: []`, so the route seems to inherit its parent's.
    if group_key.ends_with(":{}") {
        return LabelSet::default();
    }
    let mut routes = routes(plans, labels).filter(|route| {
        group_key.strip_prefix(&*route.key).is_some_and(|rest| rest.starts_with(':'))
    });
    routes.next().map(|route| route.options.group_labels(labels)).unwrap_or_default()
}
