//! The notification status of each firing alert at each integration.
//!
//! The web UI and `tocsin explain` show it as "notified at 03:00, repeats at 07:00". So this module
//! predicts the next flush from the group's timers and the notification log, without running the
//! pipeline.
//!
//! A *tick* is the time at which a group is due to flush. An alert is *restored* if it was read
//! from disk at startup, and has not been pushed since. The *backup* is the receiver that tocsin
//! pages when Alertmanager does not.

use std::sync::Arc;
use std::time::Duration;

use super::live_alert::LiveAlert;
use crate::engine::counts::IntegrationCounts;
use crate::engine::decision::DecisionReason;
use crate::engine::dispatch::firing::{GroupFiring, RepeatContext};
use crate::engine::dispatch::flush::{IntegrationRun, Phase, RunState};
use crate::engine::dispatch::group::AggregationGroup;
use crate::engine::dispatch::local_delivery::LocalDelivery;
use crate::engine::dispatch::member::GroupMember;
use crate::engine::dispatch::receipts::Receipts;
use crate::engine::routing::integration_set::IntegrationSet;
use crate::engine::routing::receiver::PlannedReceiver;
use crate::engine::routing::route::RouteOptions;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{AlertId, FailureReason, IntegrationId, LabelSet, NotifiedBy, Timestamp};

/// An aggregation group and the state of its integrations.
#[derive(Debug, Clone)]
pub struct LiveGroup {
    pub labels: LabelSet,
    pub options: Arc<RouteOptions>,
    /// The firing alerts, sorted by id.
    pub members: Vec<LiveMember>,
    /// What its next flush is waiting for.
    pub wait: DecisionReason,
    receiver: Arc<PlannedReceiver>,
    /// In the order of the receiver's integrations.
    integrations: Vec<LiveIntegration>,
    /// `None` while the group is not admitted, or has missed a tick during its flush.
    next_flush: Option<Timestamp>,
    /// Whether no firing alert causes repeats, for example because all are acknowledged.
    is_quiet: bool,
    /// Until when repeats pause after a startup, because all its firing alerts are restored.
    paused_until: Option<Timestamp>,
    /// When the backup's pages from an outage are due for their one repeat, the *reminder*.
    reminders: Vec<Timestamp>,
}

/// An alert in a group.
#[derive(Debug, Clone, Copy)]
pub struct LiveMember {
    pub id: AlertId,
    notified: IntegrationSet,
    /// The integrations for which no page is due.
    delivered: IntegrationSet,
    /// Whether an acknowledgement keeps the backup from paging.
    is_held_back: bool,
}

#[derive(Debug, Clone, Default)]
struct LiveIntegration {
    notified_at: Option<Timestamp>,
    notified_by: Option<NotifiedBy>,
    is_failing: bool,
    attempts: u32,
    error: Option<(Arc<str>, FailureReason)>,
    /// When the next attempt is due. The current time if one is queued.
    attempt_at: Option<Timestamp>,
    /// Whether the flush is waiting for the peers that come first.
    is_waiting_for_peers: bool,
    is_queued: bool,
}

/// The status of a firing, unmuted alert at one integration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NotifyStatus {
    /// Notified at `at`. If nothing changes, the notification is repeated at `next`.
    Notified { at: Option<Timestamp>, next: Option<Timestamp> },
    /// Notified at `at`, before the alert resolved and fired again. No resolve was sent in between,
    /// so the next notification is the repeat at `next`.
    NotifiedBefore { at: Timestamp, next: Option<Timestamp> },
    /// Shadow mode withheld a notification at `at`, and would repeat it at `next`.
    Withheld { at: Option<Timestamp>, next: Option<Timestamp> },
    /// To be notified at `next`. `None` if the group limit delays it.
    Pending { next: Option<Timestamp> },
    /// Peers have until `next` to notify before this instance does.
    PeersFirst { next: Option<Timestamp> },
    /// Waiting for the scheduler.
    Queued,
    /// The notification failed, and is retried at `next`.
    Failed {
        next: Option<Timestamp>,
        attempts: u32,
        error: Option<Arc<str>>,
        reason: Option<FailureReason>,
    },
    /// Left to the Alertmanagers.
    Forwarded,
}

impl LocalDelivery {
    /// The groups with firing alerts. Also tells `alerts`, which are sorted by id, when they began.
    pub(super) fn live_groups(&self, alerts: &mut [LiveAlert], now: Timestamp) -> Vec<LiveGroup> {
        let mut groups = Vec::new();
        for group in self.dispatcher.groups() {
            let review =
                |member| self.firings.review(group, member, &self.silences, &self.nflog, now);
            let firing: Vec<_> =
                firing(group, self.grace, now).map(|member| (member, review(member))).collect();
            for (member, firing) in &firing {
                if let Ok(index) = member.id.search_in(alerts, |alert| alert.id) {
                    alerts[index].began_at = alerts[index].began_at.max(firing.began_at);
                }
            }
            groups.extend((!firing.is_empty()).then(|| self.live_group(group, &firing, now)));
        }
        groups
    }

    fn live_group(
        &self,
        group: &AggregationGroup,
        firing: &[(&GroupMember, GroupFiring)],
        now: Timestamp,
    ) -> LiveGroup {
        let (due, needs) = (self.due_ids(group, now), self.needs_of(group));
        let is_idle = |id| {
            needs.is_some_and(|needs| !needs.needs_backup(id))
                || due.as_ref().is_some_and(|due| due.binary_search(&id).is_err())
        };
        let mut repeating = firing
            .iter()
            .filter(|(member, firing)| {
                !is_idle(member.id) && !firing.is_acknowledged(member.id, &self.silences, now)
            })
            .map(|(member, _)| member)
            .peekable();
        let is_quiet = repeating.peek().is_none();
        let reminders = needs.map(|needs| {
            repeating
                .filter_map(|member| needs.reminder_at(member.id, group.options.group_interval))
                .collect()
        });

        let mut members: Vec<LiveMember> = firing
            .iter()
            .map(|(member, firing)| LiveMember {
                id: member.id,
                notified: member.told(),
                delivered: member.paged(firing, is_idle(member.id)),
                is_held_back: needs.is_some()
                    && group.kind().is_routed()
                    && !member.is_known()
                    && firing.is_acknowledged(member.id, &self.silences, now),
            })
            .collect();
        self.add_logged(group, firing, &mut members, now);

        let integrations = (0..).zip(&group.receiver.integrations);
        LiveGroup {
            labels: group.labels.clone(),
            options: Arc::clone(&group.options),
            members,
            integrations: integrations
                .map(|(bit, (id, _))| self.live_integration(group, bit, id, now))
                .collect(),
            receiver: Arc::clone(&group.receiver),
            wait: self.next_flush_wait(group).0,
            next_flush: group.next_flush,
            is_quiet,
            paused_until: (firing.iter())
                .all(|(member, _)| self.grace.is_restored(&member.alert, now))
                .then(|| self.grace.ends_at()),
            reminders: reminders.unwrap_or_default(),
        }
    }

    /// Marks the alerts as delivered to each integration for which the next flush will find all of
    /// them in the log.
    fn add_logged(
        &self,
        group: &AggregationGroup,
        firing: &[(&GroupMember, GroupFiring)],
        members: &mut [LiveMember],
        now: Timestamp,
    ) {
        let is_waiting =
            group.flush.as_ref().is_some_and(|flush| matches!(flush.phase, Phase::Waiting(_)));
        let Some(plan) = self.plan.as_deref().filter(|_| !is_waiting) else { return };
        let context = RepeatContext { plan, silences: &self.silences, grace: self.grace, now };
        for bit in (0..).take(group.receiver.integrations.len()) {
            let all = firing.iter().zip(&*members);
            let mut new = all.filter(|(_, member)| !member.delivered.contains(bit)).peekable();
            if new.peek().is_none() {
                continue;
            }
            let receipts = Receipts::of(group, bit, &self.nflog);
            if new.all(|((member, firing), _)| receipts.proves(group, member, firing, context)) {
                members.iter_mut().for_each(|member| member.delivered.insert(bit));
            }
        }
    }

    fn live_integration(
        &self,
        group: &AggregationGroup,
        bit: u8,
        id: &IntegrationId,
        now: Timestamp,
    ) -> LiveIntegration {
        let entry = self.nflog.get(&group.key, id);
        let notified_at = entry.map(|entry| entry.timestamp);
        let flush = group.flush.as_deref();
        let run = flush.and_then(|flush| flush.runs.iter().find(|run| run.integration == *id));

        // An earlier flush's error stays visible until a notification succeeds.
        let mut error = run.and_then(error_of);
        if error.is_none() && group.failing.contains(bit) {
            error = self.counts.integrations.get(id).and_then(ongoing_error);
        }

        let wait_ends_at = flush.and_then(|flush| match flush.phase {
            Phase::Waiting(until) => Some(until),
            _ => None,
        });
        match run.filter(|run| !run.is_done() && wait_ends_at.is_none()).zip(flush) {
            Some((run, flush)) => {
                // An integration's own `timeout` is not part of the plan.
                let abandoned_at = match group.receiver.with_timeout.contains(bit) {
                    true => now,
                    false => self.dispatcher.scheduler.abandons_at(run).min(flush.batch.deadline),
                };
                LiveIntegration::running(run, notified_at, error, now, abandoned_at)
            }
            None => LiveIntegration {
                notified_at,
                notified_by: entry.map(|entry| entry.by),
                is_failing: group.failing.contains(bit),
                error,
                attempts: run.map_or(0, |run| run.attempts),
                attempt_at: wait_ends_at,
                is_waiting_for_peers: wait_ends_at.is_some(),
                is_queued: false,
            },
        }
    }
}

fn firing(
    group: &AggregationGroup,
    grace: RestartGrace,
    now: Timestamp,
) -> impl Iterator<Item = &GroupMember> {
    group.members.iter().filter(move |member| !member.orphaned && grace.is_firing(*member, now))
}

fn error_of(run: &IntegrationRun) -> Option<(Arc<str>, FailureReason)> {
    let (error, reason) = run.last_error.as_ref()?;
    Some((Arc::from(error.as_str()), *reason))
}

/// The integration's latest error, while it counts as failing.
fn ongoing_error(counts: &IntegrationCounts) -> Option<(Arc<str>, FailureReason)> {
    let streak = counts.failure_streak.as_ref()?;
    let reason = counts.last_failure.as_ref().map_or(FailureReason::Other, |last| last.reason);
    Some((Arc::from(streak.error.as_str()), reason))
}

impl LiveIntegration {
    fn running(
        run: &IntegrationRun,
        notified_at: Option<Timestamp>,
        error: Option<(Arc<str>, FailureReason)>,
        now: Timestamp,
        abandoned_at: Timestamp,
    ) -> Self {
        let attempt_at = match run.state {
            RunState::BackOff(at) => Some(at),
            RunState::InFlight => Some(abandoned_at),
            RunState::Queued(_) => Some(now),
            RunState::New | RunState::Done(_) => None,
        };
        let is_failing = error.is_some();
        let attempts = run.attempts;
        Self {
            notified_at,
            notified_by: None,
            is_failing,
            attempts,
            error,
            attempt_at,
            is_waiting_for_peers: false,
            is_queued: matches!(run.state, RunState::Queued(_)),
        }
    }
}

impl LiveGroup {
    #[must_use]
    pub fn has_integrations(&self) -> bool {
        !self.integrations.is_empty()
    }

    /// Returns true if this group leaves the alert to the Alertmanagers.
    #[must_use]
    pub fn leaves(&self, alert: &LiveAlert) -> bool {
        alert.is_left_to_alertmanager && !self.options.role.is_local()
    }

    /// The alert's status at each integration of the receiver.
    pub fn statuses(
        &self,
        alert: &LiveAlert,
        member: LiveMember,
    ) -> impl Iterator<Item = (&IntegrationId, NotifyStatus)> {
        // An alert that is pushed without `startsAt` starts at its `endsAt`, but fires on arrival.
        let starts_at = if alert.starts_at <= alert.alert.updated_at {
            alert.starts_at
        } else {
            Timestamp::ZERO
        };
        let integrations = self.receiver.integrations.iter();
        let is_forwarded =
            member.is_held_back || (self.leaves(alert) && member.notified.is_empty());
        (0..).zip(integrations.zip(&self.integrations)).map(move |(bit, ((id, _), integration))| {
            let status = || self.status(starts_at, member, bit, integration);
            (id, if is_forwarded { NotifyStatus::Forwarded } else { status() })
        })
    }

    fn status(
        &self,
        starts_at: Timestamp,
        member: LiveMember,
        bit: u8,
        integration: &LiveIntegration,
    ) -> NotifyStatus {
        let next = integration.attempt_at.or(self.next_flush);
        if integration.is_failing {
            let attempts = integration.attempts;
            let (error, reason) = integration.error.clone().unzip();
            return NotifyStatus::Failed { next, attempts, error, reason };
        }

        if !member.delivered.contains(bit) && integration.is_waiting_for_peers {
            return NotifyStatus::PeersFirst { next };
        }
        if !member.delivered.contains(bit) {
            return if integration.is_queued {
                NotifyStatus::Queued
            } else {
                NotifyStatus::Pending { next }
            };
        }

        let at = integration.notified_at;
        let next = at.and_then(|at| self.repeat_after(at));
        match at {
            _ if integration.notified_by == Some(NotifiedBy::Nobody) => {
                NotifyStatus::Withheld { at, next }
            }
            // A peer may have received the alert earlier, from another rule engine.
            Some(at) if at < starts_at && integration.notified_by != Some(NotifiedBy::Peer) => {
                NotifyStatus::NotifiedBefore { at, next }
            }
            _ => NotifyStatus::Notified { at, next },
        }
    }

    /// The tick that repeats a notification sent at `at`: the first one after `repeat_interval` has
    /// elapsed or a reminder has come due.
    fn repeat_after(&self, at: Timestamp) -> Option<Timestamp> {
        if self.is_quiet {
            return None;
        }
        let tick = self.next_flush?;
        let interval = self.options.group_interval;
        let reminders = self
            .reminders
            .iter()
            .filter(|due| **due > at)
            .map(|due| *due - Duration::from_nanos(1));
        let due = reminders.fold(at + self.options.repeat_interval, Timestamp::min);
        let due = self.paused_until.map_or(due, |until| due.max(until - Duration::from_nanos(1)));
        if tick > due {
            return Some(tick);
        }
        let ticks = due.since(tick).as_nanos().checked_div(interval.as_nanos())? + 1;
        Some(tick + interval.saturating_mul(u32::try_from(ticks).ok()?))
    }
}
