//! Leaves the resolves out of a request that may end an outage (`recovery.rs`), or that goes to an
//! unidentified process (`identity.rs`).

use super::Manager;
use super::state::{Recipient, SendResult};
use crate::forward::post::PostVerdict;
use crate::model::{Accepted, FailureReason};

impl Manager {
    /// Splits a batch into the states to send, and those that wait for the process to be identified.
    pub(super) fn defer_resolves(
        &self,
        to: &Recipient,
        states: Vec<Accepted>,
    ) -> (Vec<Accepted>, Vec<Accepted>) {
        if !to.observed.holds_resolves() {
            return (states, Vec::new());
        }
        let now = (self.0.options.clock)();
        states.into_iter().partition(|state| !state.alert.is_resolved_at(now))
    }

    /// Splits a batch into the states to send, and those that return to the queue.
    pub(super) async fn hold_resolves(
        &self,
        to: &Recipient,
        states: Vec<Accepted>,
    ) -> (Vec<Accepted>, Vec<Accepted>) {
        let now = (self.0.options.clock)();
        let is_firing = |state: &Accepted| !state.alert.is_resolved_at(now);
        if !to.is_away || states.iter().all(is_firing) {
            return (states, Vec::new());
        }

        if self.0.store.has_due_firing(to.destination.clone(), to.healthy_since).await {
            states.into_iter().partition(is_firing)
        } else {
            (states, Vec::new())
        }
    }

    /// Posts an empty list in place of a batch that is held entirely. Returns `None` if the
    /// target rejects that. It may accept only alerts, so the batch must be sent after all.
    pub(super) async fn probe_instead(&self, to: &Recipient) -> Option<SendResult> {
        let sent = self.post_probe(to).await;
        let is_rejected = matches!(
            &sent,
            SendResult::Responded { verdict: PostVerdict::Failed { error, .. }, .. }
                if matches!(error.reason, FailureReason::ClientError | FailureReason::AuthError)
        );
        (!is_rejected).then_some(sent)
    }
}
