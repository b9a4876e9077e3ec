//! The end of the manager, and what others see of it meanwhile.

use std::sync::Arc;

use tokio::time::{Instant, sleep_until};
use tracing::{info, warn};

use super::Manager;
use super::state::State;
use crate::forward::view::Discovered;

impl Manager {
    /// The end: requests in flight finish and, unless draining is off, queues are sent, up to the deadline. An
    /// Alertmanager that fails meanwhile is left: the journal has what it is owed.
    pub(super) async fn drain(&self, state: &mut State) {
        info!(component = "notifier", "Stopping notification manager...");
        self.take_inbox(state);
        let deadline = Instant::now() + self.0.options.drain_timeout;
        while self.0.options.drain_on_shutdown || state.active().any(|am| am.busy.is_some()) {
            if self.0.options.drain_on_shutdown {
                self.send_all(state);
                if state.active().all(|am| am.busy.is_none()) {
                    break;
                }
            }
            tokio::select! {
                Some(done) = state.tasks.join_next_with_id() => self.finish(state, done).await,
                () = sleep_until(deadline) => break,
            }
        }
        for alertmanager in state.active() {
            let count = alertmanager.len() + alertmanager.busy.map_or(0, |busy| busy.count);
            if count > 0 {
                warn!(
                    component = "notifier",
                    alertmanager = %alertmanager.destination.url,
                    count,
                    "Alert notification queue not drained on shutdown, it follows after the next start"
                );
            }
        }
        state.tasks.shutdown().await;
        self.publish(state);
    }

    /// Shows others what changed.
    pub(super) fn publish(&self, state: &State) {
        let mut discovered = Discovered::default();
        for set in state.sets.values() {
            let answering = set.active().filter(|am| !am.is_failing());
            discovered.answering.extend(answering.map(|am| am.tocsin.clone()));
            discovered.active.extend(set.active().map(|am| Arc::clone(&am.destination.url)));
            discovered.dropped.extend(set.dropped().iter().cloned());
        }
        let metrics = &self.0.metrics;
        if state.sets.is_empty() {
            metrics.discovered.reset();
        } else {
            let none: &[&str] = &[];
            metrics.discovered.with_label_values(none).set(discovered.active.len() as i64);
        }
        self.0.discovered.send_if_modified(|shown| {
            let changed = **shown != discovered;
            if changed {
                *shown = Arc::new(discovered);
            }
            changed
        });
        for alertmanager in state.active() {
            let label = &[&*alertmanager.destination.url];
            metrics.queue_length.with_label_values(label).set(alertmanager.len() as f64);
            metrics
                .behind
                .with_label_values(label)
                .set(f64::from(u8::from(alertmanager.queue.is_behind())));
            metrics
                .failing
                .with_label_values(label)
                .set(f64::from(u8::from(alertmanager.is_failing())));
        }
    }
}
