//! Quarantines an unreadable journal, so that an empty one can start. The files are kept, because
//! another release may be able to read them.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use super::files::{Disk, Files, LOCK_NAME, SET_ASIDE_PREFIX, is_denied};
use super::frame::FileKind;
use super::retention::DAMAGED_SUFFIX;

/// The directory of a journal that was set aside.
#[derive(Debug)]
pub struct SetAside(PathBuf);

impl SetAside {
    /// The set-aside journals under `--storage.path` that are not marked as recovered.
    #[must_use]
    pub fn unrecovered(storage: &Path) -> Vec<Self> {
        let directories =
            list(&Disk::in_storage(storage).directory, |name| name.starts_with(SET_ASIDE_PREFIX));
        directories
            .into_iter()
            .map(Self)
            .filter(|aside| aside.0.is_dir() && !aside.marker().exists())
            .collect()
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0
    }

    #[must_use]
    pub fn files(&self) -> Disk {
        Disk::new(&self.0)
    }

    /// The file whose existence marks it as recovered.
    #[must_use]
    pub fn marker(&self) -> PathBuf {
        self.0.join("recovered")
    }
}

/// The journal files under `--storage.path` that are damaged, or set aside and not recovered.
#[must_use]
pub fn unreadable_files(storage: &Path) -> Vec<PathBuf> {
    let mut files =
        list(&Disk::in_storage(storage).directory, |name| name.ends_with(DAMAGED_SUFFIX));
    files.extend(SetAside::unrecovered(storage).iter().flat_map(|aside| list(&aside.0, |_| true)));
    files
}

/// A path under `--storage.path` whose permissions keep tocsin from reading a journal.
#[must_use]
pub fn denied_path(storage: &Path) -> Option<PathBuf> {
    let directory = Disk::in_storage(storage).directory;
    let mut paths = vec![storage.to_owned(), directory.join(LOCK_NAME), directory];
    for aside in SetAside::unrecovered(storage) {
        paths.extend(list(&aside.0, |_| true));
    }
    // Below a closed directory, even a missing file is denied.
    paths.into_iter().find(|path| path.exists() && is_denied(&File::open(path)))
}

/// A directory that cannot be listed counts as empty, because the journal reports that error
/// itself.
fn list(directory: &Path, is_wanted: impl Fn(&str) -> bool) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let wanted = entries.filter(|entry| entry.file_name().to_str().is_some_and(&is_wanted));
    let mut paths: Vec<PathBuf> = wanted.map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

/// Renames a damaged file, without overwriting an earlier one of the same name.
pub(super) fn rename_damaged(files: &dyn Files, name: &str) -> io::Result<()> {
    let entries = files.list()?;
    let (mut kept, mut number) = (format!("{name}{DAMAGED_SUFFIX}"), 1);
    while entries.iter().any(|entry| entry.name == kept) {
        number += 1;
        kept = format!("{name}.{number}{DAMAGED_SUFFIX}");
    }
    files.rename(name, &kept)
}

/// Moves the journal's files to a set-aside directory. Returns a message with the location and the
/// reason, or `None` if there were no files.
pub(super) fn set_aside(files: &dyn Files, reason: &str) -> io::Result<Option<String>> {
    let names = files.list()?.into_iter().map(|entry| entry.name);
    let names: Vec<String> = names.filter(|name| FileKind::parse(name).is_some()).collect();
    if names.is_empty() {
        return Ok(None);
    }
    let location = files.set_aside(&names)?;
    tracing::error!(
        component = "journal",
        kept_as = location,
        err = reason,
        "Cannot read the journal; setting it aside and starting an empty one"
    );
    Ok(Some(format!(
        "the previous journal could not be read ({reason}); it is kept in {location} until you delete it"
    )))
}
