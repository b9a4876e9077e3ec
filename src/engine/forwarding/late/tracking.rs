//! Decides which firings may be delivered late, and writes the decisions about them to the journal.
//!
//! A firing that ends during an Alertmanager outage has paged no one, so tocsin sends it afterwards. That
//! suits a rule's alert and a script's. It does not suit a Watchdog, which would feed a dead man's switch
//! for a rule engine that may have died.

use std::time::Duration;

use super::state::LateStep;
use crate::engine::engine::Engine;
use crate::engine::persist::record;
use crate::engine::store::alerts::{Origin, StoredAlert};
use crate::model::{AlertId, Timestamp};

/// The last push before a stop may have failed, and a job's stored results arrive just after startup.
const DOWNTIME_MARGIN: Duration = Duration::from_secs(10);

impl Engine {
    /// Follows `--alertmanager.late-max-age` at startup. Earlier records do not show which firings
    /// were flushed, so after an upgrade those are not tracked.
    pub(in crate::engine) fn switch_late_delivery(&mut self, now: Timestamp) {
        let is_on = !self.limits.late_max_age.is_zero();
        if is_on != self.ledger.tracks_since.is_some() {
            self.record_late(now, vec![LateStep::Switch(is_on)]);
        }
    }

    pub(in crate::engine) fn record_late(&mut self, now: Timestamp, steps: Vec<LateStep>) {
        for step in steps {
            if self.ledger.apply_late(now, &step, &self.alerts) {
                self.unwritten_records.push(record::late(now, &step));
            }
        }
    }

    /// A person has resolved these alerts, so no one needs a late page for them.
    pub(in crate::engine) fn withdraw(
        &mut self,
        now: Timestamp,
        ids: Vec<AlertId>,
    ) -> Option<Vec<u8>> {
        let step = LateStep::Withdraw(ids);
        self.ledger.apply_late(now, &step, &self.alerts).then(|| record::late(now, &step))
    }

    /// When a pushed firing should have reached the Alertmanagers. `None` if it is never late, because
    /// a late Watchdog would hide its sender's death.
    pub(in crate::engine) fn due_since(&self, stored: &StoredAlert) -> Option<Timestamp> {
        self.ledger.tracks_since?;
        let is_tracked = matches!(stored.origin, Origin::RuleEngine | Origin::Event { .. })
            && !self.limits.switches.iter().any(|name| name == stored.alert.name());

        let alert = &stored.alert;
        is_tracked.then(|| {
            if self.began_in_downtime(stored) { alert.starts_at } else { alert.updated_at }
        })
    }

    /// Returns true if the alert began while tocsin was down, and no other path has delivered it.
    pub(super) fn began_in_downtime(&self, stored: &StoredAlert) -> bool {
        let (grace, alert) = (self.delivery.grace, &stored.alert);
        let (stopped_at, started_at) = (grace.previous_run.1, grace.started_at);
        let is_stored_result = stored.is_event() && alert.updated_at < started_at + DOWNTIME_MARGIN;

        self.ledger.tracks_since.is_some_and(|since| since <= stopped_at.min(alert.starts_at))
            && (stored.is_event() || stored.is_only_path)
            && alert.starts_at < started_at
            && (is_stored_result || stopped_at < alert.starts_at + DOWNTIME_MARGIN)
    }
}
