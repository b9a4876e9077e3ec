//! How much memory we may use: what the container or the unit is given, or what the machine has.

use std::fs;
use std::path::{Path, PathBuf};

/// The least of all limits in force, in bytes; any number where none can be read.
pub(super) fn available() -> usize {
    let group = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let limits = limit_files(Path::new("/sys/fs/cgroup"), &group);
    let limits =
        limits.iter().filter_map(|file| fs::read_to_string(file).ok()?.trim().parse().ok());
    let machine = fs::read_to_string("/proc/meminfo").ok().and_then(|text| total(&text));
    limits.chain(machine).min().unwrap_or(usize::MAX)
}

/// The files that limit a process whose `/proc/self/cgroup` reads `group`: its own and those of the groups around it. In a
/// container the outermost is ours. The old hierarchy has a folder and a name of its own.
fn limit_files(root: &Path, group: &str) -> Vec<PathBuf> {
    let lines = group.lines().filter_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let is_old = controllers.split(',').any(|controller| controller == "memory");
        (is_old || controllers.is_empty()).then_some((is_old, path.trim_start_matches('/')))
    });
    lines
        .flat_map(|(is_old, path)| {
            let (root, name) = if is_old {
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
    fn a_limit_of_any_group_around_us_holds() {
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
