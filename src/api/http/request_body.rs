//! Reads request bodies with limits on the size of each, their total size, and time.
//!
//! Memory is counted as bytes arrive, not from `Content-Length`. At the total limit, the oldest
//! incomplete body is evicted, so that slow senders cannot block others. Part of the budget is
//! reserved for small bodies.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::Body;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::min_rate::allowance;
use crate::net::Exchange;

/// The memory for request bodies, across all connections.
const ALL_BODIES: usize = 128 << 20;
/// The part of [`MAX_TOTAL_BYTES`] that large bodies may fill.
const LARGE_BODIES: usize = 96 << 20;
/// The size above which a body is large. It is several times the size of a Prometheus batch.
const SMALL: usize = 1 << 20;
/// The read rate of large bodies, across all connections. Reading and parsing at this rate uses
/// only part of one CPU, which leaves the rest for other requests.
const LARGE_PER_SECOND: u64 = 100 << 20;

/// The limits on request bodies. Clones share one memory budget.
#[derive(Debug, Clone)]
pub struct BodyLimits {
    room: Arc<Room>,
    one: usize,
    patience: Duration,
}

/// Why a request body could not be read.
#[derive(Debug, thiserror::Error)]
pub enum BodyError {
    #[error("the request body is larger than {limit} bytes")]
    TooLarge { limit: usize },
    /// The memory budget for all bodies is exhausted.
    #[error("too many bytes of request bodies in flight, try again later")]
    Busy,
    #[error("the request body has not come within {0:?}")]
    Slow(Duration),
    #[error("the request body broke off: {0}")]
    Broken(String),
}

impl BodyError {
    /// The HTTP status to respond with.
    #[must_use]
    pub const fn status(&self) -> StatusCode {
        match self {
            Self::TooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Busy => StatusCode::SERVICE_UNAVAILABLE,
            Self::Slow(_) => StatusCode::REQUEST_TIMEOUT,
            Self::Broken(_) => StatusCode::BAD_REQUEST,
        }
    }
}

/// A complete body. Dropping it returns its memory to the budget.
#[derive(Debug)]
pub struct WholeBody {
    bytes: Bytes,
    _share: Share,
}

impl AsRef<[u8]> for WholeBody {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl BodyLimits {
    /// Each body may have up to `max_bytes` and must arrive within `timeout`.
    #[must_use]
    pub fn new(one: usize, patience: Duration) -> Self {
        Self { room: Arc::default(), one, patience }
    }

    /// Returns the same limits, with the size of one body capped at `max_bytes`.
    #[must_use]
    pub fn at_most(&self, one: usize) -> Self {
        Self { one: self.one.min(one), ..self.clone() }
    }

    pub async fn read<B>(&self, request: Request<B>) -> Result<WholeBody, BodyError>
    where
        B: Body<Data = Bytes> + Unpin,
        B::Error: std::fmt::Display,
    {
        let exchange = request.extensions().get::<Arc<Exchange>>().cloned();
        let mut body = request.into_body();
        let announced = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
        if announced > self.one {
            return Err(BodyError::TooLarge { limit: self.one });
        }
        let mut share = self.room.enter();
        let mut bytes = BytesMut::new();
        let began = Instant::now();
        loop {
            let patience = self.patience.min(allowance(bytes.len()));
            let frame = tokio::select! {
                frame = tokio::time::timeout_at(began + patience, body.frame()) => frame,
                () = share.given_up.notified() => return Err(BodyError::Busy),
            };
            let Some(frame) = frame.map_err(|_elapsed| BodyError::Slow(patience))? else { break };
            let frame = frame.map_err(|error| BodyError::Broken(error.to_string()))?;
            let Ok(data) = frame.into_data() else { continue };
            if bytes.len() + data.len() > self.one {
                return Err(BodyError::TooLarge { limit: self.one });
            }
            share.grow(data.len())?;
            // Preallocate to avoid repeated copying, but trust `Content-Length` only up to four
            // times what has arrived.
            if bytes.is_empty() {
                bytes.reserve(announced.min(4 * data.len()));
            }
            bytes.extend_from_slice(&data);
            if bytes.len() > SMALL {
                tokio::time::sleep_until(share.turn(data.len())).await;
            }
        }
        share.is_whole()?;
        if let Some(exchange) = exchange {
            exchange.is_whole();
        }
        Ok(WholeBody { bytes: bytes.freeze(), _share: share })
    }
}

/// The memory budget that all bodies share.
#[derive(Debug, Default)]
struct Room(Mutex<Bodies>);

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
    given_up: Arc<Notify>,
}

impl Room {
    fn lock(&self) -> MutexGuard<'_, Bodies> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn enter(self: &Arc<Self>) -> Share {
        let mut bodies = self.lock();
        let (id, given_up) = (bodies.next, Arc::<Notify>::default());
        bodies.next += 1;
        bodies.arriving.insert(id, Arriving { size: 0, given_up: Arc::clone(&given_up) });
        Share { room: Arc::clone(self), id, given_up, whole: 0 }
    }
}

impl Bodies {
    /// Evicts other bodies until `more` bytes fit for body `id`, which has `size` bytes so far.
    fn make_room(&mut self, id: u64, size: usize, more: usize) -> Result<(), BodyError> {
        let is_large = size + more > SMALL;
        let most = if is_large { LARGE_BODIES } else { ALL_BODIES };
        while self.used + more > most {
            // A large body never evicts a small one.
            let mut others = self
                .arriving
                .iter()
                .filter(|(_, body)| body.size > if is_large { SMALL } else { 0 });
            let Some((&oldest, _)) = others.next().filter(|(oldest, _)| **oldest != id) else {
                return Err(BodyError::Busy);
            };
            if let Some(body) = self.arriving.remove(&oldest) {
                self.used -= body.size;
                body.given_up.notify_one();
            }
        }
        Ok(())
    }
}

/// One body's part of the memory budget.
#[derive(Debug)]
struct Share {
    room: Arc<Room>,
    id: u64,
    /// Notified when the body is evicted.
    given_up: Arc<Notify>,
    /// The size of the complete body, or 0 while it is arriving.
    whole: usize,
}

impl Share {
    fn grow(&self, more: usize) -> Result<(), BodyError> {
        let mut bodies = self.room.lock();
        let size = bodies.arriving.get(&self.id).ok_or(BodyError::Busy)?.size;
        bodies.make_room(self.id, size, more)?;
        bodies.used += more;
        if let Some(body) = bodies.arriving.get_mut(&self.id) {
            body.size += more;
        }
        Ok(())
    }

    /// Accounts for `read` bytes of a large body, and returns when reading may continue.
    fn turn(&self, read: usize) -> Instant {
        let mut bodies = self.room.lock();
        let now = Instant::now();
        let turn = bodies.next_large.map_or(now, |next| next.max(now));
        let takes = Duration::from_nanos(read as u64 * 1_000_000_000 / LARGE_PER_SECOND);
        bodies.next_large = Some(turn + takes);
        turn
    }

    /// Marks the body as complete, after which it cannot be evicted.
    fn is_whole(&mut self) -> Result<(), BodyError> {
        let body = self.room.lock().arriving.remove(&self.id);
        self.whole = body.ok_or(BodyError::Busy)?.size;
        Ok(())
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        let mut bodies = self.room.lock();
        let arriving = bodies.arriving.remove(&self.id).map_or(0, |body| body.size);
        bodies.used -= arriving + self.whole;
    }
}

#[cfg(test)]
mod tests {
    use std::task::Poll;

    use http_body_util::Full;

    fn limits() -> BodyLimits {
        BodyLimits::new(100_000, Duration::from_secs(10))
    }

    fn used(limits: &BodyLimits) -> usize {
        limits.room.lock().used
    }

    #[tokio::test]
    async fn reads_a_body_and_gives_its_share_back() {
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
    async fn large_bodies_leave_time_for_others() {
        let limits = BodyLimits::new(64 << 20, Duration::from_secs(10));
        let read = async |pieces: usize| {
            let began = Instant::now();
            limits.read(Request::new(chunked(pieces))).await.unwrap();
            began.elapsed()
        };
        let (large, small) = tokio::join!(read(500), read(10));
        assert!(large > Duration::from_millis(400), "{large:?}");
        assert_eq!(small, Duration::ZERO);
    }

    #[test]
    fn who_has_been_sending_the_longest_makes_room() {
        let room = Arc::<Room>::default();
        let mut large: Vec<Share> = (0..3).map(|_| room.enter()).collect();
        for share in &large {
            share.grow(LARGE_BODIES / 3).unwrap();
        }
        let small = room.enter();
        small.grow(SMALL).unwrap();
        let is_there = |share: &Share| room.lock().arriving.contains_key(&share.id);
        assert!(large.iter().all(is_there), "there is a part for small ones");
        let another = room.enter();
        another.grow(2 * SMALL).unwrap();
        assert!(
            !is_there(&large[0]) && matches!(large[0].grow(1), Err(BodyError::Busy)),
            "the oldest went"
        );
        assert!(is_there(&small) && is_there(&large[1]));

        for share in &mut large[1..] {
            share.is_whole().unwrap();
        }
        drop(another);
        let another = room.enter();
        assert!(another.grow(LARGE_BODIES / 3 + 1).is_err(), "what is whole stays");
        assert!(room.enter().grow(SMALL).is_ok());
        drop((large, small, another));
        assert_eq!(room.lock().used, 0);
    }

    #[tokio::test(start_paused = true)]
    async fn gives_up_on_a_sender_that_stops_in_the_middle() {
        let error =
            limits().read(Request::new(body::from_fn(|_| Poll::Pending))).await.unwrap_err();
        assert_eq!(error.status(), StatusCode::REQUEST_TIMEOUT);
    }

    /// A body of `count` chunks of 100 kB.
    fn chunked(count: usize) -> body::Body {
        let mut chunks = std::iter::repeat_n(Bytes::from_static(&[b'x'; 100_000]), count);
        body::from_fn(move |_| Poll::Ready(chunks.next()))
    }
}
