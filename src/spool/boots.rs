//! The order of the host's boots. Every function blocks on the disk.
//!
//! Suppose that a job fails, the host reboots twice, and the job succeeds in between, all while
//! tocsin is down. Boot IDs are random, and the wall clock may have been set back. So the first run
//! in each boot creates the symbolic link `N.boot` with the first free number, and the boot as its
//! target. Unlike a file's content, a link's target is written atomically, and every user can read it.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use rustix::time::{ClockId, clock_gettime};
use xxhash_rust::xxh64::xxh64;

use super::DIRECTORY;

const MAX_BOOTS: usize = 1_000;

/// The running boot. `None` without Linux's `/proc/sys`.
pub(crate) static BOOT: LazyLock<Option<u64>> =
    LazyLock::new(|| Some(xxh64(&fs::read("/proc/sys/kernel/random/boot_id").ok()?, 0)));

/// The host's monotonic clock, in nanoseconds. Unlike an `Instant`, it can be passed to another
/// process, even one in another time namespace.
pub(crate) fn uptime() -> u64 {
    static OFFSET: LazyLock<i64> = LazyLock::new(|| namespace_offset().unwrap_or(0));

    let time = clock_gettime(ClockId::Monotonic);
    let time = time.tv_sec.unsigned_abs() * 1_000_000_000 + time.tv_nsec.unsigned_abs() as u64;
    time.saturating_sub_signed(*OFFSET)
}

/// How many nanoseconds this process's monotonic clock is ahead of the host's.
fn namespace_offset() -> Option<i64> {
    // The file describes the children's namespace, which older kernels do not enter on `exec`.
    let namespace = |name| fs::read_link(Path::new("/proc/self/ns").join(name)).ok();
    if namespace("time")? != namespace("time_for_children")? {
        return None;
    }

    let offsets = fs::read_to_string("/proc/self/timens_offsets").ok()?;
    let line = offsets.lines().find_map(|line| line.strip_prefix("monotonic"))?;
    let mut numbers = line.split_whitespace().map(|number| number.parse::<i64>().ok());
    numbers.next()??.checked_mul(1_000_000_000)?.checked_add(numbers.next()??)
}

/// Gives the running boot a link, unless it has one. Without it, only the order suffers.
pub(super) fn register() {
    let Some(boot) = *BOOT else { return };
    for number in 0..MAX_BOOTS {
        let has_link = match symlink(boot.to_string(), path_of(number)) {
            Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => {
                target_of(number) == Some(boot)
            }
            _ => true,
        };
        if has_link {
            return;
        }
    }
}

/// The boot of each link, by its number.
#[derive(Debug, Default)]
pub(super) struct Boots(BTreeMap<usize, u64>);

impl Boots {
    /// Returns false if this entry of the spool is no such link.
    pub(super) fn add(&mut self, name: &OsStr) -> bool {
        let number = name.to_str().and_then(|name| name.strip_suffix(".boot")?.parse().ok());
        let number = number.filter(|it| *it < MAX_BOOTS && path_of(*it).ends_with(name));
        let link = number.and_then(|number| Some((number, target_of(number)?)));
        self.0.extend(link);
        link.is_some()
    }

    /// A later boot has a higher rank. One without a link comes first.
    pub(super) fn rank(&self, boot: u64) -> Option<usize> {
        if Some(boot) == *BOOT {
            return Some(MAX_BOOTS);
        }
        self.0.iter().find_map(|(number, linked)| (*linked == boot).then_some(*number))
    }

    /// Removes the links of the earlier boots. No run of theirs may be left.
    pub(super) fn forget_earlier(&self) {
        if self.0.values().any(|boot| Some(*boot) != *BOOT) {
            self.0.keys().for_each(|number| drop(fs::remove_file(path_of(*number))));
            // A run may just have created a link behind these, and the next boot must follow it.
            register();
        }
    }
}

fn target_of(number: usize) -> Option<u64> {
    fs::read_link(path_of(number)).ok()?.to_str()?.parse().ok()
}

fn path_of(number: usize) -> PathBuf {
    Path::new(DIRECTORY).join(format!("{number}.boot"))
}
