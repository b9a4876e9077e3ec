//! The response body type, and an adapter that builds one from a polling closure.

use std::convert::Infallible;
use std::fmt::Display;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http_body_util::BodyExt as _;
use http_body_util::combinators::UnsyncBoxBody;
use hyper::body::Frame;

/// A response body, either buffered or streamed.
pub type Body = UnsyncBoxBody<Bytes, Infallible>;

/// A streamed body that yields the chunks from `poll` until it returns `None`.
pub(crate) fn from_fn(
    poll: impl FnMut(&mut Context<'_>) -> Poll<Option<Bytes>> + Send + Unpin + 'static,
) -> Body {
    FromFn(poll).boxed_unsync()
}

/// Polls the next chunk of `body`.
pub(crate) fn poll_chunk(body: &mut Body, context: &mut Context<'_>) -> Poll<Option<Bytes>> {
    let frame = ready!(hyper::body::Body::poll_frame(Pin::new(body), context));
    Poll::Ready(frame.map(|Ok(frame)| frame.into_data().unwrap_or_default()))
}

struct FromFn<F>(F);

impl<F: FnMut(&mut Context<'_>) -> Poll<Option<Bytes>> + Unpin> hyper::body::Body for FromFn<F> {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        (self.0)(context).map(|chunk| chunk.map(|chunk| Ok(Frame::data(chunk))))
    }
}

/// The body of an incoming request.
pub trait IncomingBody: hyper::body::Body<Data = Bytes, Error: Display> + Unpin + Send {}

impl<B: hyper::body::Body<Data = Bytes, Error: Display> + Unpin + Send> IncomingBody for B {}
