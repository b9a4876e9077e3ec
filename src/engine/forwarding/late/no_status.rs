//! Protects the alerts of an Alertmanager that accepts pushes while its status cannot be read.
//!
//! Only the status shows a restart. Suppose that a job has failed, and the Alertmanager then restarts
//! unnoticed. It has lost the alert, and no sender repeats that. So while a restart is undetectable:
//!
//! - tocsin resends the scripts' alerts and the late firings once a minute, as a rule engine does with its own.
//! - No firing counts as on time. So one that ends before its flush is certain is sent again, as a late firing.
//! - No incident counts as closed, so a restart that shows later still leads to its resolve.
//!
//! A firing is *on time* if it reached Alertmanager as it would have without a fault. A *late* one
//! has ended, and is sent as firing anyway so that it still pages.

use super::resolves::REPEAT_INTERVAL;
use super::state::{FlushState, LateStep};
use crate::engine::forwarding::ledger::Ledger;
use crate::engine::store::alerts::Alerts;
use crate::engine::store::ends::Audience;
use crate::model::{Contact, Timestamp};

impl Ledger {
    pub(super) fn review_without_status(
        &mut self,
        now: Timestamp,
        index: usize,
        to: &Contact,
        alerts: &Alerts,
    ) -> Option<LateStep> {
        let state = &mut self.destinations[index];
        state.process.note_status(to);
        if !state.process.is_restart_undetectable() {
            return None;
        }

        if state.process.take_resend(now, REPEAT_INTERVAL) {
            for (slot, stored) in alerts.slots() {
                let fires =
                    stored.fires(Audience::Alertmanagers, now) || state.tracks_timeout(slot);
                let is_late = matches!(state.flush_state(slot), Some(FlushState::Holding { .. }));
                if is_late || (fires && stored.is_event() && state.has_accepted(slot)) {
                    state.progress_mut(slot).mark_unsent();
                }
            }
        }

        Some(state.delay_since(Timestamp::ZERO, alerts))
    }
}
