//! Local delivery and the journal: what is kept of an event, and how it happens again.

use serde::{Deserialize, Serialize};

use crate::engine::event::DeliveryEvent;
use crate::model::{DeliveryId, LogEntry, LogKey, Silence, Timestamp};

/// What the journal keeps of what happens to local delivery.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum DeliveryRecord {
    /// A plan was applied: its definition. Empty: there is none any longer.
    Plan(Vec<u8>),
    /// Versions of silences, with the end of their retention.
    Silences(Vec<(Silence, Timestamp)>),
    /// A request was acknowledged: which one, whether the integration changed its data, and what the log says since.
    Delivered(DeliveryId, bool, LogKey, LogEntry),
    /// Any other event, as it was.
    Event(DeliveryEvent),
    /// Requests were asked for because their time had come.
    Polled,
    /// The group with this serial was due, and is due again then: not all silences had been compared with its alerts.
    Waits(u64, Timestamp),
}
