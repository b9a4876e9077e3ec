//! One alert in the JSON of `/api/v2/alerts` and `/api/v2/alerts/groups`.

use std::sync::Arc;

use crate::engine::{AlertStatus, AlertView};
use crate::model::{Fingerprint, prefetch, push_alert_end, push_json, push_labels};

/// An alert in a list. Its status is computed only when it is written, because the statuses of all
/// alerts together could exhaust memory.
pub(crate) struct ListedAlert {
    pub(crate) fingerprint: Fingerprint,
    pub(crate) view: AlertView,
}

impl ListedAlert {
    /// Returns the next alert of a list. Alerts are scattered in memory, so prefetching saves a
    /// fifth of the time.
    pub(crate) fn next(rest: &mut std::vec::IntoIter<Self>) -> Option<Self> {
        const AHEAD: usize = 32;
        if rest.len().is_multiple_of(AHEAD) {
            prefetch(rest.as_slice().iter().take(AHEAD).map(|shown| &*shown.view.alert));
        }
        rest.next()
    }

    /// Appends the alert as JSON, in API v2's field order. Writing by hand takes half the time of
    /// serde. An alert that a time interval mutes is always `suppressed`.
    pub(crate) fn push(
        &self,
        status: &AlertStatus,
        receivers: &[Arc<str>],
        muted_by: &[Arc<str>],
        json: &mut Vec<u8>,
    ) {
        let fingerprint = self.fingerprint;
        let alert = &self.view.alert;
        let AlertStatus { silenced_by, inhibited_by } = status;

        json.extend_from_slice(br#"{"annotations":"#);
        push_labels(&alert.annotations, json);
        json.extend_from_slice(br#","endsAt":""#);
        json.extend_from_slice(&alert.ends_at.rfc3339_millis());
        json.extend_from_slice(br#"","fingerprint":""#);
        json.extend_from_slice(&fingerprint.digits());
        json.extend_from_slice(br#"","receivers":["#);
        for (index, name) in receivers.iter().enumerate() {
            json.extend((index > 0).then_some(b','));
            push_receiver(name, json);
        }
        json.extend_from_slice(br#"],"startsAt":""#);
        json.extend_from_slice(&alert.starts_at.rfc3339_millis());

        json.extend_from_slice(br#"","status":{"inhibitedBy":"#);
        push_json(inhibited_by, json);
        json.extend_from_slice(br#","mutedBy":"#);
        push_json(muted_by, json);
        json.extend_from_slice(br#","silencedBy":"#);
        push_json(silenced_by, json);
        let is_active = silenced_by.is_empty() && inhibited_by.is_empty() && muted_by.is_empty();
        json.extend_from_slice(if is_active {
            br#","state":"active""#
        } else {
            br#","state":"suppressed""#
        });

        json.extend_from_slice(br#"},"updatedAt":""#);
        json.extend_from_slice(&alert.updated_at.rfc3339_millis());
        json.push(b'"');
        push_alert_end(alert, json);
    }
}

pub(crate) fn push_receiver(name: &str, json: &mut Vec<u8>) {
    json.extend_from_slice(br#"{"name":"#);
    push_json(name, json);
    json.push(b'}');
}
