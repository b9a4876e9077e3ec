//! The way of each alert at debug level, in Alertmanager's words and fields, which people search their logs for.

use std::sync::Arc;

use crate::engine::{Detail, NotifyAnswer, Report};
use crate::model::{Accepted, Alert, Receipt, Suppression, Timestamp};

/// What the log wants to know of the engine.
pub(super) fn detail() -> Detail {
    if tracing::enabled!(tracing::Level::DEBUG) { Detail::Everything } else { Detail::Nothing }
}

/// Alerts were accepted, repeats too.
pub(super) fn received(accepted: &[Accepted], now: Timestamp) {
    if tracing::enabled!(tracing::Level::DEBUG) {
        for state in accepted {
            tracing::debug!(
                component = "dispatcher",
                alert = shown(&state.alert, now),
                "Received alert"
            );
        }
    }
}

/// The engine has decided something. `receipt` is that of the request that has just ended.
pub(super) fn decided(at: Timestamp, report: &Report, receipt: Option<&Receipt>) {
    match report {
        Report::Flushing { group, alerts } => tracing::debug!(
            component = "dispatcher",
            aggrGroup = %group,
            alerts = list(alerts, at),
            "flushing"
        ),
        Report::Muted { group, reason: Suppression::ActiveTime, alerts } => tracing::debug!(
            component = "dispatcher",
            aggrGroup = %group.key,
            alerts = alerts.len(),
            "Notifications not sent, route is not within active time"
        ),
        Report::Muted { group, reason: Suppression::MuteTime, alerts } => tracing::debug!(
            component = "dispatcher",
            aggrGroup = %group.key,
            alerts = alerts.len(),
            "Notifications not sent, route is within mute time"
        ),
        Report::Muted { group, reason, alerts } => tracing::debug!(
            component = "dispatcher",
            aggrGroup = %group.key,
            alerts = list(alerts.iter().map(|muted| &muted.alert), at),
            reason = reason_text(*reason),
            "Notifications will not be sent for muted alerts"
        ),
        // Later attempts are logged at the level info, as Alertmanager does it.
        Report::Notify { request, answer: NotifyAnswer::Accepted } if request.attempts == 1 => {
            tracing::debug!(
                component = "dispatcher",
                receiver = %request.integration.receiver,
                integration = format!("{}[{}]", request.integration.kind, request.integration.index),
                aggrGroup = %request.group.key,
                attempts = request.attempts,
                duration = ?receipt.map(|receipt| receipt.duration).unwrap_or_default(),
                alerts = list(&request.alerts, request.flushed_at),
                "Notify success"
            )
        }
        Report::Notify { request, answer: NotifyAnswer::Withheld } => tracing::debug!(
            component = "dispatcher",
            receiver = %request.integration.receiver,
            integration = format!("{}[{}]", request.integration.kind, request.integration.index),
            aggrGroup = %request.group.key,
            alerts = list(&request.alerts, request.flushed_at),
            "Would have notified, but this is a shadow"
        ),
        _ => {}
    }
}

/// The value of the field `reason`, and of the label of `alertmanager_notifications_suppressed_total`.
fn reason_text(reason: Suppression) -> &'static str {
    match reason {
        Suppression::Silence => "silence",
        _ => "inhibition",
    }
}

/// As Go prints a list of alerts.
fn list<'a>(alerts: impl IntoIterator<Item = &'a Arc<Alert>>, at: Timestamp) -> String {
    let shown: Vec<String> = alerts.into_iter().map(|alert| shown(alert, at)).collect();
    format!("[{}]", shown.join(" "))
}

/// `NodeDown[3fff2c2][active]`
fn shown(alert: &Alert, at: Timestamp) -> String {
    let state = if alert.is_resolved_at(at) { "resolved" } else { "active" };
    format!("{}[{:.7}][{state}]", alert.name(), alert.fingerprint().to_string())
}
