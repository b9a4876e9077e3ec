//! Dedup stage: decides from the notification log whether an integration must be notified. This
//! includes repeats after `repeat_interval`.
//!
//! `needs_update` is Alertmanager's rule. The rest covers what the log alone cannot tell: which
//! firing an entry belongs to, unconfirmed requests, and alerts that cause no repeats.

use std::collections::HashSet;
use std::time::Duration;

use super::awaited::awaited;
use super::context::FlushContext;
use super::decisions::report_pending;
use super::escalation::hide_unescalated;
use super::set_notifies;
use crate::engine::decision::DecisionReason;
use crate::engine::dispatch::batch::{FlushAlert, FlushBatch};
use crate::engine::dispatch::flush::{IntegrationRun, RunState};
use crate::engine::dispatch::last_notification::LastNotification;
use crate::engine::dispatch::{orphans, restored};
use crate::model::{LogEntry, NotificationReason, Outcome, Suppression, Timestamp};

/// How long a resolve is repeated to an integration whose requests keep timing out.
const UNCONFIRMED_RESOLVE_TIMEOUT: Duration = Duration::from_mins(15);

/// Sets `run.reason`, and finishes the run if there is no reason to notify.
pub(super) fn dedup(
    run: &mut IntegrationRun,
    batch: &mut FlushBatch,
    context: &mut FlushContext<'_>,
) {
    // A stage after the wait or a reload has dropped every alert. That does not resolve what the log
    // lists.
    if !batch.has_unmuted() {
        run.state = RunState::Done(true);
        return;
    }
    let entry = context.nflog.query(&context.group.key, &run.integration);
    let last = LastNotification::of(entry.as_ref());
    run.logged_at = entry.as_ref().map(|entry| entry.timestamp).unwrap_or_default();
    restored::classify(run.bit, batch, &last, context.group, context.grace);
    hide_unescalated(run.bit, batch, context);
    let entry = entry.map(|entry| as_delivered(entry, run, &last, batch, context));
    let has_state = |alert: &FlushAlert| (alert.firing_for | alert.resolved_for).contains(run.bit);
    run.reason = if !batch.unmuted().any(has_state) {
        // All alerts are restored and unknown to the integration. That does not resolve what the
        // log lists.
        NotificationReason::None
    } else if context.group.is_left_to_peer(&last) {
        orphans::keep_unlogged_resolves(run.bit, batch, entry.as_ref());
        NotificationReason::None
    } else if batch.firing(run.bit).next().is_none() && !awaited(run, batch, context).is_empty() {
        // The resolves stay pending, and their alerts stay in the group.
        context.group.mark_logged(context.nflog);
        run.reason = NotificationReason::None;
        run.state = RunState::Done(true);
        return;
    } else {
        reason(run, batch, entry.as_ref(), &last, context)
    };
    if run.reason == NotificationReason::None {
        if !last.is_by_peer() {
            report_pending(run, DecisionReason::AlreadyNotified, batch, context);
        }
        let nothing_new = Outcome::Suppressed(Suppression::NothingNew);
        set_notifies::finish_run(run, last.is_by_peer(), nothing_new, batch, context);
        let soon = context.now + batch.options.group_interval * 2;
        if entry.is_some_and(|entry| entry.expires_at <= soon)
            && are_all_quiet(run.bit, batch, context)
        {
            set_notifies::renew_entry(run, batch, context);
        }
        return;
    }
    run.receiver_data = match run.reason {
        NotificationReason::FirstNotification => None,
        _ => entry.and_then(|entry| entry.receiver_data),
    };
}

/// What a flush would send to one integration.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Candidate<'a> {
    /// The hashes of the firing alerts.
    pub(crate) firing: &'a [u64],
    /// The hashes of the resolved alerts.
    pub(crate) resolved: &'a [u64],
    pub(crate) send_resolved: bool,
    /// `None` suppresses repeats.
    pub(crate) repeat_interval: Option<Duration>,
}

/// Compares a flush at `at` with the integration's log entry.
///
/// `AllAlertsResolved` is returned even without `send_resolved`, so that the log entry is cleared.
pub(crate) fn needs_update(
    entry: Option<&LogEntry>,
    candidate: Candidate<'_>,
    at: Timestamp,
) -> NotificationReason {
    // An entry without firing alerts is a closed incident, which is the same as no entry.
    let open_incident = entry.filter(|entry| !entry.firing.is_empty());
    match (open_incident, candidate.firing) {
        (None, []) => NotificationReason::None,
        (None, _) => NotificationReason::FirstNotification,
        (Some(_), []) => NotificationReason::AllAlertsResolved,
        (Some(entry), _) => reason_while_firing(entry, candidate, at),
    }
}

/// The most important reason to notify again about an incident that stays open.
fn reason_while_firing(
    entry: &LogEntry,
    candidate: Candidate<'_>,
    at: Timestamp,
) -> NotificationReason {
    let resolves = if candidate.send_resolved { candidate.resolved } else { &[] };
    let is_stale = |interval: Duration| entry.timestamp < at - interval;
    [
        (NotificationReason::NewAlertsAdded, !entry.is_firing_subset(candidate.firing)),
        (NotificationReason::SomeAlertsResolved, !entry.is_resolved_subset(resolves)),
        (
            NotificationReason::RepeatIntervalElapsed,
            candidate.repeat_interval.is_some_and(is_stale),
        ),
    ]
    .into_iter()
    .find_map(|(reason, applies)| applies.then_some(reason))
    .unwrap_or(NotificationReason::None)
}

fn reason(
    run: &IntegrationRun,
    batch: &FlushBatch,
    entry: Option<&LogEntry>,
    last: &LastNotification,
    context: &FlushContext<'_>,
) -> NotificationReason {
    let (firing, resolved) = batch.hashes(run.bit);
    // Restored alerts and quiet ones cause no repeats.
    let may_repeat = entry.is_some()
        && batch.firing(run.bit).any(|alert| !alert.restored)
        && !are_all_quiet(run.bit, batch, context);
    let candidate = Candidate {
        firing: &firing,
        resolved: &resolved,
        send_resolved: run.send_resolved,
        repeat_interval: may_repeat.then_some(batch.options.repeat_interval),
    };
    let reason = needs_update(entry, candidate, batch.at);
    if reason != NotificationReason::None {
        return reason;
    }
    if entry.is_some_and(|entry| is_reminder_due(entry, run.bit, batch, context)) {
        return NotificationReason::RepeatIntervalElapsed;
    }
    let mut missing = run
        .alerts(batch)
        .filter(|alert| is_missing_from_log(alert, run.bit, entry, last, batch, context))
        .peekable();
    if missing.peek().is_none() {
        NotificationReason::None
    } else if missing.any(|alert| alert.firing_for.contains(run.bit)) {
        NotificationReason::NewAlertsAdded
    } else if firing.is_empty() {
        NotificationReason::AllAlertsResolved
    } else {
        NotificationReason::SomeAlertsResolved
    }
}

/// Returns true if the alert must be sent although the log shows nothing new.
///
/// Either a request with it got no response, or its resolve is due and the log has forgotten that
/// it fired. The log forgets an alert that was muted when the entry was written, and one that a
/// freshly started peer did not know.
fn is_missing_from_log(
    alert: &FlushAlert,
    bit: u8,
    entry: Option<&LogEntry>,
    last: &LastNotification,
    batch: &FlushBatch,
    context: &FlushContext<'_>,
) -> bool {
    let Some(member) = context.group.member(alert.id) else { return false };
    let is_resolved = alert.resolved_for.contains(bit);
    let end = context.grace.end_of(&alert.alert);
    let is_unknown_to_peer =
        last.is_by_peer() && !last.is_by_peer_after(end + batch.options.group_interval);
    let is_forgotten = (member.orphaned || alert.unmutable || is_unknown_to_peer)
        && is_resolved
        && member.known_to().contains(bit)
        && !entry.is_some_and(|entry| entry.resolved.contains(&alert.hash));
    let unconfirmed_at = context.group.unconfirmed_at;
    let is_abandoned = is_resolved
        && unconfirmed_at > end.max(context.grace.previous_end()) + UNCONFIRMED_RESOLVE_TIMEOUT;
    is_forgotten
        || (member.unconfirmed.contains(bit)
            && !is_abandoned
            && !last.is_by_peer_after(unconfirmed_at))
}

/// The entry with exactly those firing alerts that need no page. It may list an alert from before its
/// page became due. It may also have forgotten a quiet one while that was muted.
fn as_delivered(
    entry: LogEntry,
    run: &IntegrationRun,
    last: &LastNotification,
    batch: &FlushBatch,
    context: &mut FlushContext<'_>,
) -> LogEntry {
    let (mut due, mut forgotten) = (HashSet::new(), Vec::new());
    for alert in batch.firing(run.bit) {
        let Some(member) = context.group.member(alert.id) else { continue };
        let is_idle = context.is_covered(alert.id) || context.is_not_due(alert.id);
        let Some(notified_at) = last.notified_at(alert.hash) else {
            let known = if is_idle { member.notified } else { member.firing.delivered };
            forgotten.extend(
                (known.contains(run.bit) && is_quiet(alert, context)).then_some(alert.hash),
            );
            continue;
        };
        if member.firing.delivered.contains(run.bit) {
            continue;
        }
        let state = (context.plan, &*context.silences, context.grace);
        if member.firing.is_delivered(run.bit, notified_at)
            || (!run.send_resolved
                && context.group.is_repeat(member, notified_at, state, context.now))
        {
            let member = context.group.member_mut(alert.id);
            member.into_iter().for_each(|member| member.firing.delivered.insert(run.bit));
        } else if !is_idle
            && !restored::is_in_doubt(
                alert,
                context.firings.end_in(&context.group.key, alert.hash),
                batch.at,
            )
        {
            due.insert(alert.hash);
        }
    }
    if due.is_empty() && forgotten.is_empty() {
        return entry;
    }
    let listed = entry.firing.iter().copied().filter(|hash| !due.contains(hash));
    LogEntry { firing: listed.chain(forgotten).collect(), ..entry }
}

/// Returns true if a firing alert causes no repeats: it is acknowledged, an Alertmanager covers it,
/// or the reason for its escalation has ended.
fn is_quiet(alert: &FlushAlert, context: &FlushContext<'_>) -> bool {
    context.is_covered(alert.id)
        || context.is_not_due(alert.id)
        || context.is_acknowledged(alert.id)
}

/// Returns true if alerts are firing and all of them are quiet.
fn are_all_quiet(bit: u8, batch: &FlushBatch, context: &FlushContext<'_>) -> bool {
    let mut firing = batch.firing(bit).peekable();
    firing.peek().is_some() && firing.all(|alert| is_quiet(alert, context))
}

/// Returns true if a stranded alert's reminder has come due since the last notification.
fn is_reminder_due(
    entry: &LogEntry,
    bit: u8,
    batch: &FlushBatch,
    context: &FlushContext<'_>,
) -> bool {
    let Some(coverage) = context.coverage else { return false };
    batch.firing(bit).filter(|alert| !alert.restored).any(|alert| {
        let due = coverage.reminder_at(alert.id, batch.options.group_interval);
        due.is_some_and(|due| entry.timestamp < due && due <= batch.at) && !is_quiet(alert, context)
    })
}
