//! Alerts that people could not hear of. Whoever asks holds up the engine: nothing here looks at all alerts.

use std::collections::BTreeSet;

use crate::engine::engine::Engine;
use crate::model::{AlertId, Balance, Outcome, RejectedAlert, Timestamp};

/// Of how many alerts nobody could be notified.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Undelivered {
    /// How often one was resolved before an Alertmanager or an integration could be notified that it fires.
    pub unnoticed: u64,
    /// Those that fire, and that every Alertmanager refuses which was sent them.
    pub refused: u64,
}

impl Engine {
    /// Of how many alerts nobody could be notified since the start, or can now.
    #[must_use]
    pub fn unheard(&self, now: Timestamp) -> Undelivered {
        let alerts = self.alerts();
        let ledger = self.ledger();
        let refused = |rejected: &RejectedAlert| {
            let stored = alerts.get(&rejected.labels).filter(|stored| stored.is_firing_at(now))?;
            let slot = alerts.slot_of_id(stored.id)?;
            (!ledger.is_accepted(slot) && !ledger.is_pending(slot)).then_some(stored.id)
        };
        // Each Alertmanager has a balance of its own, but an alert that several have missed is one alert.
        let of = |balance: &Balance| balance.count(Outcome::Unnoticed);
        let counted = ledger.balances().map(|(_, balance)| of(balance)).max().unwrap_or_default();
        Undelivered {
            unnoticed: of(ledger.gone()).max(counted)
                + self.delivery().balance().count(Outcome::Unnoticed),
            refused: ledger.rejected().filter_map(refused).collect::<BTreeSet<AlertId>>().len()
                as u64,
        }
    }
}
