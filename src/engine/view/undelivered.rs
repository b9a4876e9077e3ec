//! Counts the alerts for which no notification was possible.
//!
//! Such an alert leaves no trace at the receiver. It may have fired and resolved during an outage,
//! or every Alertmanager may have rejected it. The count blocks the engine, so it never scans all
//! alerts.

use std::collections::BTreeSet;

use crate::engine::engine::Engine;
use crate::engine::store::ends::Audience;
use crate::model::{AlertId, Balance, ChangeOutcome, RejectedAlert, Timestamp};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Undelivered {
    /// Alerts that resolved before an Alertmanager or an integration could be sent them as firing.
    pub unnoticed: u64,
    /// Firing alerts that every Alertmanager that was sent them has rejected.
    pub rejected: u64,
}

impl Engine {
    #[must_use]
    pub fn undelivered(&self, now: Timestamp) -> Undelivered {
        let alerts = self.alerts();
        let ledger = self.ledger();
        let rejected_id = |rejected: &RejectedAlert| {
            let stored = alerts
                .get(&rejected.labels)
                .filter(|stored| stored.fires(Audience::Routes, now))?;
            let slot = alerts.slot_of_id(stored.id)?;
            (!ledger.is_accepted(slot) && !ledger.is_pending(slot)).then_some(stored.id)
        };
        // Take the maximum, not the sum, so that an alert that several Alertmanagers missed counts
        // once.
        let of = |balance: &Balance| balance.count(ChangeOutcome::Unnoticed);
        let counted = ledger.balances().map(|(_, balance)| of(balance)).max().unwrap_or_default();
        Undelivered {
            unnoticed: of(ledger.gone()).max(counted)
                + self.delivery().balance().count(ChangeOutcome::Unnoticed),
            rejected: ledger.rejected().filter_map(rejected_id).collect::<BTreeSet<AlertId>>().len()
                as u64,
        }
    }
}
