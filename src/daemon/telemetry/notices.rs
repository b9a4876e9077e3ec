//! Logs the engine's notices, with Alertmanager's messages and fields where it has them.

use std::sync::Arc;

use smol_str::SmolStr;

use crate::engine::{Engine, Notice};
use crate::model::{
    FiringFacts, MatcherMistake, Notification, NotificationReason, PageLoss, Silence, Timestamp,
    truncate_for_display,
};

pub(crate) fn log(notice: &Notice) {
    match notice {
        Notice::GroupLimitReached { groups, limit, alert } => tracing::error!(
            component = "dispatcher",
            groups,
            limit,
            alert,
            "Too many aggregation groups, cannot create new group for alert"
        ),
        Notice::NotifyFailed { group_key, alerts, errors } => tracing::error!(
            component = "dispatcher",
            num_alerts = alerts,
            aggrGroup = %group_key,
            err = errors.join("; "),
            "Notify for alerts failed"
        ),
        Notice::NotifyRetry { group_key, integration, attempts, error } => tracing::warn!(
            component = "dispatcher",
            receiver = %integration.receiver,
            integration = integration.short_name(),
            aggrGroup = %group_key,
            attempts,
            err = error,
            "Notify attempt failed, will retry later"
        ),
        Notice::SilenceRejected { id, error } => tracing::error!(
            component = "silences",
            id = %id,
            err = %error,
            "Cannot apply a silence from a peer or the silences file"
        ),
        Notice::RuleEngineSilent(silent) => tracing::warn!(
            component = "engine",
            rule_engine = silent.name,
            heard_at = %silent.last_push_at.to_rfc3339_millis(),
            num_alerts = silent.alerts,
            "A rule engine stopped sending, and all its firing alerts timed out. Check that it is \
             running and can reach tocsin"
        ),
        Notice::NotifyRecovered { group_key, integration, attempts } => tracing::info!(
            component = "dispatcher",
            receiver = %integration.receiver,
            integration = integration.short_name(),
            aggrGroup = %group_key,
            attempts,
            "Notify success"
        ),
    }
}

/// Logs what the check's lines omit when the backup becomes active or idle: they need a firing alert.
pub(crate) fn log_backup(is_active: bool, engine: &Engine) {
    let num_alerts = engine.held_resolves();
    if is_active && engine.delivery().stranded() == 0 {
        tracing::warn!(
            component = "delivery",
            status = engine.fallback_status(),
            "The backup is active, and no alert is due for it yet"
        );
    } else if !is_active && num_alerts > 0 {
        tracing::warn!(
            component = "delivery",
            num_alerts,
            "Alerts timed out without a resolve and may still be firing, so the backup's incidents \
             stay open. Check that the rule engine is running"
        );
    }
}

/// Logs the first attempt of a backup's notification. A failure gets a line of its own.
pub(crate) fn log_backup_page(page: &Notification) {
    if !page.backup || page.attempt > 1 {
        return;
    }
    let Some(alert) = page.leading_alert() else { return };

    let kind = if page.is_resolved(alert) { "resolve" } else { "page" };
    let trigger = match page.reason {
        NotificationReason::FirstNotification | NotificationReason::NewAlertsAdded => {
            "alerts are new, or their mute or acknowledgement ended"
        }
        NotificationReason::RepeatIntervalElapsed => "a repeat, or an outage's one reminder",
        reason => reason.as_str(),
    };

    tracing::info!(
        component = "delivery",
        receiver = %page.integration.receiver,
        integration = page.integration.short_name(),
        alert = &*truncate_for_display(alert.name()),
        summary = &*truncate_for_display(alert.summary()),
        num_alerts = page.alerts.len(),
        trigger,
        reason = alert.annotations.get(Notification::FALLBACK_REASON),
        status = alert.annotations.get(Notification::FALLBACK_STATUS),
        "Sending a {kind} to the backup"
    );
}

/// Logs the firings that one event has shown to be missed. A storm gets one line.
pub(crate) fn log_missed(missed: &[(SmolStr, Arc<FiringFacts>)]) {
    for (loss, was) in [(PageLoss::Certain, "was"), (PageLoss::Possible, "may have been")] {
        let lost = Vec::from_iter(missed.iter().filter(|(_, facts)| facts.loss() == Some(loss)));
        let Some((alert, facts)) = lost.first() else { continue };
        tracing::warn!(
            component = "confirmation",
            alert = &*truncate_for_display(alert),
            num_alerts = lost.len(),
            reason = facts.judge().words(),
            "A page {was} missed. See `tocsin report`"
        );
    }
}

/// Logs the firings that no Alertmanager of an entry has accepted. Returns true if there were any.
pub(crate) fn log_unnoticed(engine: &mut Engine) -> bool {
    let Some(unnoticed) = engine.take_unnoticed() else { return false };
    tracing::warn!(
        component = "notifier",
        alerts = Vec::from_iter(unnoticed.names).join(","),
        num_alerts = unnoticed.count,
        "Alerts ended before an Alertmanager accepted them from tocsin. `tocsin explain` shows \
         whether anyone was paged"
    );
    true
}

/// Logs that a user has stopped the backup's pages, or has allowed them again.
pub(crate) fn log_backup_silence(silence: &Silence, now: Timestamp) {
    let kind = if silence.is_acknowledgement() { "Acknowledgement" } else { "Silence" };
    let change = if silence.ends_at > now { "set" } else { "removed" };
    tracing::info!(
        component = "delivery",
        id = %silence.id,
        created_by = &*truncate_for_display(&silence.created_by),
        matchers = &*truncate_for_display(&matchers_of(silence)),
        ends_at = %silence.ends_at.to_rfc3339_millis(),
        "{kind} {change} for the backup"
    );
}

fn matchers_of(silence: &Silence) -> String {
    let matchers = silence.matcher_sets.iter().flatten();
    Vec::from_iter(matchers.map(|it| format!("{} {} {}", it.name, it.kind, it.value))).join(",")
}

/// Logs each new version of a silence (`--log.silences`). When an update replaces a silence, the
/// old one is logged as expired.
pub(crate) fn log_silences(message: &str, changed: &[Arc<Silence>]) {
    let last = changed.len().saturating_sub(1);
    for (index, silence) in changed.iter().enumerate() {
        let message = if index == last { message } else { "expire silence" };
        tracing::info!(
            component = "silences",
            Id = %silence.id,
            CreatedBy = silence.created_by,
            Comment = silence.comment,
            StartsAt = %silence.starts_at.to_rfc3339_millis(),
            EndsAt = %silence.ends_at.to_rfc3339_millis(),
            Matchers = matchers_of(silence),
            "{message}"
        );
    }
}

/// Warns about a silence that probably does not match what its author meant.
pub(crate) fn log_matcher_mistakes(silence: &Silence) {
    if let Some(mistake) =
        silence.matcher_sets.iter().flat_map(|set| MatcherMistake::all(set)).next()
    {
        tracing::warn!(
            component = "silences",
            id = %silence.id,
            problem = mistake.to_string(),
            "The silence may not match the intended alerts"
        );
    }
}
