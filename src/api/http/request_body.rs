//! Reads request bodies with limits on the size of each, their total size, and time.
//!
//! Memory is counted as bytes arrive, not from `Content-Length`. At the total limit, the oldest
//! incomplete body is evicted, so that slow senders cannot block others. Part of the budget is
//! reserved for small bodies.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::Body;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::min_rate::time_allowed;
use crate::net::ActiveRequest;

/// The memory for request bodies, across all connections.
const MAX_TOTAL_BYTES: usize = 128 << 20;
/// The part of [`MAX_TOTAL_BYTES`] that large bodies may fill.
const MAX_LARGE_TOTAL_BYTES: usize = 96 << 20;
/// The size above which a body is large. It is several times the size of a Prometheus batch.
const SMALL_BODY_BYTES: usize = 1 << 20;
/// The read rate of large bodies, across all connections. Reading and parsing at this rate uses
/// only part of one CPU, which leaves the rest for other requests.
const LARGE_BYTES_PER_SECOND: u64 = 100 << 20;

/// The limits on request bodies. Clones share one memory budget.
#[derive(Debug, Clone)]
pub struct BodyLimits {
    budget: Arc<MemoryBudget>,
    max_bytes: usize,
    timeout: Duration,
}

/// Why a request body could not be read.
#[derive(Debug, thiserror::Error)]
pub enum BodyError {
    #[error("the request body is larger than {limit} bytes")]
    TooLarge { limit: usize },
    /// The memory budget for all bodies is exhausted.
    #[error("too many bytes of request bodies in flight, try again later")]
    Busy,
    #[error("the request body was not received within {0:?}")]
    Timeout(Duration),
    #[error("cannot read the request body: {0}")]
    Broken(String),
}

impl BodyError {
    /// The HTTP status to respond with.
    #[must_use]
    pub const fn status(&self) -> StatusCode {
        match self {
            Self::TooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Busy => StatusCode::SERVICE_UNAVAILABLE,
            Self::Timeout(_) => StatusCode::REQUEST_TIMEOUT,
            Self::Broken(_) => StatusCode::BAD_REQUEST,
        }
    }
}

/// A complete body. Dropping it returns its memory to the budget.
#[derive(Debug)]
pub struct BufferedBody {
    bytes: Vec<u8>,
    _reservation: Reservation,
}

impl AsRef<[u8]> for BufferedBody {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl BodyLimits {
    /// Each body may have up to `max_bytes` and must arrive within `timeout`.
    #[must_use]
    pub fn new(max_bytes: usize, timeout: Duration) -> Self {
        Self { budget: Arc::default(), max_bytes, timeout }
    }

    /// Returns the same limits, with the size of one body capped at `max_bytes`.
    #[must_use]
    pub fn at_most(&self, max_bytes: usize) -> Self {
        Self { max_bytes: self.max_bytes.min(max_bytes), ..self.clone() }
    }

    pub async fn read<B>(&self, request: Request<B>) -> Result<BufferedBody, BodyError>
    where
        B: Body<Data = Bytes> + Unpin,
        B::Error: std::fmt::Display,
    {
        let exchange = request.extensions().get::<Arc<ActiveRequest>>().cloned();
        let mut body = request.into_body();
        let content_length = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
        if content_length > self.max_bytes {
            return Err(BodyError::TooLarge { limit: self.max_bytes });
        }

        let mut reservation = self.budget.reserve();
        // A large body gets one block only when it is complete, because the allocator reuses the
        // address space of large blocks poorly.
        let mut segments = Vec::new();
        let mut bytes = Vec::new();
        let mut size = 0;
        let started = Instant::now();
        loop {
            let timeout = self.timeout.min(time_allowed(size));
            let frame = tokio::select! {
                frame = tokio::time::timeout_at(started + timeout, body.frame()) => frame,
                () = reservation.evicted.notified() => return Err(BodyError::Busy),
            };
            let Some(frame) = frame.map_err(|_elapsed| BodyError::Timeout(timeout))? else { break };
            let frame = frame.map_err(|error| BodyError::Broken(error.to_string()))?;
            let Ok(data) = frame.into_data() else { continue };

            size += data.len();
            if size > self.max_bytes {
                return Err(BodyError::TooLarge { limit: self.max_bytes });
            }
            reservation.grow(data.len())?;

            if bytes.is_empty() {
                // Trust `Content-Length` only up to four times what has arrived.
                bytes.reserve(content_length.min(4 * data.len()));
            } else if bytes.len() + data.len() > SMALL_BODY_BYTES {
                segments.push(std::mem::replace(&mut bytes, Vec::with_capacity(SMALL_BODY_BYTES)));
            }
            bytes.extend_from_slice(&data);

            if size > SMALL_BODY_BYTES {
                tokio::time::sleep_until(reservation.throttle(data.len())).await;
            }
        }

        reservation.complete()?;
        if !segments.is_empty() {
            segments.push(bytes);
            bytes = segments.concat();
        }

        if let Some(exchange) = exchange {
            exchange.mark_complete();
        }
        Ok(BufferedBody { bytes, _reservation: reservation })
    }
}

/// The memory budget that all bodies share.
#[derive(Debug, Default)]
struct MemoryBudget(Mutex<Bodies>);

#[derive(Debug, Default)]
struct Bodies {
    used: usize,
    /// The incomplete bodies, oldest first.
    arriving: BTreeMap<u64, Arriving>,
    /// When the next chunk of a large body may be read.
    next_large: Option<Instant>,
    next: u64,
}

#[derive(Debug)]
struct Arriving {
    size: usize,
    evicted: Arc<Notify>,
}

impl MemoryBudget {
    fn lock(&self) -> MutexGuard<'_, Bodies> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn reserve(self: &Arc<Self>) -> Reservation {
        let mut bodies = self.lock();
        let id = bodies.next;
        let evicted = Arc::<Notify>::default();
        bodies.next += 1;
        bodies.arriving.insert(id, Arriving { size: 0, evicted: Arc::clone(&evicted) });
        Reservation { budget: Arc::clone(self), id, evicted, complete_bytes: 0 }
    }
}

impl Bodies {
    /// Evicts other bodies until `more` bytes fit for body `id`, which has `size` bytes so far.
    fn evict_for(&mut self, id: u64, size: usize, more: usize) -> Result<(), BodyError> {
        let is_large = size + more > SMALL_BODY_BYTES;
        let limit = if is_large { MAX_LARGE_TOTAL_BYTES } else { MAX_TOTAL_BYTES };
        while self.used + more > limit {
            // A large body never evicts a small one.
            let mut others = self
                .arriving
                .iter()
                .filter(|(_, body)| body.size > if is_large { SMALL_BODY_BYTES } else { 0 });
            let Some((&oldest, _)) = others.next().filter(|(oldest, _)| **oldest != id) else {
                return Err(BodyError::Busy);
            };
            if let Some(body) = self.arriving.remove(&oldest) {
                self.used -= body.size;
                body.evicted.notify_one();
            }
        }
        Ok(())
    }
}

/// One body's part of the memory budget.
#[derive(Debug)]
struct Reservation {
    budget: Arc<MemoryBudget>,
    id: u64,
    /// Notified when the body is evicted.
    evicted: Arc<Notify>,
    /// The size of the complete body, or 0 while it is arriving.
    complete_bytes: usize,
}

impl Reservation {
    fn grow(&self, more: usize) -> Result<(), BodyError> {
        let mut bodies = self.budget.lock();
        let size = bodies.arriving.get(&self.id).ok_or(BodyError::Busy)?.size;
        bodies.evict_for(self.id, size, more)?;
        bodies.used += more;
        if let Some(body) = bodies.arriving.get_mut(&self.id) {
            body.size += more;
        }
        Ok(())
    }

    /// Accounts for `read` bytes of a large body, and returns when reading may continue.
    fn throttle(&self, read: usize) -> Instant {
        let mut bodies = self.budget.lock();
        let now = Instant::now();
        let turn = bodies.next_large.map_or(now, |next| next.max(now));
        let takes = Duration::from_nanos(read as u64 * 1_000_000_000 / LARGE_BYTES_PER_SECOND);
        bodies.next_large = Some(turn + takes);
        turn
    }

    /// Marks the body as complete, after which it cannot be evicted.
    fn complete(&mut self) -> Result<(), BodyError> {
        let body = self.budget.lock().arriving.remove(&self.id);
        self.complete_bytes = body.ok_or(BodyError::Busy)?.size;
        Ok(())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let mut bodies = self.budget.lock();
        let arriving = bodies.arriving.remove(&self.id).map_or(0, |body| body.size);
        bodies.used -= arriving + self.complete_bytes;
    }
}

#[cfg(test)]
mod tests {
    use std::task::Poll;

    use http_body_util::Full;

    use super::*;
    use crate::api::http::body;

    fn limits() -> BodyLimits {
        limits_of(100_000)
    }

    fn limits_of(max_bytes: usize) -> BodyLimits {
        BodyLimits::new(max_bytes, Duration::from_secs(10))
    }

    fn used(limits: &BodyLimits) -> usize {
        limits.budget.lock().used
    }

    #[tokio::test]
    async fn releases_the_memory_of_a_dropped_body() {
        let limits = limits();
        let body =
            limits.read(Request::new(Full::new(Bytes::from(vec![b'x'; 70_000])))).await.unwrap();
        assert_eq!(body.as_ref().len(), 70_000);
        assert_eq!(used(&limits), 70_000);
        drop(body);
        assert_eq!(used(&limits), 0);
        let large = limits.read(Request::new(Full::new(Bytes::from(vec![b'x'; 100_001])))).await;
        assert_eq!(large.unwrap_err().status(), StatusCode::PAYLOAD_TOO_LARGE);
        assert_eq!(used(&limits), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn allocates_no_more_than_the_limit() {
        let size =
            limits_of(usize::MAX / 8).read(Request::new(chunked(90))).await.unwrap().bytes.len();
        let body = limits_of(size).read(Request::new(chunked(90))).await.unwrap();
        assert_eq!(body.bytes.capacity(), size);
    }

    #[tokio::test(start_paused = true)]
    async fn throttles_only_large_bodies() {
        let limits = BodyLimits::new(64 << 20, Duration::from_secs(10));
        let read = async |chunks: usize| {
            let started = Instant::now();
            limits.read(Request::new(chunked(chunks))).await.unwrap();
            started.elapsed()
        };
        let (large, small) = tokio::join!(read(500), read(10));
        assert!(large > Duration::from_millis(400), "{large:?}");
        assert_eq!(small, Duration::ZERO);
    }

    #[test]
    fn evicts_the_oldest_incomplete_body() {
        let budget = Arc::<MemoryBudget>::default();
        let mut large: Vec<Reservation> = (0..3).map(|_| budget.reserve()).collect();
        for reservation in &large {
            reservation.grow(MAX_LARGE_TOTAL_BYTES / 3).unwrap();
        }
        let small = budget.reserve();
        small.grow(SMALL_BODY_BYTES).unwrap();
        let is_arriving =
            |reservation: &Reservation| budget.lock().arriving.contains_key(&reservation.id);
        assert!(large.iter().all(is_arriving), "small bodies have reserved memory");
        let another = budget.reserve();
        another.grow(2 * SMALL_BODY_BYTES).unwrap();
        assert!(
            !is_arriving(&large[0]) && matches!(large[0].grow(1), Err(BodyError::Busy)),
            "the oldest body is evicted"
        );
        assert!(is_arriving(&small) && is_arriving(&large[1]));

        for reservation in &mut large[1..] {
            reservation.complete().unwrap();
        }
        drop(another);
        let another = budget.reserve();
        assert!(
            another.grow(MAX_LARGE_TOTAL_BYTES / 3 + 1).is_err(),
            "complete bodies are never evicted"
        );
        assert!(budget.reserve().grow(SMALL_BODY_BYTES).is_ok());
        drop((large, small, another));
        assert_eq!(budget.lock().used, 0);
    }

    #[tokio::test(start_paused = true)]
    async fn times_out_a_stalled_sender() {
        let error =
            limits().read(Request::new(body::from_fn(|_| Poll::Pending))).await.unwrap_err();
        assert_eq!(error.status(), StatusCode::REQUEST_TIMEOUT);
    }

    #[tokio::test]
    async fn limits_a_body_without_a_content_length() {
        let error = limits().read(Request::new(chunked(2))).await.unwrap_err();
        assert_eq!(error.status(), StatusCode::PAYLOAD_TOO_LARGE);
    }

    #[test]
    fn a_large_body_must_retry_rather_than_evict_a_small_one() {
        let budget = Arc::<MemoryBudget>::default();
        let small = budget.reserve();
        small.grow(100).unwrap();
        let error = budget.reserve().grow(MAX_LARGE_TOTAL_BYTES).unwrap_err();
        assert_eq!(error.status(), StatusCode::SERVICE_UNAVAILABLE);
        assert!(small.grow(100).is_ok());
    }

    /// A body of `count` chunks of 100 kB.
    fn chunked(count: usize) -> body::Body {
        let mut chunks = std::iter::repeat_n(Bytes::from_static(&[b'x'; 100_000]), count);
        body::from_fn(move |_| Poll::Ready(chunks.next()))
    }
}
