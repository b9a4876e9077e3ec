use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use serde_json::{Value, json};

use super::follower::Follower;
use super::*;
use crate::config::{ConfigHash, FileSdConfig};
use crate::discovery::file::FileDiscovery;

/// A running provider and the directory that it watches.
struct WatchedDirectory {
    directory: tempfile::TempDir,
    follower: Follower,
}

const OLD: &str = r#"[{"targets":["old:9093"]}]"#;
const NEW: &str = r#"[{"targets":["new:9093"]}]"#;

impl WatchedDirectory {
    fn start(patterns: &[&str]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let files: Vec<PathBuf> =
            patterns.iter().map(|pattern| directory.path().join(pattern)).collect();
        let config = FileSdConfig { files, refresh_interval: NEVER, position: Position::default() };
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

/// As on NixOS, the link that changes is in neither the file's directory nor its target's.
#[tokio::test]
async fn a_change_behind_a_symlink_is_noticed() {
    let mut watched = WatchedDirectory::start(&["etc/t.json"]);
    fs::create_dir(watched.path("etc")).unwrap();
    watched.swap("..1", OLD);
    std::os::unix::fs::symlink("../..data/t.json", watched.path("etc/t.json")).unwrap();
    watched.follower.expect(&["old:9093"]).await;

    watched.put("..1/t.json", NEW);
    watched.follower.expect(&["new:9093"]).await;

    // Only a poll can find this.
    watched.swap("..2", OLD);
    tokio::time::pause();
    tokio::time::advance(crate::config::FILE_POLL_INTERVAL).await;
    tokio::time::resume();
    watched.follower.expect(&["old:9093"]).await;
}

/// Rewrites, truncates and deletes files at random. The groups must always be those of the last
/// valid version of each existing file.
#[tokio::test]
async fn groups_match_the_last_valid_version_of_each_file() {
    let directory = tempfile::tempdir().unwrap();
    let files = vec![directory.path().join("*.json"), directory.path().join("*.yml")];
    let config = FileSdConfig { files, refresh_interval: NEVER, position: Position::default() };
    let (metrics, registry) = metrics();
    let mut discovery = FileDiscovery::new(&config, metrics);
    let mut random = fastrand::Rng::with_seed(1);
    let mut expected: BTreeMap<String, Vec<TargetGroup>> = BTreeMap::new();
    let mut actual = BTreeMap::new();

    for step in 0..100 {
        let name = random.choice(["a.json", "b.json", "c.yml"]).unwrap();
        let path = file_name(&directory.path().join(name));
        let addresses: Vec<_> =
            (0..random.u8(..4)).map(|n| format!("am-{step}-{n}:9093")).collect();
        let list =
            addresses.iter().map(|address| json!({"targets": [address], "labels": {"in": name}}));
        let text = list.collect::<Value>().to_string();
        fs::write(&path, &text).unwrap();
        match random.u8(..4) {
            0 => fs::write(&path, &text[..random.usize(1..text.len())]).unwrap(),
            1 => {
                fs::remove_file(&path).unwrap();
                expected.remove(&path);
            }
            _ => {
                let labels = [("in", name), ("__meta_filepath", path.as_str())];
                let groups = addresses.iter().enumerate().map(|(index, address)| {
                    group(&format!("{path}:{index}"), &[address.as_str()], &labels)
                });
                expected.insert(path.clone(), groups.collect());
            }
        }

        for group in discovery.refresh().await {
            actual.insert(group.source.clone(), group);
        }
        actual.retain(|_, group| !group.targets.is_empty());
        assert!(actual.values().eq(expected.values().flatten()), "step {step}: {actual:?}");
        let mtimes = metric_lines(&registry, "prometheus_sd_file_mtime_seconds");
        assert_eq!(mtimes.lines().count(), expected.len(), "step {step}");
        assert!(expected.keys().all(|path| mtimes.contains(&format!("filename=\"{path}\""))));
    }
    let errors = "prometheus_sd_file_read_errors_total";
    assert_ne!(metric_lines(&registry, errors), format!("{errors} 0"));
}

#[tokio::test]
async fn file_events_trigger_a_read_before_the_refresh_interval() {
    let mut watched = WatchedDirectory::start(&["t.js[aeo]n"]);
    watched.follower.next_update().await;
    watched.put("t.json", OLD);
    watched.follower.expect(&["old:9093"]).await;
    fs::write(watched.path("t.json"), NEW).unwrap();
    watched.follower.expect(&["new:9093"]).await;
    fs::rename(watched.path("t.json"), watched.path("t.bak")).unwrap();
    watched.follower.expect(&[]).await;
}

#[tokio::test]
async fn chmod_triggers_a_read() {
    let mut watched = WatchedDirectory::start(&["t.json"]);
    // The provider has not run yet, so no event of this write is pending.
    watched.put("t.json", OLD);
    watched.follower.expect(&["old:9093"]).await;

    fs::set_permissions(watched.path("t.json"), fs::Permissions::from_mode(0o640)).unwrap();
    watched.follower.next_update().await;
    watched.put("t.json", NEW);
    watched.follower.expect(&["new:9093"]).await;
}

#[tokio::test]
async fn a_file_is_followed_again_after_each_disturbance() {
    let disturbances: [fn(&Path) -> std::io::Result<()>; 5] = [
        |path| fs::write(path, "[{"),
        |path| fs::write(path, ""),
        |path| fs::write(path, "[]"),
        |path| fs::remove_file(path),
        |path| fs::set_permissions(path, fs::Permissions::from_mode(0o200)),
    ];
    let targets = |address: &str| json!([{ "targets": [address] }]).to_string();

    for disturb in disturbances {
        let mut watched = WatchedDirectory::start(&["*.json"]);
        watched.put("a.json", OLD);
        watched.follower.expect(&["old:9093"]).await;

        // A change to the next file shows that the disturbance has been read.
        disturb(&watched.path("a.json")).unwrap();
        watched.put("b.json", &targets("other:9093"));
        while !watched.follower.addresses().contains(&"other:9093") {
            watched.follower.next_update().await;
        }

        watched.put("a.json", NEW);
        watched.follower.expect(&["new:9093", "other:9093"]).await;
    }
}

/// In a ConfigMap volume the file is a symlink through `..data`, which is swapped atomically.
#[tokio::test]
async fn swapped_symlinks_are_detected() {
    let mut watched = WatchedDirectory::start(&["t.json"]);
    watched.swap("..v1", OLD);
    std::os::unix::fs::symlink("..data/t.json", watched.path("t.json")).unwrap();
    watched.follower.expect(&["old:9093"]).await;
    watched.swap("..v2", NEW);
    watched.follower.expect(&["new:9093"]).await;
}

#[tokio::test]
async fn a_directory_is_found_when_it_is_created_and_recreated() {
    let mut watched = WatchedDirectory::start(&["targets/*.json"]);
    watched.follower.next_update().await;
    for (text, address) in [(OLD, "old:9093"), (NEW, "new:9093")] {
        fs::create_dir(watched.path("targets")).unwrap();
        watched.put("targets/t.json", text);
        watched.follower.expect(&[address]).await;
        fs::remove_dir_all(watched.path("targets")).unwrap();
        watched.follower.expect(&[]).await;
    }
}
