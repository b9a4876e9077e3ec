//! Lets forwarding ask for a round of confirmation before its time.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::{Notify, oneshot};

/// How long forwarding waits. A round lasts as long as its slowest Alertmanager.
const MAX_WAIT: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub(crate) struct RoundRequests {
    waiting: Mutex<Vec<oneshot::Sender<()>>>,
    requested: Notify,
}

impl RoundRequests {
    /// Returns when a round that began after this call has ended, or after [`MAX_WAIT`].
    pub(crate) async fn read_logs(&self) {
        let (sender, ended) = oneshot::channel();
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner).push(sender);
        self.requested.notify_one();
        let _ended = tokio::time::timeout(MAX_WAIT, ended).await;
    }

    pub(crate) async fn requested(&self) {
        self.requested.notified().await;
    }

    /// Call this before a round, and drop the result after it.
    pub(crate) fn take(&self) -> Vec<oneshot::Sender<()>> {
        std::mem::take(&mut self.waiting.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
