//! The `decisions` table: why an alert's page waited, or was sent again.

use std::time::Duration;

use super::lists::Item;
use super::notified::receiver_hash;
use super::schema::{millis, timestamp};
use crate::engine::{DecisionReason, FiringDecision};
use crate::history::records::DecisionRecord;

/// A table of [`lists`](super::lists). In each item, `target` is the [`receiver_hash`] and `outcome`
/// is a [`DecisionReason`]. The low byte of `id` is the integration's position plus 1, and the rest
/// is the length of the timer in whole seconds plus 1. Both are 0 if there is none.
pub(crate) const TABLE: &str = "decisions";

const MAX_SECONDS: u64 = (1 << 24) - 1;

pub(crate) fn item(decision: &FiringDecision) -> Item {
    let timer = decision.until.map_or(0, |until| until.since(decision.at).as_secs() + 1);
    let integration = decision.integration.map_or(0, |position| u32::from(position) + 1);
    Item {
        at: millis(decision.at),
        id: (timer.min(MAX_SECONDS) as u32) << 8 | integration,
        target: receiver_hash(&decision.receiver),
        outcome: decision.reason as u8,
    }
}

pub(crate) fn record(item: Item) -> Option<DecisionRecord> {
    let (at, timer) = (timestamp(item.at), u64::from(item.id >> 8));
    Some(DecisionRecord {
        at,
        receiver: item.target,
        integration: (item.id as u8).checked_sub(1),
        reason: *DecisionReason::ALL.get(usize::from(item.outcome))?,
        until: (timer > 0).then(|| at + Duration::from_secs(timer)),
    })
}
