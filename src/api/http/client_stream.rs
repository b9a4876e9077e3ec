//! The layer between a client's connection and hyper.

use std::future::{pending, poll_fn};
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncBufRead, AsyncRead, AsyncWrite, BufReader, ReadBuf};

use super::bare_query::Rewriter;
use super::min_rate::SendMonitor;

/// A connection that a request can watch while hyper reads and writes it.
#[derive(Debug)]
pub(crate) struct SharedStream<S>(Arc<Mutex<BufReader<S>>>);

impl<S> Clone for SharedStream<S> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<S: AsyncRead + Unpin> SharedStream<S> {
    /// Waits until the client closes its sending side, unless it sends more data first. Only
    /// hyper's own task may call this, because a socket wakes one reader.
    pub(crate) async fn closed(&self) {
        let peek = |context: &mut Context<'_>| {
            Pin::new(&mut *self.lock()).poll_fill_buf(context).map_ok(|bytes| !bytes.is_empty())
        };
        if poll_fn(peek).await.is_ok_and(|has_data| has_data) {
            pending::<()>().await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, BufReader<S>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A connection whose query strings are rewritten, and that reports its writes to a [`SendMonitor`].
#[derive(Debug)]
pub(crate) struct ClientStream<S> {
    stream: SharedStream<S>,
    rewriter: Rewriter,
    monitor: SendMonitor,
}

impl<S: AsyncRead> ClientStream<S> {
    pub(crate) fn new(stream: S, monitor: SendMonitor) -> Self {
        // The buffer only keeps the byte that `closed` has looked at. Other reads bypass it.
        let stream = SharedStream(Arc::new(Mutex::new(BufReader::with_capacity(1, stream))));
        Self { stream, rewriter: Rewriter::default(), monitor }
    }

    pub(crate) fn share(&self) -> SharedStream<S> {
        self.stream.clone()
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ClientStream<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { stream, rewriter, .. } = self.get_mut();
        rewriter.poll_read(&mut *stream.lock(), context, buffer)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for ClientStream<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut *self.stream.lock()).poll_write(context, bytes);
        self.monitor.count(written)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut *self.stream.lock()).poll_write_vectored(context, buffers);
        self.monitor.count(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.lock().is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut *self.stream.lock()).poll_flush(context))?;
        self.monitor.flushed();
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream.lock()).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn watching_for_the_end_takes_nothing_from_the_next_request() {
        let (mut client, server) = duplex(64);
        let mut stream = ClientStream::new(server, SendMonitor::default());
        let shared = stream.share();
        let is_closed = async || timeout(Duration::from_secs(1), shared.closed()).await.is_ok();
        assert!(!is_closed().await);

        client.write_all(b"GET / HTTP/1.1\r\n").await.unwrap();
        drop(client);
        assert!(!is_closed().await);

        let mut read = String::new();
        stream.read_to_string(&mut read).await.unwrap();
        assert_eq!(read, "GET / HTTP/1.1\r\n");
        assert!(is_closed().await);
    }
}
