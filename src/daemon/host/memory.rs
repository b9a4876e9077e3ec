//! The memory available to this process: its cgroup limit, or else the machine's memory.

use std::fs;
use std::path::{Path, PathBuf};

/// The lowest limit that applies, in bytes, or `usize::MAX` if none can be read.
pub(crate) fn available() -> usize {
    let group = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let limits = limit_files(Path::new("/sys/fs/cgroup"), &group);
    let limits =
        limits.iter().filter_map(|file| fs::read_to_string(file).ok()?.trim().parse().ok());
    let machine = fs::read_to_string("/proc/meminfo").ok().and_then(|text| total(&text));
    limits.chain(machine).min().unwrap_or(usize::MAX)
}

/// The limit files of the cgroups in `group` (the content of `/proc/self/cgroup`) and of their
/// ancestors. A container's own limit is at the root. cgroup v1 uses other paths than v2.
fn limit_files(root: &Path, group: &str) -> Vec<PathBuf> {
    let lines = group.lines().filter_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let is_v1 = controllers.split(',').any(|controller| controller == "memory");
        (is_v1 || controllers.is_empty()).then_some((is_v1, path.trim_start_matches('/')))
    });
    lines
        .flat_map(|(is_v1, path)| {
            let (root, name) = if is_v1 {
                (root.join("memory"), "memory.limit_in_bytes")
            } else {
                (root.to_owned(), "memory.max")
            };
            Path::new(path).ancestors().map(|path| root.join(path).join(name)).collect::<Vec<_>>()
        })
        .collect()
}

/// `MemTotal` of `/proc/meminfo`.
fn total(meminfo: &str) -> Option<usize> {
    let line = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    line.trim().strip_suffix("kB")?.trim().parse::<usize>().ok().map(|kibibytes| kibibytes << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_of_ancestor_cgroups_apply() {
        let files = |group| -> Vec<String> {
            let files = limit_files(Path::new("/c"), group);
            files.iter().map(|file| file.display().to_string()).collect()
        };
        assert_eq!(
            files("0::/system.slice/tocsin.service\n"),
            [
                "/c/system.slice/tocsin.service/memory.max",
                "/c/system.slice/memory.max",
                "/c/memory.max",
            ]
        );
        assert_eq!(
            files("5:memory:/docker\n4:cpu,cpuacct:/\n"),
            ["/c/memory/docker/memory.limit_in_bytes", "/c/memory/memory.limit_in_bytes"]
        );
        assert_eq!(total("MemTotal:       24576 kB\nMemFree: 1 kB\n"), Some(24 << 20));
        assert!(available() > 1 << 20);
    }
}
