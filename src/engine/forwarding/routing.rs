//! What an Alertmanager does with a forwarded alert, as far as the configuration in its status shows.
//!
//! tocsin needs the timers to know by when an alert has been flushed. It needs the groups to know which
//! incidents a resolve could close, and the inhibition rules to know which alerts a late one would mute. A
//! [`Plan`] is such a configuration, compiled. Each answer is cautious if the configuration cannot be read.

use std::sync::Arc;
use std::time::Duration;

use crate::engine::routing::inhibit_rule::InhibitRule;
use crate::engine::routing::plan::Plan;
use crate::engine::routing::route::{RouteOptions, matches_all};
use crate::model::{GroupBy, LabelSet, RelabelRule, Timestamp, hash_labels, relabel_for_entry};

/// A route with a longer `group_interval` is no pager's.
const MAX_INTERVAL: Duration = Duration::from_mins(15);
pub(super) const MAX_HOLD: Duration = Timers::new(Duration::ZERO, MAX_INTERVAL).hold;
/// Without a plan, any firing may page, and the default `group_interval` is the best guess.
const UNKNOWN_TIMERS: Timers = Timers::new(Duration::ZERO, Duration::from_mins(5));
/// Time intervals have no finer resolution.
const MINUTE: Duration = Duration::from_mins(1);

/// A route, and the hash of a group's labels.
pub(super) type GroupKey = (usize, u64);
/// An inhibition rule's number, and the hash of its `equal` labels.
pub(in crate::engine) type InhibitKey = (usize, u64);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::engine) enum Side {
    Source,
    Target,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Timers {
    /// A shorter firing does not page a new group.
    pub(super) wait: Duration,
    /// Any of the alert's groups is flushed within this time.
    pub(super) hold: Duration,
}

impl Timers {
    const fn new(wait: Duration, interval: Duration) -> Self {
        Self { wait, hold: Duration::from_millis(interval.as_millis() as u64 * 11 / 10 + 1000) }
    }
}

/// It is read from the status, and is not stored.
#[derive(Debug, Clone, Default)]
pub struct Routing {
    /// `None` if the configuration cannot be read.
    pub plan: Option<Arc<Plan>>,
    /// The entry's `alert_relabel_configs`.
    pub rules: Vec<RelabelRule>,
}

impl Routing {
    pub(super) const UNKNOWN: &Self = &Self { plan: None, rules: Vec::new() };

    /// The labels that the Alertmanager is sent. The other entries' rules are not known here, so an
    /// alert of tocsin's own counts as sent until the forwarder reports that it has dropped it.
    pub(super) fn sent(&self, labels: &LabelSet) -> Option<LabelSet> {
        relabel_for_entry(&self.rules, [], labels)
    }

    /// `None` if the alert reaches no integration.
    pub(super) fn timers(&self, labels: &LabelSet) -> Option<Timers> {
        let Some(plan) = &self.plan else { return Some(UNKNOWN_TIMERS) };
        let routes = self.notifying_routes(plan, labels);
        let wait = routes.iter().map(|it| it.group_wait).min()?;
        let interval = routes.iter().map(|it| it.group_interval.max(it.group_wait)).max()?;
        Some(Timers::new(wait, interval.min(MAX_INTERVAL)))
    }

    /// Any group is flushed within this time.
    pub(super) fn longest_hold(&self) -> Duration {
        let Some(plan) = &self.plan else { return UNKNOWN_TIMERS.hold };
        let intervals =
            plan.routes.iter().map(|it| it.options.group_interval.max(it.options.group_wait));
        Timers::new(Duration::ZERO, intervals.max().unwrap_or_default().min(MAX_INTERVAL)).hold
    }

    /// The inhibition rules that the alert matches. One that matches both sides counts as a source.
    pub(super) fn inhibit_sides(&self, labels: &LabelSet) -> Vec<(InhibitKey, Side)> {
        let rules = self.plan.as_ref().map_or(&[][..], |plan| &plan.inhibit_rules);
        let Some(labels) = rules.first().and_then(|_| self.sent(labels)) else { return Vec::new() };

        let side = |(number, rule): (usize, &InhibitRule)| {
            let side = if matches_all(&rule.source_matchers, &labels) {
                Side::Source
            } else {
                matches_all(&rule.target_matchers, &labels).then_some(Side::Target)?
            };
            Some(((number, rule.equal_hash(&labels)), side))
        };
        rules.iter().enumerate().filter_map(side).collect()
    }

    pub(in crate::engine) fn inhibit_keys(&self, labels: &LabelSet, side: Side) -> Vec<InhibitKey> {
        self.inhibit_sides(labels).into_iter().filter(|it| it.1 == side).map(|it| it.0).collect()
    }

    pub(super) fn is_inhibitor(&self, labels: &LabelSet) -> bool {
        let rules = self.plan.as_ref().map_or(&[][..], |plan| &plan.inhibit_rules);
        let sent = rules.first().and_then(|_| self.sent(labels));
        sent.is_some_and(|it| rules.iter().any(|rule| matches_all(&rule.source_matchers, &it)))
    }

    /// Returns true if each route that notifies the alert groups it by `alertname`.
    pub(super) fn groups_by_name(&self, labels: &LabelSet) -> bool {
        self.is_grouped(labels, |route| route.group_labels(labels).get("alertname").is_some())
    }

    /// Returns true if no other alert can share a group with this one.
    pub(super) fn is_always_alone(&self, labels: &LabelSet) -> bool {
        self.is_grouped(labels, |route| route.group_by == GroupBy::All)
    }

    fn is_grouped(&self, labels: &LabelSet, is_wanted: impl Fn(&RouteOptions) -> bool) -> bool {
        self.plan.as_ref().is_some_and(|plan| {
            self.notifying(plan, labels)
                .all(|(index, route)| shows_group_by(plan, index) && is_wanted(route))
        })
    }

    /// Returns true if time intervals mute each of the alert's routes throughout this period.
    pub(super) fn mutes_by_time(&self, labels: &LabelSet, from: Timestamp, to: Timestamp) -> bool {
        let Some(plan) = &self.plan else { return false };
        let contains =
            |names: &[Arc<str>], at| !plan.time_intervals.containing(names, at).is_empty();
        self.notifying_routes(plan, labels).into_iter().all(|route| {
            let (mute, active) = (&route.mute_time_intervals, &route.active_time_intervals);
            let mut minutes =
                std::iter::successors(Some(from), |at| (*at < to).then(|| to.min(*at + MINUTE)));
            minutes.all(|at| contains(mute, at) || !(active.is_empty() || contains(active, at)))
        })
    }

    fn notifying_routes<'a>(&self, plan: &'a Plan, labels: &LabelSet) -> Vec<&'a RouteOptions> {
        self.notifying(plan, labels).map(|(_, route)| route).collect()
    }

    fn notifying<'a>(
        &self,
        plan: &'a Plan,
        labels: &LabelSet,
    ) -> impl Iterator<Item = (usize, &'a RouteOptions)> + use<'a> {
        let routes = self.sent(labels).into_iter().flat_map(|labels| plan.routes.matching(&labels));
        let notifying = routes.filter(|route| plan.integrations_of(*route).next().is_some());
        notifying.filter_map(|route| Some((route, &*plan.routes.get(route)?.options)))
    }

    /// The groups that the alert may share with others. A route that may hide its `group_by` counts as one.
    pub(super) fn groups(&self, labels: &LabelSet) -> impl Iterator<Item = GroupKey> + use<> {
        let plan = self.plan.clone();
        let is_known = move |route| plan.as_ref().is_none_or(|plan| shows_group_by(plan, route));
        self.listed_groups(labels)
            .map(move |(route, hash)| (route, if is_known(route) { hash } else { 0 }))
    }

    /// The alert's groups, if the status hides nothing. Most routes group by `alertname`, so that is assumed
    /// without a plan.
    pub(super) fn listed_groups(
        &self,
        labels: &LabelSet,
    ) -> impl Iterator<Item = GroupKey> + use<> {
        let groups = self.sent(labels).map(|labels| match &self.plan {
            None => vec![(0, hash_labels(&labels.only(|name| name == "alertname")))],
            Some(plan) => {
                Vec::from_iter(plan.routes.matching(&labels).into_iter().filter_map(|it| {
                    Some((it, hash_labels(&plan.routes.get(it)?.options.group_labels(&labels))))
                }))
            }
        });
        groups.into_iter().flatten()
    }
}

/// The status omits `group_by: []`, so a child route without its own may not inherit its parent's.
fn shows_group_by(plan: &Plan, route: usize) -> bool {
    route == 0 || plan.definition().routes.get(route).is_some_and(|it| it.group_by.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{NameValidation, RelabelAction, RelabelConfig};

    #[test]
    fn relabeling_does_not_keep_tocsins_own_alerts_from_being_late() {
        let drop_all = RelabelConfig { action: Some(RelabelAction::Drop), ..Default::default() };
        let routing =
            Routing { plan: None, rules: vec![drop_all.compile(NameValidation::Utf8).unwrap()] };
        let groups = |name| routing.groups(&LabelSet::from_iter([("alertname", name)])).count();
        assert_eq!([groups("RuleEngineSilent"), groups("DiskFull")], [1, 0]);
    }
}
