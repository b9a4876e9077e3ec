//! Starts a group's flush, passes inputs to the flush, and cleans up when it ends. A *tick* is the
//! time at which a group is due to flush.
//!
//! Alertmanager runs each flush in a goroutine, which blocks while it waits. The engine cannot
//! block, so a flush is data: it is stored in its group, and taken out for each input, such as a
//! response or the end of a backoff.
//!
//! A group runs one flush at a time, or an older state could overtake a newer one. Suppose that the
//! flush from 03:00 is still retrying at the tick of 03:05. That tick is skipped, and the next
//! flush starts as soon as the running one ends.
//!
//! The *backup* is the receiver that tocsin pages when Alertmanager does not. An *orphan* is an
//! alert that a reload has routed elsewhere, and that stays in its group until its resolve is sent.
//! An alert is *restored* if it was read from disk at startup, and has not been pushed since.

use std::collections::HashSet;
use std::sync::Arc;

use super::batch::FlushBatch;
use super::dispatcher::Dispatcher;
use super::flush::{Flush, IntegrationRun, RunState, flush_timeout};
use super::group::GroupSlot;
use super::local_delivery::LocalDelivery;
use super::member::GroupMember;
use super::nflog::alert_hash;
use super::pipeline::context::FlushContext;
use super::pipeline::driver;
use super::pipeline::driver::FlushInput;
use super::pipeline::settle::NOT_SETTLED;
use super::pipeline::wait::peer_wait;
use crate::engine::action::{Action, Notice};
use crate::engine::backup::need::state::BackupNeeds;
use crate::engine::report::{Report, ReportLevel};
use crate::model::{DeliveryId, DeliveryOutcome, Timestamp};

impl LocalDelivery {
    /// Starts a flush. As in Alertmanager, the next tick is scheduled at once.
    pub(in crate::engine) fn tick(&mut self, slot: GroupSlot, at: Timestamp) {
        if self.hold(slot, at) {
            self.report_waits(slot, at);
            return;
        }

        self.update_key(slot);
        let batch = self.collect(slot, at);
        let next = self.dispatcher.group(slot).map(|group| group.tick_after(at, self.grace));
        self.dispatcher.schedule(slot, next);

        if let Some(mut batch) = batch {
            self.hold_timeouts(slot, &mut batch);
            self.advance_flush(slot, Box::new(Flush::new(batch)), FlushInput::Start, at);
        }
    }

    /// Returns true, and postpones the tick, if the group may not flush yet.
    fn hold(&mut self, slot: GroupSlot, at: Timestamp) -> bool {
        let receiver = self.dispatcher.group(slot).map(|group| &group.options.receiver);
        let plan = self.plan.as_ref().filter(|plan| !receiver.is_some_and(|it| plan.holds(it)));
        let Some(plan) = plan.filter(|_| !self.is_suspended) else {
            self.dispatcher.schedule(slot, None);
            return true;
        };

        // After a startup, flushes wait for the start delay, and the backup's for a first request to
        // each Alertmanager.
        let needs = self.dispatcher.group(slot).and_then(|group| self.needs_of(group));
        let held_until = needs.and_then(BackupNeeds::held_until).unwrap_or_default();
        let held_until = held_until.max(self.grace.started_at + plan.options().start_delay);
        if at < held_until {
            self.dispatcher.schedule(slot, Some(held_until));
            return true;
        }

        // Take over the escalations that a peer has sent. That may end a running flush, which would
        // otherwise make up for the tick when it ends.
        self.adopt_for(slot, at);

        let is_flushing = self.dispatcher.group(slot).is_some_and(|group| group.flush.is_some());
        if is_flushing {
            self.dispatcher.schedule(slot, None);
            self.drop_waiting_resolve(slot, at);
        }
        is_flushing
    }

    /// Copies the group's alerts for a flush. `None` if there are none.
    fn collect(&mut self, slot: GroupSlot, at: Timestamp) -> Option<FlushBatch> {
        let with_orphans = self.are_orphans_due(slot, at);
        let is_for_backup = self.needs_of(self.dispatcher.group(slot)?).is_some();
        let (flags, group) = (self.plan.as_ref()?.options(), self.dispatcher.group_mut(slot)?);
        group.has_flushed = true;
        group.flushed_at = at;
        group.awaits_change = false;

        let resolves_when_muted = group.kind().resolves_when_muted();
        if resolves_when_muted {
            group.mark_logged(&self.nflog);
        }
        let mut alerts = group.take_alerts(with_orphans, at, self.grace);
        if alerts.is_empty() {
            return None;
        }

        // No one else would close an incident that tocsin has opened, so a mute must not drop its
        // resolve.
        if resolves_when_muted || is_for_backup || flags.resolve_when_muted {
            for alert in alerts.iter_mut().filter(|alert| alert.resolved) {
                let is_final = |it: &&GroupMember| !alert.restored || it.is_event();
                let member = group.member(alert.id).filter(is_final);
                alert.unmutable |= member.is_some_and(GroupMember::is_known);
            }
        }

        if self.outbox.reports.detail == ReportLevel::Everything {
            let alerts = alerts.iter().map(|alert| Arc::clone(&alert.alert)).collect();
            self.outbox
                .reports
                .push(at, Report::Flushing { group: Arc::clone(&group.key), alerts });
        }

        let options = Arc::clone(&group.options);
        let deadline = at + peer_wait(self.cluster, flags.peer_timeout) + flush_timeout(&options);
        Some(FlushBatch { at, deadline, options, alerts })
    }

    /// Passes an input to a group's flush, if it has one.
    pub(super) fn on_flush(&mut self, slot: GroupSlot, input: FlushInput, now: Timestamp) {
        // The resolve of a group's orphans may have been postponed while its request waited.
        let is_outdated =
            matches!(input, FlushInput::Turn(_)) && self.is_resolve_postponed(slot, now);
        let input = if is_outdated { FlushInput::Outdated } else { input };
        if let Some(flush) = self.dispatcher.take_flush(slot) {
            self.advance_flush(slot, flush, input, now);
        }
    }

    /// Runs the pipeline until it must wait. Then puts the flush back into its group, unless it has
    /// ended.
    fn advance_flush(
        &mut self,
        slot: GroupSlot,
        mut flush: Box<Flush>,
        input: FlushInput,
        now: Timestamp,
    ) {
        let is_start = matches!(input, FlushInput::Start | FlushInput::WaitEnded);
        let due = self.due_for(slot, now);
        let Dispatcher { groups, scheduler, .. } = &mut self.dispatcher;
        let group = groups.get_mut(slot as usize).and_then(Option::as_deref_mut);
        let (Some(plan), Some(group)) = (&self.plan, group) else { return };
        let needs = self.needs.as_ref().filter(|_| !group.role().is_local());

        driver::advance(
            &mut flush,
            input,
            &mut FlushContext {
                now,
                plan,
                cluster: self.cluster,
                grace: self.grace,
                slot,
                group,
                scheduler,
                inhibitor: &self.inhibitor,
                silences: &mut self.silences,
                nflog: &mut self.nflog,
                firings: &mut self.firings,
                needs,
                timeouts: plan.is_beside_alertmanagers().then_some(&self.timeouts),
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
        self.on_flush(slot, FlushInput::Finished(index, outcome), now);
        self.run_scheduler(now);
        true
    }

    fn end_flush(&mut self, slot: GroupSlot, flush: &Flush, now: Timestamp) {
        let Some(group) = self.dispatcher.group_mut(slot) else { return };
        group.absorb_flush(flush, &mut self.balance);

        // After a failure, the resolved alerts stay, so that the next flush sends them again.
        if flush.succeeded() {
            let alerts = group.remove_resolved(flush, &self.silences, now);
            // A restored alert that has timed out leaves without having been found resolved.
            let restored = alerts.iter().filter(|alert| self.grace.is_restored(alert, now));
            for alert in restored.filter(|alert| alert.is_resolved_at(now)) {
                self.firings.end(&group.key, alert_hash(&alert.labels), alert.ends_at, &self.nflog);
            }
            if !alerts.is_empty() {
                let report = || Report::Ungrouped { group: group.origin(), alerts };
                self.outbox.reports.note_event(now, report);
            }
        } else {
            self.outbox.push(Action::Notice(failure_notice(&group.key, flush)));
        }

        group.remove_unnotified_orphans(&HashSet::new(), &mut self.balance);
        group.remove_unescalated(flush, &mut self.balance);

        // Make up for a tick that was skipped during this flush, or replace an outdated batch.
        let needs_new_flush = group.next_flush.is_none() || flush.is_stale;
        if needs_new_flush && group.admitted && !group.members.is_empty() {
            self.dispatcher.schedule(slot, Some(now));
        }

        self.report_waits(slot, now);
        self.dispatcher.drop_unrouted(slot, flush.batch.alerts.iter().map(|alert| alert.id));
        self.sweep_group(slot, now);
    }
}

fn failure_notice(group_key: &Arc<str>, flush: &Flush) -> Notice {
    // A flush fails without any run only if it has timed out before the cluster settled.
    let errors = if flush.runs.is_empty() {
        vec![NOT_SETTLED.to_owned()]
    } else {
        let failed = flush.runs.iter().filter(|run| run.state == RunState::Done(false));
        failed.map(IntegrationRun::error_text).collect()
    };
    Notice::NotifyFailed {
        group_key: Arc::clone(group_key),
        alerts: flush.batch.alerts.len(),
        errors,
    }
}
