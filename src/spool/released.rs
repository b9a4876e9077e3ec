//! Learns from the kernel which runs have left their file in the spool.
//!
//! Suppose that 1,000 jobs run. If each push tested every file's lock, their ends would cost half a
//! million tests. But a file needs taking only once its wrapper has closed it without removing it,
//! and inotify reports that before the wrapper's exit is visible.

use std::collections::HashSet;
use std::ffi::OsString;
use std::os::fd::OwnedFd;

#[derive(Debug, Default)]
pub(super) struct Released {
    /// `None` while the directory is not watched.
    events: Option<OwnedFd>,
    /// A name stays until its file is gone, because the event precedes the release of the lock.
    names: HashSet<OsString>,
}

#[cfg(target_os = "linux")]
impl Released {
    /// Call this before each scan, because the directory may have been replaced.
    pub(super) fn watch(&mut self) {
        use rustix::fs::inotify::{self, CreateFlags, WatchFlags};

        self.read_events();
        let init = || inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).ok();
        self.events = self.events.take().or_else(init).filter(|events| {
            inotify::add_watch(events, super::DIRECTORY, WatchFlags::CLOSE_WRITE).is_ok()
        });
    }

    /// Returns false if every file that the last scan has left is still held.
    pub(super) fn may_have_any(&mut self) -> bool {
        self.read_events();
        self.events.is_none() || !self.names.is_empty()
    }

    fn read_events(&mut self) {
        use std::ffi::OsStr;
        use std::mem::MaybeUninit;
        use std::os::unix::ffi::OsStrExt as _;

        /// Another user can cause events without end.
        const MAX_EVENTS: usize = 20_000;

        let Some(events) = &self.events else { return };
        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut reader = rustix::fs::inotify::Reader::new(events, &mut buffer);
        let mut is_complete = false;
        for _ in 0..MAX_EVENTS {
            match reader.next() {
                Ok(event) => {
                    // The queue has overflowed, or the directory is gone.
                    let Some(name) = event.file_name() else { break };
                    self.names.insert(OsStr::from_bytes(name.to_bytes()).to_owned());
                }
                Err(error) => {
                    is_complete = error == rustix::io::Errno::AGAIN;
                    break;
                }
            }
        }

        // A ticket is empty.
        let path = std::path::Path::new(super::DIRECTORY);
        self.names.retain(|name| path.join(name).symlink_metadata().is_ok_and(|it| it.len() > 0));
        if !is_complete || self.names.len() > MAX_EVENTS {
            *self = Self::default();
        }
    }
}

/// Without inotify, every push needs a scan.
#[cfg(not(target_os = "linux"))]
impl Released {
    pub(super) fn watch(&self) {}

    pub(super) fn may_have_any(&self) -> bool {
        self.events.is_none() || !self.names.is_empty()
    }
}
