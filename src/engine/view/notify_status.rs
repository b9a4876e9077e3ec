//! The notification status of each firing alert at each integration.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use super::live_alert::LiveAlert;
use crate::engine::dispatch::flush::{IntegrationRun, Phase, RunState};
use crate::engine::dispatch::group::AggregationGroup;
use crate::engine::dispatch::local_delivery::LocalDelivery;
use crate::engine::dispatch::member::GroupMember;
use crate::engine::routing::integration_set::IntegrationSet;
use crate::engine::routing::receiver::PlannedReceiver;
use crate::engine::routing::route::RouteOptions;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{AlertId, IntegrationId, LabelSet, LogEntry, NotifiedBy, Timestamp};

/// An aggregation group and the state of its integrations.
#[derive(Debug, Clone)]
pub struct LiveGroup {
    pub labels: LabelSet,
    pub options: Arc<RouteOptions>,
    /// Sorted by id. This includes resolved alerts, which the view's `members` method skips.
    pub members: Vec<LiveMember>,
    /// False while the group waits for `group_wait`. Later flushes follow `group_interval`.
    pub has_flushed: bool,
    receiver: Arc<PlannedReceiver>,
    /// In the order of the receiver's integrations.
    integrations: Vec<LiveIntegration>,
    /// `None` while the group is not admitted, or has missed a tick during its flush.
    next_flush: Option<Timestamp>,
    /// Whether no firing alert causes repeats, for example because all are acknowledged.
    is_quiet: bool,
    /// When the reminders of its stranded alerts are due.
    reminders: Vec<Timestamp>,
}

/// An alert in a group.
#[derive(Debug, Clone, Copy)]
pub struct LiveMember {
    pub id: AlertId,
    notified: IntegrationSet,
}

#[derive(Debug, Clone, Default)]
struct LiveIntegration {
    notified_at: Option<Timestamp>,
    notified_by: Option<NotifiedBy>,
    is_failing: bool,
    attempts: u32,
    error: Option<Arc<str>>,
    /// When the next attempt is due. The current time if one is in flight or queued.
    attempt_at: Option<Timestamp>,
    /// Whether the flush is waiting for the peers that come first.
    is_waiting_for_peers: bool,
    is_queued: bool,
    /// Whether the log already lists as firing all alerts that the group has not sent. They fired
    /// again before their resolve was sent.
    is_known: bool,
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
    /// Waiting in the send queue.
    Queued,
    /// The notification failed, and is retried at `next`.
    Failed { next: Option<Timestamp>, attempts: u32, error: Option<Arc<str>> },
    /// Left to the Alertmanagers.
    Forwarded,
}

impl LocalDelivery {
    pub(super) fn live_group(&self, group: &AggregationGroup, now: Timestamp) -> Option<LiveGroup> {
        let mut firing = firing(group, self.grace, now).peekable();
        firing.peek()?;
        let due = self.due_ids(group, now);
        let mut repeating = firing
            .filter(|member| due.as_ref().is_none_or(|due| due.binary_search(&member.id).is_ok()))
            .filter(|member| !self.is_covered(member.id))
            .filter(|member| !self.silences.is_acknowledged(member.id, member.alert.starts_at, now))
            .peekable();
        let is_quiet = repeating.peek().is_none();
        let reminders = self.coverage.as_ref().map(|coverage| {
            repeating
                .filter_map(|member| coverage.reminder_at(member.id, group.options.group_interval))
                .collect()
        });
        // An earlier flush's error stays visible until a notification succeeds.
        let failed_before = |bit: u8, id| {
            let counts = self.counts.integrations.get(id).filter(|_| group.failing.contains(bit));
            counts
                .and_then(|counts| counts.failure_streak.as_ref())
                .map(|streak| Arc::from(streak.error.as_str()))
        };
        let integrations = (0..).zip(&group.receiver.integrations).map(|(bit, (id, _))| {
            let entry = self.nflog.get(&group.key, id);
            let notified_at = entry.map(|entry| entry.timestamp);
            let flush = group.flush.as_deref();
            let run = flush.and_then(|flush| flush.runs.iter().find(|run| run.integration == *id));
            let wait_ends_at = flush.and_then(|flush| match flush.phase {
                Phase::Waiting(until) => Some(until),
                _ => None,
            });
            match run.filter(|run| !run.is_done() && wait_ends_at.is_none()) {
                Some(run) => {
                    let error = error_of(run).or_else(|| failed_before(bit, id));
                    LiveIntegration::running(run, notified_at, error, now)
                }
                None => LiveIntegration {
                    notified_at,
                    notified_by: entry.map(|entry| entry.by),
                    is_failing: group.failing.contains(bit),
                    error: run.and_then(error_of).or_else(|| failed_before(bit, id)),
                    attempts: run.map_or(0, |run| run.attempts),
                    attempt_at: wait_ends_at,
                    is_waiting_for_peers: wait_ends_at.is_some(),
                    is_queued: false,
                    is_known: entry.is_some_and(|entry| is_known(entry, group, bit)),
                },
            }
        });
        Some(LiveGroup {
            labels: group.labels.clone(),
            options: Arc::clone(&group.options),
            members: group
                .members
                .iter()
                .filter(|member| !member.orphaned)
                .map(|member| LiveMember { id: member.id, notified: member.notified })
                .collect(),
            integrations: integrations.collect(),
            receiver: Arc::clone(&group.receiver),
            has_flushed: group.has_flushed,
            next_flush: group.next_flush,
            is_quiet,
            reminders: reminders.unwrap_or_default(),
        })
    }
}

fn firing(
    group: &AggregationGroup,
    grace: RestartGrace,
    now: Timestamp,
) -> impl Iterator<Item = &GroupMember> {
    group
        .members
        .iter()
        .filter(move |member| !member.orphaned && grace.is_firing(&member.alert, now))
}

/// Returns true if the log lists as firing all alerts that the group has not sent to this
/// integration.
fn is_known(entry: &LogEntry, group: &AggregationGroup, bit: u8) -> bool {
    let mut new = group.members.iter().filter(|member| !member.notified.contains(bit)).peekable();
    if !new.peek().is_some_and(|first| entry.firing.contains(&first.hash)) {
        return false;
    }
    let firing: HashSet<u64> = entry.firing.iter().copied().collect();
    new.all(|member| firing.contains(&member.hash))
}

fn error_of(run: &IntegrationRun) -> Option<Arc<str>> {
    run.last_error.as_ref().map(|(error, _)| Arc::from(error.as_str()))
}

impl LiveIntegration {
    fn running(
        run: &IntegrationRun,
        notified_at: Option<Timestamp>,
        error: Option<Arc<str>>,
        now: Timestamp,
    ) -> Self {
        let attempt_at = match run.state {
            RunState::BackOff(at) => Some(at),
            RunState::InFlight | RunState::Queued(_) => Some(now),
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
            is_known: false,
        }
    }
}

impl LiveGroup {
    #[must_use]
    pub fn has_integrations(&self) -> bool {
        !self.integrations.is_empty()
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
        let is_forwarded = alert.is_covered && member.notified.is_empty();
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
            let error = integration.error.clone();
            return NotifyStatus::Failed { next, attempts, error };
        }
        if !member.notified.contains(bit) && integration.is_waiting_for_peers {
            return NotifyStatus::PeersFirst { next };
        }
        if !member.notified.contains(bit) && !integration.is_known {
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
        if tick > due {
            return Some(tick);
        }
        let ticks = due.since(tick).as_nanos().checked_div(interval.as_nanos())? + 1;
        Some(tick + interval.saturating_mul(u32::try_from(ticks).ok()?))
    }
}
