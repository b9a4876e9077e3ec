//! An in-memory disk with fault injection, for tests of the journal and its owners.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use super::Error;
use super::files::{Entry, Files, Input, Lock, Locked, Output, Space};

/// An in-memory directory. [`SimulatedDisk::power_cut`] loses unsynced data, and writes and syncs
/// can be made to fail or hang. Clones share one disk.
///
/// As on Linux, the data of a failed sync is lost: later syncs of that file succeed without effect.
#[derive(Clone, Default)]
pub struct SimulatedDisk {
    inner: Arc<Inner>,
}

#[derive(Default)]
struct Inner {
    state: Mutex<State>,
    resumed: Condvar,
}

#[derive(Clone, Default)]
struct State {
    /// All files, whether or not their names are durable.
    files: BTreeMap<u64, Content>,
    names: BTreeMap<String, u64>,
    durable_names: BTreeMap<String, u64>,
    next_file: u64,
    locked: bool,
    operations: u64,
    /// The power fails before the operation with this number.
    cut_before: Option<u64>,
    write_error: Option<io::ErrorKind>,
    sync_error: Option<io::ErrorKind>,
    open_errors: BTreeMap<String, io::ErrorKind>,
    lists_in_reverse: bool,
    sync_hangs: bool,
    sync_lies: bool,
    /// The size of the volume, if it is limited.
    capacity: Option<u64>,
    /// The modification time for writes, in Unix seconds.
    now: u64,
}

#[derive(Clone, Default)]
struct Content {
    bytes: Vec<u8>,
    /// The number of bytes that survive a power loss.
    durable: usize,
    /// A sync failed, so later ones have no effect.
    sync_failed: bool,
    modified: u64,
}

impl SimulatedDisk {
    /// Creates an empty, working disk.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Makes every write and creation fail with `error`, or succeed again with `None`.
    /// `StorageFull` is ENOSPC. With `ReadOnlyFilesystem`, the directory can only be locked for
    /// reading.
    pub fn fail_writes(&self, error: Option<io::ErrorKind>) {
        self.state().write_error = error;
    }

    /// Makes opening this file fail with `error`.
    pub fn fail_opens(&self, name: &str, error: io::ErrorKind) {
        self.state().open_errors.insert(name.to_owned(), error);
    }

    /// Lists the files by descending name. A real directory has no order.
    pub fn list_in_reverse(&self) {
        self.state().lists_in_reverse = true;
    }

    /// Limits the total size of all files.
    pub fn set_capacity(&self, bytes: u64) {
        self.state().capacity = Some(bytes);
    }

    /// Makes every sync fail with `error`, or succeed again with `None`.
    pub fn fail_syncs(&self, error: Option<io::ErrorKind>) {
        self.state().sync_error = error;
    }

    /// Makes syncs and directory listings hang, or resumes them.
    pub fn hang_syncs(&self, hang: bool) {
        self.state().sync_hangs = hang;
        self.inner.resumed.notify_all();
    }

    /// Makes every sync succeed without effect, which simulates a journal that never syncs.
    pub fn lie_about_syncs(&self) {
        self.state().sync_lies = true;
    }

    /// Sets the modification time for later writes, in Unix seconds.
    pub fn set_time(&self, seconds: u64) {
        self.state().now = seconds;
    }

    /// The number of mutations and syncs so far.
    #[must_use]
    pub fn operations(&self) -> u64 {
        self.state().operations
    }

    /// Makes operation `number` and all later ones fail, as after a power loss.
    pub fn cut_before(&self, number: u64) {
        self.state().cut_before = Some(number);
    }

    /// Returns the disk as a power loss now would leave it. Unsynced names and bytes are lost,
    /// except for up to `torn` bytes per file that the kernel had already written back.
    #[must_use]
    pub fn power_cut(&self, torn: usize) -> Self {
        let mut state = self.state().clone();
        state.names = state.durable_names.clone();
        let named: BTreeSet<u64> = state.names.values().copied().collect();
        state.files.retain(|file, _| named.contains(file));
        for content in state.files.values_mut() {
            content.bytes.truncate(content.durable.saturating_add(torn));
            content.durable = content.bytes.len();
            content.sync_failed = false;
        }
        let restarted = State {
            files: state.files,
            durable_names: state.names.clone(),
            names: state.names,
            next_file: state.next_file,
            now: state.now,
            ..State::default()
        };
        Self { inner: Arc::new(Inner { state: Mutex::new(restarted), resumed: Condvar::new() }) }
    }

    /// The largest number of unsynced bytes in any file.
    #[must_use]
    pub fn unsynced(&self) -> usize {
        let state = self.state();
        state.files.values().map(|content| content.bytes.len() - content.durable).max().unwrap_or(0)
    }

    /// Returns a file's contents.
    #[must_use]
    pub fn read(&self, name: &str) -> Option<Vec<u8>> {
        let state = self.state();
        Some(state.files.get(state.names.get(name)?)?.bytes.clone())
    }

    /// Durably creates or overwrites a file, for example to corrupt it.
    pub fn replace(&self, name: &str, bytes: Vec<u8>) {
        let mut state = self.state();
        let file = state.create(name);
        state.durable_names.insert(name.to_owned(), file);
        let durable = bytes.len();
        let modified = state.now;
        state.files.insert(file, Content { bytes, durable, sync_failed: false, modified });
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.inner.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change<T>(&self, change: impl FnOnce(&mut State) -> io::Result<T>) -> io::Result<T> {
        let mut state = self.state();
        state.operation()?;
        change(&mut state)
    }

    /// Locks the state, blocking while the disk hangs.
    fn wait_until_responsive(&self) -> MutexGuard<'_, State> {
        let state = self.state();
        let waited = self.inner.resumed.wait_while(state, |state| state.sync_hangs);
        waited.unwrap_or_else(PoisonError::into_inner)
    }

    /// Blocks while the disk hangs, then calls `sync` with the injected result.
    fn sync<T>(
        &self,
        sync: impl FnOnce(&mut State, io::Result<()>) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut state = self.state();
        state.operation()?;
        while state.sync_hangs {
            state = self.inner.resumed.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
        let outcome = state.sync_error.map_or(Ok(()), |kind| Err(kind.into()));
        sync(&mut state, outcome)
    }
}

impl State {
    fn operation(&mut self) -> io::Result<()> {
        if self.cut_before.is_some_and(|cut| self.operations >= cut) {
            return Err(io::Error::other("the power is off"));
        }
        self.operations += 1;
        Ok(())
    }

    fn create(&mut self, name: &str) -> u64 {
        self.next_file += 1;
        self.names.insert(name.to_owned(), self.next_file);
        self.files.insert(self.next_file, Content { modified: self.now, ..Content::default() });
        self.next_file
    }

    fn space(&self) -> Option<Space> {
        let total = self.capacity?;
        let files = self.names.values().filter_map(|file| self.files.get(file));
        let used: u64 = files.map(|content| content.bytes.len() as u64).sum();
        Some(Space { total, free: total.saturating_sub(used) })
    }

    fn content(&mut self, name: &str) -> io::Result<&mut Content> {
        let file = self.names.get(name).ok_or(io::ErrorKind::NotFound)?;
        self.files.get_mut(file).ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

impl Files for SimulatedDisk {
    fn location(&self) -> String {
        "memory".to_owned()
    }

    fn lock(&self) -> Result<Lock, Error> {
        if let Some(kind @ io::ErrorKind::ReadOnlyFilesystem) = self.state().write_error {
            return Err(Error::Directory { location: self.location(), source: kind.into() });
        }
        self.lock_to_read()?.ok_or_else(|| Error::Locked { location: self.location() })
    }

    fn lock_to_read(&self) -> Result<Option<Lock>, Error> {
        if std::mem::replace(&mut self.state().locked, true) {
            return Err(Error::Locked { location: self.location() });
        }
        Ok(Some(Box::new(Unlock { disk: self.clone() })))
    }

    fn list(&self) -> io::Result<Vec<Entry>> {
        let state = self.wait_until_responsive();
        let entry = |(name, file): (&String, &u64)| {
            let content = state.files.get(file)?;
            let modified = SystemTime::UNIX_EPOCH + Duration::from_secs(content.modified);
            Some(Entry { name: name.clone(), bytes: content.bytes.len() as u64, modified })
        };
        let entries = state.names.iter().filter(|(name, _)| !name.contains('/')).filter_map(entry);
        Ok(if state.lists_in_reverse { entries.rev().collect() } else { entries.collect() })
    }

    fn space(&self) -> Option<Space> {
        self.state().space()
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn Input>> {
        if let Some(&kind) = self.state().open_errors.get(name) {
            return Err(kind.into());
        }
        Ok(Box::new(self.read(name).ok_or(io::ErrorKind::NotFound)?))
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn Output>> {
        let file = self.change(|state| {
            if state.names.contains_key(name) {
                return Err(io::ErrorKind::AlreadyExists.into());
            }
            state.write_error.map_or(Ok(()), |kind| Err(io::Error::from(kind)))?;
            Ok(state.create(name))
        })?;
        Ok(Box::new(OpenFile { disk: self.clone(), file }))
    }

    fn truncate(&self, name: &str, bytes: u64) -> io::Result<()> {
        self.change(|state| {
            let content = state.content(name)?;
            content.bytes.truncate(usize::try_from(bytes).unwrap_or(usize::MAX));
            content.durable = content.bytes.len();
            Ok(())
        })
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.change(|state| {
            let file = state.names.remove(from).ok_or(io::ErrorKind::NotFound)?;
            state.names.insert(to.to_owned(), file);
            Ok(())
        })
    }

    fn set_aside(&self, names: &[String]) -> io::Result<String> {
        if let Some(kind) = self.state().write_error {
            return Err(kind.into());
        }
        names.iter().try_for_each(|name| self.rename(name, &format!("set-aside-1/{name}")))?;
        self.sync_dir()?;
        Ok("memory/set-aside-1".to_owned())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.change(|state| {
            state.names.remove(name).map(drop).ok_or_else(|| io::ErrorKind::NotFound.into())
        })
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.sync(|state, outcome| {
            outcome?;
            if !state.sync_lies {
                state.durable_names = state.names.clone();
            }
            Ok(())
        })
    }
}

/// A file of a simulated disk, open for writing.
struct OpenFile {
    disk: SimulatedDisk,
    file: u64,
}

impl Output for OpenFile {
    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.disk.change(|state| {
            let now = state.now;
            let free = state.space().map_or(u64::MAX, |space| space.free);
            let fitting = bytes.len().min(usize::try_from(free).unwrap_or(usize::MAX));
            let content = state.files.get_mut(&self.file).ok_or(io::ErrorKind::NotFound)?;
            content.modified = now;
            if let Some(kind) = state.write_error {
                // A full disk causes a partial write.
                content.bytes.extend_from_slice(&bytes[..bytes.len() / 2]);
                return Err(kind.into());
            }
            content.bytes.extend_from_slice(&bytes[..fitting]);
            if fitting < bytes.len() { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
        })
    }

    fn sync(&mut self) -> io::Result<()> {
        self.disk.sync(|state, outcome| {
            let lies = state.sync_lies;
            let content = state.files.get_mut(&self.file).ok_or(io::ErrorKind::NotFound)?;
            content.sync_failed |= outcome.is_err();
            outcome?;
            if !content.sync_failed && !lies {
                content.durable = content.bytes.len();
            }
            Ok(())
        })
    }
}

struct Unlock {
    disk: SimulatedDisk,
}

impl Locked for Unlock {
    fn is_held(&self) -> bool {
        true
    }
}

impl Drop for Unlock {
    fn drop(&mut self) {
        self.disk.state().locked = false;
    }
}
