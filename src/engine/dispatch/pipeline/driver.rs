//! Runs a flush through the stages, one input at a time.
//!
//! Alertmanager's stages call each other, and block while they wait. Here a stage that must wait
//! returns, and the flush continues with a later `FlushInput`. A flush thus has three parts:
//! `start` up to the wait for peers, `notify` after it, and `take_turn` for each request that the
//! scheduler had queued.
//!
//! A *run* is one flush's notification to one integration, with its retries. The *batch* is the
//! flush's copy of its group's alerts.

use super::context::FlushContext;
use super::decisions::report_held;
use super::deduplicate::deduplicate_run;
use super::escalation::{escalation, update_clocks};
use super::fallback::backup;
use super::firings::update_firings;
use super::inhibit::inhibit;
use super::muting::record_muted;
use super::retry;
use super::settle::settle;
use super::silence::silence;
use super::time_active::time_active;
use super::time_mute::time_mute;
use super::wait::{refresh_batch, wait};
use super::waiting::{due_pages, is_outdated, leave_out_muted};
use crate::engine::dispatch::balance::record_outcome;
use crate::engine::dispatch::batch::FlushBatch;
use crate::engine::dispatch::flush::{Flush, IntegrationRun, Phase, RunState};
use crate::engine::dispatch::marker::GroupMarker;
use crate::model::{ChangeOutcome, DeliveryOutcome};

/// A stage that drops alerts for all integrations, by setting `FlushAlert::muted`.
pub(super) type Stage = fn(&mut FlushBatch, &mut FlushContext<'_>);

/// These run once, when the cluster has settled. A stage is skipped if no alert is left. Afterwards
/// `record_muted` gives the dropped alerts their outcome.
pub(super) const BEFORE_WAIT: &[Stage] = &[inhibit, time_active, time_mute, silence];

/// These run before each pass of the dedup stage, so possibly several times per flush. Each records
/// the outcome of the alerts that it drops.
const AFTER_WAIT: &[Stage] = &[backup, escalation];

/// A number is an index into `Flush::runs`.
#[derive(Debug)]
pub(crate) enum FlushInput {
    /// The flush begins, or the cluster has settled.
    Start,
    /// The wait for peers has ended.
    WaitEnded,
    /// A run's backoff has ended.
    Retry(u8),
    /// The scheduler lets a queued run start.
    Turn(u8),
    /// The scheduler abandons a run's request.
    Hung(u8),
    /// A run's attempt has ended.
    Finished(u8, DeliveryOutcome),
    TimedOut,
    /// A reload or a clock gap has made the batch outdated. The next flush decides again about
    /// everything that is not in flight.
    Outdated,
}

pub(crate) fn advance(flush: &mut Flush, input: FlushInput, context: &mut FlushContext<'_>) {
    let is_start = matches!(input, FlushInput::Start | FlushInput::WaitEnded);
    match input {
        FlushInput::Start => start(flush, context),
        FlushInput::WaitEnded => notify(flush, context),
        FlushInput::Retry(index) => retry::queue(&mut flush.runs[usize::from(index)], context),
        FlushInput::Turn(index) => take_turn(flush, index, context),
        FlushInput::Hung(index) => retry::abandon(&mut flush.runs[usize::from(index)], context),
        FlushInput::Finished(index, outcome) => {
            let may_retry = flush.phase == Phase::Notifying
                && context.now < flush.batch.deadline
                && !flush.is_stale;
            if let Some(run) = flush.runs.get_mut(usize::from(index)) {
                retry::attempt_ended(run, outcome, may_retry, &mut flush.batch, context);
            }
        }
        FlushInput::TimedOut => retry::time_out(flush, context),
        FlushInput::Outdated => invalidate(flush, context),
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
        for (id, ticket) in &context.group.tickets {
            if let Some(run) = flush.runs.iter_mut().find(|run| run.integration == *id) {
                run.ticket = ticket.clone();
            }
        }
    }

    if wait(flush, context).is_continue() {
        notify(flush, context);
    }
}

/// Runs the stages after the wait for peers.
fn notify(flush: &mut Flush, context: &mut FlushContext<'_>) {
    flush.phase = Phase::Notifying;
    decide(flush, &[], context);
    for (index, run) in (0..).zip(&mut flush.runs).filter(|(_, run)| !run.is_done()) {
        retry::start(run, index, &mut flush.batch, context);
    }
}

/// Finishes the runs that have nothing to send.
///
/// An integration that a peer has notified of this batch is done. Later changes are left to the
/// next tick, at which the peers come first again. For the other integrations the batch is
/// refreshed first, apart from the `still_due` alerts.
fn decide(flush: &mut Flush, still_due: &[u64], context: &mut FlushContext<'_>) {
    for alert in flush.batch.unmuted() {
        context.silences.compare_acknowledgements(alert.id, &alert.alert.labels, context.now);
    }
    deduplicate(flush, context);
    #[cfg(test)]
    if context.firings.keeps_batch {
        return;
    }
    if context.now > flush.batch.at && flush.runs.iter().any(|run| !run.is_done()) {
        refresh_batch(&mut flush.batch, still_due, context);
        if flush.batch.at == context.now {
            update_firings(&flush.batch, context);
            deduplicate(flush, context);
        }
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

/// Sends what is still true of the run at `index`, which has waited for the scheduler.
fn take_turn(flush: &mut Flush, index: u8, context: &mut FlushContext<'_>) {
    // While no request is unconfirmed, the batch can still be brought up to date.
    let is_untried = flush.runs.iter().all(|run| run.attempts == 0 || run.succeeded());
    if is_untried {
        decide(flush, &due_pages(&flush.runs, &flush.batch, context), context);
    }
    let (run, batch) = (&mut flush.runs[usize::from(index)], &mut flush.batch);
    // This comes first, because a peer's entry lacks the muted alerts too.
    let has_rest = !run.is_done() && leave_out_muted(run, batch, context);
    if run.is_done() {
        // The dedup stage has finished it.
    } else if !is_untried && is_outdated(run, batch, context) {
        retry::cancel(run);
        flush.is_stale = true;
    } else if has_rest {
        retry::attempt(run, index, batch, context);
    } else {
        retry::cancel(run);
    }
    // If nothing was left to send, alerts that joined in the meantime have waited long enough.
    flush.is_stale |= is_untried
        && flush.succeeded()
        && context.group.members.iter().any(|member| !member.pending.is_empty());
}

fn invalidate(flush: &mut Flush, context: &mut FlushContext<'_>) {
    let is_sending = matches!(flush.phase, Phase::Notifying | Phase::Cancelled);
    // An alert that has left the group may leave the store too. One that is in a request is still
    // in the group, if only as an orphan.
    flush.batch.alerts.retain(|alert| {
        let stays =
            context.group.member(alert.id).is_some_and(|member| is_sending || !member.orphaned);
        if !stays {
            record_outcome(context.balance, ChangeOutcome::Superseded, alert.pending);
        }
        stays
    });
    if is_sending {
        for run in &mut flush.runs {
            if matches!(run.state, RunState::BackOff(_) | RunState::Queued(_)) {
                retry::cancel(run);
            }
        }
        flush.is_stale = true;
    }
}
