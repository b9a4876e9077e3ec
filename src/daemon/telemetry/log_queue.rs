//! The queue between the code that logs and standard error. A write blocks while nothing reads the
//! log, so only a dedicated thread writes.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::{Condvar, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// About 15,000 lines. Further ones are dropped.
const MAX_QUEUED_BYTES: usize = 4 << 20;
/// How long an unread log can delay the exit.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

static QUEUE: LazyLock<Mutex<Queue>> = LazyLock::new(Mutex::default);
static FILLED: Condvar = Condvar::new();
static DRAINED: Condvar = Condvar::new();

#[derive(Default)]
struct Queue {
    lines: VecDeque<Box<[u8]>>,
    /// Includes the line that is being written.
    bytes: usize,
    dropped: u64,
    /// The dropped lines that the log has not reported yet.
    unreported: u64,
}

fn queue() -> MutexGuard<'static, Queue> {
    QUEUE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Queues each write as one line. Never waits for standard error.
pub(super) struct QueueWriter;

impl Write for QueueWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut queue = queue();
        if queue.bytes < MAX_QUEUED_BYTES {
            queue.bytes += line.len();
            queue.lines.push_back(line.into());
            drop(queue);
            FILLED.notify_one();
        } else {
            queue.dropped += 1;
            queue.unreported += 1;
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writes the queued lines to standard error. Never returns.
pub(super) fn write_lines() {
    loop {
        let filled = FILLED.wait_while(queue(), |queue| queue.lines.is_empty());
        let line = filled.unwrap_or_else(PoisonError::into_inner).lines.pop_front();
        let line = line.unwrap_or_default();
        let is_written = io::stderr().write_all(&line).is_ok();
        let mut queue = queue();
        queue.bytes -= line.len();
        queue.dropped += u64::from(!is_written);
        if queue.unreported > 0 && queue.bytes < MAX_QUEUED_BYTES / 2 {
            let lines = std::mem::take(&mut queue.unreported);
            drop(queue);
            tracing::error!(
                component = "log",
                lines,
                "Dropped log lines because standard error was not read in time"
            );
        } else if queue.bytes == 0 {
            DRAINED.notify_all();
        }
    }
}

/// Waits until the queued lines are written, or for a short time if nothing reads them.
pub fn flush() {
    drop(DRAINED.wait_timeout_while(queue(), FLUSH_TIMEOUT, |queue| queue.bytes > 0));
}

/// How many lines were lost, to a full queue or a failed write.
pub(super) fn dropped() -> u64 {
    queue().dropped
}
