//! The operating system: memory and open file limits, and systemd.

pub(super) mod allocator;
pub(super) mod memory;
pub(super) mod open_files;
pub mod systemd;
