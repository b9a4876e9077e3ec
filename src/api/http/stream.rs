//! Streams large JSON responses. They are never fully in memory and do not block other requests.

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use tokio::time::Instant;

use super::body;
use super::response::{self, Response};
use crate::net::blocking::run_blocking;

/// The approximate size of a chunk.
const CHUNK_BYTES: usize = 240 << 10;
/// How many chunk buffers are kept for reuse. This many may be in flight at once.
const MAX_REUSED_CHUNKS: usize = 3;
/// How long a chunk may be filled before yielding to other tasks. Finding the silences of an alert
/// can be slow.
const TIME_SLICE: Duration = Duration::from_millis(10);

/// Streams the JSON that `write` appends. `write` is called until it returns `Break`.
pub(crate) fn json(
    write: impl FnMut(&mut Vec<u8>) -> ControlFlow<()> + Send + Unpin + 'static,
) -> Response {
    let mut chunks = Chunks { write, has_ended: false, sent: VecDeque::new() };
    let body = body::from_fn(move |context| chunks.poll_chunk(context));
    response::with_header(Response::new(body), CONTENT_TYPE, "application/json")
}

/// Streams a JSON array. An item for which `write` appends nothing is skipped.
pub(crate) fn list<T>(
    mut items: impl Iterator<Item = T> + Send + Unpin + 'static,
    write: impl Fn(T, &mut Vec<u8>) + Send + Unpin + 'static,
) -> Response {
    let mut has_begun = false;
    json(move |json| {
        let Some(item) = items.next() else {
            json.extend_from_slice(if has_begun { b"]\n" } else { b"[]\n" });
            return ControlFlow::Break(());
        };
        json.push(if has_begun { b',' } else { b'[' });
        let before = json.len();
        write(item, json);
        if json.len() == before {
            json.pop();
        } else {
            has_begun = true;
        }
        ControlFlow::Continue(())
    })
}

struct Chunks<W> {
    write: W,
    has_ended: bool,
    /// Sent chunks, for reuse. Fresh allocations would add a tenth to the cost of a list.
    sent: VecDeque<Bytes>,
}

impl<W: FnMut(&mut Vec<u8>) -> ControlFlow<()>> Chunks<W> {
    fn poll_chunk(&mut self, context: &Context<'_>) -> Poll<Option<Bytes>> {
        if self.has_ended {
            return Poll::Ready(None);
        }
        let mut chunk =
            self.sent.pop_front_if(|sent| sent.is_unique()).map(Vec::from).unwrap_or_default();
        chunk.clear();
        chunk.reserve(CHUNK_BYTES + 4096);
        run_blocking(|| {
            let started = Instant::now();
            while !self.has_ended && chunk.len() < CHUNK_BYTES && started.elapsed() < TIME_SLICE {
                self.has_ended = (self.write)(&mut chunk).is_break();
            }
        });
        if chunk.is_empty() {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        let chunk = Bytes::from(chunk);
        if self.sent.len() < MAX_REUSED_CHUNKS {
            self.sent.push_back(chunk.clone());
        }
        Poll::Ready(Some(chunk))
    }
}
