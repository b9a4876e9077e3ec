//! For `--include-stderr`: copies the job's stderr, and keeps its end for the alert. It uses no
//! file, because a full disk fails many jobs.

use std::convert::Infallible;
use std::io::{self, ErrorKind, PipeReader, PipeWriter, Read as _};
use std::sync::mpsc::{self, Receiver};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;

const TAIL_BYTES: usize = 1_000;
/// The capacity of a pipe on Linux.
const BUFFER_BYTES: usize = 64 << 10;

/// The thread that copies stderr.
pub(super) struct Copier {
    pub(super) tail: Tail,
    /// Closes when the thread has ended.
    running: Receiver<Infallible>,
}

impl Copier {
    /// Also returns the end to which the job writes.
    pub(super) fn start() -> io::Result<(Self, PipeWriter)> {
        let (reader, writer) = io::pipe()?;
        let (is_running, running) = mpsc::channel();
        let copier = Self { tail: Tail::default(), running };

        let tail = copier.tail.clone();
        std::thread::Builder::new().spawn(move || {
            copy(reader, &tail);
            drop(is_running);
        })?;
        Ok((copier, writer))
    }

    /// Waits until every process of the job has closed its stderr.
    pub(super) fn wait(&self, timeout: Duration) {
        let _ended = self.running.recv_timeout(timeout);
    }
}

fn copy(mut source: PipeReader, tail: &Tail) {
    let mut buffer = vec![0; BUFFER_BYTES];
    loop {
        let chunk = match source.read(&mut buffer) {
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Ok(0) | Err(_) => return,
            Ok(length) => &buffer[..length],
        };
        tail.append(chunk);

        // In `job 2>&1 | head`, the job expects SIGPIPE. On a full disk, that signal would kill it.
        if write_all(chunk) == Err(Errno::PIPE) {
            return;
        }
    }
}

/// Waits for a slow reader even if the parent, such as Node.js, has made stderr non-blocking.
fn write_all(mut bytes: &[u8]) -> Result<(), Errno> {
    let stderr = io::stderr();
    while !bytes.is_empty() {
        let written = match rustix::io::write(&stderr, bytes) {
            Err(Errno::AGAIN) => poll(&mut [PollFd::new(&stderr, PollFlags::OUT)], None).map(|_| 0),
            written => written,
        };
        match written {
            Err(Errno::INTR) => {}
            written => bytes = &bytes[written?..],
        }
    }
    Ok(())
}

/// The last [`TAIL_BYTES`] of stderr.
#[derive(Clone, Default)]
pub(super) struct Tail(Arc<Mutex<Vec<u8>>>);

impl Tail {
    fn append(&self, chunk: &[u8]) {
        let mut bytes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        bytes.extend_from_slice(chunk);
        let excess = bytes.len().saturating_sub(TAIL_BYTES);
        bytes.drain(..excess);
    }

    pub(super) fn text(&self) -> String {
        let bytes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        String::from_utf8_lossy(&bytes).replace('\0', "").trim_end_matches('\n').to_owned()
    }
}
