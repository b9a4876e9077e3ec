//! The Alertmanagers' notifications of alerts that this tocsin has not received, for
//! `tocsin compare`.
//!
//! Prometheus also sends to Alertmanager directly, so a log entry can be ahead of tocsin. An alert
//! that is unknown in the round at 10:00 is reported only if the next round, at 10:01, does not
//! know it either.

use std::cmp::Reverse;
use std::collections::HashSet;

use crate::model::{LogKey, Timestamp, Unreceived};

const MAX_NOTIFICATIONS: usize = 1000;

#[derive(Debug, Default)]
pub(super) struct UnreceivedLog {
    /// The last round's log entries, each with the hashes of the alerts that tocsin did not know.
    suspects: Vec<(LogKey, Timestamp, Vec<u64>)>,
    /// The latest such notification of each group and integration, newest first.
    pub(super) notifications: Vec<Unreceived>,
}

impl UnreceivedLog {
    pub(super) fn suspect(&mut self, key: &LogKey, at: Timestamp, unknown: Vec<u64>) {
        if !unknown.is_empty() {
            self.suspects.push((key.clone(), at, unknown));
        }
    }

    /// Decides a round later, because an Alertmanager may notify before tocsin forwards the alert.
    pub(super) fn settle(&mut self, is_known: impl Fn(u64) -> bool) {
        for (key, at, hashes) in std::mem::take(&mut self.suspects) {
            let alerts = hashes.into_iter().filter(|hash| !is_known(*hash)).count();
            if alerts > 0 {
                self.notifications.push(Unreceived { key, at, alerts });
            }
        }
        let mut keys = HashSet::new();
        self.notifications.sort_by_key(|notification| Reverse(notification.at));
        self.notifications
            .retain(|it| keys.len() < MAX_NOTIFICATIONS && keys.insert(it.key.clone()));
    }
}
