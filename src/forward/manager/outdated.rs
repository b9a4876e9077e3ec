//! Leaves out the late resolves and the late firings of alerts that are firing again.
//!
//! While the Alertmanager or tocsin was down, another sender may have delivered a newer state, and the
//! last write wins in Alertmanager.

use std::sync::Arc;

use super::Manager;
use super::state::{Recipient, SendResult};
use crate::forward::observed::Listing;
use crate::model::{Accepted, ChangeOutcome, Timing};

impl Manager {
    /// Returns the states to send, or why none can be sent.
    pub(super) async fn without_outdated(
        &self,
        to: &Recipient,
        states: Vec<Accepted>,
    ) -> Result<Vec<Accepted>, SendResult> {
        let now = (self.0.options.clock)();
        let is_repeat =
            |state: &Accepted| state.timing == Timing::LateEvent && state.change.is_none();
        let is_late = |state: &Accepted| {
            (to.is_failing || state.alert.updated_at < to.contact.healthy_since || is_repeat(state))
                && (state.alert.is_resolved_at(now) || matches!(state.timing, Timing::Ended(_)))
        };
        if !states.iter().any(is_late) {
            return Ok(states);
        }

        let firing = match to.observed.listing() {
            Some(firing) => firing,
            None => self.list_firing(to).await?,
        };

        let fires_again = |state: &Accepted| {
            let Some(listed) = firing.get(&state.alert.labels) else { return false };
            // After a restart, another tocsin may have resent the very firing that this resolve ends.
            let is_newer = if is_repeat(state) {
                listed.starts_at > state.alert.starts_at
            } else {
                listed.updated_at > state.alert.updated_at
            };
            is_late(state) && is_newer && !to.unanswered.is_own_copy(state.id, listed.ends_at)
        };
        let (outdated, states): (Vec<_>, Vec<_>) = states.into_iter().partition(fires_again);
        self.leave_out(to, &outdated, ChangeOutcome::Superseded).await;
        Ok(states)
    }

    async fn list_firing(&self, to: &Recipient) -> Result<Listing, SendResult> {
        match to.handshake_before_alerts(&*self.0.store).await {
            SendResult::Connected if to.observed.holds_resolves() => Err(SendResult::Outdated),
            SendResult::Connected => {
                let url = Arc::clone(&to.contact.destination.url);
                let firing = Arc::new(to.entry.client.firing(url, to.entry.config.timeout).await);
                to.observed.set_listing(Some(Arc::clone(&firing)));
                Ok(firing)
            }
            interrupted => Err(interrupted),
        }
    }
}
