//! Watches files for changes through their parent directories.
//!
//! A watch on the file itself ends when an editor renames a new file over it. It also misses
//! Kubernetes ConfigMap updates, which only swap the `..data` symlink. So any event in the
//! directory triggers a reread, and the contents decide whether something changed.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::DropGuard;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use ::notify::{RecommendedWatcher, RecursiveMode, Watcher as _};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::{glob, text_file};

/// How often files are polled. A network file system reports no change, and neither does a swapped
/// symlink in the middle of a chain, as on NixOS.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(30);

/// Events less than this far apart are one change.
const DEBOUNCE: Duration = Duration::from_millis(50);

/// A change is reported after this time even if events keep coming.
const MAX_DEBOUNCE: Duration = Duration::from_millis(500);

/// How long all files must stay unchanged before a change is reported. Writers such as
/// `rsync --inplace` pause between chunks, and half a file may be a valid config that pages the
/// wrong team.
const SETTLE_TIME: Duration = Duration::from_secs(2);

/// A directory that cannot be watched.
#[derive(Debug, thiserror::Error)]
#[error("cannot watch {}: {source}", .directory.display())]
pub struct WatchError {
    /// Empty if the watcher itself could not be created.
    pub directory: PathBuf,
    pub source: ::notify::Error,
}

/// Reports file system events in a set of directories.
pub struct DirectoryWatcher {
    watcher: RecommendedWatcher,
    events: Arc<Notify>,
    directories: BTreeSet<PathBuf>,
}

impl DirectoryWatcher {
    /// Creates a watcher with no directories.
    pub fn new() -> Result<Self, WatchError> {
        let events = Arc::new(Notify::new());
        let woken = Arc::clone(&events);
        let watcher = ::notify::recommended_watcher(
            move |event: Result<::notify::Event, ::notify::Error>| {
                // Ignore reads. An error, such as an event queue overflow, may hide a change.
                if !event.is_ok_and(|event| event.kind.is_access()) {
                    woken.notify_one();
                }
            },
        );
        let watcher = watcher.map_err(|source| WatchError { directory: PathBuf::new(), source })?;
        Ok(Self { watcher, events, directories: BTreeSet::new() })
    }

    /// Replaces the watched set with the directories of `files` and of their symlink targets. The
    /// last path segment may be a pattern. Returns an error for each directory that cannot be
    /// watched.
    ///
    /// Call this after every read, because a directory that was deleted and recreated needs a new
    /// watch.
    pub fn watch<P: AsRef<Path>>(&mut self, files: &[P]) -> Vec<WatchError> {
        let wanted: BTreeSet<PathBuf> =
            files.iter().flat_map(|file| directories(file.as_ref())).collect();
        for directory in self.directories.difference(&wanted) {
            // This fails if the directory was deleted, which also ends the watch.
            let _gone = self.watcher.unwatch(directory);
        }
        let mut errors = Vec::new();
        self.directories.clear();
        for directory in wanted {
            match self.watcher.watch(&directory, RecursiveMode::NonRecursive) {
                Ok(()) => _ = self.directories.insert(directory),
                Err(source) => errors.push(WatchError { directory, source }),
            }
        }
        errors
    }

    /// Waits for a debounced change, including one that happened since the last call. Cancel safe.
    pub async fn changed(&self) {
        self.events.notified().await;
        // If this call is cancelled while debouncing, the next one must still report the change.
        let renotify = DropGuard::new(&*self.events, Notify::notify_one);
        let settled = async { while timeout(DEBOUNCE, self.events.notified()).await.is_ok() {} };
        // On timeout, report the change even though events are still arriving.
        let _settled = timeout(MAX_DEBOUNCE, settled).await;
        DropGuard::dismiss(renotify);
    }
}

/// Returns the parent directories of a file and of its symlink target.
fn directories(file: &Path) -> Vec<PathBuf> {
    let parent = |path: &Path| match path.parent() {
        Some(parent) if parent.as_os_str().is_empty() => PathBuf::from("."),
        Some(parent) => parent.to_owned(),
        None => path.to_owned(),
    };
    let target = file.canonicalize().ok().map(|target| parent(&target));
    std::iter::once(parent(file)).chain(target).collect()
}

/// Reports when file contents have changed and writing has finished. It also polls, because network
/// file systems deliver no events.
pub struct FileWatcher {
    files: Vec<PathBuf>,
    /// How many of the `files` it was created with.
    given: usize,
    /// Glob patterns for further files.
    patterns: Vec<PathBuf>,
    baseline: BTreeMap<PathBuf, FileState>,
    directories: Option<DirectoryWatcher>,
    interval: Duration,
    settle_time: Duration,
}

/// The state that shows whether a file is still being written.
#[derive(Clone, PartialEq)]
struct FileState {
    modified: Option<SystemTime>,
    content: md5::Digest,
}

impl FileWatcher {
    /// Watches `files` and polls them every `interval`. Their current contents are the baseline, so
    /// create the watcher before reading them.
    #[must_use]
    pub fn new(files: Vec<PathBuf>, interval: Duration) -> Self {
        let mut directories = match DirectoryWatcher::new() {
            Ok(directories) => Some(directories),
            Err(err) => {
                tracing::warn!(component = "config", %err, ?interval, "File change notifications are unavailable; polling instead");
                None
            }
        };
        if let Some(directories) = &mut directories {
            for err in directories.watch(&files) {
                tracing::warn!(component = "config", %err, "Cannot watch a directory for changes");
            }
        }
        let mut watcher = Self {
            given: files.len(),
            files,
            patterns: Vec::new(),
            baseline: BTreeMap::new(),
            directories,
            interval,
            settle_time: SETTLE_TIME,
        };
        watcher.mark_read();
        watcher
    }

    /// Resets the baseline. Call this before reading the files for another reason.
    pub fn mark_read(&mut self) {
        self.baseline = self.states();
    }

    /// Also watches these files, in place of those of an earlier call. A new one's current contents
    /// are its baseline.
    pub fn set_referenced(&mut self, referenced: Vec<PathBuf>) {
        let earlier = self.files.split_off(self.given);
        for path in referenced.iter().filter(|path| !earlier.contains(path)) {
            self.baseline.extend(FileState::of(path).map(|state| (path.clone(), state)));
        }
        self.files.extend(referenced);
        self.baseline.retain(|path, _| self.files.contains(path) || !earlier.contains(path));
        self.watch_directories();
    }

    /// Also watches the files that match `patterns`, in place of any earlier patterns. Their
    /// current contents are the baseline, so call this before reading them.
    pub fn set_patterns(&mut self, patterns: &[PathBuf]) {
        self.patterns = patterns.to_vec();
        self.watch_directories();
        let mut baseline = self.states();
        // The other files have been read already, and may have changed since.
        baseline.retain(|path, _| !self.files.contains(path));
        self.baseline.retain(|path, _| self.files.contains(path));
        self.baseline.append(&mut baseline);
    }

    /// Like [`Self::set_patterns`], but keeps the earlier patterns.
    pub fn add_patterns(&mut self, patterns: &[PathBuf]) {
        let all: BTreeSet<PathBuf> = self.patterns.iter().chain(patterns).cloned().collect();
        self.set_patterns(&Vec::from_iter(all));
    }

    /// Waits until a file differs from the baseline and all files have settled, then returns the
    /// changed files. Creation and deletion count as changes. Cancel safe.
    pub async fn changed(&mut self) -> Vec<PathBuf> {
        loop {
            // Compare before waiting, because a cancelled call may have consumed the event.
            let mut states = self.states();
            if !self.changed_files(&states).is_empty() {
                loop {
                    sleep(self.settle_time).await;
                    let before = std::mem::replace(&mut states, self.states());
                    if before == states {
                        break;
                    }
                }

                // A file may have changed back while it settled.
                let changed = self.changed_files(&states);
                self.baseline = states;
                if !changed.is_empty() {
                    return changed;
                }
            }

            match &mut self.directories {
                // An event and a timeout both lead to a comparison.
                Some(directories) => _ = timeout(self.interval, directories.changed()).await,
                None => sleep(self.interval).await,
            }
            self.watch_directories();
        }
    }

    fn watch_directories(&mut self) {
        // A pattern's directory is watched even while nothing in it matches.
        let paths: Vec<PathBuf> = self.paths().chain(self.patterns.iter().cloned()).collect();
        if let Some(directories) = &mut self.directories {
            // Errors about `files` were logged at creation. A missing directory is retried on the
            // next pass.
            drop(directories.watch(&paths));
        }
    }

    fn paths(&self) -> impl Iterator<Item = PathBuf> {
        let matching = self.patterns.iter().flat_map(|pattern| glob::files(pattern));
        self.files.iter().cloned().chain(matching)
    }

    /// The state of each file that can be read.
    fn states(&self) -> BTreeMap<PathBuf, FileState> {
        self.paths().filter_map(|path| FileState::of(&path).map(|state| (path, state))).collect()
    }

    fn changed_files(&self, states: &BTreeMap<PathBuf, FileState>) -> Vec<PathBuf> {
        let content = |state: &FileState| state.content;
        let paths: BTreeSet<&PathBuf> = self.baseline.keys().chain(states.keys()).collect();
        paths
            .into_iter()
            .filter(|path| self.baseline.get(*path).map(content) != states.get(*path).map(content))
            .cloned()
            .collect()
    }
}

impl FileState {
    fn of(path: &Path) -> Option<Self> {
        // Opening a FIFO would block until something writes to it.
        let modified = std::fs::metadata(path).ok().filter(|it| it.is_file())?.modified().ok();
        Some(Self { modified, content: md5::compute(text_file::read_bytes(path).ok()?) })
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    const DEADLINE: Duration = Duration::from_secs(20);

    fn watch(file: &Path) -> FileWatcher {
        let mut watcher = FileWatcher::new(vec![file.to_owned()], DEADLINE * 10);
        watcher.settle_time = Duration::from_millis(20);
        watcher
    }

    async fn next_change(watcher: &mut FileWatcher) -> usize {
        timeout(DEADLINE, watcher.changed()).await.expect("the change is reported").len()
    }

    #[tokio::test]
    async fn writes_and_atomic_renames_are_reported() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("p.yml");
        fs::write(&file, "a").unwrap();
        let mut watcher = watch(&file);
        fs::write(&file, "b").unwrap();
        assert_eq!(next_change(&mut watcher).await, 1);
        for text in ["c", "d"] {
            let new = directory.path().join("new");
            fs::write(&new, text).unwrap();
            fs::rename(&new, &file).unwrap();
            assert_eq!(next_change(&mut watcher).await, 1);
        }
        fs::remove_file(&file).unwrap();
        assert_eq!(next_change(&mut watcher).await, 1);
        fs::write(&file, "d").unwrap();
        assert_eq!(next_change(&mut watcher).await, 1);
    }

    #[tokio::test]
    async fn a_config_map_swap_is_reported() {
        let directory = tempfile::tempdir().unwrap();
        let at = |name: &str| directory.path().join(name);
        for (version, text) in [("..1", "a"), ("..2", "b"), ("..3", "c")] {
            fs::create_dir(at(version)).unwrap();
            fs::write(at(version).join("p.yml"), text).unwrap();
        }
        symlink("..1", at("..data")).unwrap();
        symlink("..data/p.yml", at("p.yml")).unwrap();
        let mut watcher = watch(&at("p.yml"));
        for version in ["..2", "..3"] {
            symlink(version, at("..data_tmp")).unwrap();
            fs::rename(at("..data_tmp"), at("..data")).unwrap();
            assert_eq!(next_change(&mut watcher).await, 1, "{version}");
        }
    }

    #[tokio::test]
    async fn a_link_to_another_directory_is_followed() {
        let directory = tempfile::tempdir().unwrap();
        let target = tempfile::tempdir().unwrap();
        fs::write(target.path().join("real.yml"), "a").unwrap();
        let link = directory.path().join("p.yml");
        symlink(target.path().join("real.yml"), &link).unwrap();
        let mut watcher = watch(&link);
        fs::write(target.path().join("real.yml"), "b").unwrap();
        assert_eq!(next_change(&mut watcher).await, 1);
    }

    #[tokio::test]
    async fn unchanged_contents_and_other_files_are_not_reported() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("p.yml");
        fs::write(&file, "a").unwrap();
        let mut watcher = watch(&file);
        fs::write(directory.path().join("other.yml"), "x").unwrap();
        fs::write(&file, "a").unwrap();
        let nothing = timeout(Duration::from_millis(300), watcher.changed()).await;
        assert!(nothing.is_err(), "{nothing:?}");
        fs::write(&file, "b").unwrap();
        assert_eq!(next_change(&mut watcher).await, 1);
    }

    #[tokio::test]
    async fn files_that_match_a_pattern_are_reported() {
        let directory = tempfile::tempdir().unwrap();
        let at = |name: &str| directory.path().join(name);
        fs::create_dir(at("mail")).unwrap();
        fs::write(at("a.yml"), "a").unwrap();
        let mut watcher = watch(&at("a.yml"));
        fs::write(at("a.yml"), "written while it was being loaded").unwrap();
        watcher.set_patterns(&[at("mail/*.tmpl")]);
        assert_eq!(next_change(&mut watcher).await, 1);
        for text in [Some("created"), Some("edited"), None] {
            let file = at("mail/x.tmpl");
            // The watcher is polled first, so only an event can wake it.
            let (changed, ()) = tokio::join!(biased; next_change(&mut watcher), async {
                fs::write(at("mail/notes.txt"), text.unwrap_or_default()).unwrap();
                text.map_or_else(|| fs::remove_file(&file), |text| fs::write(&file, text)).unwrap();
            });
            assert_eq!(changed, 1, "{text:?}");
        }
    }

    /// Creates a watcher that only polls, once a second, for tests in virtual time.
    fn polling_watcher(file: &Path) -> FileWatcher {
        let mut watcher = FileWatcher::new(vec![file.to_owned()], Duration::from_secs(1));
        watcher.directories = None;
        watcher
    }

    #[tokio::test(start_paused = true)]
    async fn polling_finds_changes_without_events() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("p.yml");
        fs::write(&file, "a").unwrap();
        let mut watcher = polling_watcher(&file);
        let start = tokio::time::Instant::now();
        let write = async {
            sleep(Duration::from_millis(500)).await;
            fs::write(&file, "b").unwrap();
        };
        let (changed, ()) = tokio::join!(watcher.changed(), write);
        assert_eq!(changed, std::slice::from_ref(&file));
        assert_eq!(start.elapsed(), Duration::from_secs(1) + SETTLE_TIME);
    }

    #[tokio::test(start_paused = true)]
    async fn incremental_write_is_reported_once_complete() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("p.yml");
        fs::write(&file, "old").unwrap();
        let mut watcher = polling_watcher(&file);
        let write = async {
            for whole in ["one", "one two", "one two three", "one two three four"] {
                fs::write(&file, whole).unwrap();
                sleep(Duration::from_millis(1500)).await;
            }
            std::future::pending::<()>().await;
        };
        tokio::select! {
            _ = watcher.changed() => assert_eq!(fs::read_to_string(&file).unwrap(), "one two three four"),
            () = write => {}
        }
        // Neither a reverted change nor one that was marked as read is reported.
        let write = async {
            fs::write(&file, "five").unwrap();
            sleep(Duration::from_millis(1500)).await;
            fs::write(&file, "one two three four").unwrap();
        };
        let nothing = async { timeout(Duration::from_secs(60), watcher.changed()).await };
        assert!(tokio::join!(nothing, write).0.is_err());
        fs::write(&file, "six").unwrap();
        watcher.mark_read();
        assert!(timeout(Duration::from_secs(60), watcher.changed()).await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn changed_is_cancel_safe() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("p.yml");
        fs::write(&file, "a").unwrap();
        let mut watcher = polling_watcher(&file);
        fs::write(&file, "b").unwrap();
        assert!(timeout(SETTLE_TIME / 2, watcher.changed()).await.is_err());
        assert_eq!(watcher.changed().await, [file]);
    }

    #[tokio::test]
    async fn a_directory_watcher_reports_what_it_cannot_watch() {
        let directory = tempfile::tempdir().unwrap();
        let mut watcher = DirectoryWatcher::new().unwrap();
        let errors =
            watcher.watch(&[directory.path().join("*.yml"), directory.path().join("none/x.yml")]);
        assert_eq!(errors.len(), 1);
        assert!(errors[0].to_string().contains("none"));
        fs::write(directory.path().join("a.yml"), "").unwrap();
        timeout(DEADLINE, watcher.changed()).await.expect("the new file is reported");
    }
}
