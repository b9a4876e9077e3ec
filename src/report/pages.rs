//! Finds the pages among the recorded notifications.

use crate::history::{ActivityRecord, PagePart, Sender, one_per_page};
use crate::model::Timestamp;

/// Calls `visit` with the delivery time and one notification of each page.
pub(super) fn visit<'a>(
    records: &'a [ActivityRecord],
    mut visit: impl FnMut(Timestamp, &'a ActivityRecord),
) {
    let mut delivered: Vec<_> = records.iter().filter(|it| it.delivered_at.is_some()).collect();
    delivered.sort_by_key(|record| record.delivered_at);
    for record in one_per_page(delivered, part) {
        visit(record.delivered_at.unwrap_or(record.at), record);
    }
}

fn part(record: &ActivityRecord) -> PagePart<'_> {
    PagePart {
        at: record.at,
        receiver: &record.receiver,
        integration: &record.integration,
        sender: match (record.is_by_alertmanager, record.is_own) {
            (true, _) => Sender::Alertmanager,
            (false, true) => Sender::Tocsin,
            (false, false) => Sender::Peer,
        },
        alerts: record.firing.iter().fold(0, |hash, alert| hash.wrapping_add(*alert)),
    }
}
