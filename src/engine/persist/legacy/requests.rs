//! Finds the request that an older release's success belongs to.
//!
//! The journal records inputs, and a replay decides again. Suppose that an old release sent one
//! request at 03:00, and recorded its success. If today's rules send two, the recorded ID may be that
//! of the wrong one, and a page that was never sent would count as delivered. So a success is matched
//! by its content. A failure that is matched with another request only causes that one to be sent
//! again.

use std::collections::HashSet;

use crate::engine::dispatch::local_delivery::LocalDelivery;
use crate::engine::persist::delivery_record::DeliveryRecord;
use crate::engine::persist::record::Record;
use crate::model::{DeliveryId, LogEntry, LogKey};

/// Replaces the ID in the record of a success with that of the request which has the same content.
/// If there is none, only the record's log entry is applied.
pub(in crate::engine::persist) fn match_success(delivery: &mut LocalDelivery, record: &mut Record) {
    let Record::Delivery(DeliveryRecord::Delivered(id, _, key, entry)) = record else { return };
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
