//! Copies the state of every component into its metrics.

use std::sync::PoisonError;
use std::sync::atomic::Ordering;

use tokio::time::Instant;

use super::Handle;

impl Handle {
    /// Updates the metrics before a scrape.
    pub async fn update_metrics(&self) {
        let asked = Instant::now();
        let _permit = self.metrics_lock.acquire().await;
        let began = Instant::now();
        // Concurrent scrapes share an update, provided that it began after they arrived.
        if *self.metrics_updated_at.lock().unwrap_or_else(PoisonError::into_inner) >= Some(asked) {
            return;
        }

        if let Some(stats) = self.engine.stats().await {
            self.metrics.set_engine(&stats);
            self.delivery_metrics.set(&stats);
        }
        self.metrics.set_silent(&self.silent_rule_engines());
        if let Some(prometheus) = &self.prometheus {
            let is_locked_out = !prometheus.observed.borrow().locked_out.is_empty();
            self.metrics.locked_out.set(i64::from(is_locked_out));
        }

        self.metrics.set_expected_alerts(&self.expected_alerts.borrow());
        self.metrics.set_unreadable(&self.unreadable.borrow());
        self.metrics.journal.set(&self.journal.status(), &self.journal.stats());
        if let Some(history) = &self.history {
            self.metrics.set_history(&history.health());
        }
        self.metrics.update_log();
        self.metrics.reload.set(&self.reloader.status());
        self.metrics.set_ready(self.ready.load(Ordering::Acquire));

        *self.metrics_updated_at.lock().unwrap_or_else(PoisonError::into_inner) = Some(began);
    }
}
