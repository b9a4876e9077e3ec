//! The journal records of local delivery: plans, silences, notification log entries and timers.

use serde::{Deserialize, Serialize};

use crate::engine::event::DeliveryEvent;
use crate::model::{DeliveryId, LogEntry, LogKey, Silence, Timestamp};

/// Records store this as MessagePack, so the variant names are part of the journal format.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum DeliveryRecord {
    /// The definition of a plan that was applied. Empty if the plan was removed.
    Plan(Vec<u8>),
    /// Versions of silences, each with the end of its retention.
    Silences(Vec<(Silence, Timestamp)>),
    /// A request succeeded: its id, whether the receiver data changed, and the resulting log entry.
    Delivered(DeliveryId, bool, LogKey, LogEntry),
    /// Any other event, unchanged.
    Event(DeliveryEvent),
    /// Timers fired up to the record's time.
    Polled,
    /// The group with this serial was postponed to this time, because its alerts had not been
    /// compared with all silences.
    Waits(u64, Timestamp),
}
