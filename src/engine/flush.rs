//! A group's flush on its way through the pipeline: a state machine that owns its alerts and its integrations' runs.
//!
//! [`Flush::stages`] has the stages that all integrations share, in Alertmanager's order; [`Flush::notify`] follows for
//! the fallback filter and then each integration, independently of the others: dedup, retry, set-notifies. Waiting is the dispatcher's business: it
//! comes back with a [`FlushEvent`].

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::action::{Cluster, PipelineCounts};
use super::dispatch::GroupSlot;
use super::fallback::Coverage;
use super::group::{AggregationGroup, Member, record_outcome};
use super::inhibit::Inhibitor;
use super::marker::{AlertState, GroupMarker};
use super::memory::{LastNotified, Memory, View};
use super::nflog::{Nflog, NotifiedAlerts};
use super::outbox::Outbox;
use super::pipeline::{self, any_left};
use super::plan::{Plan, PlannedReceiver};
use super::report::{MutedBy, NotifyAnswer, report_muted};
use super::route::RouteOptions;
use super::run::{Run, RunState};
use super::silence::Silences;
use crate::model::{
    Alert, AlertId, Balance, DeliveryOutcome, IntegrationId, LabelSet, NotifiedBy, Outcome,
    ReceiverData, Suppression, Timestamp,
};

/// A flush has at least this long.
const LEAST_TIME: Duration = Duration::from_secs(10);
/// How long after a flush's deadline a cancelled request may take to end. A success is still logged
/// then, so that it is not repeated.
const GRACE: Duration = Duration::from_secs(5);

/// An alert as the flush found it in the group.
#[derive(Debug, Clone, PartialEq)]
pub struct FlushAlert {
    /// Which alert.
    pub id: AlertId,
    /// Its state then.
    pub alert: Arc<Alert>,
    /// By which the notification log knows it.
    pub hash: u64,
    /// Whether it was over at the flush's tick, or at the end of its wait for peers. It stays what it was then until
    /// the flush is over.
    pub resolved: bool,
    /// Whether nothing has been heard of it since we started: the notification log says as what it counts.
    pub remembered: bool,
    /// Whether its resolved passes the stages that mute: somebody was notified that it fires, and the plan wants it
    /// ([`resolve_when_muted`](super::plan::Options::resolve_when_muted)).
    pub unmutable: bool,
    /// The integrations for which it fires, one bit each.
    pub firing: u64,
    /// Those for which it is resolved.
    pub over: u64,
    /// The integrations for which its last change is pending. While the flush runs, they are its business and not the
    /// group's.
    pub pending: u64,
    /// Why a stage dropped it.
    pub muted: Option<Suppression>,
    /// Which silence, alert or time intervals that were.
    pub(crate) muted_by: Option<MutedBy>,
}

impl FlushAlert {
    /// The alert as it is in the group at `at`, with the changes that are pending.
    pub(crate) fn of(member: &mut Member, all: u64, memory: Memory, at: Timestamp) -> Self {
        let resolved = !memory.is_firing(&member.alert, at);
        let remembered = !member.orphaned && memory.remembers(&member.alert, at);
        let (firing, over) = match (member.orphaned, remembered, resolved) {
            (true, _, true) => (0, member.known_to()),
            (true, _, false) | (false, true, _) => (0, 0),
            (false, false, false) => (all, 0),
            (false, false, true) => (0, all),
        };
        Self {
            id: member.id,
            alert: Arc::clone(&member.alert),
            hash: member.hash,
            resolved,
            remembered,
            unmutable: false,
            firing,
            over,
            pending: std::mem::take(&mut member.pending),
            muted: None,
            muted_by: None,
        }
    }

    /// For which integrations its change gets an outcome now. A resolve that is only remembered is still owed to those for
    /// which the alert goes on firing.
    pub(crate) fn decided(&self) -> u64 {
        if self.resolved { self.pending & !self.firing } else { self.pending }
    }

    /// Whether it may leave the group once everybody is notified.
    pub(crate) fn is_over(&self, was_looked_at: bool) -> bool {
        if self.remembered {
            was_looked_at && self.muted.is_none() && self.firing == 0
        } else {
            self.resolved
        }
    }
}

/// How far a flush has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Phase {
    /// Held back until the cluster has settled.
    Settling,
    /// Waits for the peers before us.
    Waiting(Timestamp),
    /// The integrations are at work.
    Notifying,
    /// Out of time; requests in flight were cancelled and have a little longer to end.
    Cancelled,
    /// The cluster has settled: the stages follow.
    Settled(Timestamp),
}

/// What happens to a flush.
#[derive(Debug)]
pub(crate) enum FlushEvent {
    /// It begins, or the cluster has settled.
    Begun,
    /// The peers before us have had their time.
    Waited,
    /// The integration at this place may try again.
    Retry(u8),
    /// An attempt of the integration at this place ended.
    Finished(u8, DeliveryOutcome),
    OutOfTime,
    /// What it took along is outdated: a reload has led alerts elsewhere, or time has passed of which we know nothing.
    /// What has not been asked for yet is decided anew.
    Outdated,
}

/// What a flush works with.
pub(crate) struct Context<'a> {
    pub(crate) now: Timestamp,
    pub(crate) plan: &'a Plan,
    pub(crate) cluster: Cluster,
    pub(crate) memory: Memory,
    pub(crate) slot: GroupSlot,
    pub(crate) group: &'a mut AggregationGroup,
    pub(crate) inhibitor: &'a Inhibitor,
    pub(crate) silences: &'a mut Silences,
    pub(crate) nflog: &'a mut Nflog,
    /// `None` unless tocsin is a fallback.
    pub(crate) coverage: Option<&'a Coverage>,
    pub(crate) counts: &'a mut PipelineCounts,
    pub(crate) balance: &'a mut Balance,
    pub(crate) outbox: &'a mut Outbox,
}

/// What a flush took along.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Content {
    /// The group's tick: "now" for time intervals and the repeat interval. The end of the wait for peers, if an alert
    /// changed during it and they had not notified what the flush found.
    pub(crate) at: Timestamp,
    /// When everything must be over.
    pub(crate) deadline: Timestamp,
    /// The route's options as they were at the tick.
    pub(crate) options: Arc<RouteOptions>,
    /// Sorted as receivers see them.
    pub(crate) alerts: Vec<FlushAlert>,
}

impl Content {
    /// Notes what the stages found, and the outcome of what they dropped.
    fn mark(&mut self, marker: GroupMarker, silences_asked: bool, context: &mut Context<'_>) {
        context.group.marker = marker;
        for alert in &mut self.alerts {
            if let Some(reason) = alert.muted {
                let pending = std::mem::take(&mut alert.pending);
                record_outcome(context.balance, Outcome::Suppressed(reason), pending);
            }
            let Some(member) = context.group.member_mut(alert.id) else { continue };
            member.state = match alert.muted {
                Some(Suppression::Silence | Suppression::Inhibition) => AlertState::Suppressed,
                // Muted by time before the silences were asked: what they said last still stands.
                Some(_) if !silences_asked && member.state == AlertState::Suppressed => {
                    AlertState::Suppressed
                }
                _ => AlertState::Active,
            };
        }
    }

    /// Alerts that changed since the tick count as they are now: a peer may have notified it, and nobody is notified of
    /// an older state after a newer one.
    fn catch_up(&mut self, context: &mut Context<'_>) {
        let (all, failing) = (context.group.all_bits(), context.group.failing);
        for alert in self.alerts.iter_mut().filter(|alert| alert.muted.is_none()) {
            let Some(member) = context.group.member_mut(alert.id) else { continue };
            let resolved = !context.memory.is_firing(&member.alert, context.now);
            let is_heard =
                alert.remembered && !context.memory.remembers(&member.alert, context.now);
            if resolved == alert.resolved && !is_heard {
                continue;
            }
            member.supersede(
                alert.pending & member.pending,
                !alert.resolved,
                failing,
                context.balance,
            );
            let pending = alert.pending;
            *alert = FlushAlert {
                unmutable: alert.unmutable,
                ..FlushAlert::of(member, all, context.memory, context.now)
            };
            alert.pending |= pending;
            self.at = context.now;
        }
    }

    /// As what the remembered alerts count for the integration of `mask`, by what it was last notified of.
    pub(super) fn look(&mut self, mask: u64, last: &LastNotified, context: &Context<'_>) {
        for alert in self.alerts.iter_mut().filter(|alert| alert.remembered) {
            let member = context.group.member(alert.id);
            let view = if member.is_some_and(|member| member.unconfirmed & mask != 0)
                && !last.by_peer_after(context.group.unconfirmed_at.min(context.memory.ran.1))
            {
                if alert.resolved { View::Resolved } else { View::Firing }
            } else {
                last.view(&alert.alert, alert.hash, self.at)
            };
            alert.firing &= !mask;
            alert.over &= !mask;
            match view {
                View::Firing => alert.firing |= mask,
                View::Resolved => alert.over |= mask,
                View::Absent => {}
            }
        }
    }

    /// The alerts that no stage dropped.
    pub(crate) fn kept(&self) -> impl Iterator<Item = &FlushAlert> {
        self.alerts.iter().filter(|alert| alert.muted.is_none())
    }

    /// What the integration of `mask` has been notified of.
    pub(crate) fn notified(
        &self,
        mask: u64,
        by: NotifiedBy,
        receiver_data: Option<Arc<ReceiverData>>,
    ) -> NotifiedAlerts {
        let (firing, resolved) = self.hashes(mask);
        NotifiedAlerts { firing: firing.into(), resolved: resolved.into(), receiver_data, by }
    }

    /// The hashes of the firing and of the resolved alerts for the integration of `mask`.
    pub(crate) fn hashes(&self, mask: u64) -> (Vec<u64>, Vec<u64>) {
        let firing =
            self.kept().filter(|alert| alert.firing & mask != 0).map(|alert| alert.hash).collect();
        let resolved =
            self.kept().filter(|alert| alert.over & mask != 0).map(|alert| alert.hash).collect();
        (firing, resolved)
    }
}

/// A flush that is not over yet.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Flush {
    pub(crate) content: Content,
    pub(crate) phase: Phase,
    /// By place of the integration when the flush began.
    pub(crate) runs: Vec<Run>,
    /// Whether what it took along is outdated, or a peer has notified something newer: the next flush follows at once.
    pub(crate) is_stale: bool,
}

impl Flush {
    pub(crate) fn on(&mut self, event: FlushEvent, context: &mut Context<'_>) {
        match event {
            FlushEvent::Begun => self.stages(context),
            FlushEvent::Waited => self.notify(context),
            // No request is unconfirmed: what is so now counts.
            FlushEvent::Retry(_)
                if self
                    .runs
                    .iter()
                    .all(|run| run.attempts == 0 || run.state == RunState::Done(true)) =>
            {
                self.notify(context);
                // If nothing is left to say, what has joined meanwhile has waited long enough.
                self.is_stale |= self.is_done()
                    && context.group.members.iter().any(|member| member.pending != 0);
            }
            FlushEvent::Retry(place) => match self.runs.get_mut(usize::from(place)) {
                // Nobody is notified of an older state after a newer one, whoever notified that.
                Some(run) if run.is_overtaken(&self.content, context) => {
                    run.cancel(context);
                    self.is_stale = true;
                }
                Some(run) => run.attempt(place, &mut self.content, context),
                None => {}
            },
            FlushEvent::Finished(place, outcome) => {
                let is_in_time = self.phase == Phase::Notifying
                    && context.now < self.content.deadline
                    && !self.is_stale;
                if let Some(run) = self.runs.get_mut(usize::from(place)) {
                    run.attempt_ended(outcome, is_in_time, &mut self.content, context);
                }
            }
            FlushEvent::OutOfTime => self.out_of_time(context),
            FlushEvent::Outdated => self.outdated(context),
        }
    }

    /// The stages that all integrations share: settle → inhibit → time active → time mute → silence → wait.
    fn stages(&mut self, context: &mut Context<'_>) {
        if !pipeline::settle::settle(context.cluster) {
            self.phase = Phase::Settling;
            return;
        }
        let (now, plan) = (context.now, context.plan);
        let (intervals, mut marker) = (&plan.time_intervals, GroupMarker::default());
        let Content { alerts, options, at, .. } = &mut self.content;
        let mut count = |reason, dropped: usize| {
            if dropped > 0 {
                *context.counts.suppressed.entry(reason).or_default() += dropped as u64;
            }
        };
        count(
            Suppression::Inhibition,
            pipeline::inhibit::inhibit(alerts, context.inhibitor, plan, now),
        );
        if any_left(alerts) {
            let dropped =
                pipeline::time_active::time_active(alerts, options, intervals, &mut marker, *at);
            count(Suppression::ActiveTime, dropped);
        }
        if any_left(alerts) {
            let dropped =
                pipeline::time_mute::time_mute(alerts, options, intervals, &mut marker, *at);
            count(Suppression::MuteTime, dropped);
        }
        let silences_asked = any_left(alerts);
        if silences_asked {
            count(Suppression::Silence, pipeline::silence::silence(alerts, context.silences, now));
        }
        self.content.mark(marker, silences_asked, context);
        report_muted(&self.content, context);
        if any_left(&self.content.alerts) {
            let integrations = &context.group.receiver.integrations;
            self.runs =
                (0..).zip(integrations).map(|(bit, (id, ends))| Run::new(id, *ends, bit)).collect();
        }
        let wait = pipeline::wait::wait(context.cluster, plan.options().peer_timeout);
        self.phase = Phase::Waiting(now + wait);
        if wait.is_zero() || self.runs.is_empty() {
            self.notify(context);
        }
    }

    /// The wait is over: each integration that has something to hear is notified. What the peers have notified
    /// meanwhile is done; what changed meanwhile has a tick of its own, at which they come first again. For the others
    /// it counts as it is now.
    fn notify(&mut self, context: &mut Context<'_>) {
        self.phase = Phase::Notifying;
        self.dedup(context);
        if context.now > self.content.at && self.runs.iter().any(|run| !run.is_done()) {
            self.content.catch_up(context);
            if self.content.at == context.now {
                self.dedup(context);
            }
        }
        for (place, run) in (0..).zip(&mut self.runs).filter(|(_, run)| !run.is_done()) {
            run.start(place, &mut self.content, context);
        }
    }

    /// If it waits for the peers before us, our turn comes at another time.
    pub(crate) fn wait_until(&mut self, turn: Timestamp) {
        if let Phase::Waiting(until) = &mut self.phase {
            *until = turn;
            self.content.deadline =
                self.content.deadline.max(turn + time_of(&self.content.options));
        }
    }

    fn dedup(&mut self, context: &mut Context<'_>) {
        pipeline::fallback::fallback(&mut self.content, context);
        for run in self.runs.iter_mut().filter(|run| !run.is_done()) {
            run.dedup(&mut self.content, context);
        }
    }

    /// A flush is out of time. Requests in flight are cancelled; what does not end soon has failed.
    fn out_of_time(&mut self, context: &mut Context<'_>) {
        let first = self.phase != Phase::Cancelled;
        for run in self.runs.iter_mut().filter(|run| !run.is_done()) {
            if run.state == RunState::InFlight && first {
                context.outbox.cancel(run.delivery);
                continue;
            }
            if run.state == RunState::InFlight {
                context.outbox.forget(run.delivery);
                run.unconfirmed = true;
                let error = "no answer in time".to_owned();
                let counts =
                    context.counts.integrations.entry(run.integration.clone()).or_default();
                counts.add_request(Some(&error), context.now);
                let answer = NotifyAnswer::Failed { error, is_retried: false, unconfirmed: true };
                run.report(answer, &self.content, context);
            }
            run.keep_turn(context);
            run.fail(context.counts);
        }
        self.phase = Phase::Cancelled;
        self.content.deadline = context.now + GRACE;
    }

    fn outdated(&mut self, context: &mut Context<'_>) {
        let has_begun = matches!(self.phase, Phase::Notifying | Phase::Cancelled);
        // What has left the group may leave the store. What a request is about is still there, if only as orphaned.
        self.content.alerts.retain(|alert| {
            let stays =
                context.group.member(alert.id).is_some_and(|member| has_begun || !member.orphaned);
            if !stays {
                record_outcome(context.balance, Outcome::Superseded, alert.pending);
            }
            stays
        });
        if has_begun {
            let waits =
                |run: &&mut Run| matches!(run.state, RunState::BackOff(_) | RunState::Queued(_));
            for run in self.runs.iter_mut().filter(waits) {
                run.cancel(context);
            }
            self.is_stale = true;
        }
    }

    /// Returns true if an attempt has failed and another one may follow.
    pub(crate) fn is_retrying(&self) -> bool {
        self.runs.iter().any(|run| !run.is_done() && run.last_error.is_some())
    }

    /// Whether every integration is done.
    pub(crate) fn is_done(&self) -> bool {
        !matches!(self.phase, Phase::Settling | Phase::Settled(_) | Phase::Waiting(_))
            && self.runs.iter().all(Run::is_done)
    }

    /// Whether every integration is done, and well. One that never came so far was out of time.
    pub(crate) fn succeeded(&self) -> bool {
        self.is_done()
            && (self.phase == Phase::Notifying || !self.runs.is_empty())
            && self.runs.iter().all(|run| run.state == RunState::Done(true))
    }

    /// The alerts in requests that were not acknowledged.
    pub(crate) fn sent(&self) -> HashSet<AlertId> {
        let unconfirmed: Vec<&Run> = self.runs.iter().filter(|run| run.is_unconfirmed()).collect();
        let sent =
            self.content.kept().filter(|alert| unconfirmed.iter().any(|run| run.tells(alert)));
        sent.map(|alert| alert.id).collect()
    }
}

/// How long the integrations of a flush have.
pub(crate) fn time_of(options: &RouteOptions) -> Duration {
    options.group_interval.max(LEAST_TIME)
}

/// The bit of an integration within its receiver.
pub(crate) fn bit_of(receiver: &PlannedReceiver, integration: &IntegrationId) -> Option<u8> {
    receiver
        .integrations
        .iter()
        .position(|(candidate, _)| candidate == integration)
        .and_then(|place| u8::try_from(place).ok())
}

/// `bits` of the integrations of `old` as bits of those of `new`, and how many have no place there.
pub(crate) fn remap_bits(bits: u64, old: &PlannedReceiver, new: &PlannedReceiver) -> (u64, u32) {
    let mut moved = 0;
    let mut lost = 0;
    for (place, (integration, _)) in old.integrations.iter().enumerate() {
        if bits & (1 << place) != 0 {
            match bit_of(new, integration) {
                Some(bit) => moved |= 1 << bit,
                None => lost += 1,
            }
        }
    }
    (moved, lost)
}

/// The order of alerts in notifications: by `job`, then by `instance` (having one comes first), then by labels.
pub fn sort_alerts<T>(alerts: &mut Vec<T>, labels: impl Fn(&T) -> &LabelSet) {
    if alerts.len() < 2 {
        return;
    }
    // Looked up once, and not at each comparison.
    let mut order: Vec<_> = alerts
        .iter()
        .map(labels)
        .enumerate()
        .map(|(place, labels)| {
            let by = ["job", "instance"]
                .map(|name| labels.get(name))
                .map(|value| (value.is_none(), value));
            (by, labels, place)
        })
        .collect();
    order.sort_by(|left, right| left.0.cmp(&right.0).then_with(|| left.1.compare(right.1)));
    let order: Vec<usize> = order.into_iter().map(|(.., place)| place).collect();
    let mut unsorted: Vec<Option<T>> = alerts.drain(..).map(Some).collect();
    alerts.extend(order.into_iter().filter_map(|place| unsorted[place].take()));
}
