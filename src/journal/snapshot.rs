//! Snapshot files. They are written to a temporary file, synced and renamed, and are used only if
//! every block is valid.

use std::io::{self, Read, Write};
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::files::{Files, Output};
use super::frame::{FILE_HEADER_BYTES, FileHeader, FileKind, FrameKind, file_header, push_frame};
use super::reader::{Reader, Step};

/// Serializes the owner's state as of the call to [`Journal::snapshot`](super::Journal::snapshot).
/// Runs once, on a journal thread.
pub type WriteSnapshot = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

const BLOCK_BYTES: usize = 256 << 10;
/// A snapshot is synced in steps of this size, so that concurrent commits never wait for all of it.
const SYNC_INTERVAL_BYTES: u64 = 8 << 20;

/// Writes the snapshot that covers every record up to `position`, and returns its size.
///
/// # Errors
///
/// Fails on an I/O error or if `write` fails. No partial snapshot appears under the final name.
pub(super) fn write(files: &dyn Files, position: u64, write: WriteSnapshot) -> io::Result<u64> {
    let name = FileKind::Snapshot.name(position);
    let temporary = format!("{name}.tmp");
    let written = write_temporary(files, &temporary, position, write).and_then(|bytes| {
        files.rename(&temporary, &name)?;
        files.sync_dir()?;
        Ok(bytes)
    });
    if written.is_err() {
        // Ignore errors: the file may not exist, and the next startup removes it anyway.
        let _ = files.remove(&temporary);
    }
    written
}

fn write_temporary(
    files: &dyn Files,
    name: &str,
    position: u64,
    write: WriteSnapshot,
) -> io::Result<u64> {
    let _ = files.remove(name);
    let mut blocks = Blocks {
        file: files.create(name)?,
        position,
        buffer: file_header(FileKind::Snapshot, position).to_vec(),
        block: Vec::with_capacity(BLOCK_BYTES),
        number: 0,
        written: 0,
        unsynced: 0,
    };
    catch_unwind(AssertUnwindSafe(|| write(&mut blocks)))
        .unwrap_or_else(|_| Err(io::Error::other("writing the state panicked")))?;
    blocks.finish()
}

/// Splits its input into checksummed blocks.
struct Blocks {
    file: Box<dyn Output>,
    position: u64,
    buffer: Vec<u8>,
    block: Vec<u8>,
    number: u64,
    written: u64,
    unsynced: u64,
}

impl Blocks {
    fn put_block(&mut self, kind: FrameKind) -> io::Result<()> {
        push_frame(&mut self.buffer, self.position, kind, self.number, &self.block);
        self.file.append(&self.buffer)?;
        self.written += self.buffer.len() as u64;
        self.unsynced += self.buffer.len() as u64;
        self.number += 1;
        self.buffer.clear();
        self.block.clear();
        if self.unsynced >= SYNC_INTERVAL_BYTES {
            self.file.sync()?;
            self.unsynced = 0;
        }
        Ok(())
    }

    fn finish(mut self) -> io::Result<u64> {
        if !self.block.is_empty() {
            self.put_block(FrameKind::Block)?;
        }
        self.put_block(FrameKind::End)?;
        self.file.sync()?;
        Ok(self.written)
    }
}

impl Write for Blocks {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let taken = bytes.len().min(BLOCK_BYTES - self.block.len());
        self.block.extend_from_slice(&bytes[..taken]);
        if self.block.len() == BLOCK_BYTES {
            self.put_block(FrameKind::Block)?;
        }
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Verifies every block of a snapshot.
pub(super) fn check(files: &dyn Files, position: u64) -> io::Result<()> {
    let mut reader = SnapshotReader::open(files, position)?;
    io::copy(&mut reader, &mut io::sink()).map(|_| ())
}

/// Reads a snapshot's contents, and verifies each block.
pub struct SnapshotReader {
    reader: Reader,
    number: u64,
    rest: Range<usize>,
    ended: bool,
}

impl SnapshotReader {
    pub(super) fn open(files: &dyn Files, position: u64) -> io::Result<Self> {
        let input = files.open(&FileKind::Snapshot.name(position))?;
        let (reader, header) = Reader::new(input, FileKind::Snapshot, position)?;
        match header {
            FileHeader::Good => Ok(Self { reader, number: 0, rest: 0..0, ended: false }),
            FileHeader::Newer(version) => {
                Err(damaged(&format!("format {version} is newer than this program")))
            }
            FileHeader::Damaged if reader.end() < FILE_HEADER_BYTES as u64 => {
                Err(damaged("its header is truncated"))
            }
            FileHeader::Damaged => Err(damaged("its header is corrupt")),
        }
    }

    /// Advances to the next block. Returns false at the end.
    fn next_block(&mut self) -> io::Result<bool> {
        let offset = self.reader.offset();
        match self.reader.step() {
            Step::Frame { kind: FrameKind::Block, position, payload }
                if position == self.number =>
            {
                self.number += 1;
                self.rest = payload;
                Ok(true)
            }
            Step::Frame { kind: FrameKind::End, position, .. } if position == self.number => {
                if self.reader.offset() != self.reader.end() {
                    return Err(damaged("it has trailing data"));
                }
                self.ended = true;
                Ok(false)
            }
            Step::End => Err(damaged("its end is missing")),
            _ => Err(damaged(&format!("block {} at byte {offset} is corrupt", self.number))),
        }
    }
}

impl Read for SnapshotReader {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.rest.is_empty() && !self.ended && !into.is_empty() {
            self.next_block()?;
        }
        let length = into.len().min(self.rest.len());
        let from = self.rest.start..self.rest.start + length;
        into[..length].copy_from_slice(self.reader.payload(from));
        self.rest.start += length;
        Ok(length)
    }
}

fn damaged(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}
