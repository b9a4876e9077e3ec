//! Encodes alerts for `POST /api/v2/alerts`.

use super::go::{push_labels, push_text};
use crate::model::{Alert, Timestamp};

/// Appends an alert in the format of Prometheus's notifier. An alert without an explicit end gets
/// the zero time, so that the Alertmanager applies its own `resolve_timeout`. A zero start is
/// left out.
pub fn push_alert(alert: &Alert, json: &mut Vec<u8>) {
    json.push(b'{');
    if !alert.annotations.is_empty() {
        json.extend_from_slice(br#""annotations":"#);
        push_labels(&alert.annotations, json);
        json.push(b',');
    }
    json.extend_from_slice(br#""endsAt":""#);
    json.extend_from_slice(
        &if alert.timeout { Timestamp::ZERO } else { alert.ends_at }.rfc3339_millis(),
    );
    if !alert.starts_at.is_zero() {
        json.extend_from_slice(br#"","startsAt":""#);
        json.extend_from_slice(&alert.starts_at.rfc3339_millis());
    }
    json.push(b'"');
    push_alert_end(alert, json);
}

/// Appends the last fields of every API v2 alert, `generatorURL` and `labels`, and the closing
/// brace.
pub fn push_alert_end(alert: &Alert, json: &mut Vec<u8>) {
    if !alert.generator_url.is_empty() {
        json.extend_from_slice(br#","generatorURL":"#);
        push_text(&alert.generator_url, json);
    }
    json.extend_from_slice(br#","labels":"#);
    push_labels(&alert.labels, json);
    json.push(b'}');
}

/// Appends alerts as the body of a push.
pub fn push_alerts<'a>(alerts: impl IntoIterator<Item = &'a Alert>, json: &mut Vec<u8>) {
    json.push(b'[');
    for (index, alert) in alerts.into_iter().enumerate() {
        json.extend((index > 0).then_some(b','));
        push_alert(alert, json);
    }
    json.push(b']');
}
