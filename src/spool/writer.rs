//! The wrapper's side of the spool. Every function blocks on the disk.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::process::geteuid;
use uuid::Uuid;

use super::{DIRECTORY, JobResult, MAX_FILE_BYTES, MAX_RUNS_PER_USER, boots};

/// tocsin reads the file through the group that it inherits from the directory.
const FILE_MODE: u32 = 0o640;
/// A run writes at its start, after a stop signal, and at its end.
const MAX_LINE_BYTES: usize = MAX_FILE_BYTES / 3;

/// The file of one run. It is locked until this is dropped.
#[derive(Debug)]
pub(crate) struct RunFile {
    file: Arc<File>,
    name: String,
    ticket: PathBuf,
}

/// A line that a power cut can still lose.
#[must_use]
pub(crate) struct Unsynced(Arc<File>);

impl Unsynced {
    /// The directory cannot be opened for a sync of its own. On ext4, XFS and Btrfs, syncing a new
    /// file also syncs its name.
    pub(crate) fn sync(self) -> io::Result<()> {
        self.0.sync_all()
    }
}

impl RunFile {
    /// Creates the file with the alert that counts if no other follows.
    pub(crate) fn create(unfinished: &JobResult) -> io::Result<(Self, Unsynced)> {
        let uid = geteuid().as_raw();
        let ticket = take_ticket(uid)?;
        boots::register();
        let name = format!("{uid}-{}", Uuid::new_v4().simple());
        let file = create_new(&Path::new(DIRECTORY).join(&name))
            .inspect_err(|_| drop(fs::remove_file(&ticket)))?;

        // The lock comes before the first byte, because tocsin leaves only an empty file alone.
        let run = Self { file: Arc::new(file), name, ticket };
        let prepared = run.file.lock().and_then(|()| {
            // The umask may have removed the group's permission.
            run.file.set_permissions(Permissions::from_mode(FILE_MODE))?;
            run.append(unfinished)
        });
        match prepared {
            Ok(line) => Ok((run, line)),
            Err(error) => {
                drop(run.remove());
                Err(error)
            }
        }
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Makes `alert` the run's result.
    pub(crate) fn append(&self, alert: &JobResult) -> io::Result<Unsynced> {
        let mut line = serde_json::to_vec(&[alert])?;
        line.push(b'\n');
        if line.len() > MAX_LINE_BYTES {
            return Err(io::Error::other(format!("the alert exceeds {MAX_LINE_BYTES} bytes")));
        }

        self.file.as_ref().write_all(&line)?;
        Ok(Unsynced(Arc::clone(&self.file)))
    }

    pub(crate) fn remove(self) -> io::Result<()> {
        // tocsin removes an old ticket itself.
        drop(fs::remove_file(&self.ticket));
        match fs::remove_file(Path::new(DIRECTORY).join(&self.name)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }
}

/// Limits a user's files while tocsin is down. The user cannot list them, so each run also creates
/// an empty file with the first free number.
fn take_ticket(uid: u32) -> io::Result<PathBuf> {
    let (mut number, mut taken) = (0_u64, 0);
    while taken < MAX_RUNS_PER_USER {
        let path = Path::new(DIRECTORY).join(format!("{uid}-{number}.ticket"));
        match create_new(&path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            created => return created.map(|_| path),
        }

        // Another user's file must not use up the limit.
        taken += usize::from(fs::symlink_metadata(&path).is_ok_and(|file| file.uid() == uid));
        number += 1;
    }
    Err(io::Error::other(format!("{MAX_RUNS_PER_USER} runs of this user already wait for tocsin")))
}

fn create_new(path: &Path) -> io::Result<File> {
    File::options().append(true).create_new(true).mode(FILE_MODE).open(path)
}
