//! Drains the queues on shutdown.

use tokio::time::{Instant, sleep_until};
use tracing::{info, warn};

use super::Manager;
use super::state::State;
use crate::forward::alertmanager::Alertmanager;
use crate::model::GateReason;

impl Manager {
    /// Finishes the requests in flight and, with `drain_on_shutdown`, sends the queues until the
    /// deadline. An Alertmanager that fails is not retried: its alerts stay pending in the journal.
    pub(super) async fn drain(&self, state: &mut State) {
        info!(component = "notifier", "Stopping notification manager...");
        self.take_inbox(state);
        let waiting =
            state.active_mut().filter(|it| it.gate_reason() == Some(GateReason::NextStatus));
        waiting.for_each(Alertmanager::refetch_backlog);

        let deadline = Instant::now() + self.0.options.drain_timeout;
        loop {
            if self.0.options.drain_on_shutdown {
                self.send_all(state);
            }
            if state.active().all(|am| am.in_flight.is_none()) {
                break;
            }
            tokio::select! {
                Some(done) = state.tasks.join_next_with_id() => self.finish(state, done).await,
                () = sleep_until(deadline) => break,
            }
        }

        for alertmanager in state.active() {
            let count =
                alertmanager.len() + alertmanager.in_flight.map_or(0, |in_flight| in_flight.count);
            if count > 0 {
                warn!(
                    component = "notifier",
                    alertmanager = %alertmanager.destination.url,
                    count,
                    "Alert notification queue not drained on shutdown; the rest is sent after restart"
                );
            }
        }

        state.tasks.shutdown().await;
        self.publish(state);
    }
}
