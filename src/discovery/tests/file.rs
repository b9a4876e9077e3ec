use std::fs;
use std::path::PathBuf;

use super::follower::Follower;
use super::*;
use crate::config::{ConfigHash, FileSdConfig};
use crate::discovery::file::FileDiscovery;

/// A running provider and the directory that it watches.
struct WatchedDirectory {
    directory: tempfile::TempDir,
    follower: Follower,
}

const VALID: &str = r#"[{"targets":["a:1","b:1"],"labels":{"foo":"bar"}},{"targets":["c:1"]}]"#;
const CHANGED: &str = r#"[{"targets":["d:1"]}]"#;

impl WatchedDirectory {
    fn start(patterns: &[&str], refresh_interval: Duration) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let files: Vec<PathBuf> =
            patterns.iter().map(|pattern| directory.path().join(pattern)).collect();
        let config = FileSdConfig { files, refresh_interval, position: Position::default() };
        let follower = Follower::start(ConfigHash::of(&config), |metrics, updates| {
            FileDiscovery::new(&config, metrics).run(updates)
        });
        Self { directory, follower }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Replaces a file atomically.
    fn put(&self, name: &str, text: &str) {
        let fresh = self.path("fresh.tmp");
        fs::write(&fresh, text).unwrap();
        fs::rename(fresh, self.path(name)).unwrap();
    }

    /// Points `..data` at a new version, as Kubernetes does.
    fn swap(&self, version: &str, text: &str) {
        fs::create_dir(self.path(version)).unwrap();
        fs::write(self.path(version).join("t.json"), text).unwrap();
        std::os::unix::fs::symlink(version, self.path("..data_tmp")).unwrap();
        fs::rename(self.path("..data_tmp"), self.path("..data")).unwrap();
    }
}

/// Upstream's TestInitialUpdate, for both formats.
#[tokio::test]
async fn files_are_read_at_the_start() {
    for (name, text) in [
        ("t.json", VALID),
        ("t.yml", "- targets: ['a:1', 'b:1']\n  labels: {foo: bar}\n- targets: ['c:1']\n"),
    ] {
        let mut watched = WatchedDirectory::start(&["t.*[nl]"], NEVER);
        watched.put(name, text);
        watched.follower.expect(&["a:1", "b:1", "c:1"]).await;
        let path = file_name(&watched.path(name));
        let expected = group(
            &format!("{path}:0"),
            &["a:1", "b:1"],
            &[("foo", "bar"), ("__meta_filepath", &path)],
        );
        assert_eq!(watched.follower.groups[&format!("{path}:0")], expected);
        let mtime = metric_lines(&watched.follower.registry, "prometheus_sd_file_mtime_seconds");
        assert!(
            mtime.starts_with(&format!("prometheus_sd_file_mtime_seconds{{filename=\"{path}\"}} ")),
            "{mtime}"
        );
    }
}

/// Upstream's TestInvalidFile and TestInvalidFileUpdate.
#[tokio::test]
async fn an_invalid_file_keeps_its_groups() {
    let mut watched = WatchedDirectory::start(&["*.json"], NEVER);
    watched.put("t.json", VALID);
    watched.follower.expect(&["a:1", "b:1", "c:1"]).await;
    for bad in ["[", "[null]", r#"[{"targets":["x:1"],"more":1}]"#, ""] {
        watched.put("t.json", bad);
        watched.follower.next_update().await;
        assert_eq!(watched.follower.addresses(), ["a:1", "b:1", "c:1"], "{bad:?}");
    }
    let errors = metric_lines(&watched.follower.registry, "prometheus_sd_file_read_errors_total");
    assert_ne!(errors, "prometheus_sd_file_read_errors_total 0");
    // A file that was never valid beside one that is.
    watched.put("u.json", "[");
    watched.put("t.json", CHANGED);
    watched.follower.expect(&["d:1"]).await;
}

/// Upstream's TestFileUpdate and TestNoopFileUpdate.
#[tokio::test]
async fn changes_are_seen_and_repeats_change_nothing() {
    let mut watched = WatchedDirectory::start(&["t.json"], NEVER);
    watched.put("t.json", VALID);
    watched.follower.expect(&["a:1", "b:1", "c:1"]).await;
    watched.put("t.json", VALID);
    watched.follower.next_update().await;
    assert_eq!(watched.follower.addresses(), ["a:1", "b:1", "c:1"]);
    watched.put("t.json", CHANGED);
    watched.follower.expect(&["d:1"]).await;
    assert_eq!(watched.follower.groups.len(), 1, "the second group is gone");
}

/// Upstream's TestUpdateFileWithPartialWrites: written in place, in pieces.
#[tokio::test]
async fn a_file_written_in_pieces_is_read_when_it_is_whole() {
    let mut watched = WatchedDirectory::start(&["t.json"], Duration::from_millis(20));
    watched.put("t.json", VALID);
    watched.follower.expect(&["a:1", "b:1", "c:1"]).await;
    for end in 1..CHANGED.len() {
        fs::write(watched.path("t.json"), &CHANGED[..end]).unwrap();
        if end % 7 == 0 {
            watched.follower.next_update().await;
            assert_eq!(watched.follower.addresses(), ["a:1", "b:1", "c:1"]);
        }
    }
    fs::write(watched.path("t.json"), CHANGED).unwrap();
    watched.follower.expect(&["d:1"]).await;
}

/// Upstream's TestRemoveFile.
#[tokio::test]
async fn a_removed_file_takes_its_groups_away() {
    let mut watched = WatchedDirectory::start(&["*.json"], NEVER);
    watched.put("t.json", VALID);
    watched.put("u.json", CHANGED);
    watched.follower.expect(&["a:1", "b:1", "c:1", "d:1"]).await;
    fs::remove_file(watched.path("t.json")).unwrap();
    watched.follower.expect(&["d:1"]).await;
    assert!(
        !metric_lines(&watched.follower.registry, "prometheus_sd_file_mtime_seconds")
            .contains("t.json")
    );
}

/// In a ConfigMap volume the file is a symlink through `..data`, which is swapped atomically.
#[tokio::test]
async fn swapped_symlinks_are_detected() {
    let mut watched = WatchedDirectory::start(&["t.json"], NEVER);
    watched.swap("..v1", VALID);
    std::os::unix::fs::symlink("..data/t.json", watched.path("t.json")).unwrap();
    watched.follower.expect(&["a:1", "b:1", "c:1"]).await;
    watched.swap("..v2", CHANGED);
    watched.follower.expect(&["d:1"]).await;
}
