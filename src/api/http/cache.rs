//! Caches responses for identical requests while the engine's state is unchanged.

use std::collections::HashMap;
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, ready};

use bytes::Bytes;
use http::{StatusCode, Uri};

use super::body::{self, Body};
use super::response::Response;
use super::{compress, stream};
use crate::daemon::Handle;
use crate::engine::StateVersion;

/// The cache is cleared when it exceeds either limit. Keys count towards the size, and a larger
/// response is not cached.
const MAX_ENTRIES: usize = 64;
const MAX_BYTES: usize = 8 << 20;

/// Response bodies by cache key.
#[derive(Debug, Default)]
pub(crate) struct ResponseCache(Mutex<HashMap<String, Bytes>>);

impl ResponseCache {
    pub(crate) fn get(&self, key: &str) -> Option<Bytes> {
        self.lock().get(key).cloned()
    }

    pub(crate) fn insert(&self, key: String, body: Bytes) {
        let mut cache = self.lock();
        let bytes: usize = cache.iter().map(|(key, body)| key.len() + body.len()).sum();
        if cache.len() >= MAX_ENTRIES || bytes > MAX_BYTES {
            cache.clear();
        }
        cache.insert(key, body);
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Bytes>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Caches API v2 lists for the latest requested state version.
///
/// Only gzip responses are cached. Browsers and Go clients accept gzip, and an uncompressed list
/// would take as much memory as its alerts.
#[derive(Debug, Default)]
pub(crate) struct ListCache(Mutex<Option<(StateVersion, Arc<ResponseCache>)>>);

impl ListCache {
    /// Returns the cached list for `uri`, or awaits `list` and caches it.
    pub(crate) async fn get_or_build(
        &self,
        daemon: &Handle,
        uri: &Uri,
        accepts_gzip: bool,
        list: impl Future<Output = Response>,
    ) -> Response {
        // Read the version first. If the state changes while the list is built, the list is stored
        // under an outdated version and never served.
        let version = if accepts_gzip { daemon.state_version().await } else { None };
        let Some(version) = version else { return list.await };
        let cache = self.for_version(version);
        let key = uri.to_string();
        if let Some(cached) = cache.get(&key) {
            return compress::with_gzip_headers(stream_cached(cached));
        }
        let list = list.await;
        if list.status() != StatusCode::OK {
            return list;
        }

        compress::gzip(list).map(|body| store_when_sent(body, cache, key))
    }

    fn for_version(&self, version: StateVersion) -> Arc<ResponseCache> {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        last.take_if(|(known, _)| *known != version);
        Arc::clone(&last.get_or_insert_with(|| (version, Arc::default())).1)
    }
}

/// Streams a cached body in chunks, so that a client that does not read it keeps counting towards
/// the GET limit.
fn stream_cached(mut cached: Bytes) -> Response {
    stream::json(move |chunk| {
        chunk.extend_from_slice(&cached.split_to(cached.len().min(4096)));
        if cached.is_empty() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })
}

/// Copies a body into the cache once all of it has been sent, unless it is too large.
fn store_when_sent(mut body: Body, cache: Arc<ResponseCache>, key: String) -> Body {
    let mut copy = Some(Vec::new());
    body::from_fn(move |context| {
        let chunk = ready!(body::poll_chunk(&mut body, context));
        if let Some((copy, chunk)) = copy.as_mut().zip(chunk.as_ref()) {
            copy.extend_from_slice(chunk);
        }
        copy.take_if(|copy| copy.len() > MAX_BYTES);
        if let Some(copy) = copy.take_if(|_| chunk.is_none()) {
            cache.insert(key.clone(), copy.into_boxed_slice().into());
        }
        Poll::Ready(chunk)
    })
}
