//! Starts a group's flush, passes events to it, and cleans up when it ends.

use std::collections::HashSet;
use std::sync::Arc;

use super::batch::FlushBatch;
use super::flush::{Flush, IntegrationRun, RunState, flush_timeout};
use super::group::{AggregationGroup, GroupSlot};
use super::local_delivery::LocalDelivery;
use super::member::GroupMember;
use super::pipeline::context::FlushContext;
use super::pipeline::driver;
use super::pipeline::driver::FlushEvent;
use super::pipeline::settle::NOT_SETTLED;
use super::pipeline::wait::peer_wait;
use crate::engine::action::{Action, Notice};
use crate::engine::fallback::coverage::Coverage;
use crate::engine::persist::legacy::v2;
use crate::engine::report::{Report, ReportLevel};
use crate::model::{DeliveryId, DeliveryOutcome, Timestamp};

impl LocalDelivery {
    /// Starts a flush unless one is still running. As in Alertmanager, the next tick is scheduled
    /// at once.
    pub(in crate::engine) fn tick(&mut self, slot: GroupSlot, at: Timestamp) {
        let Some(plan) = self.plan.clone() else {
            self.dispatcher.schedule(slot, None);
            return;
        };
        let held_until = self.coverage.as_ref().and_then(Coverage::held_until).unwrap_or_default();
        let held_until = held_until.max(self.grace.started_at + v2::start_delay(plan.options()));
        if at < held_until {
            self.dispatcher.schedule(slot, Some(held_until));
            return;
        }
        self.adopt_for(slot, at);
        let with_orphans = self.are_orphans_due(slot, at);
        let Some(group) = self.dispatcher.group_mut(slot) else { return };
        if group.flush.is_some() {
            self.dispatcher.schedule(slot, None);
            return;
        }
        group.has_flushed = true;
        group.awaits_change = false;
        // No Alertmanager can resolve a fallback incident or an escalation, so tocsin does, even
        // under a silence.
        let is_own_incident = group.options.fallback.is_some() || group.is_derived();
        if is_own_incident {
            group.mark_logged(&self.nflog);
        }
        let mut alerts = group.take_alerts(with_orphans, at, self.grace);
        if is_own_incident || self.coverage.is_some() || plan.options().resolve_when_muted {
            for alert in alerts.iter_mut().filter(|alert| alert.resolved && !alert.restored) {
                alert.unmutable |= group.member(alert.id).is_some_and(GroupMember::is_known);
            }
        }
        let options = Arc::clone(&group.options);
        let next = group.tick_after(at, self.grace);
        let key = Arc::clone(&group.key);
        self.dispatcher.schedule(slot, Some(next));
        if alerts.is_empty() {
            return;
        }
        if self.outbox.reports.detail == ReportLevel::Everything {
            let alerts = alerts.iter().map(|alert| Arc::clone(&alert.alert)).collect();
            self.outbox.reports.push(at, Report::Flushing { group: key, alerts });
        }
        let deadline =
            at + peer_wait(self.cluster, plan.options().peer_timeout) + flush_timeout(&options);
        let flush = Flush::new(FlushBatch { at, deadline, options, alerts });
        self.advance_flush(slot, Box::new(flush), FlushEvent::Start, at);
    }

    /// Returns true if the orphans' resolve should be sent now.
    ///
    /// Services identify an incident by the group key, which does not include the receiver. The
    /// resolve therefore waits while it would close the incident of the group's successor.
    fn are_orphans_due(&self, slot: GroupSlot, at: Timestamp) -> bool {
        let (Some(plan), Some(group)) = (&self.plan, self.dispatcher.group(slot)) else {
            return false;
        };
        let is_incident_open = || {
            let routes =
                plan.routes.iter().enumerate().filter(|(_, route)| route.key == group.route_key);
            let groups = routes.filter_map(|(index, _)| {
                self.dispatcher.group(self.dispatcher.find(index, &group.labels)?)
            });
            let is_notified = |member: &GroupMember| {
                member.is_known()
                    || self.coverage.as_ref().is_none_or(|coverage| coverage.is_stranded(member.id))
            };
            // The Alertmanagers share a key that has no fallback label, so any firing alert may be
            // in it.
            let is_shared = group.options.fallback.is_none();
            groups
                .filter(|other| is_shared || other.key == group.key)
                .flat_map(|other| &other.members)
                .any(|member| {
                    self.grace.is_firing(&member.alert, at) && (is_shared || is_notified(member))
                })
        };
        group.orphans_due(self.grace).is_some_and(|due| due <= at)
            && !(group.has_only_orphans() && is_incident_open())
    }

    /// Passes an event to a group's flush, if it has one.
    pub(super) fn on_flush(&mut self, slot: GroupSlot, event: FlushEvent, now: Timestamp) {
        // Do not retry the resolve of orphans if it is no longer due. No later flush would correct
        // it.
        let is_outdated = matches!(event, FlushEvent::Retry(_))
            && self.dispatcher.group(slot).is_some_and(AggregationGroup::has_only_orphans)
            && !self.are_orphans_due(slot, now);
        let event = if is_outdated { FlushEvent::Outdated } else { event };
        if let Some(flush) = self.dispatcher.take_flush(slot) {
            self.advance_flush(slot, flush, event, now);
        }
    }

    fn advance_flush(
        &mut self,
        slot: GroupSlot,
        mut flush: Box<Flush>,
        event: FlushEvent,
        now: Timestamp,
    ) {
        let is_start = matches!(event, FlushEvent::Start);
        let due = self.due_for(slot, now);
        let (Some(plan), Some(group)) = (&self.plan, self.dispatcher.group_mut(slot)) else {
            return;
        };
        driver::advance(
            &mut flush,
            event,
            &mut FlushContext {
                now,
                plan,
                cluster: self.cluster,
                grace: self.grace,
                slot,
                group,
                inhibitor: &self.inhibitor,
                silences: &mut self.silences,
                nflog: &mut self.nflog,
                coverage: self.coverage.as_ref(),
                due: due.as_deref(),
                counts: &mut self.counts,
                balance: &mut self.balance,
                outbox: &mut self.outbox,
            },
        );
        if is_start {
            self.escalate_after_flush(slot, now);
        }
        if flush.is_done() {
            self.end_flush(slot, &flush, now);
        } else {
            self.dispatcher.put_flush(slot, flush);
        }
    }

    /// Handles the end of an attempt. Returns false if the request was not being tracked.
    pub(in crate::engine) fn finished(
        &mut self,
        now: Timestamp,
        delivery: DeliveryId,
        outcome: DeliveryOutcome,
    ) -> bool {
        let Some((slot, index)) = self.outbox.forget(delivery) else { return false };
        self.on_flush(slot, FlushEvent::Finished(index, outcome), now);
        self.drain_send_queue(now);
        true
    }

    fn end_flush(&mut self, slot: GroupSlot, flush: &Flush, now: Timestamp) {
        let Some(group) = self.dispatcher.group_mut(slot) else { return };
        group.absorb_flush(flush, &mut self.balance);
        if flush.succeeded() {
            group.queued_since = None;
            let alerts = group.remove_resolved(flush);
            if !alerts.is_empty() {
                let report = || Report::Ungrouped { group: group.origin(), alerts };
                self.outbox.reports.note_event(now, report);
            }
        } else {
            let failed = flush.runs.iter().filter(|run| run.state == RunState::Done(false));
            self.outbox.push(Action::Notice(Notice::NotifyFailed {
                group_key: Arc::clone(&group.key),
                alerts: flush.batch.alerts.len(),
                errors: if flush.runs.is_empty() {
                    vec![NOT_SETTLED.to_owned()]
                } else {
                    failed.map(IntegrationRun::error_text).collect()
                },
            }));
        }
        group.remove_unnotified_orphans(&HashSet::new(), &mut self.balance);
        if group.is_derived() {
            group.remove_unescalated(flush, &mut self.balance);
        }
        let missed = flush.is_stale || group.next_flush.is_none();
        if missed && group.admitted && !group.members.is_empty() {
            // Make up for a tick that was missed during this flush, or replace an outdated batch.
            self.dispatcher.schedule(slot, Some(now));
        }
        self.dispatcher.drop_unrouted(slot, flush.batch.alerts.iter().map(|alert| alert.id));
        self.sweep_group(slot, now);
    }
}
