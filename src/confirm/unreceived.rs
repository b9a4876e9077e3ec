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

/// A log entry that lists alerts that tocsin did not know.
#[derive(Debug)]
struct Suspect {
    key: LogKey,
    at: Timestamp,
    /// The hashes of those alerts.
    unknown: Vec<u64>,
}

#[derive(Debug, Default)]
pub(super) struct UnreceivedLog {
    /// Those of the last round.
    suspects: Vec<Suspect>,
    /// The latest such notification of each group and integration, newest first.
    pub(super) notifications: Vec<Unreceived>,
}

impl UnreceivedLog {
    pub(super) fn suspect(&mut self, key: &LogKey, at: Timestamp, unknown: Vec<u64>) {
        if !unknown.is_empty() {
            self.suspects.push(Suspect { key: key.clone(), at, unknown });
        }
    }

    /// Decides a round later, because an Alertmanager may notify before tocsin forwards the alert.
    pub(super) fn settle(&mut self, is_known: impl Fn(u64) -> bool) {
        for Suspect { key, at, unknown } in std::mem::take(&mut self.suspects) {
            let alerts = unknown.into_iter().filter(|hash| !is_known(*hash)).count();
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
