//! Long answers, which are written as they are sent: none is in memory as a whole, and none holds up other requests.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::ops::ControlFlow;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::Response;
use http::header::CONTENT_TYPE;
use http_body_util::BodyExt as _;
use hyper::body::{Body, Frame};
use tokio::time::Instant;

use super::answer::{self, Answer};
use crate::in_place::in_place;

/// An answer leaves in pieces of about this size, in bytes.
const PIECE: usize = 240 << 10;
/// How many are kept to be filled again: so many may be on their way.
const KEPT: usize = 3;
/// How long a piece may take before others have their turn: to say what silences an alert may take long.
const AT_ONCE: Duration = Duration::from_millis(10);

/// JSON of which `write` appends a little each time, until it breaks off.
pub(super) fn json(
    write: impl FnMut(&mut Vec<u8>) -> ControlFlow<()> + Send + Unpin + 'static,
) -> Answer {
    let body = Pieces { write, has_ended: false, sent: VecDeque::new() };
    answer::with_header(Response::new(body.boxed_unsync()), CONTENT_TYPE, "application/json")
}

/// A list with what `write` appends for each item, if anything.
pub(super) fn list<T>(
    mut items: impl Iterator<Item = T> + Send + Unpin + 'static,
    write: impl Fn(T, &mut Vec<u8>) + Send + Unpin + 'static,
) -> Answer {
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

struct Pieces<W> {
    write: W,
    has_ended: bool,
    /// The last pieces. Memory that is new each time would be a tenth of what a list costs.
    sent: VecDeque<Bytes>,
}

impl<W: FnMut(&mut Vec<u8>) -> ControlFlow<()> + Unpin> Body for Pieces<W> {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        if self.has_ended {
            return Poll::Ready(None);
        }
        let mut piece =
            self.sent.pop_front_if(|sent| sent.is_unique()).map(Vec::from).unwrap_or_default();
        piece.clear();
        piece.reserve(PIECE + 4096);
        in_place(|| {
            let began = Instant::now();
            while !self.has_ended && piece.len() < PIECE && began.elapsed() < AT_ONCE {
                self.has_ended = (self.write)(&mut piece).is_break();
            }
        });
        if piece.is_empty() {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        let piece = Bytes::from(piece);
        if self.sent.len() < KEPT {
            self.sent.push_back(piece.clone());
        }
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }
}
