//! The escalations that are still to come.
//!
//! An escalation rule notifies a second receiver of an alert that stays undelivered or
//! unacknowledged. Each alert has a *clock* for that in its group. The web UI and `tocsin explain`
//! show when the next rule will apply.

use std::sync::Arc;

use super::live_alert::LiveAlert;
use crate::engine::dispatch::group::AggregationGroup;
use crate::engine::dispatch::local_delivery::LocalDelivery;
use crate::model::{AlertId, Escalation, Timestamp};

/// An escalation that happens at `at` unless the alert is resolved, muted, acknowledged or, for an
/// `undelivered` rule, delivered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NextEscalation {
    pub at: Timestamp,
    pub rule: Arc<Escalation>,
}

/// The next escalation of each alert in each of its groups, sorted by id and time.
#[derive(Debug, Clone, Default)]
pub(super) struct NextEscalations(Vec<(AlertId, NextEscalation)>);

impl LocalDelivery {
    /// The alerts that are due in an escalation rule's group, sorted by id. `None` for any other
    /// group.
    pub(super) fn due_ids(&self, group: &AggregationGroup, now: Timestamp) -> Option<Vec<AlertId>> {
        let plan = self.plan.as_ref()?;
        let route = plan.routes.get(group.route?)?;
        let is_active = plan.is_active(route.options.escalation.as_ref()?, now);
        let source = self.dispatcher.find(route.source?, &group.labels);
        let source = source.and_then(|slot| self.dispatcher.group(slot)).filter(|_| is_active);
        let deadlines = source.into_iter().flat_map(|source| source.deadlines(route));
        Some(deadlines.filter(|(_, at)| *at <= now).map(|(member, _)| member.id).collect())
    }
}

impl NextEscalations {
    pub(super) fn new(delivery: &LocalDelivery, now: Timestamp) -> Self {
        let Some(plan) = &delivery.plan else { return Self::default() };
        let mut all = Vec::new();
        for group in
            delivery.dispatcher.groups.iter().flatten().filter(|group| group.clocks.is_some())
        {
            let Some(source) = group.route.and_then(|index| plan.routes.get(index)) else {
                continue;
            };

            let mut next = Vec::new();
            for (_, route) in plan.routes.derived_from(source) {
                let Some(rule) = &route.options.escalation else { continue };
                // The next flush restarts the clock of an alert that has lost its acknowledgement.
                let later = group.deadlines(route).filter(|(member, at)| {
                    let (silences, nflog) = (&delivery.silences, &delivery.nflog);
                    *at > now
                        && plan.is_active(rule, *at)
                        && delivery.firings.review(group, member, silences, nflog, now).due_since
                            == member.firing.due_since
                });
                next.extend(later.map(|(member, at)| (member.id, at, rule)));
            }

            // One of each kind: an `undelivered` rule usually comes first and never applies.
            next.sort_by_key(|(id, at, rule)| (*id, rule.when, *at));
            next.dedup_by_key(|(id, _, rule)| (*id, rule.when));
            all.extend(
                next.into_iter()
                    .map(|(id, at, rule)| (id, NextEscalation { at, rule: Arc::clone(rule) })),
            );
        }

        all.sort_by_key(|(id, next)| (*id, next.at, next.rule.line));
        Self(all)
    }

    pub(super) fn of(&self, alert: &LiveAlert) -> impl Iterator<Item = &NextEscalation> + use<'_> {
        let id = alert.id;
        let first = self.0.partition_point(|(other, _)| *other < id);
        self.0[first..].iter().take_while(move |(other, _)| *other == id).map(|(_, next)| next)
    }
}
