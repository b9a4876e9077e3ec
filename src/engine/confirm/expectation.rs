//! Whom the Alertmanagers should notify of an alert, and how soon.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::engine::routing::plan::Plan;
use crate::model::{ConfirmationSubject, LabelSet};

/// If several routes lead to an integration, the slowest one counts, because the others may be muted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Timers {
    /// The longest time from an alert's arrival to the flush of its group.
    pub(super) flush_within: Duration,
    pub(super) repeat_interval: Duration,
}

/// The integrations that any of `plans` notifies of an alert, and its receivers without any. A
/// misrouted alert also waits for a pager, as long as for the slowest of its routes.
pub(super) fn expected(
    plans: &[Arc<Plan>],
    labels: &LabelSet,
    is_misrouted: bool,
) -> BTreeMap<ConfirmationSubject, Timers> {
    let mut all: BTreeMap<ConfirmationSubject, Timers> = BTreeMap::new();
    for plan in plans {
        for route in plan.routes.matching(labels).into_iter().filter_map(|at| plan.routes.get(at)) {
            let options = &route.options;
            let Some(receiver) = plan.receiver(&options.receiver) else { continue };
            if receiver.integrations.is_empty() {
                all.entry(ConfirmationSubject::Receiver(Arc::clone(&receiver.name))).or_default();
            }
            // An alert may just miss a flush that empties its group, and then wait in a new one.
            let flush_within =
                options.group_wait.saturating_add(options.group_wait.max(options.group_interval));
            let ids = receiver.integrations.iter().map(|(id, _)| id.clone());
            let pager = is_misrouted.then_some(ConfirmationSubject::Pager);
            for subject in ids.map(ConfirmationSubject::Integration).chain(pager) {
                let timers = all.entry(subject).or_default();
                timers.flush_within = timers.flush_within.max(flush_within);
                timers.repeat_interval = timers.repeat_interval.max(options.repeat_interval);
            }
        }
    }
    all
}

/// The labels of the alert's group with this key. Empty if no route of `plans` has such a group.
pub(super) fn group_labels(plans: &[Arc<Plan>], labels: &LabelSet, group_key: &str) -> LabelSet {
    // Alertmanager does not print `group_by: []`, so the route seems to inherit its parent's.
    if group_key.ends_with(":{}") {
        return LabelSet::default();
    }
    let routes = plans.iter().flat_map(|plan| {
        plan.routes.matching(labels).into_iter().filter_map(|at| plan.routes.get(at))
    });
    let mut routes = routes.filter(|route| {
        group_key.strip_prefix(&*route.key).is_some_and(|rest| rest.starts_with(':'))
    });
    routes.next().map(|route| route.options.group_labels(labels)).unwrap_or_default()
}
