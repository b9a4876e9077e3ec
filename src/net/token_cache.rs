use std::future::Future;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::Instant;

/// A value that a server hands out for a while: kept until shortly before it ends, and fetched by one request at a
/// time however many wait for it.
#[derive(Debug)]
pub(super) struct TokenCache<T> {
    /// The value, and when it must no longer be used. Held for a look only.
    value: Mutex<Option<(T, Option<Instant>)>>,
    fetch_lock: Semaphore,
}

impl<T: Clone> TokenCache<T> {
    pub(super) fn new() -> Self {
        Self { value: Mutex::new(None), fetch_lock: Semaphore::new(1) }
    }

    /// The kept value if `usable` says so, else a new one. `fetch` returns the value and how long it may be used
    /// from now (`None`: for ever). Who is cancelled while fetching leaves the turn to the next.
    pub(super) async fn get<E>(
        &self,
        usable: impl Fn(&T) -> bool,
        fetch: impl Future<Output = Result<(T, Option<Duration>), E>>,
    ) -> Result<T, E> {
        if let Some(value) = self.cached(&usable) {
            return Ok(value);
        }
        // An error would mean that the semaphore was closed, which nothing does; going on is then harmless.
        let _permit = self.fetch_lock.acquire().await;
        if let Some(value) = self.cached(&usable) {
            return Ok(value);
        }
        let (value, lifetime) = fetch.await?;
        let expiry = lifetime.map(|lifetime| Instant::now() + lifetime);
        *self.value.lock().unwrap_or_else(PoisonError::into_inner) = Some((value.clone(), expiry));
        Ok(value)
    }

    /// Forgets the kept value if `refused` says that it is the one a server refused.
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
