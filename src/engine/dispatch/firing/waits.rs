//! Reports to the history what a due page is waiting for, when it becomes due and whenever that
//! changes.
//!
//! An alert that fires at 03:01 and is sent at 03:05:30 may have waited for `group_interval`, for a
//! running flush or for the group limit. `tocsin explain` could only guess from the times.

use std::sync::Arc;

use crate::engine::decision::{DecisionReason, FiringDecision};
use crate::engine::dispatch::group::{AggregationGroup, GroupSlot};
use crate::engine::dispatch::local_delivery::LocalDelivery;
use crate::model::{Alert, AlertId, Timestamp, hash_labels};

/// A reason to wait, and when it ends if it is a timer.
type Wait = (DecisionReason, Option<Timestamp>);

impl AggregationGroup {
    pub(in crate::engine) fn decision(
        &self,
        at: Timestamp,
        alert: &Alert,
        reason: DecisionReason,
        until: Option<Timestamp>,
    ) -> FiringDecision {
        let (alert, receiver) = (hash_labels(&alert.labels), Arc::clone(&self.options.receiver));
        FiringDecision { at, alert, receiver, integration: None, reason, until }
    }
}

impl LocalDelivery {
    /// What the group's next flush is waiting for.
    pub(in crate::engine) fn next_flush_wait(&self, group: &AggregationGroup) -> Wait {
        let delay = self.plan.as_ref().map(|plan| plan.options().start_delay);
        let start =
            delay.filter(|delay| !delay.is_zero()).map(|delay| self.grace.started_at + delay);
        match group.next_flush {
            _ if !group.admitted => (DecisionReason::GroupLimit, None),
            None => (DecisionReason::PreviousFlush, None),
            next if next <= start => (DecisionReason::StartDelay, start),
            next if group.has_flushed => (DecisionReason::GroupInterval, next),
            next => (DecisionReason::GroupWait, next),
        }
    }

    /// Reports the wait of a member whose page may have become due.
    pub(in crate::engine) fn report_wait(&mut self, slot: GroupSlot, id: AlertId, now: Timestamp) {
        let group = self.dispatcher.group(slot).filter(|_| self.outbox.reports.is_enabled());
        let Some((group, member)) = group.and_then(|group| Some((group, group.member(id)?))) else {
            return;
        };
        let all = group.receiver.all();
        if member.orphaned || all.is_empty() || !self.grace.is_firing(member, now) {
            return;
        }
        let (reason, until) = if member.has_paged(all) {
            (DecisionReason::AlreadyNotified, None)
        } else if self.needs_of(group).is_some_and(|needs| !needs.needs_backup(id)) {
            (DecisionReason::Covered, None)
        } else {
            self.next_flush_wait(group)
        };
        self.outbox.reports.decide(now, group.decision(now, &member.alert, reason, until));
    }

    /// Reports the wait of the members with a pending change, after the group's wait has changed.
    pub(in crate::engine) fn report_waits(&mut self, slot: GroupSlot, now: Timestamp) {
        let group = self.dispatcher.group(slot).filter(|_| self.outbox.reports.is_enabled());
        let members = group.into_iter().flat_map(|group| &group.members);
        let pending = members.filter(|member| !member.pending.is_empty()).map(|member| member.id);
        for id in Vec::from_iter(pending) {
            self.report_wait(slot, id, now);
        }
    }
}
