//! The Alertmanagers' notifications of alerts that this tocsin has not received, for
//! `tocsin compare`.

use std::cmp::Reverse;
use std::collections::HashSet;

use crate::model::{LogKey, Timestamp, Unreceived};

const MAX_NOTIFICATIONS: usize = 1000;

#[derive(Debug, Default)]
pub(super) struct UnreceivedLog {
    /// The last round's entries, each with the hashes that were unknown.
    suspects: Vec<(LogKey, Timestamp, Vec<u64>)>,
    /// Newest first.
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
