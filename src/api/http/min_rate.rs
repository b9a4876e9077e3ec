//! The minimum transfer rate for clients. A slower client has lost its network or is trying to tie
//! up the server.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Instant;

/// The time that every request and response gets, whatever its size.
const GRACE: Duration = Duration::from_secs(10);
/// Each multiple of this size adds one second.
const LEAST_RATE: usize = 16 << 10;
const LOOK: Duration = Duration::from_secs(2);

/// Returns how long the transfer of `bytes` may take.
pub(crate) fn allowance(bytes: usize) -> Duration {
    GRACE + Duration::from_secs((bytes / LEAST_RATE) as u64)
}

/// Tracks how fast the client of one connection reads its responses.
#[derive(Debug, Clone, Default)]
pub(crate) struct Outflow(Arc<Mutex<Flow>>);

#[derive(Debug, Default)]
struct Flow {
    /// Responses whose bodies hyper has not fully consumed. With HTTP/2, they wait there for the
    /// client's flow control.
    answers: usize,
    /// True while writes to the connection block.
    is_full: bool,
    /// When data started waiting to be sent. `sent` counts the bytes written since then.
    since: Option<Instant>,
    sent: usize,
}

impl Outflow {
    fn lock(&self) -> MutexGuard<'_, Flow> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change(&self, change: impl FnOnce(&mut Flow)) {
        let mut flow = self.lock();
        change(&mut flow);
        if flow.answers == 0 && !flow.is_full {
            (flow.since, flow.sent) = (None, 0);
        } else if flow.since.is_none() {
            flow.since = Some(Instant::now());
        }
    }

    /// Counts a response as in flight until the guard is dropped.
    pub(crate) fn answer(&self) -> Leaving {
        self.change(|flow| flow.answers += 1);
        Leaving(self.clone())
    }

    /// Returns when the client reads too slowly, or when it has read nothing between two checks
    /// while `others_wait`. The second condition is needed because the bytes in the kernel's send
    /// buffer alone earn a client minutes.
    pub(crate) async fn too_slow(&self, others_wait: impl Fn() -> bool) {
        let mut before = None;
        loop {
            tokio::time::sleep(LOOK).await;
            let flow = self.lock();
            let Some(since) = flow.since else { continue };
            let stands = before.replace((since, flow.sent)) == Some((since, flow.sent));
            if since.elapsed() > allowance(flow.sent) || (stands && others_wait()) {
                return;
            }
        }
    }

    /// Wraps `stream` to count the bytes written to it.
    pub(crate) fn over<S>(&self, stream: S) -> Counted<S> {
        Counted { stream, flow: self.clone() }
    }
}

/// Counts one response as in flight until it is dropped.
#[derive(Debug)]
pub(crate) struct Leaving(Outflow);

impl Drop for Leaving {
    fn drop(&mut self) {
        self.0.change(|flow| flow.answers -= 1);
    }
}

/// A connection that reports its writes to a [`SendMonitor`].
#[derive(Debug)]
pub(crate) struct Counted<S> {
    stream: S,
    flow: Outflow,
}

impl<S> Counted<S> {
    fn count(&self, written: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        match written {
            Poll::Ready(Ok(bytes)) => self.flow.change(|flow| flow.sent += bytes),
            Poll::Ready(Err(_)) => {}
            Poll::Pending => self.flow.change(|flow| flow.is_full = true),
        }
        written
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Counted<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Counted<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.count(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, pieces);
        self.count(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.stream).poll_flush(context))?;
        self.flow.change(|flow| flow.is_full = false);
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_client_that_does_not_read_is_too_slow() {
        let flow = Outflow::default();
        let (near, mut far) = tokio::io::duplex(1_000);
        let mut near = flow.over(near);
        let writing = async {
            near.write_all(&[0; 5_000]).await.unwrap();
            near.flush().await.unwrap();
        };
        let began = Instant::now();
        tokio::select! {
            () = writing => panic!("there was no room"),
            () = flow.too_slow(|| false) => assert!(began.elapsed() >= GRACE),
        }
        far.read_exact(&mut [0; 1_000]).await.unwrap();
        near.flush().await.unwrap();
        assert!(
            tokio::time::timeout(GRACE * 10, flow.too_slow(|| false)).await.is_err(),
            "nothing is on its way"
        );
        let answer = flow.answer();
        flow.too_slow(|| false).await;
        drop(answer);
        assert!(tokio::time::timeout(GRACE * 10, flow.too_slow(|| false)).await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn one_that_reads_slowly_may_go_on() {
        let flow = Outflow::default();
        let (near, mut far) = tokio::io::duplex(64 << 10);
        let mut near = flow.over(near);
        let size = 2 << 20;
        let writing = async {
            near.write_all(&vec![0; size]).await.unwrap();
            near.flush().await.unwrap();
        };
        let reading = async {
            let mut piece = vec![0; 64 << 10];
            for _ in 0..size / piece.len() {
                tokio::time::sleep(Duration::from_secs(3)).await;
                far.read_exact(&mut piece).await.unwrap();
            }
        };
        tokio::select! {
            _ = async { tokio::join!(writing, reading) } => {}
            () = flow.too_slow(|| false) => panic!("it was fast enough"),
        }
    }
}
