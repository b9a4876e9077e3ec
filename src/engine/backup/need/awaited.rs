//! The events without `endsAt` that may yet need the backup, which tocsin pages when Alertmanager
//! does not. An *event* is an alert that is not from a rule engine, such as a cron job's.
//!
//! No one resends an event. One that arrives at 03:00 times out at 03:05, and an undelivered page
//! may not be overdue until 03:07:30. So `event_review` *reviews* these events every few seconds,
//! keeps the undelivered ones firing, and stores its progress here.
//!
//! Records and snapshots store these types, so the names of their variants are part of the journal
//! format.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::engine::store::alerts::StoredAlert;
use crate::model::{AlertId, Timestamp};

/// How often the events are reviewed.
pub(super) const REVIEW_INTERVAL: Duration = Duration::from_secs(5);

/// Whether an Alertmanager that works would have paged for an event yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum EventPage {
    /// The event has been waiting for its first flush `since` this time.
    GroupWait { since: Timestamp },
    /// The event was muted at each flush so far, the last `at` this time.
    Muted { at: Timestamp },
    /// A flush has found the event unmuted.
    Due,
}

/// What a review has decided about an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum EventStep {
    /// The event's page has reached this stage.
    Advance(EventPage),
    /// The page is due and undelivered, so the event keeps firing beyond its timeout.
    Hold,
    /// The backup waits no longer, and the event fires until this time.
    Release(Timestamp),
    /// Only in records up to version 13: the event was muted until its timeout, and was not forwarded.
    Discard,
}

/// The events that may yet need the backup.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AwaitedEvents(pub(in crate::engine) BTreeMap<AlertId, EventPage>);

impl AwaitedEvents {
    pub(in crate::engine) fn record_push(&mut self, stored: &StoredAlert) {
        if stored.is_open_ended() {
            self.0
                .entry(stored.id)
                .or_insert(EventPage::GroupWait { since: stored.alert.updated_at });
        } else {
            self.0.remove(&stored.id);
        }
    }

    pub(in crate::engine) fn set_clock_back(&mut self, by: Duration) {
        for page in self.0.values_mut() {
            if let EventPage::GroupWait { since: at } | EventPage::Muted { at } = page {
                *at = *at - by;
            }
        }
    }
}
