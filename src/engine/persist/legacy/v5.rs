//! Journal version 5 has fewer reasons for a failure. Two that the scheduler acts on were recorded
//! only in the error message.
//!
//! Its scheduler also started requests in another order, and delivery IDs follow that order. A replay
//! therefore finds the request that a success belongs to by its content. A failure that is matched
//! with another request only causes that one to be sent again.

use std::collections::HashSet;

use crate::engine::dispatch::local_delivery::LocalDelivery;
use crate::engine::input::DeliveryInput;
use crate::engine::persist::delivery_record::DeliveryRecord;
use crate::model::{DeliveryId, DeliveryOutcome, FailureReason, LogEntry, LogKey};

pub(in crate::engine) const VERSION: u8 = 5;

/// Reads a failure's reason from its message, as the releases up to this version worded it.
pub(in crate::engine::persist) fn upgrade(mut record: DeliveryRecord) -> DeliveryRecord {
    if let DeliveryRecord::Input(DeliveryInput::Finished { outcome, .. }) = &mut record
        && let DeliveryOutcome::Retry { error, reason, after, .. } = outcome
    {
        if error.starts_with("unrecognized response: ") {
            *reason = FailureReason::Unrecognized;
        } else if *reason == FailureReason::ServerError
            && after.is_some()
            && error.contains("status code 503")
        {
            *reason = FailureReason::Overloaded;
        }
    }
    record
}

/// Replaces the ID in the record of a success with that of the request which has the same content.
/// If there is none, only the record's log entry is applied.
pub(in crate::engine::persist) fn match_request(
    delivery: &mut LocalDelivery,
    record: &mut DeliveryRecord,
) {
    let DeliveryRecord::Delivered(id, _, key, entry) = record else { return };
    // The history knows a notification by its ID, so a recorded one must not be used again.
    if id.0 < u64::MAX / 2 {
        delivery.outbox.next_delivery = delivery.outbox.next_delivery.max(id.0 + 1);
    }
    if !carries(delivery, *id, key, entry) {
        let same = delivery.outbox.in_flight().filter(|id| carries(delivery, *id, key, entry));
        *id = same.min().unwrap_or(DeliveryId(u64::MAX));
    }
}

/// Returns true if a request is in flight, and the entry lists all its alerts in the same state.
fn carries(delivery: &LocalDelivery, id: DeliveryId, key: &LogKey, entry: &LogEntry) -> bool {
    let Some((slot, index)) = delivery.outbox.find(id) else { return false };
    let Some(group) = delivery.dispatcher.group(slot) else { return false };
    let Some(flush) = &group.flush else { return false };
    let Some(run) = flush.runs.get(usize::from(index)) else { return false };
    if group.key != key.group_key || run.integration != key.integration {
        return false;
    }
    let (firing, resolved) = flush.batch.hashes(run.bit);
    let lists = |logged: &[u64], sent: &[u64]| {
        let logged: HashSet<&u64> = logged.iter().collect();
        sent.iter().all(|hash| logged.contains(hash))
    };
    lists(&entry.firing, &firing) && lists(&entry.resolved, &resolved)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::engine::persist::codec;
    use crate::engine::persist::record::{self, Record};
    use crate::model::Timestamp;

    /// The reason that is read from a record of a 5xx response with `Retry-After`.
    fn decoded(version: u8, error: &str) -> FailureReason {
        let outcome = DeliveryOutcome::Retry {
            error: error.to_owned(),
            reason: FailureReason::ServerError,
            unconfirmed: false,
            after: Some(Duration::from_secs(1)),
        };
        let input = DeliveryInput::Finished { delivery: DeliveryId(1), outcome };
        let mut bytes = record::delivery(Timestamp::UNIX_EPOCH, &DeliveryRecord::Input(input));
        bytes[0] = version;
        match record::decode(&bytes).unwrap().1 {
            Record::Delivery(DeliveryRecord::Input(DeliveryInput::Finished {
                outcome, ..
            })) => outcome.reason().unwrap(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn only_old_records_take_their_reason_from_the_message() {
        for (error, old_reason) in [
            ("unexpected status code 503", FailureReason::Overloaded),
            ("unexpected status code 502", FailureReason::ServerError),
            ("unrecognized response: <html>", FailureReason::Unrecognized),
        ] {
            assert_eq!(decoded(VERSION, error), old_reason);
            assert_eq!(decoded(codec::VERSION, error), FailureReason::ServerError);
        }
    }
}
