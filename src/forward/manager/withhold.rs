//! Leaves out of a request what a returning Alertmanager must not get yet. `recovery.rs` says why.

use super::Manager;
use super::state::{Recipient, SendResult, TaskResult};
use crate::forward::post::PostVerdict;
use crate::forward::recovery::Phase;
use crate::model::{Accepted, FailureReason, Withheld};

impl Manager {
    /// Splits a batch into the states to send, and those that return to the queue.
    pub(super) async fn withhold(
        &self,
        to: &Recipient,
        mut states: Vec<Accepted>,
    ) -> (Vec<Accepted>, Vec<Accepted>) {
        let now = (self.0.options.clock)();
        let is_resolve = |state: &Accepted| state.alert.is_resolved_at(now);
        let is_resend = |state: &Accepted| state.change.is_none() && !is_resolve(state);

        match to.phase {
            Phase::Away if to.peers.is_some() || states.iter().any(is_resolve) => {
                match self.withheld(to).await {
                    Withheld::Nothing => (states, Vec::new()),
                    Withheld::Resolves => states.into_iter().partition(|it| !is_resolve(it)),
                    Withheld::Changes => states.into_iter().partition(is_resend),
                }
            }
            Phase::Rejoining { .. } => {
                // In the queue they would block the resends. The store returns them after the hold.
                states.retain(is_resend);
                (states, Vec::new())
            }
            Phase::Away | Phase::Steady | Phase::Returned => (states, Vec::new()),
        }
    }

    async fn withheld(&self, to: &Recipient) -> Withheld {
        self.0.store.withheld(to.destination.clone(), to.healthy_since, to.peers.clone()).await
    }

    /// Posts an empty list in place of a batch that is withheld entirely. Returns `None` if the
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

    /// Asks the store whether the alerts can still wait, and the Alertmanager for its peers.
    pub(super) async fn check_rejoin(self, to: Recipient) -> TaskResult {
        let sent = match self.withheld(&to).await {
            Withheld::Changes => to.handshake(&*self.0.store).await,
            Withheld::Nothing | Withheld::Resolves => SendResult::CannotWait,
        };
        to.without_alerts(sent)
    }
}
