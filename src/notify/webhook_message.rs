//! Alertmanager's webhook JSON, used by the webhook, incident.io and exec integrations.

use super::attempt::Attempt;
use crate::model::push_json;
use crate::template::Data;

#[derive(Debug)]
pub(super) struct Message<'a> {
    attempt: &'a Attempt,
    version: &'static str,
    data: Data,
}

impl<'a> Message<'a> {
    pub(super) fn new(attempt: &'a Attempt, version: &'static str) -> Self {
        Self { attempt, version, data: Data::clone(attempt.data()) }
    }

    /// Drops all alerts but the first. They are not counted in `truncatedAlerts`.
    pub(super) fn keep_first(&mut self) {
        self.data.alerts = self.data.alerts.slice(0, 1);
    }

    /// Serializes the message with Alertmanager's field order and trailing newline.
    pub(super) fn json(&self) -> Vec<u8> {
        let notification = self.attempt.notification();
        let mut json = Vec::with_capacity(4096);
        json.push(b'{');
        self.data.push_members(&mut json);
        json.extend_from_slice(br#","version":"#);
        push_json(self.version, &mut json);
        json.extend_from_slice(br#","groupKey":"#);
        push_json(&notification.group_key, &mut json);
        json.extend_from_slice(br#","truncatedAlerts":"#);
        push_json(&self.attempt.truncated_alerts(), &mut json);
        // A tocsin extension. It is omitted when false, so that other messages match
        // Alertmanager's.
        if notification.fallback {
            json.extend_from_slice(br#","fallback":true"#);
        }
        json.extend_from_slice(b"}\n");
        json
    }
}
