//! tocsin's side of the spool. Every local user can write there, so no file is trusted, and no
//! error quotes one. Every function blocks on the disk.

use std::collections::{HashMap, HashSet};
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Metadata, Permissions, TryLockError};
use std::io::{self, ErrorKind, Read as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{Access, Mode, OFlags, access};
use rustix::io::Errno;
use rustix::process::geteuid;

use super::boots::{BOOT, Boots};
use super::released::Released;
use super::{DIRECTORY, MAX_FILE_BYTES, MAX_RUNS_PER_USER, Stamp};
use crate::model::{Run, Timestamp};

const MODE_FOR_ALL: u32 = 0o3733;
const MODE_FOR_GROUP: u32 = 0o3730;
/// An empty file is a ticket, or is about to be written. Both are litter after this long.
const EMPTY_FILE_LIFETIME: Duration = Duration::from_secs(60);
/// Limits the memory of one scan. The other files follow in the next.
const MAX_LISTED: usize = 200_000;

#[derive(Debug, thiserror::Error)]
pub(crate) enum SpoolError {
    #[error("it does not exist")]
    Missing,
    #[error("it belongs to UID {0}, which is not tocsin's user")]
    OtherOwner(u32),
    #[error(transparent)]
    Unusable(io::Error),
    /// The process lacks descriptors or memory, so the files must wait.
    #[error(transparent)]
    Exhausted(io::Error),
}

impl From<io::Error> for SpoolError {
    fn from(error: io::Error) -> Self {
        match Errno::from_io_error(&error) {
            Some(Errno::NOENT) => Self::Missing,
            Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM) => Self::Exhausted(error),
            _ => Self::Unusable(error),
        }
    }
}

/// A file that no wrapper holds.
#[derive(Debug)]
pub(crate) struct Entry {
    name: OsString,
    pub(crate) uid: u32,
    is_over_limit: bool,
}

#[derive(Debug)]
pub(crate) enum Content {
    /// The run's result, as the body of a push.
    Result { stamp: Stamp, body: Vec<u8> },
    /// Why the file is no run.
    Invalid(String),
    /// Its wrapper is running, or has removed it.
    NotReady,
}

/// The order in which results are taken.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Order {
    WallClock(Timestamp),
    Uptime { rank: Option<usize>, boot: u64, at: u64 },
}

impl Order {
    fn of(stamp: &Stamp, boots: &Boots) -> Self {
        let Some(Run { boot, began, ended, .. }) = stamp.run else {
            return Self::WallClock(stamp.at);
        };
        Self::Uptime { rank: boots.rank(boot), boot, at: ended.unwrap_or(began) }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Reader {
    /// The files that could not be removed. Each is taken only once.
    stuck: HashSet<OsString>,
    released: Released,
    /// Whether the last scan has succeeded, and found nothing to take.
    was_idle: bool,
}

impl Reader {
    /// Returns false if a scan would find no result. It opens no file.
    pub(crate) fn may_have_results(&mut self) -> bool {
        !self.was_idle || self.released.may_have_any()
    }

    /// Lists the files to take, oldest result first. Unless `is_open_to_all`, only tocsin's group
    /// may add more, because a file would bypass the login or the socket's permissions.
    pub(crate) fn scan(
        &mut self,
        is_open_to_all: bool,
        now: Timestamp,
    ) -> Result<Vec<Entry>, SpoolError> {
        self.was_idle = false;
        prepare_directory(if is_open_to_all { MODE_FOR_ALL } else { MODE_FOR_GROUP })?;
        self.released.watch();

        // All names are listed before any lock is tested. Otherwise a run could end after its test,
        // and the next run would be taken without it.
        self.stuck.retain(|name| exists(name));
        let names = fs::read_dir(DIRECTORY)?.map(|entry| entry.map(|entry| entry.file_name()));
        let names = names.filter(|name| !name.as_ref().is_ok_and(|name| self.stuck.contains(name)));
        let names = names.take(MAX_LISTED).collect::<io::Result<Vec<OsString>>>()?;

        let mut entries = Vec::new();
        let mut counts = HashMap::<u32, usize>::new();
        let mut boots = Boots::default();
        for name in names.into_iter().filter(|name| !boots.add(name)) {
            let Ok(metadata) = fs::symlink_metadata(path_of(&name)) else { continue };
            let mut entry = Entry { name, uid: metadata.uid(), is_over_limit: false };
            if metadata.is_file() && metadata.len() == 0 {
                if is_old(&metadata, now) {
                    self.remove(&entry);
                }
                continue;
            }

            let stamp = match entry.read()? {
                Content::NotReady => continue,
                Content::Invalid(_) => None,
                Content::Result { stamp, .. } => Some(stamp),
            };
            let count = counts.entry(entry.uid).or_default();
            *count += usize::from(stamp.is_some());
            entry.is_over_limit = *count > MAX_RUNS_PER_USER;
            entries.push((stamp, entry));
        }

        let mut runs = entries.iter().filter_map(|(stamp, _)| stamp.as_ref()?.run);
        if runs.all(|run| Some(run.boot) == *BOOT) {
            boots.forget_earlier();
        }
        self.was_idle = entries.is_empty();
        entries.sort_by_cached_key(|(stamp, _)| stamp.map(|it| Order::of(&it, &boots)));
        Ok(entries.into_iter().map(|(_, entry)| entry).collect())
    }

    pub(crate) fn remove(&mut self, entry: &Entry) {
        let path = path_of(&entry.name);
        if fs::remove_file(&path).or_else(|_| fs::remove_dir(&path)).is_err() {
            self.stuck.insert(entry.name.clone());
        }
    }

    /// Returns true if the file that a push names has not been taken.
    pub(crate) fn is_waiting(&self, name: &str) -> bool {
        let is_plain = name.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
        is_plain && !self.stuck.contains(OsStr::new(name)) && exists(OsStr::new(name))
    }
}

impl Entry {
    pub(crate) fn read(&self) -> Result<Content, SpoolError> {
        match self.try_read().map_err(SpoolError::from) {
            Err(SpoolError::Missing) => Ok(Content::NotReady),
            Err(SpoolError::Unusable(error)) => Ok(Content::Invalid(error.to_string())),
            content => content,
        }
    }

    fn try_read(&self) -> io::Result<Content> {
        let invalid = |reason: &str| Err(io::Error::new(ErrorKind::InvalidData, reason));
        if self.is_over_limit {
            return invalid("its user has too many files");
        }

        // A link would make tocsin read another file, and a FIFO would block it.
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = File::from(rustix::fs::open(path_of(&self.name), flags, Mode::empty())?);
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Ok(Content::NotReady),
            Err(TryLockError::Error(error)) => return Err(error),
        }

        let metadata = file.metadata()?;
        if metadata.nlink() == 0 {
            return Ok(Content::NotReady);
        }
        // The name starts with the wrapper's UID, which in a user namespace is not the owner's.
        let prefix = self.name.to_str().and_then(|name| name.split_once('-'));
        let has_uid = prefix.is_some_and(|(uid, _)| uid.parse::<u32>().is_ok());
        if !metadata.is_file() || metadata.nlink() > 1 || metadata.uid() != self.uid || !has_uid {
            return invalid("alert-on-failure did not create it");
        }

        let mut bytes = Vec::new();
        file.take(MAX_FILE_BYTES as u64 + 1).read_to_end(&mut bytes)?;
        if bytes.len() > MAX_FILE_BYTES {
            return invalid("it is too large");
        }
        last_result(&bytes).map_or_else(|| invalid("it is damaged"), Ok)
    }
}

/// A power cut or a full disk can tear the last line. The line before it then counts.
fn last_result(bytes: &[u8]) -> Option<Content> {
    bytes
        .rsplit(|byte| *byte == b'\n')
        .find_map(|line| Some(Content::Result { stamp: Stamp::of(line)?, body: line.to_vec() }))
}

fn prepare_directory(mode: u32) -> Result<(), SpoolError> {
    // A test or a trial can listen on the default port while the service is stopped.
    let directory = fs::metadata(DIRECTORY)?;
    if directory.uid() != geteuid().as_raw() {
        return Err(SpoolError::OtherOwner(directory.uid()));
    }
    if !directory.is_dir() {
        return Err(SpoolError::Unusable(Errno::NOTDIR.into()));
    }

    if directory.mode() & 0o7777 != mode {
        fs::set_permissions(DIRECTORY, Permissions::from_mode(mode))?;
    }
    Ok(access(DIRECTORY, Access::WRITE_OK).map_err(io::Error::from)?)
}

/// A time in the future counts too, or a user could keep files forever.
fn is_old(file: &Metadata, now: Timestamp) -> bool {
    file.mtime().abs_diff(now.unix_seconds()) > EMPTY_FILE_LIFETIME.as_secs()
}

fn exists(name: &OsStr) -> bool {
    fs::symlink_metadata(path_of(name)).is_ok()
}

fn path_of(name: &OsStr) -> PathBuf {
    Path::new(DIRECTORY).join(name)
}
