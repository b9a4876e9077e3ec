//! Whom the Alertmanagers should notify of an alert, and how soon.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::engine::routing::plan::Plan;
use crate::engine::routing::route::{Route, RouteOptions, group_key};
use crate::model::{ConfirmationSubject, IntegrationId, LabelSet};

/// If several routes lead to an integration, the slowest one counts, because the others may be muted.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Expectation {
    pub(super) subject: ConfirmationSubject,
    /// The longest time from an alert's arrival to the flush of its group.
    pub(super) flush_within: Duration,
    pub(super) group_wait: Duration,
    pub(super) repeat_interval: Duration,
    pub(super) sends_resolved: bool,
}

impl Expectation {
    pub(super) const fn integration(&self) -> Option<&IntegrationId> {
        match &self.subject {
            ConfirmationSubject::Integration(id) => Some(id),
            _ => None,
        }
    }
}

/// The longest time from an alert's arrival at a route to the flush of its group. The alert may just
/// miss a flush that empties its group, and then wait in a new one.
#[must_use]
pub fn flush_within(options: &RouteOptions) -> Duration {
    options.group_wait.saturating_add(options.group_wait.max(options.group_interval))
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
) -> Vec<Arc<Expectation>> {
    let mut all: BTreeMap<ConfirmationSubject, Expectation> = BTreeMap::new();
    let mut add = |subject: ConfirmationSubject, options: Option<&RouteOptions>, sends_resolved| {
        let known = all.entry(subject.clone()).or_insert(Expectation {
            subject,
            flush_within: Duration::ZERO,
            group_wait: Duration::ZERO,
            repeat_interval: Duration::ZERO,
            sends_resolved,
        });
        let Some(options) = options else { return };
        known.flush_within = known.flush_within.max(flush_within(options));
        known.group_wait = known.group_wait.max(options.group_wait);
        known.repeat_interval = known.repeat_interval.max(options.repeat_interval);
    };
    for plan in plans {
        for route in plan.routes.matching(labels).into_iter().filter_map(|at| plan.routes.get(at)) {
            let options = Some(&*route.options);
            let Some(receiver) = plan.receiver(&route.options.receiver) else { continue };
            if receiver.integrations.is_empty() {
                add(ConfirmationSubject::Receiver(Arc::clone(&receiver.name)), None, false);
            }
            for (id, sends_resolved) in &receiver.integrations {
                add(ConfirmationSubject::Integration(id.clone()), options, *sends_resolved);
            }
            if is_misrouted {
                add(ConfirmationSubject::Pager, options, false);
            }
        }
    }
    let share = |new: Expectation| {
        let known = shared.get(&new).cloned().unwrap_or_else(|| Arc::new(new));
        shared.insert(Arc::clone(&known));
        known
    };
    all.into_values().map(share).collect()
}

/// The keys of the alert's groups at this receiver, or at any.
pub(super) fn group_keys(
    plans: &[Arc<Plan>],
    labels: &LabelSet,
    receiver: Option<&str>,
) -> Vec<String> {
    let mut keys = Vec::new();
    for route in routes(plans, labels) {
        if receiver.is_none_or(|receiver| *route.options.receiver == *receiver) {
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
        plan.routes.matching(labels).into_iter().filter_map(|at| plan.routes.get(at))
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
