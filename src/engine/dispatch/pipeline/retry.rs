//! Retry stage: sends one integration's notification until it succeeds, fails permanently or the
//! flush times out. The scheduler decides when each request starts.
//!
//! A *run* is one flush's notification to one integration, with its retries. A request is
//! *unconfirmed* if it got no response: it may have arrived, so it counts as neither delivered nor
//! rejected. A run's *ticket* is its place in the scheduler's queue, where a new page goes first.
//!
//! The *backup* is the receiver that tocsin pages when Alertmanager does not. In *shadow mode*,
//! tocsin only records what it would have sent. An alert is *restored* if it was read from disk at
//! startup, and has not been pushed since.

use std::sync::Arc;
use std::time::Duration;

use super::context::FlushContext;
use super::decisions::{is_after_acknowledgement, report_sent};
use super::escalation::{count_escalated, mark_attempted};
use super::set_notifies::set_notifies;
use super::wait::peer_wait;
use crate::engine::action::{Action, Notice};
use crate::engine::counts::LastFailure;
use crate::engine::dispatch::batch::{FlushAlert, FlushBatch};
use crate::engine::dispatch::flush::{Flush, IntegrationRun, Phase, RunState, flush_timeout};
use crate::engine::dispatch::scheduler::shuffle;
use crate::engine::report::{NotifyRequest, Report, RequestStatus};
use crate::model::{
    Alert, DeliveryOutcome, FailureReason, Fingerprint, Notification, NotificationReason,
    NotifiedBy, ReceiverData, Timestamp,
};

/// How often one flush sends a notification without firing alerts that gets no response.
const MAX_UNCONFIRMED_RESOLVES: u32 = 3;
/// How long a cancelled request may take to end. A success is still logged then, so that it is not
/// repeated.
const CANCEL_GRACE: Duration = Duration::from_secs(5);

/// Starts a run that the dedup stage has found a reason for. `index` is its index in `Flush::runs`.
pub(super) fn start(
    run: &mut IntegrationRun,
    index: u8,
    batch: &mut FlushBatch,
    context: &mut FlushContext<'_>,
) {
    if context.plan.options().shadow {
        withhold(run, batch, context);
        return;
    }

    context.counts_of(&run.integration).notifications += 1;
    if run.alerts(batch).next().is_none() {
        return attempt(run, index, batch, context);
    }

    mark_attempted(run.bit, batch, context);
    begin_ticket(run, batch, context);

    if !run.ticket.is_limited && context.outbox.has_capacity(&run.integration, context.plan) {
        attempt(run, index, batch, context);
    } else {
        queue(run, context);
        context.group.failing.insert(run.bit);
    }
}

/// Ranks the run as a new page if it carries one that no earlier flush has tried to send, and
/// that no Alertmanager has delivered.
fn begin_ticket(run: &mut IntegrationRun, batch: &FlushBatch, context: &FlushContext<'_>) {
    let mut due = run.due(batch, context);
    if let Some(needs) = context.needs {
        due.retain(|alert| !needs.is_confirmed(alert.id));
    }
    if due.iter().any(|alert| run.ticket.lacks(alert.hash)) {
        // In an outage, old and new alerts come to need the backup at the same moment.
        let starts_at = match context.needs {
            Some(_) => due.iter().map(|alert| alert.alert.starts_at).max(),
            None => None,
        };
        // Otherwise a later peer's old storm would be as urgent as an earlier peer's new page.
        let waited = peer_wait(context.cluster, context.plan.options().peer_timeout);
        run.ticket.begin_page(starts_at.unwrap_or_default(), context.now - waited);
    }
    run.ticket.begin_flush();
}

/// Leaves the run's next attempt to the scheduler.
pub(super) fn queue(run: &mut IntegrationRun, context: &FlushContext<'_>) {
    run.state = RunState::Queued(*run.ticket.place.get_or_insert_with(|| last_place(context)));
}

fn last_place(context: &FlushContext<'_>) -> Timestamp {
    context.now + shuffle(context.group.serial, context.cluster.position)
}

/// In shadow mode, records the notification as if it had been delivered.
fn withhold(run: &mut IntegrationRun, batch: &mut FlushBatch, context: &mut FlushContext<'_>) {
    if run.alerts(batch).next().is_some() {
        context.counts_of(&run.integration).withheld += 1;
        run.delivery = context.outbox.withhold();
        run.attempts = 1;
        run.started = context.now;
        report_sent(run, batch, context);
        report(run, RequestStatus::Withheld, batch, context);
        let notification = notification(run, batch, context);
        context.outbox.push(Action::Render(Box::new(notification)));
    }
    set_notifies(run, NotifiedBy::Nobody, None, batch, context);
}

/// Starts a request. A first one that was queued gets the full flush timeout.
pub(super) fn attempt(
    run: &mut IntegrationRun,
    index: u8,
    batch: &mut FlushBatch,
    context: &mut FlushContext<'_>,
) {
    if run.alerts(batch).next().is_none() {
        // Every alert has resolved, and `send_resolved` is off.
        let receiver_data = run.receiver_data.clone();
        return set_notifies(run, NotifiedBy::Us, receiver_data, batch, context);
    }

    if run.attempts == 0 {
        run.delivery = context.outbox.new_delivery();
        report_sent(run, batch, context);
        if run.state != RunState::New {
            mark_attempted(run.bit, batch, context);
            batch.deadline = batch.deadline.max(context.now + flush_timeout(&batch.options));
        }
    }

    run.attempts += 1;
    run.started = context.now;
    run.state = RunState::InFlight;
    run.is_watched = !context.group.receiver.with_timeout.contains(run.bit);
    context.scheduler.started(run);
    run.ticket.is_new = false;
    run.ticket.place = Some(last_place(context));

    let notification = notification(run, batch, context);
    context.outbox.send(notification, context.slot, index);
    report(run, RequestStatus::InFlight, batch, context);
}

fn notification(
    run: &IntegrationRun,
    batch: &FlushBatch,
    context: &FlushContext<'_>,
) -> Notification {
    Notification {
        delivery: run.delivery,
        attempt: run.attempts,
        integration: run.integration.clone(),
        group_key: Arc::clone(&context.group.key),
        group_labels: batch.options.notified_labels(&context.group.labels),
        route_id: Arc::clone(&context.group.route_id),
        route_labels: Arc::clone(&batch.options.labels),
        reason: run.reason,
        at: batch.at,
        alerts: run.alerts(batch).map(|alert| as_sent(alert, run.bit, batch.at)).collect(),
        newly_firing: newly_firing(run, batch, context),
        previous_at: run.logged_at,
        receiver_data: run.receiver_data.clone(),
        deadline: batch.deadline,
        backup: is_backup(batch, context),
    }
}

fn newly_firing(
    run: &IntegrationRun,
    batch: &FlushBatch,
    context: &FlushContext<'_>,
) -> Arc<[Fingerprint]> {
    if run.reason != NotificationReason::NewAlertsAdded {
        return Arc::default();
    }
    run.due(batch, context).into_iter().map(|alert| alert.alert.fingerprint()).collect()
}

/// Cancels a request that seems to hang. Its outcome then leads to a retry.
pub(super) fn abandon(run: &mut IntegrationRun, context: &mut FlushContext<'_>) {
    run.is_watched = false;
    run.ticket.abandoned += 1;
    context.outbox.cancel(run.delivery);
}

/// Finishes the run or schedules its next attempt.
pub(super) fn attempt_ended(
    run: &mut IntegrationRun,
    outcome: DeliveryOutcome,
    may_retry: bool,
    batch: &mut FlushBatch,
    context: &mut FlushContext<'_>,
) {
    let now = context.now;
    let is_resolve = batch.firing(run.bit).next().is_none();
    context
        .counts_of(&run.integration)
        .add_request(LastFailure::of(&outcome, is_resolve, now), now);
    context.scheduler.ended(run, &outcome, now);
    run.ticket.is_limited = outcome.rate_limit().is_some();
    let retry_at = run.back_off(&outcome, now);

    let (error, reason, unconfirmed) = match outcome {
        DeliveryOutcome::Delivered(data) => return succeed(run, data, batch, context),
        DeliveryOutcome::Retry { error, reason, unconfirmed, .. }
        | DeliveryOutcome::Failed { error, reason, unconfirmed } => (error, reason, unconfirmed),
    };

    if unconfirmed {
        run.set_unconfirmed();
    }
    context.touch(batch);
    let is_new_error = run.last_error.as_ref().is_none_or(|(last, _)| *last != error);
    run.last_error = Some((error.clone(), reason));

    // The receiver may have accepted each unconfirmed attempt, so more retries could repeat the
    // resolve.
    let is_abandoned = unconfirmed && run.attempts >= MAX_UNCONFIRMED_RESOLVES && is_resolve;
    let retry_at = if may_retry && !is_abandoned { retry_at } else { None };
    let status = RequestStatus::Failed {
        error: error.clone(),
        reason,
        is_retried: retry_at.is_some(),
        unconfirmed: run.unconfirmed,
    };
    report(run, status, batch, context);

    let Some(retry_at) = retry_at else { return fail(run, context) };
    run.state = RunState::BackOff(retry_at);
    if is_new_error {
        context.outbox.push(Action::Notice(Notice::NotifyRetry {
            group_key: Arc::clone(&context.group.key),
            integration: run.integration.clone(),
            attempts: run.attempts,
            error,
        }));
    }
}

fn succeed(
    run: &mut IntegrationRun,
    receiver_data: Option<Arc<ReceiverData>>,
    batch: &mut FlushBatch,
    context: &mut FlushContext<'_>,
) {
    report(run, RequestStatus::Accepted, batch, context);
    count_escalated(run.bit, batch, context);
    let receiver_data = receiver_data.or_else(|| run.receiver_data.clone());
    set_notifies(run, NotifiedBy::Us, receiver_data, batch, context);
    if run.attempts > 1 || is_backup(batch, context) {
        context.outbox.push(Action::Notice(Notice::NotifyRecovered {
            group_key: Arc::clone(&context.group.key),
            integration: run.integration.clone(),
            attempts: run.attempts,
        }));
    }
}

fn fail(run: &mut IntegrationRun, context: &mut FlushContext<'_>) {
    run.state = RunState::Done(false);
    let reason = run
        .last_error
        .as_ref()
        .map_or(FailureReason::ContextDeadlineExceeded, |(_, reason)| *reason);
    *context.counts_of(&run.integration).failed.entry(reason.counted_as()).or_default() += 1;
}

/// Handles the flush's deadline. The first call cancels the requests in flight and fails the other
/// runs. The second, after `CANCEL_GRACE`, fails the requests that have not ended.
pub(super) fn time_out(flush: &mut Flush, context: &mut FlushContext<'_>) {
    let now = context.now;
    for run in flush.runs.iter_mut().filter(|run| !run.is_done()) {
        if run.state == RunState::InFlight {
            if flush.phase != Phase::Cancelled {
                context.outbox.cancel(run.delivery);
                continue;
            }

            context.outbox.forget(run.delivery);
            run.set_unconfirmed();
            let error = "no response in time".to_owned();
            let reason = FailureReason::ContextDeadlineExceeded;
            let failure = LastFailure {
                at: now,
                reason,
                is_permanent: false,
                only_resolves: flush.batch.firing(run.bit).next().is_none(),
                error: error.clone(),
            };
            context.counts_of(&run.integration).add_request(Some(failure), now);
            let status =
                RequestStatus::Failed { error, reason, is_retried: false, unconfirmed: true };
            report(run, status, &flush.batch, context);
        }

        if matches!(run.state, RunState::Queued(_)) {
            let error = if run.ticket.is_limited {
                "other notifications used up the receiver's rate limit"
            } else {
                "too many notifications in flight; raise the open file limit (ulimit -n)"
            };
            let reason = FailureReason::ContextDeadlineExceeded;
            run.last_error.get_or_insert_with(|| (error.to_owned(), reason));
        }
        fail(run, context);
    }

    flush.phase = Phase::Cancelled;
    flush.batch.deadline = now + CANCEL_GRACE;
}

/// Ends a run that is not in flight, and leaves the decision to the group's next flush.
pub(super) fn cancel(run: &mut IntegrationRun) {
    run.state = RunState::Done(false);
    let error = "cancelled because the notification is outdated";
    run.last_error.get_or_insert_with(|| (error.to_owned(), FailureReason::ContextCanceled));
}

fn report(
    run: &IntegrationRun,
    answer: RequestStatus,
    batch: &FlushBatch,
    context: &mut FlushContext<'_>,
) {
    if !context.outbox.reports.is_enabled() {
        return;
    }

    let with_events = context.outbox.reports.with_events;
    let muted = batch.alerts.iter().filter(|alert| with_events && alert.muted.is_some());
    let request = Box::new(NotifyRequest {
        delivery: run.delivery,
        group: context.group.origin(),
        integration: run.integration.clone(),
        reason: run.reason,
        is_after_acknowledgement: is_after_acknowledgement(run.bit, batch, context),
        backup: is_backup(batch, context),
        fallback_reason: String::new(),
        attempts: run.attempts,
        flushed_at: batch.at,
        alerts: run.alerts(batch).map(|alert| as_sent(alert, run.bit, batch.at)).collect(),
        newly_firing: newly_firing(run, batch, context),
        muted: muted.map(|alert| Arc::clone(&alert.alert)).collect(),
    });
    context.outbox.reports.push(context.now, Report::Notify { request, answer });
}

/// Returns true if the notification counts as the backup's. A group can outlive a change of the
/// configuration, so either its own role or the present backup decides.
fn is_backup(batch: &FlushBatch, context: &FlushContext<'_>) -> bool {
    batch.options.role.is_backup() || context.needs.is_some()
}

/// The alert as the notification shows it. A restored alert that counts as firing although its
/// `endsAt` has passed is sent without one.
fn as_sent(alert: &FlushAlert, bit: u8, at: Timestamp) -> Arc<Alert> {
    if !alert.firing_for.contains(bit) || !alert.alert.is_resolved_at(at) {
        return Arc::clone(&alert.alert);
    }
    Arc::new(Alert { ends_at: Timestamp::ZERO, ..Alert::clone(&alert.alert) })
}
