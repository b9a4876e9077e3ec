//! Truncates text to a service's length limit, with the same results as Alertmanager.

const ELLIPSIS: &str = "…";

/// Truncates to `limit` characters. Truncated text ends with `…` if the limit is above 3.
pub(super) fn chars(text: &str, limit: usize) -> String {
    if text.chars().count() <= limit {
        return text.to_owned();
    }
    if limit <= 3 {
        return text.chars().take(limit).collect();
    }
    let mut cut: String = text.chars().take(limit - 1).collect();
    cut.push_str(ELLIPSIS);
    cut
}

/// Truncates to `limit` bytes at a character boundary. Truncated text ends with `…`, or is all dots
/// if that does not fit.
pub(super) fn bytes(text: &str, limit: usize) -> String {
    if text.len() <= limit {
        return text.to_owned();
    }
    let Some(room) = limit.checked_sub(ELLIPSIS.len()) else { return ".".repeat(limit) };
    let end = (0..=room).rev().find(|end| text.is_char_boundary(*end)).unwrap_or_default();
    format!("{}{ELLIPSIS}", text.get(..end).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cuts_as_alertmanager_does() {
        for (text, limit, by_runes, by_bytes) in [
            ("abcde", 2, "ab", ".."),
            ("abcde", 3, "abc", "…"),
            ("abcde", 4, "abc…", "a…"),
            ("abcde", 5, "abcde", "abcde"),
            ("a⌘cdef", 5, "a⌘cd…", "a…"),
            ("a⌘cdef", 7, "a⌘cdef", "a⌘…"),
            ("", 0, "", ""),
            ("x", 0, "", ""),
        ] {
            assert_eq!(chars(text, limit), by_runes, "{text} {limit}");
            assert_eq!(bytes(text, limit), by_bytes, "{text} {limit}");
        }
        // The limit is in bytes, so it applies although the text has fewer characters.
        assert_eq!(bytes(&"汉".repeat(3000), 7439).len(), 7437);
    }
}
