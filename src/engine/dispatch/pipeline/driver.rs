//! Runs a flush through the stages, one event at a time.

use super::context::FlushContext;
use super::decisions::report_held;
use super::deduplicate::deduplicate_run;
use super::escalation::{escalation, has_withdrawn, update_clocks};
use super::fallback::fallback;
use super::firings::update_firings;
use super::inhibit::inhibit;
use super::muting::record_muted;
use super::retry;
use super::settle::settle;
use super::silence::silence;
use super::time_active::time_active;
use super::time_mute::time_mute;
use super::wait::{refresh_batch, wait};
use crate::engine::dispatch::balance::record_outcome;
use crate::engine::dispatch::batch::FlushBatch;
use crate::engine::dispatch::flush::{Flush, IntegrationRun, Phase, RunState};
use crate::engine::dispatch::marker::GroupMarker;
use crate::model::{DeliveryOutcome, Outcome};

/// A stage that drops alerts for all integrations, by setting `FlushAlert::muted`.
pub(super) type Stage = fn(&mut FlushBatch, &mut FlushContext<'_>);

/// These run once, when the cluster has settled. A stage is skipped if no alert is left. Afterwards
/// `record_muted` gives the dropped alerts their outcome.
pub(super) const BEFORE_WAIT: &[Stage] = &[inhibit, time_active, time_mute, silence];

/// These run before each pass of the dedup stage, so possibly several times per flush. Each records
/// the outcome of the alerts that it drops.
const AFTER_WAIT: &[Stage] = &[fallback, escalation];

/// `Retry` and `Finished` carry an index into `Flush::runs`.
#[derive(Debug)]
pub(crate) enum FlushEvent {
    /// The flush begins, or the cluster has settled.
    Start,
    /// The wait for peers has ended.
    WaitEnded,
    /// A run's backoff has ended, or it has reached the front of the send queue.
    Retry(u8),
    /// A run's attempt has ended.
    Finished(u8, DeliveryOutcome),
    TimedOut,
    /// A reload or a clock gap has made the batch outdated. The next flush decides again about
    /// everything that is not in flight.
    Outdated,
}

pub(crate) fn advance(flush: &mut Flush, event: FlushEvent, context: &mut FlushContext<'_>) {
    let is_start = matches!(event, FlushEvent::Start | FlushEvent::WaitEnded);
    match event {
        FlushEvent::Start => start(flush, context),
        FlushEvent::WaitEnded => notify(flush, context),
        FlushEvent::Retry(index) => resume(flush, index, context),
        FlushEvent::Finished(index, outcome) => {
            let may_retry = flush.phase == Phase::Notifying
                && context.now < flush.batch.deadline
                && !flush.is_stale;
            if let Some(run) = flush.runs.get_mut(usize::from(index)) {
                retry::attempt_ended(run, outcome, may_retry, &mut flush.batch, context);
            }
        }
        FlushEvent::TimedOut => retry::time_out(flush, context),
        FlushEvent::Outdated => invalidate(flush, context),
    }
    if is_start {
        report_held(flush, context);
    }
}

/// Runs the stages up to the wait for peers.
fn start(flush: &mut Flush, context: &mut FlushContext<'_>) {
    if settle(flush, context).is_break() {
        return;
    }
    context.group.marker = GroupMarker::default();
    for stage in BEFORE_WAIT {
        if flush.batch.has_unmuted() {
            stage(&mut flush.batch, context);
        }
    }
    record_muted(&mut flush.batch, context);
    update_firings(&flush.batch, context);
    update_clocks(&flush.batch, context);
    if flush.batch.has_unmuted() {
        let integrations = (0..).zip(&context.group.receiver.integrations);
        flush.runs = integrations
            .map(|(bit, (id, send_resolved))| IntegrationRun::new(id, *send_resolved, bit))
            .collect();
    }
    if wait(flush, context).is_continue() {
        notify(flush, context);
    }
}

/// Runs the stages after the wait for peers.
///
/// An integration that a peer has notified of this batch is done. Later changes are left to the
/// next tick, at which the peers come first again. For the other integrations the batch is
/// refreshed first.
fn notify(flush: &mut Flush, context: &mut FlushContext<'_>) {
    flush.phase = Phase::Notifying;
    for alert in flush.batch.unmuted() {
        context.silences.compare_acknowledgements(alert.id, &alert.alert.labels, context.now);
    }
    deduplicate(flush, context);
    if context.now > flush.batch.at && flush.runs.iter().any(|run| !run.is_done()) {
        refresh_batch(&mut flush.batch, context);
        if flush.batch.at == context.now {
            update_firings(&flush.batch, context);
            deduplicate(flush, context);
        }
    }
    for (index, run) in (0..).zip(&mut flush.runs).filter(|(_, run)| !run.is_done()) {
        retry::start(run, index, &mut flush.batch, context);
    }
}

fn deduplicate(flush: &mut Flush, context: &mut FlushContext<'_>) {
    for stage in AFTER_WAIT {
        stage(&mut flush.batch, context);
    }
    for run in flush.runs.iter_mut().filter(|run| !run.is_done()) {
        deduplicate_run(run, &mut flush.batch, context);
    }
}

/// Continues the run at `index` after its backoff or its time in the send queue.
fn resume(flush: &mut Flush, index: u8, context: &mut FlushContext<'_>) {
    // While no request is unconfirmed, the batch can still be brought up to date.
    if flush.runs.iter().all(|run| run.attempts == 0 || run.succeeded()) {
        notify(flush, context);
        // If nothing was left to send, alerts that joined in the meantime have waited long enough.
        flush.is_stale |= flush.is_done()
            && context.group.members.iter().any(|member| !member.pending.is_empty());
    } else if let Some(run) = flush.runs.get_mut(usize::from(index)) {
        if retry::is_overtaken(run, &flush.batch, context) || has_withdrawn(&flush.batch, context) {
            retry::cancel(run, context);
            flush.is_stale = true;
        } else {
            retry::attempt(run, index, &mut flush.batch, context);
        }
    }
}

fn invalidate(flush: &mut Flush, context: &mut FlushContext<'_>) {
    let is_sending = matches!(flush.phase, Phase::Notifying | Phase::Cancelled);
    // An alert that has left the group may leave the store too. One that is in a request is still
    // in the group, if only as an orphan.
    flush.batch.alerts.retain(|alert| {
        let stays =
            context.group.member(alert.id).is_some_and(|member| is_sending || !member.orphaned);
        if !stays {
            record_outcome(context.balance, Outcome::Superseded, alert.pending);
        }
        stays
    });
    if is_sending {
        for run in &mut flush.runs {
            if matches!(run.state, RunState::BackOff(_) | RunState::Queued(_)) {
                retry::cancel(run, context);
            }
        }
        flush.is_stale = true;
    }
}
