//! Copies the job's output, and keeps its end for the alert. It uses no file, because a full disk
//! fails many jobs.

use std::io::{self, ErrorKind, PipeReader, PipeWriter, Read as _, Write};
use std::os::fd::AsFd;
use std::process::Command;
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use tokio::time::Instant;

use super::secrets::redact;
use super::warn;

const MAX_DESCRIPTION_BYTES: usize = 1_000;
/// More than the alert shows, so that a secret is redacted even if its name is cut off.
const TAIL_BYTES: usize = 16 << 10;
/// The capacity of a pipe on Linux.
const BUFFER_BYTES: usize = 64 << 10;

/// The ends to which the job writes. For a missing one, the job inherits this process's stream.
pub(super) struct Pipes {
    stdout: Option<PipeWriter>,
    stderr: Option<PipeWriter>,
}

impl Pipes {
    pub(super) fn attach(&self, command: &mut Command) {
        if let Some(Ok(pipe)) = self.stdout.as_ref().map(PipeWriter::try_clone) {
            command.stdout(pipe);
        }
        if let Some(Ok(pipe)) = self.stderr.as_ref().map(PipeWriter::try_clone) {
            command.stderr(pipe);
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stream {
    Stdout,
    Stderr,
}

/// Unbuffered, because `io::Stdout` would hold back an unfinished line.
impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Stdout => write_blocking(&io::stdout(), bytes),
            Self::Stderr => write_blocking(&io::stderr(), bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Waits for a slow reader even if the parent, such as Node.js, has made the stream non-blocking.
fn write_blocking(stream: &impl AsFd, bytes: &[u8]) -> io::Result<usize> {
    loop {
        match rustix::io::write(stream, bytes) {
            Err(Errno::AGAIN) => poll(&mut [PollFd::new(stream, PollFlags::OUT)], None)?,
            written => return Ok(written?),
        };
    }
}

/// The two threads that copy the output.
pub(super) struct Output {
    tails: Tails,
    /// Each thread sends its first write error. The channel closes when both have ended.
    write_errors: Receiver<(Stream, io::Error)>,
}

impl Output {
    pub(super) fn start() -> (Self, Pipes) {
        let (errors, write_errors) = mpsc::channel();
        let output = Self { tails: Tails::default(), write_errors };

        let start = |stream, tail: &Tail| {
            let copier = Copier { stream, tail: tail.clone(), errors: errors.clone() };
            copier
                .start()
                .inspect_err(|error| warn(&format!("cannot read the job's output: {error}")))
                .ok()
        };
        let pipes = Pipes {
            stdout: start(Stream::Stdout, &output.tails.stdout),
            stderr: start(Stream::Stderr, &output.tails.stderr),
        };
        (output, pipes)
    }

    /// Waits until the output has ended. Returns the error if stdout could not be written
    /// meanwhile: with `pg_dump >FILE`, it is this process that finds the disk full. A lost stderr
    /// does not fail the job.
    pub(super) fn wait(&self, timeout: Duration) -> Option<io::Error> {
        let start = Instant::now();
        let remaining = || timeout.saturating_sub(start.elapsed());

        let mut stdout_error = None;
        while let Ok((stream, error)) = self.write_errors.recv_timeout(remaining()) {
            if stream == Stream::Stdout {
                stdout_error = Some(error);
            }
        }
        stdout_error
    }

    pub(super) fn tails(&self) -> &Tails {
        &self.tails
    }
}

#[derive(Default)]
pub(super) struct Tails {
    stdout: Tail,
    stderr: Tail,
}

impl Tails {
    /// The end of the output so far.
    pub(super) fn text(&self) -> String {
        join(&self.stdout.text(), &self.stderr.text())
    }
}

struct Copier {
    stream: Stream,
    tail: Tail,
    errors: Sender<(Stream, io::Error)>,
}

impl Copier {
    fn start(self) -> io::Result<PipeWriter> {
        let (reader, writer) = io::pipe()?;
        std::thread::Builder::new().spawn(move || self.copy(reader))?;
        Ok(writer)
    }

    fn copy(mut self, mut source: PipeReader) {
        let mut buffer = vec![0; BUFFER_BYTES];
        let mut has_failed = false;
        loop {
            let chunk = match source.read(&mut buffer) {
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Ok(0) | Err(_) => return,
                Ok(length) => &buffer[..length],
            };
            self.tail.append(chunk);

            // After a full disk, keep reading, or SIGPIPE would kill the job.
            if !has_failed && let Err(error) = self.stream.write_all(chunk) {
                has_failed = true;
                let is_closed = error.kind() == ErrorKind::BrokenPipe;
                drop(self.errors.send((self.stream, error)));

                // In `job | head`, the job expects that signal.
                if is_closed {
                    return;
                }
            }
        }
    }
}

/// The last [`TAIL_BYTES`] of a stream.
#[derive(Clone, Default)]
struct Tail(Arc<Mutex<Vec<u8>>>);

impl Tail {
    fn append(&self, chunk: &[u8]) {
        let mut bytes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        bytes.extend_from_slice(chunk);
        let excess = bytes.len().saturating_sub(TAIL_BYTES);
        bytes.drain(..excess);
    }

    fn text(&self) -> String {
        let bytes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let text = String::from_utf8_lossy(&bytes).replace('\0', "");
        redact(text.trim_end_matches('\n'))
    }
}

/// The end of each stream. Each gets half of the space, and whatever the other does not need.
///
/// The order of writing would hide errors: Python flushes its stdout at exit, after it has printed
/// the error to stderr.
fn join(stdout: &str, stderr: &str) -> String {
    let separator = if stdout.is_empty() || stderr.is_empty() { "" } else { "\n" };
    let space = MAX_DESCRIPTION_BYTES - separator.len();

    let stderr = last_bytes(stderr, space - stdout.len().min(space / 2));
    let stdout = last_bytes(stdout, space - stderr.len());
    format!("{stdout}{separator}{stderr}")
}

fn last_bytes(text: &str, limit: usize) -> &str {
    &text[text.ceil_char_boundary(text.len().saturating_sub(limit))..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_stream_gets_half_of_the_description_and_what_the_other_leaves() {
        for (written, kept) in [
            ((3, 4), (3, 4)),
            ((5_000, 0), (1_000, 0)),
            ((0, 5_000), (0, 1_000)),
            ((5_000, 9), (990, 9)),
            ((9, 5_000), (9, 990)),
            ((5_000, 5_000), (499, 500)),
        ] {
            let text = join(&"o".repeat(written.0), &"e".repeat(written.1));
            assert_eq!((text.matches('o').count(), text.matches('e').count()), kept);
        }
        assert_eq!(join(&"€".repeat(400), ""), "€".repeat(333));
    }

    #[test]
    fn a_secret_is_redacted_although_its_name_is_not_among_the_last_bytes() {
        let tail = Tail::default();
        tail.append(&[b'.'; 2 * TAIL_BYTES]);
        tail.append(format!("API_TOKEN={}\nfailed\n", "x".repeat(2_000)).as_bytes());

        assert_eq!(tail.0.lock().unwrap().len(), TAIL_BYTES);
        assert!(join(&tail.text(), "").ends_with("..API_TOKEN=<secret>\nfailed"));
    }
}
