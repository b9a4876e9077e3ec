//! Caches one copy of the engine's live state for all readers.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::mailbox::EngineHandle;
use crate::engine::StatusView;

/// The cache also expires without a new revision, because resends change annotations.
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
    expires_at: Instant,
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
            && at < copy.expires_at
        {
            return Some(Arc::clone(&copy.live));
        }
        let live = Arc::new(engine.read(|state| state.engine.live(state.now)).await?);
        // A silence starts and ends without a change.
        let silences = live.delivery.iter().flat_map(|view| view.silences().iter());
        let times = silences.flat_map(|(silence, _)| [silence.starts_at, silence.ends_at]);
        let ages = times.filter(|time| *time >= live.at).map(|time| time.since(live.at));
        let expires_at = at + ages.fold(MAX_AGE, Duration::min);
        let copy = CacheEntry { live: Arc::clone(&live), changes, expires_at };
        *self.copy.lock().unwrap_or_else(PoisonError::into_inner) = Some(copy);
        Some(live)
    }
}
