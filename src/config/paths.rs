//! Resolves relative paths in a configuration file.

use std::path::{Component, Path, PathBuf};

/// Resolves `path` against `directory`, unless it is absolute or empty. Like Go's `filepath.Join`,
/// this removes `.` and `name/..`, so a file next to `prometheus.yml` keeps its bare name.
#[must_use]
pub(super) fn resolve_path(directory: &Path, path: &str) -> PathBuf {
    if path.is_empty() || path.starts_with('/') {
        return PathBuf::from(path);
    }
    let mut cleaned = PathBuf::new();
    for component in directory.join(path).components() {
        match component {
            Component::CurDir => {}
            Component::ParentDir => match cleaned.components().next_back() {
                Some(Component::Normal(_)) => _ = cleaned.pop(),
                Some(Component::RootDir) => {}
                _ => cleaned.push(".."),
            },
            other => cleaned.push(other),
        }
    }
    if cleaned.as_os_str().is_empty() { PathBuf::from(".") } else { cleaned }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joins_as_go_does() {
        let cases = [
            ("", "foo.json", "foo.json"),
            (".", "foo.json", "foo.json"),
            ("/etc/prometheus", "foo.json", "/etc/prometheus/foo.json"),
            ("/etc/prometheus", "../x/./y", "/etc/x/y"),
            ("conf", "../../y", "../y"),
            ("/", "../y", "/y"),
            ("conf", "/abs/../y", "/abs/../y"),
            ("conf", "", ""),
            ("conf", "..", "."),
        ];
        for (directory, path, expected) in cases {
            assert_eq!(
                resolve_path(Path::new(directory), path),
                Path::new(expected),
                "{directory} {path}"
            );
        }
    }
}
