//! Turns notifications into pages. A receiver with several integrations is paged once.

use std::time::Duration;

use xxhash_rust::xxh64::xxh64;

use crate::history::ActivityRecord;
use crate::model::Timestamp;

/// A log has a separate time for each integration. Entries this close belong to one flush.
const MAX_SPREAD: Duration = Duration::from_secs(10);

/// Calls `visit` with the delivery time and one notification of each page.
pub(super) fn visit<'a>(
    records: &'a [ActivityRecord],
    mut visit: impl FnMut(Timestamp, &'a ActivityRecord),
) {
    let mut delivered: Vec<(u64, Timestamp, &ActivityRecord)> = (records.iter())
        .filter_map(|record| Some((content_hash(record), record.delivered_at?, record)))
        .collect();
    delivered.sort_unstable_by(|one, other| {
        one.0.cmp(&other.0).then_with(|| (one.2.at, one.1).cmp(&(other.2.at, other.1)))
    });
    for mut rest in delivered.chunk_by(|one, other| one.0 == other.0) {
        while let Some((_, _, first)) = rest.first() {
            let end = first.at + MAX_SPREAD;
            let (flush, later) = rest.split_at(rest.partition_point(|one| one.2.at <= end));
            rest = later;
            // As many pages as the busiest integration got.
            let mut pages = 0;
            for (index, (_, delivered_at, record)) in flush.iter().enumerate() {
                let earlier = flush[..index].iter().filter(|one| is_same_channel(one.2, record));
                if earlier.count() == pages {
                    pages += 1;
                    visit(*delivered_at, record);
                }
            }
        }
    }
}

/// Hashes the receiver and the firing alerts, in any order. The fallback's page is never the same
/// as an Alertmanager's.
fn content_hash(record: &ActivityRecord) -> u64 {
    let receiver = xxh64(record.receiver.as_bytes(), record.is_own.into());
    record.firing.iter().fold(receiver, |hash, alert| hash.wrapping_add(*alert))
}

/// An Alertmanager in tocsin's cluster has each notification recorded twice: as a peer's, and by
/// confirmation.
fn is_same_channel(one: &ActivityRecord, other: &ActivityRecord) -> bool {
    one.integration == other.integration && one.is_by_alertmanager == other.is_by_alertmanager
}
