//! Publishes the manager's state to the API and the metrics.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Manager;
use super::state::State;
use crate::forward::view::Discovered;

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Gauges {
    queue_length: usize,
    is_behind: bool,
    is_failing: bool,
}

impl Manager {
    /// Updates the list of discovered Alertmanagers and the queue gauges.
    pub(super) fn publish(&self, state: &mut State) {
        let mut discovered = Discovered::default();
        for set in state.sets.values() {
            let healthy = set.active().filter(|am| !am.is_failing());
            discovered.healthy.extend(healthy.map(|am| am.tocsin.clone()));
            discovered.active.extend(set.active().map(|am| Arc::clone(&am.destination.url)));
            discovered.dropped.extend(set.dropped.iter().cloned());
            discovered.dropping_rules.extend(set.dropped_by.iter().cloned());
            if set.alertmanagers.is_empty() {
                discovered.dropped_by.extend(set.dropped_by.iter().cloned());
            }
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

        self.set_gauges(state);
    }

    /// Entries with one URL share their series, as those of two tenants do. Each shows the worst value.
    fn set_gauges(&self, state: &mut State) {
        let mut by_url = BTreeMap::<_, Gauges>::new();
        for alertmanager in state.active() {
            let worst = by_url.entry(Arc::clone(&alertmanager.destination.url)).or_default();
            worst.queue_length = worst.queue_length.max(alertmanager.len());
            worst.is_behind |= alertmanager.queue.is_behind();
            worst.is_failing |= alertmanager.is_failing() || alertmanager.health.blocked.is_some();
        }

        let metrics = &self.0.metrics;
        for (url, worst) in by_url.iter().filter(|(url, new)| state.gauges.get(*url) != Some(new)) {
            metrics.queue_length.with_label_values(&[url]).set(worst.queue_length as f64);
            metrics.behind.with_label_values(&[url]).set(worst.is_behind.into());
            metrics.failing.with_label_values(&[url]).set(worst.is_failing.into());
        }
        state.gauges = by_url;
    }
}
