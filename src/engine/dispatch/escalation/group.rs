//! The methods of an aggregation group that only escalation uses.
//!
//! An escalation rule copies the alerts that are due from their own group, the *source group*, to a
//! *derived group*, which notifies the rule's receiver. The source group has a *clock* for each
//! alert, which measures how long the alert has gone unanswered. With `after: 15m`, an alert that
//! is paged at 03:00 is due at 03:15.

use std::collections::HashSet;

use crate::engine::dispatch::flush::Flush;
use crate::engine::dispatch::group::{AggregationGroup, GroupKind};
use crate::engine::dispatch::member::GroupMember;
use crate::engine::routing::route::Route;
use crate::model::{AlertId, Balance, EscalateWhen, Timestamp};

impl AggregationGroup {
    pub(crate) fn escalation_check(&self) -> Option<Timestamp> {
        self.clocks.as_ref()?.check_at
    }

    /// Returns true if the group is derived from a rule with `when: acknowledged`.
    pub(crate) fn announces_acknowledgements(&self) -> bool {
        self.options.escalation.as_ref().is_some_and(|rule| rule.when == EscalateWhen::Acknowledged)
    }

    pub(crate) fn has_clock(&self, id: AlertId) -> bool {
        self.clocks.as_ref().is_some_and(|clocks| clocks.find(id).is_some())
    }

    /// Returns true if the alert's page was tried here or delivered by a peer. Until then it does not
    /// escalate.
    pub(crate) fn was_attempted(&self, member: &GroupMember) -> bool {
        member.firing.was_attempted
            || member.has_paged_any()
            || self.receiver.integrations.is_empty()
    }

    /// The alerts that a route derived from this group's applies to, and when each is due.
    pub(crate) fn deadlines<'a>(
        &'a self,
        route: &'a Route,
    ) -> impl Iterator<Item = (&'a GroupMember, Timestamp)> {
        let all = self.receiver.all();
        let clocks = self.clocks.as_deref().zip(route.options.escalation.as_deref());
        clocks.into_iter().flat_map(move |(clocks, rule)| {
            clocks.deadlines(rule).filter_map(move |(id, at)| {
                let member = self.member(id).filter(|member| !member.orphaned)?;
                let is_met = match rule.when {
                    EscalateWhen::Undelivered => !member.has_paged(all),
                    EscalateWhen::Unacknowledged => true,
                    // An alert whose clock runs is not acknowledged.
                    EscalateWhen::Acknowledged => false,
                };
                (is_met && route.matchers.matches(&member.alert.labels)).then_some((member, at))
            })
        })
    }

    /// Removes the alerts that a derived group's flush dropped before they were escalated. They join
    /// again if they are due later.
    pub(crate) fn remove_unescalated(&mut self, flush: &Flush, balance: &mut Balance) {
        if self.kind() != GroupKind::Escalation {
            return;
        }
        let dropped = flush.batch.alerts.iter().filter(|alert| alert.muted.is_some());
        let dropped: HashSet<AlertId> = dropped.map(|alert| alert.id).collect();
        self.remove_unknown(|member| dropped.contains(&member.id), balance);
    }
}
