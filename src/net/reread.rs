//! Rereads files for a connection or a request, which must not hang with their volume.

use std::sync::Arc;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(2);

/// Each read that has timed out holds a reference until it ends.
#[derive(Debug, Default)]
pub(crate) struct Rereader(Arc<()>);

impl Rereader {
    /// Runs `read` on another thread. Returns `None` if it hangs, or an earlier one still does. The
    /// caller then keeps what it has.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        files: &str,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        if Arc::strong_count(&self.0) > 1 {
            return None;
        }
        let mut read = tokio::task::spawn_blocking(read);
        if let Ok(read) = tokio::time::timeout(TIMEOUT, &mut read).await {
            return read.ok();
        }
        tracing::warn!(component = "web", "Rereading {files} hangs; keeping the last contents");
        let hung = Arc::clone(&self.0);
        tokio::spawn(async { (read.await, hung) });
        None
    }
}
