//! The file layer: the few things that the journal does to a directory, so that tests can take its place.

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, SystemTime};

use super::Error;
use super::aside::PREFIX;

/// How many zeros are written ahead at a time, and up to which size of a commit that pays.
const ZEROS: usize = 256 << 10;
const SMALL: usize = ZEROS / 32;

/// A lock on the directory, held until it is dropped.
pub type Lock = Box<dyn Locked>;

/// What is locked.
pub trait Locked: Send {
    /// Whether it still keeps others out: somebody may have deleted the directory.
    fn holds(&self) -> bool;
}

/// Asks a disk on a thread of its own: one that hangs never lets go of whoever asks. `None` if it has not answered in
/// time.
///
/// # Errors
/// The thread cannot be started.
pub fn ask_disk<T: Send + 'static>(
    limit: Duration,
    ask: impl FnOnce() -> T + Send + 'static,
) -> io::Result<Option<T>> {
    let (answer, answered) = mpsc::channel();
    // Whoever asked may have given up.
    thread::Builder::new().name("disk".to_owned()).spawn(move || drop(answer.send(ask())))?;
    Ok(answered.recv_timeout(limit).ok())
}

/// A file of the directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Its name, without the directory.
    pub name: String,
    pub bytes: u64,
    /// When it was last written.
    pub modified: SystemTime,
}

/// A directory of files, each known by its name. [`Disk`] is the real one.
pub trait Files: Send + Sync + 'static {
    /// The directory, for messages.
    fn place(&self) -> String;

    /// Creates the directory unless it is there, and locks it against other processes.
    ///
    /// # Errors
    /// [`Error::Directory`], [`Error::Locked`].
    fn lock(&self) -> Result<Lock, Error>;

    /// Locks a directory that cannot be written; `None` if it cannot be read either.
    ///
    /// # Errors
    /// [`Error::Locked`].
    fn lock_to_read(&self) -> Result<Option<Lock>, Error>;

    /// The regular files of the directory, in any order.
    ///
    /// # Errors
    /// What the system says.
    fn list(&self) -> io::Result<Vec<Entry>>;

    /// Opens a file for reading.
    ///
    /// # Errors
    /// What the system says.
    fn open(&self, name: &str) -> io::Result<Box<dyn Input>>;

    /// Creates a file that does not exist yet. Its name is durable after [`Files::sync_dir`].
    ///
    /// # Errors
    /// What the system says.
    fn create(&self, name: &str) -> io::Result<Box<dyn Output>>;

    /// Cuts a file to `bytes` and syncs it.
    ///
    /// # Errors
    /// What the system says.
    fn truncate(&self, name: &str, bytes: u64) -> io::Result<()>;

    /// Gives a file another name, replacing the file that had it. Durable after [`Files::sync_dir`].
    ///
    /// # Errors
    /// What the system says.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Moves files into a directory of their own inside this one, durably. Its path, for messages.
    ///
    /// # Errors
    /// What the system says; some files may then have been moved.
    fn set_aside(&self, names: &[String]) -> io::Result<String>;

    /// Removes a file.
    ///
    /// # Errors
    /// What the system says.
    fn remove(&self, name: &str) -> io::Result<()>;

    /// Makes the names of the directory durable.
    ///
    /// # Errors
    /// What the system says.
    fn sync_dir(&self) -> io::Result<()>;
}

/// A file open for reading.
pub trait Input: Send {
    /// Its length.
    ///
    /// # Errors
    /// What the system says.
    fn bytes(&self) -> io::Result<u64>;

    /// Fills `buffer` from `offset` on.
    ///
    /// # Errors
    /// What the system says; `UnexpectedEof` if the file ends before.
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;
}

/// A file open for writing at its end.
pub trait Output: Send {
    /// Appends `bytes`.
    ///
    /// # Errors
    /// What the system says; the file may then have a part of them.
    fn append(&mut self, bytes: &[u8]) -> io::Result<()>;

    /// Prepares for appending `bytes`, and more of that size. Until the file is dropped it may end in zeros.
    fn prepare(&mut self, _bytes: usize) {}

    /// Makes what was appended durable.
    ///
    /// # Errors
    /// What the system says; the file must then not be used again.
    fn sync(&mut self) -> io::Result<()>;
}

/// A directory on the real disk.
#[derive(Debug, Clone)]
pub struct Disk {
    pub(super) directory: PathBuf,
}

impl Disk {
    /// The directory `directory`, which need not exist yet.
    #[must_use]
    pub fn new(directory: impl Into<PathBuf>) -> Self {
        Self { directory: directory.into() }
    }

    /// The directory of the journal in a `--storage.path`.
    #[must_use]
    pub fn in_storage(storage: &Path) -> Self {
        Self::new(storage.join("journal"))
    }

    fn lock_with(&self, options: &OpenOptions) -> Result<Lock, Error> {
        let path = self.directory.join("lock");
        let failed = |source| Error::Directory { place: path.display().to_string(), source };
        let file = options.open(&path).map_err(failed)?;
        match file.try_lock() {
            Ok(()) => Ok(Box::new(file)),
            Err(TryLockError::WouldBlock) => Err(Error::Locked { place: self.place() }),
            Err(TryLockError::Error(source)) => Err(failed(source)),
        }
    }

    /// Creates the directory and those above it that are missing, and makes their names durable.
    fn create_directory(&self) -> io::Result<()> {
        let above = |path: &Path| match path.parent() {
            Some(parent) if parent.as_os_str().is_empty() => Some(PathBuf::from(".")),
            parent => parent.map(Path::to_path_buf),
        };
        let mut missing = Vec::new();
        let mut path = self.directory.clone();
        while !path.is_dir() {
            let Some(parent) = above(&path) else { break };
            missing.push(parent.clone());
            path = parent;
        }
        if missing.is_empty() {
            return Ok(());
        }
        DirBuilder::new().recursive(true).mode(0o700).create(&self.directory)?;
        missing.iter().try_for_each(|parent| File::open(parent)?.sync_all())
    }
}

impl Files for Disk {
    fn place(&self) -> String {
        self.directory.display().to_string()
    }

    fn lock(&self) -> Result<Lock, Error> {
        self.create_directory()
            .map_err(|source| Error::Directory { place: self.place(), source })?;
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

    fn open(&self, name: &str) -> io::Result<Box<dyn Input>> {
        Ok(Box::new(File::open(self.directory.join(name))?))
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn Output>> {
        let path = self.directory.join(name);
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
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
            let aside = self.directory.join(format!("{PREFIX}{number}"));
            match DirBuilder::new().mode(0o700).create(&aside) {
                Err(err) if err.kind() == io::ErrorKind::AlreadyExists => number += 1,
                created => break created.map(|()| aside)?,
            }
        };
        names
            .iter()
            .try_for_each(|name| fs::rename(self.directory.join(name), aside.join(name)))?;
        File::open(&aside)?.sync_all()?;
        self.sync_dir()?;
        Ok(aside.display().to_string())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.directory.join(name))
    }

    fn sync_dir(&self) -> io::Result<()> {
        File::open(&self.directory)?.sync_all()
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
    /// Where what was appended ends, and the zeros behind it.
    end: u64,
    zeros_end: u64,
}

impl Output for NewFile {
    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, self.end)?;
        self.end += bytes.len() as u64;
        Ok(())
    }

    /// Small commits overwrite zeros. The sync of a file that has grown writes its length and its blocks' places too, and takes
    /// twice as long.
    fn prepare(&mut self, bytes: usize) {
        if bytes <= SMALL && self.end + bytes as u64 > self.zeros_end {
            self.zeros_end = self.end + ZEROS as u64;
            // The commit may find room where they do not.
            drop(self.file.write_all_at(&vec![0; ZEROS], self.end));
        }
    }

    fn sync(&mut self) -> io::Result<()> {
        self.file.sync_data()?;
        // The kernel goes on writing a file that nobody will find again.
        if self.file.holds() {
            Ok(())
        } else {
            Err(io::Error::new(io::ErrorKind::NotFound, "somebody has deleted it"))
        }
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        if self.zeros_end > self.end {
            // Whoever reads passes over zeros.
            drop(self.file.set_len(self.end));
        }
    }
}

impl Locked for File {
    fn holds(&self) -> bool {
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
