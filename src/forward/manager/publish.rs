//! Publishes the manager's state to the API and the metrics.

use std::sync::Arc;

use super::Manager;
use super::state::State;
use crate::forward::view::Discovered;

impl Manager {
    /// Updates the list of discovered Alertmanagers and the queue gauges.
    pub(super) fn publish(&self, state: &State) {
        let mut discovered = Discovered::default();
        for set in state.sets.values() {
            let healthy = set.active().filter(|am| !am.is_failing());
            discovered.healthy.extend(healthy.map(|am| am.tocsin.clone()));
            discovered.active.extend(set.active().map(|am| Arc::clone(&am.destination.url)));
            discovered.dropped.extend(set.dropped().iter().cloned());
            discovered.dropped_by.extend(set.dropped_by.iter().cloned());
            discovered.resolve_timeout = discovered.resolve_timeout.max(set.resolve_timeout);
            discovered.errors.extend(set.errors.iter().cloned());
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
            metrics.failing.with_label_values(label).set(f64::from(u8::from(
                alertmanager.is_failing() || alertmanager.health.blocked.is_some(),
            )));
        }
    }
}
