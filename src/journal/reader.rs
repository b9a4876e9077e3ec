//! Reads the frames of one file in bounded memory, skipping damage.

use std::io;
use std::ops::Range;

use super::files::Input;
use super::frame::{
    FILE_HEADER_BYTES, FRAME_HEADER_BYTES, FileHeader, FileKind, FrameHeader, FrameKind, MARK,
    read_file_header,
};

const READ_CHUNK_BYTES: usize = 1 << 20;
/// How far to skip after an I/O error.
const ERROR_SKIP_BYTES: usize = 4096;
/// After this many I/O errors, the rest of the file is skipped.
const MAX_READ_ERRORS: u32 = 16;

/// Reads the frames of one file in order.
pub(super) struct Reader {
    input: Box<dyn Input>,
    /// The position in the file's name.
    file: u64,
    end: u64,
    offset: u64,
    window: Vec<u8>,
    window_offset: u64,
    read_errors: u32,
}

/// The next item in a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Step {
    /// A valid frame. Pass the range to [`Reader::payload`] before the next step.
    Frame { kind: FrameKind, position: u64, payload: Range<usize> },
    /// Invalid bytes, followed by a valid frame at `next`.
    Broken { offset: u64, next: u64 },
    /// Invalid bytes up to the end of the file.
    BrokenEnd { offset: u64 },
    /// The end of the file.
    End,
}

impl Reader {
    /// Reads the file header. If it is damaged, the frames can still be read.
    pub(super) fn new(
        input: Box<dyn Input>,
        kind: FileKind,
        file: u64,
    ) -> io::Result<(Self, FileHeader)> {
        let end = input.bytes()?;
        let mut bytes = [0; FILE_HEADER_BYTES];
        let header = if end < FILE_HEADER_BYTES as u64 {
            FileHeader::Damaged
        } else {
            input.read_exact_at(&mut bytes, 0)?;
            read_file_header(&bytes, kind, file)
        };
        let offset = if header == FileHeader::Damaged { 0 } else { FILE_HEADER_BYTES as u64 };
        let window = Vec::new();
        Ok((Self { input, file, end, offset, window, window_offset: 0, read_errors: 0 }, header))
    }

    /// The file's length.
    pub(super) const fn end(&self) -> u64 {
        self.end
    }

    /// The offset of the next step.
    pub(super) const fn offset(&self) -> u64 {
        self.offset
    }

    /// The payload of the frame from the last step.
    pub(super) fn payload(&self, range: Range<usize>) -> &[u8] {
        self.window.get(range).unwrap_or_default()
    }

    pub(super) fn step(&mut self) -> Step {
        let offset = self.offset;
        if offset >= self.end {
            return Step::End;
        }
        if let Some((header, payload)) = self.frame(offset) {
            self.offset = offset + (FRAME_HEADER_BYTES + header.length) as u64;
            return Step::Frame { kind: header.kind, position: header.position, payload };
        }
        match self.find_frame(offset + 1) {
            Some(next) => {
                self.offset = next;
                Step::Broken { offset, next }
            }
            None => {
                self.offset = self.end;
                Step::BrokenEnd { offset }
            }
        }
    }

    /// Whether a commit starts at or after the current offset. Does not advance the reader.
    pub(super) fn commit_follows(&mut self) -> bool {
        let offset = self.offset;
        let found = loop {
            match self.step() {
                Step::Frame { kind: FrameKind::Commit, .. } => break true,
                Step::Frame { .. } | Step::Broken { .. } => {}
                Step::BrokenEnd { .. } | Step::End => break false,
            }
        };
        self.offset = offset;
        found
    }

    /// The valid frame at `offset`, if any.
    fn frame(&mut self, offset: u64) -> Option<(FrameHeader, Range<usize>)> {
        let range = self.readable(offset, FRAME_HEADER_BYTES)?;
        let mut bytes = [0; FRAME_HEADER_BYTES];
        bytes.copy_from_slice(&self.window[range]);
        let header = FrameHeader::read(&bytes, self.file)?;
        let payload = self.readable(offset, FRAME_HEADER_BYTES + header.length)?;
        let payload = payload.start + FRAME_HEADER_BYTES..payload.end;
        header.matches(&self.window[payload.clone()]).then_some((header, payload))
    }

    /// The offset of the first valid frame at or after `from`.
    fn find_frame(&mut self, from: u64) -> Option<u64> {
        let mut offset = from;
        while offset < self.end && self.read_errors < MAX_READ_ERRORS {
            let rest = usize::try_from(self.end - offset).unwrap_or(usize::MAX);
            // After an I/O error, use small reads to find the readable parts.
            let size = if self.read_errors == 0 { READ_CHUNK_BYTES } else { ERROR_SKIP_BYTES };
            let Ok(Some(range)) = self.bytes(offset, rest.min(size)) else {
                if size == ERROR_SKIP_BYTES {
                    offset += ERROR_SKIP_BYTES as u64;
                }
                self.read_errors += 1;
                continue;
            };

            let length = range.len();
            match memchr::memmem::find(&self.window[range], &MARK) {
                Some(found) => {
                    offset += found as u64;
                    if self.frame(offset).is_some() {
                        return Some(offset);
                    }
                    offset += 1;
                }
                None if length == rest => return None,
                // The mark may straddle the end of this chunk.
                None => offset += (length + 1 - MARK.len()) as u64,
            }
        }
        None
    }

    /// Like [`Self::bytes`], but returns `None` on an I/O error too.
    fn readable(&mut self, offset: u64, length: usize) -> Option<Range<usize>> {
        self.bytes(offset, length).unwrap_or(None)
    }

    /// Loads `length` bytes at `offset`, and returns their range in the window. Returns `None`
    /// if the file is too short.
    fn bytes(&mut self, offset: u64, length: usize) -> io::Result<Option<Range<usize>>> {
        let rest = self.end.saturating_sub(offset);
        if length as u64 > rest {
            return Ok(None);
        }

        let in_window = offset
            .checked_sub(self.window_offset)
            .and_then(|start| usize::try_from(start).ok())
            .filter(|start| start.checked_add(length).is_some_and(|end| end <= self.window.len()));
        if let Some(start) = in_window {
            return Ok(Some(start..start + length));
        }

        let size = usize::try_from(rest).unwrap_or(usize::MAX).min(length.max(READ_CHUNK_BYTES));
        self.window.clear();
        self.window.resize(size, 0);
        self.window_offset = offset;
        if let Err(err) = self.input.read_exact_at(&mut self.window, offset) {
            // The error may be in the read-ahead, so retry without it.
            self.window.truncate(length);
            if size == length || self.input.read_exact_at(&mut self.window, offset).is_err() {
                self.window.clear();
                return Err(err);
            }
        }
        Ok(Some(0..length))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::frame::{file_header, push_frame};

    /// A file in which no read of this range succeeds.
    struct BadSector(Vec<u8>, Range<u64>);

    impl Input for BadSector {
        fn bytes(&self) -> io::Result<u64> {
            self.0.bytes()
        }

        fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
            if offset < self.1.end && self.1.start < offset + buffer.len() as u64 {
                return Err(io::Error::other("input/output error"));
            }
            self.0.read_exact_at(buffer, offset)
        }
    }

    #[test]
    fn a_bad_sector_costs_only_the_records_near_it() {
        let mut bytes = file_header(FileKind::Log, 1).to_vec();
        for position in 1..=100 {
            push_frame(&mut bytes, 1, FrameKind::Commit, position, &[b'r'; 1000]);
        }

        for start in [4096, 40_960, 81_920] {
            let input = BadSector(bytes.clone(), start..start + 4096);
            let (mut reader, _) = Reader::new(Box::new(input), FileKind::Log, 1).unwrap();
            let mut positions = Vec::new();
            loop {
                match reader.step() {
                    Step::Frame { position, .. } => positions.push(position),
                    Step::Broken { .. } => {}
                    Step::BrokenEnd { .. } | Step::End => break,
                }
            }

            // The sector holds parts of five records, and the reader skips up to a sector more.
            assert!(positions.len() >= 90, "{positions:?}");
            assert_eq!((positions[0], positions.last()), (1, Some(&100)));
        }
    }
}
