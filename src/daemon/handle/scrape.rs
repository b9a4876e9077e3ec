//! Builds the metrics from the state of every component.

use std::sync::atomic::Ordering;
use std::sync::{Mutex, MutexGuard, PoisonError};

use prometheus::Registry;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::Handle;
use crate::daemon::telemetry::metrics;
use crate::daemon::telemetry::stats::EngineStats;
use crate::metrics::{Families, Latest, ProcessMetrics, register};

#[derive(Debug)]
pub(in crate::daemon) struct Scrapes {
    /// Serializes updates, so that concurrent scrapes share one.
    turn: Semaphore,
    last: Mutex<LastUpdate>,
    exported: Latest,
}

#[derive(Debug, Default)]
struct LastUpdate {
    began: Option<Instant>,
    /// These are exported again while the engine is too busy to respond.
    stats: Option<EngineStats>,
}

impl Scrapes {
    /// Also registers the process metrics. Fails if a metric name is already registered.
    pub(in crate::daemon) fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        registry.register(Box::new(ProcessMetrics::new()?))?;
        let exported = register(registry, Latest::default())?;
        Ok(Self { turn: Semaphore::new(1), last: Mutex::default(), exported })
    }

    fn last(&self) -> MutexGuard<'_, LastUpdate> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Handle {
    /// Updates the metrics before a scrape.
    pub async fn update_metrics(&self) {
        let asked = Instant::now();
        let _permit = self.scrapes.turn.acquire().await;
        let began = Instant::now();
        // Concurrent scrapes share an update, provided that it began after they arrived.
        if self.scrapes.last().began >= Some(asked) {
            return;
        }

        let stats = self.engine.stats().await;
        let mut last = self.scrapes.last();
        *last = LastUpdate { began: Some(began), stats: stats.or_else(|| last.stats.take()) };
        self.scrapes.exported.set(self.families(last.stats.as_ref()));
    }

    fn families(&self, stats: Option<&EngineStats>) -> Families {
        let mut families = Families::default();
        if let Some(stats) = stats {
            metrics::store(&mut families, stats);
            metrics::receivers(&mut families, &stats.delivery);
            self.delivery_metrics.scrape(&mut families, stats);
        }

        let silent = self.silent_rule_engines();
        let is_locked_out = self
            .prometheus
            .as_ref()
            .is_some_and(|prometheus| !prometheus.observed.borrow().locked_out.is_empty());
        metrics::senders(&mut families, &silent, &self.expected_alerts.borrow(), is_locked_out);

        let history_dropped = self.history.as_ref().map_or(0, |history| history.health().dropped);
        metrics::storage(&mut families, &self.unreadable.borrow(), history_dropped);
        metrics::journal(&mut families, &self.journal.status(), &self.journal.stats());

        metrics::reload(&mut families, &self.reloader.status());
        metrics::process(&mut families, self.ready.load(Ordering::Acquire));
        families
    }
}
