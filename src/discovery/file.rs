use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use ::notify::event::EventKind;
use ::notify::{RecommendedWatcher, RecursiveMode, Watcher as _};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::failures::Listed;
use super::metrics::Metrics;
use super::refresh::{Updates, ticker};
use super::target_group::{META_FILEPATH, TargetGroup};
use crate::config::{FILE_POLL_INTERVAL, FileSdConfig, glob, text_file};
use crate::net::blocking::run_blocking;

/// Delay between a file event and the read, so that a file written in pieces is likely complete.
const DEBOUNCE: Duration = Duration::from_millis(50);
/// How often the files are read while a directory cannot be watched, as when it is missing.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// Follows the error of a file that has been valid.
const KEPT_UNTIL_RESTART: &str =
    "; tocsin keeps the file's last targets, but would lose them at a restart";

/// Discovers targets from files (`file_sd_configs`). Rereads them when their directories change,
/// and every `refresh_interval`. It also polls them as often as the configuration files.
#[derive(Debug)]
pub(super) struct FileDiscovery {
    config: FileSdConfig,
    metrics: Metrics,
    /// The number of groups in each file at its last successful read.
    known: BTreeMap<PathBuf, usize>,
    /// The last error of each file. An error is logged only once, because writing to a log in the
    /// watched directory triggers another read.
    errors: BTreeMap<PathBuf, (String, Listed)>,
    /// Set while no pattern matches a file, or every file is valid but empty.
    no_targets: Option<(&'static str, Listed)>,
    /// Whether a directory is not being watched. That is logged once.
    is_unwatched: bool,
    /// The watched directories of the files that symlinks lead to.
    link_targets: BTreeSet<PathBuf>,
}

/// The result of reading all files.
type Scan = Vec<(PathBuf, Result<FileContent, String>)>;

#[derive(Debug)]
struct FileContent {
    groups: Vec<TargetGroup>,
    modified: f64,
}

impl FileDiscovery {
    pub(super) fn new(config: &FileSdConfig, metrics: Metrics) -> Self {
        Self {
            config: config.clone(),
            metrics,
            known: BTreeMap::new(),
            errors: BTreeMap::new(),
            no_targets: None,
            is_unwatched: false,
            link_targets: BTreeSet::new(),
        }
    }

    pub(super) async fn run(mut self, updates: Updates) {
        let changed = Arc::new(Notify::new());
        let mut watcher = None;
        let mut ticker = ticker(self.config.refresh_interval);
        let mut sent = Vec::new();
        loop {
            let mut is_poll = false;
            let pause = if self.is_unwatched { RETRY_INTERVAL } else { FILE_POLL_INTERVAL };
            tokio::select! {
                _ = ticker.tick() => {}
                () = changed.notified() => tokio::time::sleep(DEBOUNCE).await,
                () = tokio::time::sleep(pause) => is_poll = true,
            }
            // Watch before reading, so that no change in between is missed.
            run_blocking(|| self.watch(&mut watcher, &changed));
            let groups = self.refresh().await;
            // The manager backs off while updates keep coming.
            if !is_poll || groups != sent {
                sent.clone_from(&groups);
                updates.send(groups).await;
            }
        }
    }

    /// Creates a watcher that signals `changed`.
    fn watcher(&self, changed: &Arc<Notify>) -> ::notify::Result<RecommendedWatcher> {
        let (changed, errors) = (Arc::clone(changed), self.metrics.file.watcher_errors.clone());
        ::notify::recommended_watcher(move |event: ::notify::Result<::notify::Event>| match event {
            Ok(event) if is_change(&event.kind) => changed.notify_one(),
            Ok(_) => {}
            Err(error) => {
                errors.inc();
                tracing::error!(
                    component = "discovery manager notify",
                    err = %error,
                    "Error watching file"
                );
                changed.notify_one();
            }
        })
    }

    /// Watches the directory of each pattern. Called before every read, because a directory may
    /// have been replaced.
    fn watch(&mut self, watcher: &mut Option<RecommendedWatcher>, changed: &Arc<Notify>) {
        let is_logged = self.is_unwatched;
        if watcher.is_none() {
            match self.watcher(changed) {
                Ok(created) => *watcher = Some(created),
                Err(_) if is_logged => {}
                Err(error) => {
                    self.metrics.file.watcher_errors.inc();
                    tracing::error!(
                        component = "discovery manager notify",
                        err = %error,
                        "Error adding file watcher"
                    );
                }
            }
        }

        self.is_unwatched = watcher.is_none();
        let Some(watcher) = watcher else { return };

        // This comes first, because ending a watch also ends one on the same directory under another name.
        self.watch_link_targets(watcher);

        let directories: BTreeSet<&Path> =
            self.config.files.iter().map(|pattern| directory(pattern)).collect();
        for directory in directories {
            let Err(error) = watcher.watch(directory, RecursiveMode::NonRecursive) else {
                continue;
            };
            self.is_unwatched = true;
            if !is_logged {
                tracing::error!(
                    component = "discovery manager notify",
                    path = %directory.display(),
                    err = %error,
                    "Error adding file watch"
                );
            }
        }
    }

    /// A failure only leaves a change to the next poll.
    fn watch_link_targets(&mut self, watcher: &mut RecommendedWatcher) {
        let links = paths(&self.config.files).into_iter().filter(|path| path.is_symlink());
        let targets = links.filter_map(|link| Some(link.canonicalize().ok()?.parent()?.to_owned()));
        let earlier = std::mem::replace(&mut self.link_targets, targets.collect());
        for directory in earlier.difference(&self.link_targets) {
            drop(watcher.unwatch(directory));
        }
        for directory in &self.link_targets {
            drop(watcher.watch(directory, RecursiveMode::NonRecursive));
        }
    }

    /// Reads all files and returns the group updates.
    pub(super) async fn refresh(&mut self) -> Vec<TargetGroup> {
        let begin = Instant::now();
        let patterns = self.config.files.clone();
        let scan = match tokio::task::spawn_blocking(move || scan(&patterns)).await {
            Ok(scan) => scan,
            Err(error) => {
                tracing::error!(
                    component = "discovery manager notify",
                    err = %error,
                    "Error reading files"
                );
                return Vec::new();
            }
        };
        let groups = self.apply_scan(scan);
        self.metrics.file.scan_duration.observe(&[], begin.elapsed().as_secs_f64());
        groups
    }

    /// Turns a scan into updates. An unreadable file keeps its groups. A file that shrank or was
    /// deleted yields an empty group for each one it lost.
    fn apply_scan(&mut self, scan: Scan) -> Vec<TargetGroup> {
        self.note_missing_targets(&scan);

        let mut updates = Vec::new();
        let mut before = std::mem::take(&mut self.known);
        let errors = std::mem::take(&mut self.errors);
        for (path, content) in scan {
            let name = path.display().to_string();
            let source = |index: usize| format!("{name}:{index}");
            let known = before.remove(&path);
            match content {
                Ok(FileContent { groups, modified }) => {
                    let found = groups.len();
                    let groups = groups.into_iter().enumerate();
                    updates.extend(groups.map(|(index, group)| {
                        group.with_source(source(index), META_FILEPATH, &name)
                    }));
                    updates.extend(
                        (found..known.unwrap_or(0)).map(|index| TargetGroup::gone(source(index))),
                    );
                    self.metrics.file.mtime.with_label_values(&[&name]).set(modified);
                    self.known.insert(path, found);
                }
                Err(mut error) => {
                    if known.is_some_and(|groups| groups > 0) {
                        error.push_str(KEPT_UNTIL_RESTART);
                    }
                    self.metrics.file.read_errors.inc();
                    if errors.get(&path).is_none_or(|(logged, _)| *logged != error) {
                        tracing::error!(
                            component = "discovery manager notify",
                            file = %name,
                            err = %error,
                            "Error reading file"
                        );
                    }
                    let listed = self.metrics.failures.list(&format!("file {name}"), &error);
                    self.errors.insert(path.clone(), (error, listed));
                    if let Some(known) = known {
                        self.known.insert(path, known);
                    }
                }
            }
        }

        for (path, known) in before {
            let name = path.display().to_string();
            updates.extend((0..known).map(|index| TargetGroup::gone(format!("{name}:{index}"))));
            // Removal fails only if the series does not exist.
            let _ = self.metrics.file.mtime.remove_label_values(&[&name]);
        }
        updates
    }

    /// Reports files that yield no target, although none of them has an error.
    fn note_missing_targets(&mut self, scan: &Scan) {
        let is_empty =
            |file: &FileContent| file.groups.iter().all(|group| group.targets.is_empty());
        if !scan.iter().all(|(_, content)| content.as_ref().is_ok_and(is_empty)) {
            self.no_targets = None;
            return;
        }

        let error = if scan.is_empty() { "matches no file" } else { "lists no targets" };
        if self.no_targets.as_ref().is_some_and(|(known, _)| *known == error) {
            return;
        }
        let patterns = Vec::from_iter(self.config.files.iter().map(|it| it.to_string_lossy()));
        let file = patterns.join(", ");
        tracing::warn!(
            component = "discovery manager notify",
            file,
            err = error,
            "File discovery has found no Alertmanager"
        );
        self.no_targets = Some((error, self.metrics.failures.list(&format!("file {file}"), error)));
    }
}

impl Drop for FileDiscovery {
    fn drop(&mut self) {
        for path in self.known.keys() {
            let _ = self.metrics.file.mtime.remove_label_values(&[&path.display().to_string()]);
        }
    }
}

/// Ignores access events, which our own reads cause. Metadata counts, because `chmod` can repair a
/// file.
fn is_change(kind: &EventKind) -> bool {
    !matches!(kind, EventKind::Access(_))
}

fn directory(pattern: &Path) -> &Path {
    match pattern.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        Some(_) | None => Path::new("./"),
    }
}

fn paths(patterns: &[PathBuf]) -> BTreeSet<PathBuf> {
    patterns.iter().flat_map(|pattern| glob::files(pattern)).collect()
}

fn scan(patterns: &[PathBuf]) -> Scan {
    let read = paths(patterns).into_iter().map(|path| {
        let content = read(&path);
        (path, content)
    });
    read.collect()
}

/// The groups that discovery would find now. This blocks.
#[must_use]
pub fn groups_in_files(config: &FileSdConfig) -> Vec<TargetGroup> {
    let mut found = Vec::new();
    // Reading a pipe could block.
    for path in paths(&config.files).iter().filter(|path| path.is_file()) {
        let groups = read(path).map(|content| content.groups).unwrap_or_default().into_iter();
        let name = path.display().to_string();
        found.extend(groups.map(|group| group.with_source(String::new(), META_FILEPATH, &name)));
    }
    found
}

/// Reads a file of targets, for its error.
///
/// # Errors
///
/// Discovery would ignore the file.
pub fn check_targets_file(path: &Path) -> Result<(), String> {
    read(path).map(drop)
}

fn read(path: &Path) -> Result<FileContent, String> {
    let modified =
        fs::metadata(path).and_then(|file| file.modified()).map_err(|error| error.to_string())?;
    let modified = modified.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs());
    let text = text_file::read(path).map_err(|error| error.to_string())?;
    let extension = path.extension().and_then(|extension| extension.to_str()).unwrap_or_default();
    let groups = if extension.eq_ignore_ascii_case("json") {
        TargetGroup::from_json(text.as_bytes())
    } else {
        TargetGroup::from_yaml(path, &text)
    };
    let groups = groups.map_err(|error| error.to_string())?;
    Ok(FileContent { groups, modified: modified as f64 })
}
