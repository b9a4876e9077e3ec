//! Reads the responses that have no type.

use serde_json::Value;

use crate::cli::explain;

/// Formats labels as `DiskFull{instance="db1",team="db"}`.
pub(in crate::cli) fn labels(labels: &Value) -> String {
    explain::labels(&serde_json::from_value(labels.clone()).unwrap_or_default())
}

/// Formats `team/webhook[0]`, or only the receiver if there is no integration.
pub(in crate::cli) fn target(row: &Value) -> String {
    match ["receiver", "integration"].map(|field| text(&row[field])) {
        [receiver, ""] => receiver.to_owned(),
        parts => parts.join("/"),
    }
}

pub(in crate::cli) fn list(value: &Value) -> impl DoubleEndedIterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

pub(in crate::cli) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
