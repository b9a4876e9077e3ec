//! Writes `silences` and `nflog` every `--data.maintenance-interval` and at a clean shutdown.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::daemon::actor::mailbox::EngineHandle;
use crate::daemon::clock;
use crate::daemon::handle::Handle;
use crate::daemon::telemetry::delivery_metrics::DeliveryMetrics;
use crate::journal::Journal;

#[derive(Clone)]
pub(crate) struct Maintenance {
    storage: PathBuf,
    engine: EngineHandle,
    journal: Journal,
    metrics: Arc<DeliveryMetrics>,
}

impl Maintenance {
    pub(crate) fn new(storage: &Path, daemon: &Handle) -> Self {
        let metrics = Arc::clone(&daemon.delivery_metrics);
        Self {
            storage: storage.to_owned(),
            engine: daemon.engine.clone(),
            journal: daemon.journal.clone(),
            metrics,
        }
    }

    /// Writes the files every `interval`. Never returns.
    pub(crate) async fn run(self, interval: Duration) {
        let mut ticks = tokio::time::interval(interval);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        ticks.tick().await;
        loop {
            ticks.tick().await;
            self.write().await;
        }
    }

    /// Writes the files once. Without an `alertmanager.yml` they are left untouched.
    pub(crate) async fn write(&self) {
        if self.engine.delivery().await.is_none() {
            return;
        }
        let Some(state) = self.engine.shared_state().await else { return };
        let storage = self.storage.clone();
        let written = tokio::task::spawn_blocking(move || {
            let now = clock::now();
            [state.write_silences(&storage, now), state.write_log(&storage, now)]
        });
        let Ok(written) = written.await else { return };
        for (file, written) in ["silences", "nflog"].into_iter().zip(written) {
            if let Err(error) = &written {
                let consequence = if self.journal.status().is_durable() {
                    "the state is safe in the journal"
                } else {
                    "the state is in memory only"
                };
                tracing::error!(
                    component = "state",
                    file,
                    err = %error,
                    "Cannot write a state file; {consequence}"
                );
            }
            self.metrics.record_write(file, written.ok());
        }
    }
}
