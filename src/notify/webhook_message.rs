//! Alertmanager's webhook JSON, used by the webhook, incident.io and exec integrations.

use std::collections::BTreeMap;

use super::attempt::Attempt;
use crate::model::push_json;

/// Serializes the message with Alertmanager's field order and trailing newline. `metadata` is for
/// incident.io, and omitted if empty.
pub(super) fn json(attempt: &Attempt, version: &str, metadata: &BTreeMap<&str, String>) -> Vec<u8> {
    let notification = attempt.notification();
    let mut json = Vec::with_capacity(4096);
    json.push(b'{');
    attempt.shown_data().push_json_fields(&mut json);
    json.extend_from_slice(br#","version":"#);
    push_json(version, &mut json);
    json.extend_from_slice(br#","groupKey":"#);
    push_json(&notification.group_key, &mut json);
    json.extend_from_slice(br#","truncatedAlerts":"#);
    push_json(&attempt.truncated_alerts(), &mut json);
    if !metadata.is_empty() {
        json.extend_from_slice(br#","metadata":"#);
        push_json(metadata, &mut json);
    }
    // A tocsin extension. It is omitted when false, so that other messages match Alertmanager's.
    if notification.backup {
        json.extend_from_slice(br#","fallback":true"#);
    }
    json.extend_from_slice(b"}\n");
    json
}
