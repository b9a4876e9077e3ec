//! Reads one entry of the history API.

use serde_json::Value;

use super::json::{list, text};
use crate::history::{MAX_RESPONSE_CHARS, SENT_BY_ALERTMANAGER, describe_attempts};
use crate::model::{Timestamp, clip, ui_url};

/// Returns when the notification was delivered, or else when its group was flushed.
pub(super) fn shown_time(entry: &Value) -> &str {
    entry["deliveredAt"].as_str().unwrap_or_else(|| text(&entry["at"]))
}

/// Formats the response or error in full, with its source and the reason for a backup's page.
pub(super) fn result(entry: &Value) -> String {
    let mut reason = text(&entry["reason"]).to_owned();
    if let Some(url) = entry["alertmanager"].as_str().filter(|url| !url.is_empty()) {
        reason = format!("{reason} (read from {})", ui_url(url));
    }

    let mut result = result_with(entry, &reason);
    result.extend(entry["fallbackReason"].as_str().map(|reason| format!("; reason: {reason}")));
    result
}

/// The result in a list. It omits what the other columns say, and the body of a successful
/// response. Some services return the whole message.
pub(super) fn short_result(entry: &Value) -> String {
    let reason = text(&entry["reason"]);
    let is_delivered = matches!(text(&entry["outcome"]), "notified" | "resolved");
    match entry["durationMillis"].as_u64() {
        Some(millis) if is_delivered && let Some((status, _body)) = reason.split_once(": ") => {
            result_with(entry, &format!("{} in {millis} ms", clip(status, MAX_RESPONSE_CHARS)))
        }
        Some(millis) if is_delivered && reason.chars().count() > MAX_RESPONSE_CHARS => {
            result_with(entry, &format!("accepted in {millis} ms"))
        }
        _ if reason == SENT_BY_ALERTMANAGER => String::new(),
        _ => result_with(entry, reason),
    }
}

/// Returns true if a `when: acknowledged` rule sent the notification.
pub(super) fn is_announcement(entry: &Value) -> bool {
    entry["escalation"]["when"] == "acknowledged"
}

/// Adds the retries, the delay and the warnings.
fn result_with(entry: &Value, reason: &str) -> String {
    let attempts = entry["attempts"].as_u64().unwrap_or_default() as u32;
    let outcome = text(&entry["outcome"]);
    let mut parts = vec![match (outcome, attempts) {
        ("failed", 2..) => format!("FAILED {attempts}×: {reason}"),
        ("failed", _) => format!("FAILED: {reason}"),
        _ => reason.to_owned(),
    }];
    if outcome == "failed" && entry["unconfirmed"] == true {
        parts.push("may have arrived".to_owned());
    }
    if let Some((delivered, flushed)) = time(&entry["deliveredAt"]).zip(time(&entry["at"])) {
        parts.extend(describe_attempts(
            attempts,
            delivered.since(flushed),
            text(&entry["lastError"]),
        ));
    }
    let rule = &entry["escalation"];
    if let Some(from) = rule["from"].as_str() {
        let how = if is_announcement(entry) { "announced for" } else { "escalated from" };
        parts.push(format!("{how} {from} ({}:{})", text(&rule["file"]), rule["line"]));
    }
    parts.extend(list(&entry["warnings"]).map(|warning| format!("warning: {}", text(warning))));
    parts.join("; ")
}

pub(super) fn time(value: &Value) -> Option<Timestamp> {
    Timestamp::parse(value.as_str()?).ok()
}
