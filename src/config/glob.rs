//! Glob patterns, compatible with Go's `path/filepath`.

use std::fs;
use std::path::{Component, Path, PathBuf};

/// Returns the sorted paths that match, like Go's `filepath.Glob`. `*`, `?` and `[a-z]` match
/// within one path segment. Unreadable directories are skipped.
pub(crate) fn files(pattern: &Path) -> Vec<PathBuf> {
    let mut found = vec![PathBuf::new()];
    for component in pattern.components() {
        let segment = component.as_os_str();
        match (component, segment.to_str()) {
            (Component::Normal(_), Some(text)) if has_meta(text) => {
                found = found.iter().flat_map(|directory| matching(directory, text)).collect();
            }
            _ => found.iter_mut().for_each(|path| path.push(segment)),
        }
    }
    found.retain(|path| fs::symlink_metadata(path).is_ok());
    found.sort();
    found.dedup();
    found
}

/// Returns true if the text has a wildcard or an escape.
pub(crate) fn has_meta(segment: &str) -> bool {
    segment.contains(['*', '?', '[', '\\'])
}

fn matching(directory: &Path, pattern: &str) -> Vec<PathBuf> {
    let read = if directory.as_os_str().is_empty() { Path::new(".") } else { directory };
    let Ok(entries) = fs::read_dir(read) else { return Vec::new() };
    let names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    names.filter(|name| matches(pattern, name)).map(|name| directory.join(name)).collect()
}

/// Returns true if the pattern is well-formed.
pub(crate) fn is_valid(pattern: &Path) -> bool {
    let Some(pattern) = pattern.to_str() else { return true };
    let pattern: Vec<char> = pattern.chars().collect();
    let mut rest = pattern.as_slice();
    while !rest.is_empty() {
        match match_element(rest, ' ').and_then(|(_, width)| rest.get(width..)) {
            Some(after) => rest = after,
            None => return false,
        }
    }
    true
}

/// Returns true if `name` matches, like Go's `filepath.Match`. A malformed pattern matches nothing.
#[must_use]
pub(crate) fn matches(pattern: &str, name: &str) -> bool {
    let pattern: Vec<char> = pattern.chars().collect();
    let name: Vec<char> = name.chars().collect();

    // The backtracking point: on a mismatch, the last star consumes one more character.
    let mut retry: Option<(usize, usize)> = None;
    let (mut p, mut n) = (0, 0);
    while n < name.len() || p < pattern.len() {
        if pattern.get(p) == Some(&'*') {
            retry = Some((p + 1, n));
            p += 1;
            continue;
        }

        if let (Some(&c), Some(width)) = (name.get(n), pattern.get(p..)) {
            match match_element(width, c) {
                Some((true, width)) => {
                    p += width;
                    n += 1;
                    continue;
                }
                Some((false, _)) => {}
                None => return false,
            }
        }

        match retry {
            Some((after_star, offset)) if offset < name.len() => {
                retry = Some((after_star, offset + 1));
                p = after_star;
                n = offset + 1;
            }
            _ => return false,
        }
    }
    true
}

/// Matches `c` against the first element of the pattern. Returns the result and the element's
/// length, or `None` if it is malformed.
fn match_element(pattern: &[char], c: char) -> Option<(bool, usize)> {
    match pattern {
        [] => Some((false, 0)),
        ['?', ..] => Some((true, 1)),
        ['\\', escaped, ..] => Some((*escaped == c, 2)),
        ['\\'] => None,
        ['[', rest @ ..] => match_class(rest, c).map(|(hit, width)| (hit, width + 1)),
        [literal, ..] => Some((*literal == c, 1)),
    }
}

/// Like [`match_element`], for the character class after a `[`.
fn match_class(pattern: &[char], c: char) -> Option<(bool, usize)> {
    let negated = pattern.first() == Some(&'^');
    let mut offset = usize::from(negated);
    let mut hit = false;
    let mut first = true;
    loop {
        if pattern.get(offset) == Some(&']') && !first {
            return Some((hit != negated, offset + 1));
        }
        let (low, next) = class_char(pattern, offset)?;
        let (high, next) = if pattern.get(next) == Some(&'-') {
            class_char(pattern, next + 1)?
        } else {
            (low, next)
        };
        hit = hit || (low..=high).contains(&c);
        offset = next;
        first = false;
    }
}

fn class_char(pattern: &[char], offset: usize) -> Option<(char, usize)> {
    match *pattern.get(offset)? {
        '-' | ']' => None,
        '\\' => Some((*pattern.get(offset + 1)?, offset + 2)),
        c => Some((c, offset + 1)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_malformed_patterns() {
        for text in
            ["", "*.tmpl", "a/*.t[a-z]", "a?[b-d]", "[^a]", r"\[", r"[\-]", "]", "a-b", r"[\]-a]"]
        {
            assert!(is_valid(Path::new(text)), "{text}");
        }
        for text in ["[", "[]", "a/[]x", "[]a]", "[a", "[a-]", "[-a]", r"a\", r"[\", "[^]"] {
            assert!(!is_valid(Path::new(text)), "{text}");
        }
    }

    #[test]
    fn names_match_as_in_go() {
        for (pattern, name, expected) in [
            ("*.yml", "a.yml", true),
            ("*.yml", ".yml", true),
            ("*.yml", "a.yaml", false),
            ("a*b*c.json", "aXbYc.json", true),
            ("a*b*c.json", "aXcYb.json", false),
            ("?.json", "ü.json", true),
            ("?.json", ".json", false),
            ("[a-c]x.json", "bx.json", true),
            ("[^a-c]x.json", "bx.json", false),
            ("[^a-c]x.json", "dx.json", true),
            ("[a.json", "a.json", false),
            ("\\*.json", "*.json", true),
            ("\\*.json", "a.json", false),
            ("**", "anything", true),
            ("", "", true),
            ("", "a", false),
        ] {
            assert_eq!(matches(pattern, name), expected, "{pattern:?} {name:?}");
        }
    }
}
