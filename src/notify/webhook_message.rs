//! Alertmanager's own JSON of a notification: the body of the webhook and of incident.io.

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

    /// Leaves out all alerts but the first. They do not count as truncated.
    pub(super) fn keep_first(&mut self) {
        self.data.alerts = self.data.alerts.slice(0, 1);
    }

    /// The members are in Alertmanager's order, and a line break follows, as Go's encoder leaves it.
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
        // Our own: that we step in for Alertmanagers. Left out of what an Alertmanager would send too.
        if notification.fallback {
            json.extend_from_slice(br#","fallback":true"#);
        }
        json.extend_from_slice(b"}\n");
        json
    }
}
