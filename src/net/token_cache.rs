use std::future::Future;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::Instant;

/// Caches a token until it expires. Concurrent callers share one fetch.
#[derive(Debug)]
pub(super) struct TokenCache<T> {
    /// The value and its expiry. Never held across an await.
    value: Mutex<Option<(T, Option<Instant>)>>,
    fetch_lock: Semaphore,
}

impl<T: Clone> TokenCache<T> {
    pub(super) fn new() -> Self {
        Self { value: Mutex::new(None), fetch_lock: Semaphore::new(1) }
    }

    /// Returns the cached value if it is unexpired and `usable`; otherwise awaits `fetch`, which
    /// returns the value and its lifetime (`None` for unlimited). If a caller is cancelled while
    /// fetching, the next waiter fetches.
    pub(super) async fn get<E>(
        &self,
        usable: impl Fn(&T) -> bool,
        fetch: impl Future<Output = Result<(T, Option<Duration>), E>>,
    ) -> Result<T, E> {
        if let Some(value) = self.cached(&usable) {
            return Ok(value);
        }
        // The semaphore is never closed, so this cannot fail.
        let _permit = self.fetch_lock.acquire().await;
        if let Some(value) = self.cached(&usable) {
            return Ok(value);
        }
        let (value, lifetime) = fetch.await?;
        let expiry = lifetime.map(|lifetime| Instant::now() + lifetime);
        *self.value.lock().unwrap_or_else(PoisonError::into_inner) = Some((value.clone(), expiry));
        Ok(value)
    }

    /// Drops the cached value if `is_rejected` returns true for it.
    pub(super) fn forget(&self, is_rejected: impl Fn(&T) -> bool) {
        let mut value = self.value.lock().unwrap_or_else(PoisonError::into_inner);
        if value.as_ref().is_some_and(|(value, _)| is_rejected(value)) {
            *value = None;
        }
    }

    fn cached(&self, usable: &impl Fn(&T) -> bool) -> Option<T> {
        let value = self.value.lock().unwrap_or_else(PoisonError::into_inner);
        let (value, expiry) = value.as_ref()?;
        let is_valid = expiry.is_none_or(|expiry| Instant::now() < expiry);
        (is_valid && usable(value)).then(|| value.clone())
    }
}
