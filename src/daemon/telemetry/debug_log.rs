//! Debug log lines that trace each alert. They use Alertmanager's messages and fields, so that
//! existing log searches keep working.

use std::sync::Arc;

use crate::engine::{Report, ReportLevel, RequestStatus};
use crate::model::{Accepted, Alert, Receipt, Suppression, Timestamp};

/// The report level that the debug log needs from the engine.
pub(crate) fn detail() -> ReportLevel {
    if tracing::enabled!(tracing::Level::DEBUG) {
        ReportLevel::Everything
    } else {
        ReportLevel::Nothing
    }
}

/// Logs accepted alerts, including resends.
pub(crate) fn received(accepted: &[Accepted], now: Timestamp) {
    if tracing::enabled!(tracing::Level::DEBUG) {
        for state in accepted {
            tracing::debug!(
                component = "dispatcher",
                alert = format_alert(&state.alert, now),
                "Received alert"
            );
        }
    }
}

/// Logs a decision of the engine. `receipt` belongs to the request that has just finished.
pub(crate) fn decided(at: Timestamp, report: &Report, receipt: Option<&Receipt>) {
    match report {
        Report::Flushing { group, alerts } => tracing::debug!(
            component = "dispatcher",
            aggrGroup = %group,
            alerts = format_alerts(alerts, at),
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
            alerts = format_alerts(alerts.iter().map(|muted| &muted.alert), at),
            reason = reason_text(*reason),
            "Notifications will not be sent for muted alerts"
        ),
        // Like Alertmanager, log a success after retries at info level instead (see `notices`).
        Report::Notify { request, answer: RequestStatus::Accepted } if request.attempts == 1 => {
            tracing::debug!(
                component = "dispatcher",
                receiver = %request.integration.receiver,
                integration = request.integration.short_name(),
                aggrGroup = %request.group.key,
                attempts = request.attempts,
                duration = ?receipt.map(|receipt| receipt.duration).unwrap_or_default(),
                alerts = format_alerts(&request.alerts, request.flushed_at),
                "Notify success"
            )
        }
        Report::Notify { request, answer: RequestStatus::Withheld } => tracing::debug!(
            component = "dispatcher",
            receiver = %request.integration.receiver,
            integration = request.integration.short_name(),
            aggrGroup = %request.group.key,
            alerts = format_alerts(&request.alerts, request.flushed_at),
            "Notification withheld in shadow mode"
        ),
        _ => {}
    }
}

/// The `reason` field. It matches the label of `alertmanager_notifications_suppressed_total`.
fn reason_text(reason: Suppression) -> &'static str {
    match reason {
        Suppression::Silence => "silence",
        _ => "inhibition",
    }
}

/// Formats alerts the way Go prints a slice.
fn format_alerts<'a>(alerts: impl IntoIterator<Item = &'a Arc<Alert>>, at: Timestamp) -> String {
    let alerts: Vec<String> = alerts.into_iter().map(|alert| format_alert(alert, at)).collect();
    format!("[{}]", alerts.join(" "))
}

/// Formats an alert as `NodeDown[3fff2c2][active]`.
fn format_alert(alert: &Alert, at: Timestamp) -> String {
    let state = if alert.is_resolved_at(at) { "resolved" } else { "active" };
    format!("{}[{:.7}][{state}]", alert.name(), alert.fingerprint().to_string())
}
