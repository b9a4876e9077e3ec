//! Words for the times, counts and lists in findings.

use std::time::Duration;

use crate::model::{ConfirmationSubject, IntegrationId, Timestamp, format_duration, list_up_to};

/// How many items a message names.
const MAX_NAMED: usize = 5;

/// The time since `at` in its largest unit, as in `3h ago`.
pub(crate) fn ago(now: Timestamp, at: Timestamp) -> String {
    let seconds = now.since(at).as_secs();
    let unit = [86_400, 3_600, 60].into_iter().find(|unit| seconds >= *unit).unwrap_or(1);
    format!("{} ago", format_duration(Duration::from_secs(seconds / unit * unit)))
}

/// Such as `1 rule` or `2 rules`.
pub(crate) fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Such as `oncall (pagerduty)`.
pub(crate) fn integration_name(id: &IntegrationId) -> String {
    ConfirmationSubject::Integration(id.clone()).to_string()
}

/// Joins the first few items, and counts the rest.
pub(crate) fn list(items: impl IntoIterator<Item = String>) -> String {
    list_up_to(MAX_NAMED, items)
}
