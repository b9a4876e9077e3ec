//! The minimum transfer rate for clients. A slower client has lost its network or is trying to tie
//! up the server.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;
use std::time::Duration;

use tokio::time::Instant;

/// The time that every request and response gets, whatever its size.
const GRACE_PERIOD: Duration = Duration::from_secs(10);
/// Each multiple of this size adds one second.
const MIN_BYTES_PER_SECOND: usize = 16 << 10;
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Returns how long the transfer of `bytes` may take.
pub(crate) fn time_allowed(bytes: usize) -> Duration {
    GRACE_PERIOD + Duration::from_secs((bytes / MIN_BYTES_PER_SECOND) as u64)
}

/// Tracks how fast the client of one connection reads its responses.
#[derive(Debug, Clone, Default)]
pub(crate) struct SendMonitor(Arc<Mutex<SendState>>);

#[derive(Debug, Default)]
struct SendState {
    /// Responses whose bodies hyper has not fully consumed. With HTTP/2, they wait there for the
    /// client's flow control.
    responses: usize,
    /// True while writes to the connection block.
    is_blocked: bool,
    /// When data started waiting to be sent. `sent` counts the bytes written since then.
    since: Option<Instant>,
    sent: usize,
}

impl SendMonitor {
    fn lock(&self) -> MutexGuard<'_, SendState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn update(&self, update: impl FnOnce(&mut SendState)) {
        let mut flow = self.lock();
        update(&mut flow);
        if flow.responses == 0 && !flow.is_blocked {
            (flow.since, flow.sent) = (None, 0);
        } else if flow.since.is_none() {
            flow.since = Some(Instant::now());
        }
    }

    /// Counts a response as in flight until the guard is dropped.
    pub(crate) fn track_response(&self) -> ResponseGuard {
        self.update(|flow| flow.responses += 1);
        ResponseGuard(self.clone())
    }

    /// Returns when the client reads too slowly, or when it has read nothing between two checks
    /// while `others_wait`. The second condition is needed because the bytes in the kernel's send
    /// buffer alone earn a client minutes.
    pub(crate) async fn too_slow(&self, others_wait: impl Fn() -> bool) {
        let mut before = None;
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let flow = self.lock();
            let Some(since) = flow.since else { continue };
            let is_stalled = before.replace((since, flow.sent)) == Some((since, flow.sent));
            if since.elapsed() > time_allowed(flow.sent) || (is_stalled && others_wait()) {
                return;
            }
        }
    }

    /// Counts the result of a write to the connection, and returns it.
    pub(super) fn count(&self, written: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        match written {
            Poll::Ready(Ok(bytes)) => self.update(|flow| flow.sent += bytes),
            Poll::Ready(Err(_)) => {}
            Poll::Pending => self.update(|flow| flow.is_blocked = true),
        }
        written
    }

    pub(super) fn flushed(&self) {
        self.update(|flow| flow.is_blocked = false);
    }
}

/// Counts one response as in flight until it is dropped.
#[derive(Debug)]
pub(crate) struct ResponseGuard(SendMonitor);

impl Drop for ResponseGuard {
    fn drop(&mut self) {
        self.0.update(|flow| flow.responses -= 1);
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;
    use crate::api::http::client_stream::ClientStream;

    #[tokio::test(start_paused = true)]
    async fn detects_a_client_that_does_not_read() {
        let flow = SendMonitor::default();
        let (server, mut client) = tokio::io::duplex(1_000);
        let mut server = ClientStream::new(server, flow.clone());
        let writing = async {
            server.write_all(&[0; 5_000]).await.unwrap();
            server.flush().await.unwrap();
        };
        let started = Instant::now();
        tokio::select! {
            () = writing => panic!("the write should have blocked"),
            () = flow.too_slow(|| false) => assert!(started.elapsed() >= GRACE_PERIOD),
        }
        client.read_exact(&mut [0; 1_000]).await.unwrap();
        server.flush().await.unwrap();
        assert!(
            tokio::time::timeout(GRACE_PERIOD * 10, flow.too_slow(|| false)).await.is_err(),
            "an idle connection is never too slow"
        );
        let response = flow.track_response();
        flow.too_slow(|| false).await;
        drop(response);
        assert!(tokio::time::timeout(GRACE_PERIOD * 10, flow.too_slow(|| false)).await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn tolerates_a_slow_reader_above_the_minimum_rate() {
        let flow = SendMonitor::default();
        let (server, mut client) = tokio::io::duplex(64 << 10);
        let mut server = ClientStream::new(server, flow.clone());
        let size = 2 << 20;
        let writing = async {
            server.write_all(&vec![0; size]).await.unwrap();
            server.flush().await.unwrap();
        };
        let reading = async {
            let mut chunk = vec![0; 64 << 10];
            for _ in 0..size / chunk.len() {
                tokio::time::sleep(Duration::from_secs(3)).await;
                client.read_exact(&mut chunk).await.unwrap();
            }
        };
        tokio::select! {
            _ = async { tokio::join!(writing, reading) } => {}
            () = flow.too_slow(|| false) => panic!("the client reads above the minimum rate"),
        }
    }
}
