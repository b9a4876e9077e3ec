//! How slowly a client may send and read. Whoever is slower has lost its network, or means to hold us up.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Instant;

/// What every request and every answer may take.
const GRACE: Duration = Duration::from_secs(10);
/// How many bytes have to come or go in each second more.
const LEAST_RATE: usize = 16 << 10;
/// How often a connection is looked at.
const LOOK: Duration = Duration::from_secs(2);

/// How long `bytes` may take on their way.
pub(super) fn allowance(bytes: usize) -> Duration {
    GRACE + Duration::from_secs((bytes / LEAST_RATE) as u64)
}

/// The answers that are on their way over one connection.
#[derive(Debug, Clone, Default)]
pub(super) struct Outflow(Arc<Mutex<Flow>>);

#[derive(Debug, Default)]
struct Flow {
    /// Answers whose bodies the protocol has not taken whole: with HTTP/2 they wait there for the client.
    answers: usize,
    /// Whether the connection takes no more bytes at present.
    is_full: bool,
    /// Since when there has been something on its way, and how many bytes have left in that time.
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

    /// One more answer is on its way, until what this gives is dropped.
    pub(super) fn answer(&self) -> Leaving {
        self.change(|flow| flow.answers += 1);
        Leaving(self.clone())
    }

    /// Returns when the client takes its answers too slowly, or nothing from one look to the next while `others_wait`: what the
    /// system has taken for it counts for minutes.
    pub(super) async fn too_slow(&self, others_wait: impl Fn() -> bool) {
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

    /// The connection, its bytes counted.
    pub(super) fn over<S>(&self, stream: S) -> Counted<S> {
        Counted { stream, flow: self.clone() }
    }
}

/// An answer on its way.
#[derive(Debug)]
pub(super) struct Leaving(Outflow);

impl Drop for Leaving {
    fn drop(&mut self) {
        self.0.change(|flow| flow.answers -= 1);
    }
}

/// A connection whose bytes are counted as they leave.
#[derive(Debug)]
pub(super) struct Counted<S> {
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
