//! When each resolve was last resent.
//!
//! A rule engine repeats a resolve for 15m. A repeat that arrives during a flush keeps the alert's
//! group alive in Alertmanager, so the group's next page waits for `group_interval`. tocsin must
//! allow for that before it concludes that Alertmanager has missed the page.
//! `src/confirm/resends.rs` has the rules.

use std::time::Duration;

use crate::engine::engine::Engine;
use crate::engine::store::alerts::PutResult;
use crate::model::{Change, Timestamp};

/// The pushes that have repeated an alert's resolve.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Resends {
    pub(crate) last_at: Timestamp,
    /// The time between the last two pushes.
    pub(crate) interval: Duration,
}

impl Engine {
    pub(super) fn note_resend(&mut self, now: Timestamp, put: &PutResult) {
        let (Some(previous), Some(stored)) = (&put.previous, self.alerts.at(put.slot)) else {
            return;
        };

        if put.change.is_some() {
            self.backup.resends.remove(&stored.id);
        } else if stored.phase == Change::Resolved && !self.backup.acceptances.entries.is_empty() {
            let resends = Resends { last_at: now, interval: now.since(previous.updated_at) };
            self.backup.resends.insert(stored.id, resends);
        }
    }
}
