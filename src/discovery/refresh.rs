use std::future::Future;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior};

use super::metrics::RefreshMetrics;
use super::target_group::TargetGroup;
use crate::config::ConfigHash;

/// Lower limit on any `refresh_interval`.
const MIN_INTERVAL: Duration = Duration::from_millis(10);

/// Groups from a provider.
#[derive(Debug)]
pub(super) struct Update {
    pub(super) provider: ConfigHash,
    pub(super) groups: Vec<TargetGroup>,
}

/// A provider's channel to the manager. Sending waits while the channel is full.
#[derive(Debug, Clone)]
pub(super) struct Updates {
    pub(super) provider: ConfigHash,
    pub(super) sender: mpsc::Sender<Update>,
}

impl Updates {
    pub(super) async fn send(&self, groups: Vec<TargetGroup>) {
        // Sending fails only once the manager has stopped, which also aborts this provider.
        let _ = self.sender.send(Update { provider: self.provider, groups }).await;
    }
}

/// Ticks immediately and then every `interval`, without catching up on missed ticks.
pub(super) fn ticker(interval: Duration) -> tokio::time::Interval {
    let mut ticker = tokio::time::interval(interval.max(MIN_INTERVAL));
    ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticker
}

/// Calls `refresh` immediately and then every `interval`. An error is logged and leaves the targets
/// unchanged.
pub(super) async fn poll<F>(
    interval: Duration,
    metrics: RefreshMetrics,
    updates: Updates,
    mut refresh: impl FnMut() -> F,
) where
    F: Future<Output = Result<Vec<TargetGroup>, String>>,
{
    let mut ticker = ticker(interval);
    let mut _listed;
    loop {
        ticker.tick().await;

        let begin = Instant::now();
        let result = refresh().await;
        metrics.observe(begin.elapsed(), result.is_ok());

        _listed = result.as_ref().err().map(|error| metrics.list(error));
        match result {
            Ok(groups) => updates.send(groups).await,
            Err(error) => {
                tracing::error!(
                    component = "discovery manager notify",
                    err = %error,
                    "Unable to refresh target groups"
                )
            }
        }
    }
}
