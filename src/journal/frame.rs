//! Encoding of file headers and frames. The [module documentation](super) describes the format.

use xxhash_rust::xxh64::xxh64;

/// The format version that is written, and the newest that can be read.
pub(super) const VERSION: u32 = 1;
pub(super) const FILE_HEADER_BYTES: usize = 32;
pub(super) const FRAME_HEADER_BYTES: usize = 24;
/// Payload limit for writing and reading.
pub(super) const MAX_PAYLOAD_BYTES: usize = 256 << 20;
/// Larger positions are treated as corrupt, so that counting on from a valid one cannot overflow.
const MAX_POSITION: u64 = u64::MAX / 2;
/// The first bytes of every frame.
pub(super) const MARK: [u8; 3] = [0xF5, 0x54, 0xFA];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FileKind {
    Log,
    Snapshot,
}

impl FileKind {
    const fn magic(self) -> &'static [u8; 8] {
        match self {
            Self::Log => b"tocsin\0L",
            Self::Snapshot => b"tocsin\0S",
        }
    }

    const fn extension(self) -> &'static str {
        match self {
            Self::Log => "log",
            Self::Snapshot => "snapshot",
        }
    }

    /// The file name for `position`.
    pub(super) fn name(self, position: u64) -> String {
        format!("{position:020}.{}", self.extension())
    }

    /// Parses a file name into its kind and position. Returns `None` for unrelated files.
    pub(super) fn parse(name: &str) -> Option<(Self, u64)> {
        let (digits, extension) = name.split_once('.')?;
        if digits.len() != 20 || !digits.bytes().all(|b| b.is_ascii_digit()) {
            return None;
        }
        let kind =
            [Self::Log, Self::Snapshot].into_iter().find(|kind| kind.extension() == extension)?;
        let position = digits.parse().ok().filter(|position| *position <= MAX_POSITION)?;
        Some((kind, position))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FileHeader {
    Good,
    /// A valid header with a newer format version.
    Newer(u32),
    Damaged,
}

/// Encodes a file header.
pub(super) fn file_header(kind: FileKind, position: u64) -> [u8; FILE_HEADER_BYTES] {
    let mut header = [0; FILE_HEADER_BYTES];
    header[..8].copy_from_slice(kind.magic());
    header[8..12].copy_from_slice(&VERSION.to_le_bytes());
    header[16..24].copy_from_slice(&position.to_le_bytes());
    let checksum = xxh64(&header[..24], 0);
    header[24..].copy_from_slice(&checksum.to_le_bytes());
    header
}

/// Checks a file header against the `kind` and `position` from the file's name.
pub(super) fn read_file_header(
    bytes: &[u8; FILE_HEADER_BYTES],
    kind: FileKind,
    position: u64,
) -> FileHeader {
    let [body @ .., _, _, _, _, _, _, _, _] = bytes;
    if bytes[..8] != *kind.magic()
        || u64_at(bytes, 24) != xxh64(body, 0)
        || u64_at(bytes, 16) != position
    {
        return FileHeader::Damaged;
    }
    match u32_at(bytes, 8) {
        0 => FileHeader::Damaged,
        1..=VERSION => FileHeader::Good,
        version => FileHeader::Newer(version),
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FrameKind {
    /// The first record of a commit.
    Commit = 0,
    Record = 1,
    /// A part of a snapshot.
    Block = 2,
    /// The end of a snapshot.
    End = 3,
}

impl FrameKind {
    const fn parse(byte: u8) -> Option<Self> {
        match byte {
            0 => Some(Self::Commit),
            1 => Some(Self::Record),
            2 => Some(Self::Block),
            3 => Some(Self::End),
            _ => None,
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct FrameHeader {
    pub(super) kind: FrameKind,
    pub(super) length: usize,
    pub(super) position: u64,
    checksum: u64,
    /// The hash of the preceding header fields. It seeds the payload's checksum.
    seed: u64,
}

impl FrameHeader {
    /// Parses a header, or returns `None` if it is implausible. Only [`Self::matches`] proves it
    /// valid.
    pub(super) fn read(bytes: &[u8; FRAME_HEADER_BYTES], file: u64) -> Option<Self> {
        let (length, position) = (u32_at(bytes, 4) as usize, u64_at(bytes, 8));
        if bytes[..3] != MARK || length > MAX_PAYLOAD_BYTES || position > MAX_POSITION {
            return None;
        }
        Some(Self {
            kind: FrameKind::parse(bytes[3])?,
            length,
            position,
            checksum: u64_at(bytes, 16),
            seed: xxh64(&bytes[..16], file),
        })
    }

    /// Verifies the checksum of the header and `payload`.
    pub(super) fn matches(&self, payload: &[u8]) -> bool {
        xxh64(payload, self.seed) == self.checksum
    }
}

/// Appends a frame to `buffer`. `file` is the position in the file's name. `payload` must not
/// exceed [`MAX_PAYLOAD_BYTES`].
pub(super) fn push_frame(
    buffer: &mut Vec<u8>,
    file: u64,
    kind: FrameKind,
    position: u64,
    payload: &[u8],
) {
    debug_assert!(payload.len() <= MAX_PAYLOAD_BYTES, "the caller discards larger records");
    let mut header = [0; FRAME_HEADER_BYTES];
    header[..3].copy_from_slice(&MARK);
    header[3] = kind as u8;
    header[4..8].copy_from_slice(&(payload.len() as u32).to_le_bytes());
    header[8..16].copy_from_slice(&position.to_le_bytes());
    let checksum = xxh64(payload, xxh64(&header[..16], file));
    header[16..].copy_from_slice(&checksum.to_le_bytes());
    buffer.reserve(FRAME_HEADER_BYTES + payload.len());
    buffer.extend_from_slice(&header);
    buffer.extend_from_slice(payload);
}

fn u32_at<const N: usize>(bytes: &[u8; N], at: usize) -> u32 {
    let mut word = [0; 4];
    word.copy_from_slice(&bytes[at..at + 4]);
    u32::from_le_bytes(word)
}

fn u64_at<const N: usize>(bytes: &[u8; N], at: usize) -> u64 {
    let mut word = [0; 8];
    word.copy_from_slice(&bytes[at..at + 8]);
    u64::from_le_bytes(word)
}
