//! The file system operations that the journal needs, as traits that tests can replace.

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::{
    DirBuilderExt as _, FileExt as _, MetadataExt as _, OpenOptionsExt as _, fchown,
};
use std::path::{Path, PathBuf};
use std::sync::{Once, mpsc};
use std::thread;
use std::time::{Duration, SystemTime};

use rustix::io::Errno;

use super::Error;

/// A set-aside directory is named with this prefix and a number.
pub(super) const SET_ASIDE_PREFIX: &str = "set-aside-";
pub(super) const LOCK_NAME: &str = "lock";

/// A segment is extended to end in this many zeros. That pays off only for small commits.
const PREALLOCATE_BYTES: usize = 256 << 10;
/// It is extended before fewer than these are left, so that some commits fit on a full disk.
const RESERVE_BYTES: usize = PREALLOCATE_BYTES / 2;
const SMALL_COMMIT_BYTES: usize = PREALLOCATE_BYTES / 8;

/// A lock on the directory, held until it is dropped.
pub type Lock = Box<dyn Locked>;

/// A held directory lock.
pub trait Locked: Send {
    /// Whether the lock is still effective. Deleting the directory voids it.
    fn is_held(&self) -> bool;
}

/// Runs a disk operation on its own thread, because a hung disk blocks its caller indefinitely.
/// Returns `None` if it does not finish within `limit`.
///
/// # Errors
///
/// Fails if the thread cannot be started.
pub fn with_disk_timeout<T: Send + 'static>(
    limit: Duration,
    operation: impl FnOnce() -> T + Send + 'static,
) -> io::Result<Option<T>> {
    let (sender, receiver) = mpsc::channel();
    // The caller may have timed out.
    thread::Builder::new().name("disk".to_owned()).spawn(move || drop(sender.send(operation())))?;
    Ok(receiver.recv_timeout(limit).ok())
}

/// Makes the file names in a directory durable, if the file system supports that.
///
/// # Errors
///
/// Fails if the directory cannot be opened, or on an I/O error.
pub fn sync_directory(path: &Path) -> io::Result<()> {
    static WARNED: Once = Once::new();
    match File::open(path)?.sync_all() {
        Err(err) if is_unsupported(&err) => {
            WARNED.call_once(|| {
                tracing::warn!(
                    component = "journal",
                    directory = %path.display(),
                    %err,
                    "The file system cannot sync directories, so a power loss may lose recently \
                     created files. Use a local file system for --storage.path"
                );
            });
            Ok(())
        }
        result => result,
    }
}

/// Whether the file system lacks an operation. Network and FUSE file systems differ in the error.
fn is_unsupported(err: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(err),
        Some(Errno::INVAL | Errno::OPNOTSUPP | Errno::NOSYS | Errno::NOLCK | Errno::BADF)
    )
}

/// Returns true if an operation failed for lack of permission.
pub fn is_denied<T>(result: &io::Result<T>) -> bool {
    result.as_ref().is_err_and(|err| err.kind() == io::ErrorKind::PermissionDenied)
}

/// A directory entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The file name, without the directory.
    pub name: String,
    pub bytes: u64,
    pub modified: SystemTime,
}

/// The size of a volume and its free space, in bytes.
#[derive(Debug, Clone, Copy)]
pub struct Space {
    pub total: u64,
    pub free: u64,
}

/// A flat directory of files. [`Disk`] is the real implementation.
pub trait Files: Send + Sync + 'static {
    /// The directory's path, for messages.
    fn location(&self) -> String;

    /// Creates the directory if needed, and locks it against other processes.
    ///
    /// # Errors
    ///
    /// [`Error::Directory`], [`Error::Locked`].
    fn lock(&self) -> Result<Lock, Error>;

    /// Locks a read-only directory. Returns `None` if it is unreadable too.
    ///
    /// # Errors
    ///
    /// [`Error::Locked`].
    fn lock_to_read(&self) -> Result<Option<Lock>, Error>;

    /// Lists the regular files, in any order.
    fn list(&self) -> io::Result<Vec<Entry>>;

    /// Measures the volume. Returns `None` if the file system does not report its size.
    fn space(&self) -> Option<Space>;

    /// Opens a file for reading.
    fn open(&self, name: &str) -> io::Result<Box<dyn Input>>;

    /// Creates a file that must not exist yet. Its name is durable after [`Files::sync_dir`].
    fn create(&self, name: &str) -> io::Result<Box<dyn Output>>;

    /// Truncates a file to `bytes` and syncs it.
    fn truncate(&self, name: &str, bytes: u64) -> io::Result<()>;

    /// Renames a file, replacing `to` if it exists. Durable after [`Files::sync_dir`].
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Durably moves files into a new subdirectory, and returns its path for messages. After an
    /// error, some files may have been moved.
    fn set_aside(&self, names: &[String]) -> io::Result<String>;

    /// Removes a file.
    fn remove(&self, name: &str) -> io::Result<()>;

    /// Syncs the directory, which makes its file names durable.
    fn sync_dir(&self) -> io::Result<()>;
}

/// A file open for reading.
pub trait Input: Send {
    /// The file's length.
    fn bytes(&self) -> io::Result<u64>;

    /// Fills `buffer` from `offset`. Fails with `UnexpectedEof` if the file is too short.
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;
}

/// A file open for appending.
pub trait Output: Send {
    /// Appends `bytes`. After an error, the file may contain some of them.
    fn append(&mut self, bytes: &[u8]) -> io::Result<()>;

    /// Preallocates space for appends of about `bytes`. The file may end in zeros until it is
    /// dropped.
    fn prepare(&mut self, _bytes: usize) {}

    /// How many bytes can be appended without taking free space.
    fn preallocated(&self) -> u64 {
        0
    }

    /// Makes the appended bytes durable. After an error, the file must not be used again.
    fn sync(&mut self) -> io::Result<()>;
}

/// A directory on the real disk.
#[derive(Debug, Clone)]
pub struct Disk {
    pub(super) directory: PathBuf,
}

impl Disk {
    /// The directory need not exist yet.
    #[must_use]
    pub fn new(directory: impl Into<PathBuf>) -> Self {
        Self { directory: directory.into() }
    }

    /// The journal directory under `--storage.path`.
    #[must_use]
    pub fn in_storage(storage: &Path) -> Self {
        Self::new(storage.join("journal"))
    }

    fn lock_with(&self, options: &OpenOptions) -> Result<Lock, Error> {
        static WARNED: Once = Once::new();
        let path = self.directory.join(LOCK_NAME);
        let failed = |source| Error::Directory { location: path.display().to_string(), source };
        let file = options.open(&path).map_err(failed)?;
        match file.try_lock() {
            Ok(()) => Ok(Box::new(file)),
            Err(TryLockError::WouldBlock) => Err(Error::Locked { location: self.location() }),
            Err(TryLockError::Error(err)) if is_unsupported(&err) => {
                WARNED.call_once(|| {
                    tracing::warn!(
                        component = "journal",
                        directory = self.location(),
                        %err,
                        "The file system cannot lock files. Make sure that no other tocsin uses \
                         this --storage.path"
                    );
                });
                Ok(Box::new(file))
            }
            Err(TryLockError::Error(source)) => Err(failed(source)),
        }
    }
}

/// Durably creates a directory and its missing parents, for tocsin's user only.
///
/// # Errors
///
/// One of them cannot be created or synced.
pub fn create_directory(directory: &Path) -> io::Result<()> {
    let parent_of = |path: &Path| match path.parent() {
        Some(parent) if parent.as_os_str().is_empty() => Some(PathBuf::from(".")),
        parent => parent.map(Path::to_path_buf),
    };
    let mut missing = Vec::new();
    let mut path = directory.to_owned();
    while !path.is_dir() {
        let Some(parent) = parent_of(&path) else { break };
        missing.push(parent.clone());
        path = parent;
    }
    if missing.is_empty() {
        return Ok(());
    }
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    missing.iter().try_for_each(|parent| sync_directory(parent))
}

impl Files for Disk {
    fn location(&self) -> String {
        self.directory.display().to_string()
    }

    fn lock(&self) -> Result<Lock, Error> {
        create_directory(&self.directory)
            .map_err(|source| Error::Directory { location: self.location(), source })?;
        self.lock_with(OpenOptions::new().create(true).truncate(false).write(true).mode(0o600))
    }

    fn lock_to_read(&self) -> Result<Option<Lock>, Error> {
        match self.lock_with(OpenOptions::new().read(true)) {
            Ok(lock) => Ok(Some(lock)),
            Err(Error::Directory { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn list(&self) -> io::Result<Vec<Entry>> {
        let mut entries = Vec::new();
        for entry in fs::read_dir(&self.directory)? {
            let entry = entry?;
            let Ok(name) = entry.file_name().into_string() else { continue };
            let metadata = match entry.metadata() {
                Ok(metadata) => metadata,
                // Removed since it was listed, such as the temporary file of a snapshot.
                Err(err) if err.kind() == io::ErrorKind::NotFound => continue,
                Err(err) => return Err(err),
            };
            if metadata.is_file() {
                entries.push(Entry { name, bytes: metadata.len(), modified: metadata.modified()? });
            }
        }
        Ok(entries)
    }

    fn space(&self) -> Option<Space> {
        let volume = rustix::fs::statvfs(&self.directory).ok()?;
        let bytes = |blocks: u64| blocks.saturating_mul(volume.f_frsize);
        let total = bytes(volume.f_blocks);
        (total > 0).then(|| Space { total, free: bytes(volume.f_bavail) })
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn Input>> {
        Ok(Box::new(File::open(self.directory.join(name))?))
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn Output>> {
        let path = self.directory.join(name);
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
        // After a run under sudo, the service's user must be able to read the journal.
        if rustix::process::geteuid().is_root() {
            let directory = fs::metadata(&self.directory)?;
            // Ignore errors: root in a container may lack the capability.
            drop(fchown(&file, Some(directory.uid()), Some(directory.gid())));
        }
        Ok(Box::new(NewFile { file, end: 0, zeros_end: 0 }))
    }

    fn truncate(&self, name: &str, bytes: u64) -> io::Result<()> {
        let file = OpenOptions::new().write(true).open(self.directory.join(name))?;
        file.set_len(bytes)?;
        file.sync_all()
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.directory.join(from), self.directory.join(to))
    }

    fn set_aside(&self, names: &[String]) -> io::Result<String> {
        let mut number = 1;
        let aside = loop {
            let aside = self.directory.join(format!("{SET_ASIDE_PREFIX}{number}"));
            match DirBuilder::new().mode(0o700).create(&aside) {
                Err(err) if err.kind() == io::ErrorKind::AlreadyExists => number += 1,
                created => break created.map(|()| aside)?,
            }
        };
        names
            .iter()
            .try_for_each(|name| fs::rename(self.directory.join(name), aside.join(name)))?;
        sync_directory(&aside)?;
        self.sync_dir()?;
        Ok(aside.display().to_string())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.directory.join(name))
    }

    fn sync_dir(&self) -> io::Result<()> {
        sync_directory(&self.directory)
    }
}

impl Input for File {
    fn bytes(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        std::os::unix::fs::FileExt::read_exact_at(self, buffer, offset)
    }
}

/// A file that is being written.
struct NewFile {
    file: File,
    /// The end of the data, and the end of the preallocated zeros after it.
    end: u64,
    zeros_end: u64,
}

impl Output for NewFile {
    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, self.end)?;
        self.end += bytes.len() as u64;
        Ok(())
    }

    /// Small commits overwrite preallocated zeros. Syncing a file that has grown also writes its
    /// metadata, and takes twice as long.
    fn prepare(&mut self, bytes: usize) {
        let left = self.preallocated() as usize;
        if bytes > SMALL_COMMIT_BYTES || left >= bytes + RESERVE_BYTES {
            return;
        }

        let zeros = vec![0; PREALLOCATE_BYTES - left];
        self.zeros_end = match self.file.write_all_at(&zeros, self.end + left as u64) {
            Ok(()) => self.end + PREALLOCATE_BYTES as u64,
            // The commit may fit even if only some of the zeros do.
            Err(_) => Input::bytes(&self.file).unwrap_or(self.zeros_end),
        };
    }

    fn preallocated(&self) -> u64 {
        self.zeros_end.saturating_sub(self.end)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.file.sync_data()?;
        // Writes to a deleted file succeed, but the data cannot be recovered.
        if self.file.is_held() {
            Ok(())
        } else {
            Err(io::Error::new(io::ErrorKind::NotFound, "the file was deleted"))
        }
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        if self.zeros_end > self.end {
            // Ignore errors: recovery skips trailing zeros.
            drop(self.file.set_len(self.end));
        }
    }
}

impl Locked for File {
    fn is_held(&self) -> bool {
        self.metadata().is_ok_and(|metadata| metadata.nlink() > 0)
    }
}

impl Input for Vec<u8> {
    fn bytes(&self) -> io::Result<u64> {
        Ok(self.len() as u64)
    }

    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let mut cursor = io::Cursor::new(self);
        cursor.seek(SeekFrom::Start(offset))?;
        cursor.read_exact(buffer)
    }
}
