//! Drains the queues on shutdown.

use std::sync::Arc;

use tokio::time::{Instant, sleep_until};
use tracing::{info, warn};

use super::Manager;
use super::state::State;
use crate::forward::view::Discovered;

impl Manager {
    /// Finishes the requests in flight and, with `drain_on_shutdown`, sends the queues until the
    /// deadline. An Alertmanager that fails is not retried: its alerts stay pending in the journal.
    pub(super) async fn drain(&self, state: &mut State) {
        info!(component = "notifier", "Stopping notification manager...");
        self.take_inbox(state);
        let deadline = Instant::now() + self.0.options.drain_timeout;
        while self.0.options.drain_on_shutdown || state.active().any(|am| am.in_flight.is_some()) {
            if self.0.options.drain_on_shutdown {
                self.send_all(state);
                if state.active().all(|am| am.in_flight.is_none()) {
                    break;
                }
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
                    "Alert notification queue not drained on shutdown, it follows after the next start"
                );
            }
        }
        state.tasks.shutdown().await;
        self.publish(state);
    }

    /// Updates the list of discovered Alertmanagers and the queue gauges.
    pub(super) fn publish(&self, state: &State) {
        let mut discovered = Discovered::default();
        for set in state.sets.values() {
            let healthy = set.active().filter(|am| !am.is_failing());
            discovered.healthy.extend(healthy.map(|am| am.tocsin.clone()));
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
