//! Retry stage: sends one integration's notification, and retries it with exponential backoff until
//! it succeeds, fails permanently or the flush times out.

use std::sync::Arc;
use std::time::Duration;

use super::context::FlushContext;
use super::decisions::{is_after_acknowledgement, report_sent};
use super::escalation::{count_escalated, mark_attempted};
use super::fallback::is_left_to_alertmanagers;
use super::set_notifies::set_notifies;
use crate::engine::action::{Action, Notice};
use crate::engine::dispatch::batch::{FlushAlert, FlushBatch};
use crate::engine::dispatch::flush::{
    FIRST_ATTEMPT_TIMEOUT, Flush, IntegrationRun, Phase, RunState, flush_timeout,
};
use crate::engine::report::{NotifyRequest, Report, RequestStatus};
use crate::model::{
    Alert, DeliveryId, DeliveryOutcome, FailureReason, Fingerprint, Notification,
    NotificationReason, NotifiedBy, ReceiverData, Timestamp,
};

const INITIAL_BACKOFF: Duration = Duration::from_millis(500);
const MAX_BACKOFF: Duration = Duration::from_mins(1);
const BACKOFF_FACTOR_TENTHS: u32 = 15;
/// The cap on `Retry-After`. Maintenance pages often ask for an hour and are gone after a second.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(30);
/// How often one flush sends a notification without firing alerts that gets no response.
const MAX_UNCONFIRMED_RESOLVES: u32 = 3;
/// How long a cancelled request may take to end. A success is still logged then, so that it is not
/// repeated.
const CANCEL_GRACE: Duration = Duration::from_secs(5);
/// The notifier times a request with the monotonic clock, which may run ahead of the engine's.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(1);
/// The range of the offset by which each peer shuffles its send queue.
const QUEUE_SHUFFLE_MILLIS: u64 = 60_000;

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
    if run.state == RunState::New {
        context.counts_of(&run.integration).notifications += 1;
    }
    if run.alerts(batch).next().is_none() {
        // Every alert has resolved, and `send_resolved` is off.
        let receiver_data = run.receiver_data.clone();
        set_notifies(run, NotifiedBy::Us, receiver_data, batch, context);
        return;
    }
    mark_attempted(run.bit, batch, context);
    attempt(run, index, batch, context);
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

/// Requests an attempt, or queues the run if too many requests are in flight. A first attempt that
/// was queued gets the full flush timeout.
pub(super) fn attempt(
    run: &mut IntegrationRun,
    index: u8,
    batch: &mut FlushBatch,
    context: &mut FlushContext<'_>,
) {
    let was_queued = matches!(run.state, RunState::Queued(_));
    if !context.outbox.has_capacity(&run.integration, context.plan.options().max_requests) {
        if !was_queued {
            let since = context.group.queued_since.filter(|_| run.attempts == 0);
            run.state = RunState::Queued(since.unwrap_or_else(|| queue_time(context)));
        }
        context.group.failing.insert(run.bit);
        return;
    }
    if run.attempts == 0 {
        run.delivery = context.outbox.new_delivery();
        report_sent(run, batch, context);
        if was_queued {
            batch.deadline = batch.deadline.max(context.now + flush_timeout(&batch.options));
            context.group.queued_since = None;
        }
    }
    run.attempts += 1;
    run.started = context.now;
    run.state = RunState::InFlight;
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
        deadline: context.group.attempt_deadline(run, batch),
        fallback: is_fallback(batch, context),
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
    let receipts = run.receipts(context.group, context.nflog);
    let new = batch.firing(run.bit).filter(|alert| {
        context.group.member(alert.id).is_none_or(|member| !receipts.covers(member))
    });
    new.map(|alert| alert.alert.fingerprint()).collect()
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
    context.counts_of(&run.integration).add_request(outcome.error(), now);
    let (error, reason, unconfirmed, retry_after) = match outcome {
        DeliveryOutcome::Delivered(data) => return succeed(run, data, batch, context),
        DeliveryOutcome::Retry { error, reason, unconfirmed, after } => {
            (error, reason, unconfirmed, Some(after))
        }
        DeliveryOutcome::Failed { error, reason, unconfirmed } => {
            (error, reason, unconfirmed, None)
        }
    };
    if unconfirmed {
        set_unconfirmed(run, context);
    }
    let is_new_error = run.last_error.as_ref().is_none_or(|(last, _)| *last != error);
    run.last_error = Some((error.clone(), reason));
    let is_abandoned = unconfirmed
        && run.attempts >= MAX_UNCONFIRMED_RESOLVES
        && batch.firing(run.bit).next().is_none();
    let retry_after = retry_after.filter(|_| may_retry && !is_abandoned);
    let status = RequestStatus::Failed {
        error: error.clone(),
        is_retried: retry_after.is_some(),
        unconfirmed: run.unconfirmed,
    };
    report(run, status, batch, context);
    let Some(retry_after) = retry_after else { return fail(run, context) };
    run.state = RunState::BackOff(next_attempt(run, now, retry_after));
    if is_new_error {
        context.outbox.push(Action::Notice(Notice::NotifyRetry {
            group_key: Arc::clone(&context.group.key),
            integration: run.integration.clone(),
            attempts: run.attempts,
            error,
        }));
    }
}

/// Notes that the last attempt got no response. If a broken connection or a reload cut it short,
/// that does not make the service slow.
fn set_unconfirmed(run: &mut IntegrationRun, context: &mut FlushContext<'_>) {
    run.set_unconfirmed();
    if context.now + CLOCK_TOLERANCE >= run.started + FIRST_ATTEMPT_TIMEOUT {
        context.group.slow.insert(run.bit);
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
    if run.attempts > 1 {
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
    *context.counts_of(&run.integration).failed.entry(reason).or_default() += 1;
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
            set_unconfirmed(run, context);
            let error = "no response in time".to_owned();
            context.counts_of(&run.integration).add_request(Some(&error), now);
            let status = RequestStatus::Failed { error, is_retried: false, unconfirmed: true };
            report(run, status, &flush.batch, context);
        }
        keep_queue_position(run, context);
        fail(run, context);
    }
    flush.phase = Phase::Cancelled;
    flush.batch.deadline = now + CANCEL_GRACE;
}

/// Returns true if a retry could send an older state after a newer one: since the dedup stage ran,
/// a peer has notified the integration, or an Alertmanager has accepted a stranded alert.
pub(super) fn is_overtaken(
    run: &IntegrationRun,
    batch: &FlushBatch,
    context: &FlushContext<'_>,
) -> bool {
    let entry = context.nflog.get(&context.group.key, &run.integration);
    entry.is_some_and(|entry| entry.by == NotifiedBy::Peer && entry.timestamp > run.logged_at)
        || batch.unmuted().any(|alert| is_left_to_alertmanagers(alert, context))
}

/// Ends a run that is not in flight, and leaves the decision to the group's next flush.
pub(super) fn cancel(run: &mut IntegrationRun, context: &mut FlushContext<'_>) {
    keep_queue_position(run, context);
    run.state = RunState::Done(false);
    let error = "cancelled because the notification is outdated";
    run.last_error.get_or_insert_with(|| (error.to_owned(), FailureReason::ContextCanceled));
}

/// Lets the group's next flush take over the run's position in the send queue.
fn keep_queue_position(run: &mut IntegrationRun, context: &mut FlushContext<'_>) {
    if let RunState::Queued(since) = run.state {
        let earliest = context.group.queued_since.map_or(since, |other| other.min(since));
        context.group.queued_since = Some(earliest);
        let error = "too many notifications in flight; raise the open file limit (ulimit -n)";
        run.last_error
            .get_or_insert_with(|| (error.to_owned(), FailureReason::ContextDeadlineExceeded));
    }
}

/// The time by which a newly queued run is ordered. All peers have the same groups, so each adds an
/// offset per group. Otherwise they would all send the same notifications at the same time.
fn queue_time(context: &FlushContext<'_>) -> Timestamp {
    let offset = match u64::from(context.cluster.position) {
        0 => 0,
        position => mix(context.group.serial ^ (position << 48)) % QUEUE_SHUFFLE_MILLIS,
    };
    context.now + Duration::from_millis(offset)
}

/// When to retry: after the backoff, and no earlier than `now` plus the receiver's `Retry-After`.
pub(super) fn next_attempt(
    run: &IntegrationRun,
    now: Timestamp,
    retry_after: Option<Duration>,
) -> Timestamp {
    let earliest = now + retry_after.unwrap_or_default().min(MAX_RETRY_AFTER);
    (run.started + backoff(run.delivery, run.attempts)).max(earliest)
}

/// The time from the start of `attempt` (counted from 1) to the start of the next. The jitter of
/// ±50% is derived from the arguments, so a replay computes the same times.
pub(super) fn backoff(delivery: DeliveryId, attempt: u32) -> Duration {
    let mut interval = INITIAL_BACKOFF;
    for _ in 1..attempt {
        interval = (interval * BACKOFF_FACTOR_TENTHS / 10).min(MAX_BACKOFF);
        if interval == MAX_BACKOFF {
            break;
        }
    }
    let jitter_millionths = mix(delivery.0 ^ (u64::from(attempt) << 48)) % 1_000_001;
    let nanos = interval.as_nanos() * (500_000 + u128::from(jitter_millionths)) / 1_000_000;
    Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
}

/// SplitMix64's output function, which maps similar numbers far apart.
fn mix(number: u64) -> u64 {
    let mut z = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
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
        fallback: is_fallback(batch, context),
        attempts: run.attempts,
        flushed_at: batch.at,
        alerts: run.alerts(batch).map(|alert| as_sent(alert, run.bit, batch.at)).collect(),
        newly_firing: newly_firing(run, batch, context),
        muted: muted.map(|alert| Arc::clone(&alert.alert)).collect(),
    });
    context.outbox.reports.push(context.now, Report::Notify { request, answer });
}

/// A group can outlive the `--delivery.local` under which it opened its incident, in both
/// directions.
fn is_fallback(batch: &FlushBatch, context: &FlushContext<'_>) -> bool {
    batch.options.fallback.is_some() || context.coverage.is_some()
}

/// The alert as the notification shows it. A restored alert that counts as firing although its
/// `endsAt` has passed is sent without one.
fn as_sent(alert: &FlushAlert, bit: u8, at: Timestamp) -> Arc<Alert> {
    if !alert.firing_for.contains(bit) || !alert.alert.is_resolved_at(at) {
        return Arc::clone(&alert.alert);
    }
    Arc::new(Alert { ends_at: Timestamp::ZERO, ..Alert::clone(&alert.alert) })
}
