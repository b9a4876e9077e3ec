//! Caches one copy of the engine's live state for all readers.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::mailbox::EngineHandle;
use crate::engine::StatusView;

/// The cache also expires without a new revision, because resends change annotations and silences
/// run out.
const MAX_AGE: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct LiveCache {
    /// Lets one reader refresh the copy while the others wait for it.
    refresh_lock: Semaphore,
    copy: Mutex<Option<CacheEntry>>,
}

#[derive(Debug)]
struct CacheEntry {
    live: Arc<StatusView>,
    /// [`EngineHandle::changes`] before the copy was made.
    changes: u64,
    at: Instant,
}

impl LiveCache {
    pub(crate) fn new() -> Self {
        Self { refresh_lock: Semaphore::new(1), copy: Mutex::new(None) }
    }

    /// Returns `None` if the engine has stopped.
    pub(crate) async fn get(&self, engine: &EngineHandle) -> Option<Arc<StatusView>> {
        let _permit = self.refresh_lock.acquire().await.ok()?;
        let changes = engine.changes();
        let at = Instant::now();
        if let Some(copy) = &*self.copy.lock().unwrap_or_else(PoisonError::into_inner)
            && copy.changes == changes
            && copy.at.elapsed() < MAX_AGE
        {
            return Some(Arc::clone(&copy.live));
        }
        let live = Arc::new(engine.read(|state| state.engine.live(state.now)).await?);
        let copy = CacheEntry { live: Arc::clone(&live), changes, at };
        *self.copy.lock().unwrap_or_else(PoisonError::into_inner) = Some(copy);
        Some(live)
    }
}
