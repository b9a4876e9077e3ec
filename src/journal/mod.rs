//! The write-ahead log: opaque records with group commit, snapshots and crash recovery.
//!
//! One task, the *owner*, appends records. One thread writes the queued records and syncs once per
//! batch. Only callers of [`Journal::durable`] wait for the disk, for at most
//! [`Options::commit_timeout`].
//!
//! # Guarantees
//!
//! - A position reported as [`Durability::Synced`] survives a power loss.
//! - A slow disk still gets every record. Callers only stop waiting for it, until it is fast again.
//! - The log has no gaps after a snapshot. Once a record is discarded (the disk failed, hung or was
//!   full, or the buffer was full), all records are discarded until a snapshot covers them.
//!   Meanwhile [`Status`] reports why the journal is not durable, and the owner continues in
//!   memory.
//! - A file is never written again after a failed write or sync: the kernel may have dropped its
//!   dirty pages and would report the next sync as successful. Each startup also begins a new file.
//! - Corruption loses only the affected records and never prevents startup. Neither does an
//!   unwritable directory or a hung disk: whatever is readable is recovered, and the journal
//!   becomes durable once the disk works.
//! - An unreadable journal, such as a newer version's or another user's, is set aside and never
//!   deleted.
//! - The queue ([`Options::buffer_bytes`]), disk usage ([`Options::retention_bytes`],
//!   [`Options::retention_age`]) and commit time are bounded.
//! - The journal does not fill its volume, as long as two snapshots fit on it; see [`Usage`].
//! - If another program fills the volume, small commits still fit into the zeros that the active
//!   segment has preallocated.
//!
//! # Files
//!
//! | name | contents |
//! |---|---|
//! | `lock` | locked by the process that owns the directory |
//! | `00000000000000000042.log` | a segment: the records from position 42 on |
//! | `00000000000000000041.snapshot` | a snapshot that covers every record up to position 41 |
//! | `….tmp` | incomplete; removed at the next startup |
//! | `set-aside-1`, … | a journal that could not be read; never deleted |
//! | `set-aside-1/recovered` | marks it as merged into the current journal |
//! | `….damaged` | a damaged file; never deleted |
//!
//! Positions number the records from 1. A discarded record has a position too, and the next
//! snapshot covers it.
//!
//! # Format, version 1
//!
//! Integers are little-endian. Checksums are XXH64. Every file begins with a header of 32 bytes:
//!
//! | bytes | contents |
//! |---|---|
//! | 0–7 | `tocsin\0L` for a segment, `tocsin\0S` for a snapshot |
//! | 8–11 | version of the format: 1 |
//! | 12–15 | zero |
//! | 16–23 | the position in the file's name |
//! | 24–31 | checksum of bytes 0–23, seed 0 |
//!
//! Frames follow the header:
//!
//! | bytes | contents |
//! |---|---|
//! | 0–2 | the mark `F5 54 FA` |
//! | 3 | kind: 0 first record of a commit, 1 other record, 2 snapshot block, 3 snapshot end |
//! | 4–7 | length of the payload |
//! | 8–15 | record: its position; block: its index; snapshot end: the number of blocks |
//! | 16–23 | checksum of the payload |
//! | 24– | the payload |
//!
//! The mark cannot occur in UTF-8, so a reader can search for it after damage. The payload's
//! checksum is seeded with the checksum of bytes 0–15, which is seeded with the position in the
//! file's name.
//!
//! A *commit* is what one sync made durable. A commit is written only after the previous one was
//! synced. So invalid bytes with no later commit are a torn write, and are truncated, while invalid
//! bytes before a commit are damage. The active segment may end in preallocated zeros, which are
//! truncated the same way.

mod epoch;
mod error;
mod files;
mod frame;
mod handle;
mod options;
mod quarantine;
mod reader;
mod recovery;
mod retention;
mod shared;
#[cfg(feature = "internals")]
mod simulated;
mod snapshot;
mod space;
mod state;
mod status;
mod writer;

#[cfg(test)]
mod tests;

pub use epoch::Epoch;
pub use error::Error;
pub use files::{Disk, Files, create_directory, is_denied, sync_directory, with_disk_timeout};
pub use handle::Journal;
pub use options::Options;
pub use quarantine::{SetAside, denied_path, unreadable_files};
#[cfg(test)]
pub use recovery::Recovered;
pub use recovery::Recovery;
#[cfg(feature = "internals")]
pub use simulated::SimulatedDisk;
pub use snapshot::WriteSnapshot;
pub use space::Usage;
pub use status::{Durability, Position, Stats, Status};
