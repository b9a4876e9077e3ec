//! Which alerts a message keeps when it has no room for all.

use std::collections::HashSet;

use crate::model::Notification;
use crate::template::Alert;

/// How much an alert needs to be in a message, from most to least.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// The alert is why the notification is sent.
    NewlyFiring,
    Firing,
    Resolved,
}

/// Ranks the alerts of one notification.
#[derive(Debug)]
pub(super) struct Ranker {
    /// Fingerprints as template data has them.
    newly_firing: HashSet<Vec<u8>>,
}

impl Ranker {
    pub(super) fn new(notification: &Notification) -> Self {
        let fingerprints = notification.newly_firing.iter();
        Self { newly_firing: fingerprints.map(|new| new.to_string().into_bytes()).collect() }
    }

    pub(super) fn rank(&self, alert: &Alert) -> Rank {
        if alert.status.as_ref() != b"firing" {
            Rank::Resolved
        } else if self.newly_firing.contains(&*alert.fingerprint) {
            Rank::NewlyFiring
        } else {
            Rank::Firing
        }
    }
}
