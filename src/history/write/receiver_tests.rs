//! Records the requests of `receiver_tests`.

use super::insert::{RowWriter, flagged_alerts};
use super::row::NotificationRow;
use crate::engine::{NotifyRequest, RequestStatus};
use crate::history::event::HistoryEvent;
use crate::model::hash_labels;

/// The `why` of a test's row. It is stored and compared, so it must not change.
pub const RECEIVER_TEST: &str = "receiver test";

impl RowWriter<'_> {
    pub(super) fn tested(
        &mut self,
        event: &HistoryEvent,
        request: &NotifyRequest,
        answer: &RequestStatus,
    ) -> rusqlite::Result<()> {
        for alert in &request.alerts {
            // A known alert gets no firing, which `explain` and `replay` would take for a real one.
            self.cache.alerts.insert(hash_labels(&alert.labels));
        }
        let row =
            NotificationRow { why: RECEIVER_TEST, ..NotificationRow::of(event, request, answer) };
        self.insert(request.flushed_at, &row, &flagged_alerts(request)).map(drop)
    }
}
