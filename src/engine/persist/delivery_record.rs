//! The journal records of local delivery: plans, silences, notification log entries and timers.
//!
//! *Local delivery* is the built-in Alertmanager, and a *plan* is its compiled configuration. A
//! restart replays these records through the engine, so they hold inputs. A decision is recorded
//! only if a replay could not repeat it.

use serde::{Deserialize, Serialize};

use crate::engine::backup::missed::closed::ClosedMiss;
use crate::engine::backup::missed::queue::Queues;
use crate::engine::backup::need::awaited::EventStep;
use crate::engine::dispatch::local_delivery::LocalDelivery;
use crate::engine::input::DeliveryInput;
use crate::model::{AlertId, DeliveryId, DeliveryOutcome, LogEntry, LogKey, Silence, Timestamp};

/// Longer error messages are truncated before they are recorded.
const MAX_ERROR_BYTES: usize = 512;

/// Records store this as MessagePack, so the variant names are part of the journal format.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum DeliveryRecord {
    /// The definition of a plan that was applied. Empty if the plan was removed.
    Plan(Vec<u8>),
    /// Versions of silences, each with the end of its retention.
    Silences(Vec<(Silence, Timestamp)>),
    /// A request succeeded: its id, whether the receiver data changed, and the resulting log entry.
    Delivered(DeliveryId, bool, LogKey, LogEntry),
    /// Any other input, unchanged.
    #[serde(rename = "Event")]
    Input(DeliveryInput),
    /// Timers fired up to the record's time.
    Polled,
    /// The group with this serial was postponed to this time, because its alerts had not been
    /// compared with all silences.
    Waits(u64, Timestamp),
    /// What was decided about the one-off alerts that keep firing until their page has arrived.
    Awaited(Vec<(AlertId, EventStep)>),
    /// The queues of missed pages, after a change.
    Missed(Queues),
    /// The missed pages with a final outcome that no one has been told of, after a change.
    Untold(Vec<ClosedMiss>),
}

impl LocalDelivery {
    /// Handles an input and returns what the journal must record, if anything.
    pub(in crate::engine) fn handle_recorded(
        &mut self,
        now: Timestamp,
        mut input: DeliveryInput,
    ) -> Option<DeliveryRecord> {
        if let DeliveryInput::Finished { outcome, .. } = &mut input
            && let DeliveryOutcome::Retry { error, .. } | DeliveryOutcome::Failed { error, .. } =
                outcome
        {
            error.truncate(error.floor_char_boundary(MAX_ERROR_BYTES));
        }
        if let DeliveryInput::Finished { delivery, outcome: DeliveryOutcome::Delivered(data) } =
            input
        {
            let key = self.key_of(delivery)?;
            let changed = data.is_some();
            self.finished(now, delivery, DeliveryOutcome::Delivered(data));
            let entry = self.nflog.get(&key.group_key, &key.integration)?.clone();
            return Some(DeliveryRecord::Delivered(delivery, changed, key, entry));
        }
        self.handle(now, input.clone()).then_some(DeliveryRecord::Input(input))
    }
}
