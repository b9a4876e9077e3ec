//! Writes `silences` and `nflog` every `--data.maintenance-interval` and at a clean shutdown.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::daemon::clock;
use crate::daemon::handle::Handle;

#[derive(Clone)]
pub(crate) struct Maintenance {
    pub(crate) storage: PathBuf,
    pub(crate) daemon: Arc<Handle>,
}

impl Maintenance {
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
        if self.daemon.engine.delivery().await.is_none() {
            return;
        }

        let Some(state) = self.daemon.engine.shared_state().await else { return };
        let storage = self.storage.clone();
        let written = tokio::task::spawn_blocking(move || {
            let now = clock::now();
            [state.write_silences(&storage, now), state.write_log(&storage, now)]
        });
        let Ok(written) = written.await else { return };

        for (file, written) in ["silences", "nflog"].into_iter().zip(written) {
            if let Err(error) = &written {
                let consequence = if self.daemon.journal.status().is_durable() {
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
            self.daemon.delivery_metrics.record_write(file, written.ok());
        }
    }
}
