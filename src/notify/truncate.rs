//! Truncates text to a service's length limit. A cut at the end gives Alertmanager's result.

const ELLIPSIS: &str = "…";

/// Truncates to `limit` characters. Truncated text ends with `…` if the limit is above 3.
pub(super) fn chars(text: &str, limit: usize) -> String {
    if text.chars().nth(limit).is_none() {
        return text.to_owned();
    }
    if limit <= 3 {
        return text.chars().take(limit).collect();
    }
    let mut cut: String = text.chars().take(limit - 1).collect();
    cut.push_str(ELLIPSIS);
    cut
}

/// Replaces the middle with `…`, so that `limit` characters remain. Returns `None` if the text fits.
pub(super) fn middle(text: &str, limit: usize) -> Option<String> {
    text.chars().nth(limit)?;

    let kept = limit.saturating_sub(1);
    let head: usize = text.chars().take(kept / 2).map(char::len_utf8).sum();
    let tail: usize = text.chars().rev().take(kept.div_ceil(2)).map(char::len_utf8).sum();
    Some([&text[..head], ELLIPSIS, &text[text.len() - tail..]].concat())
}

/// Truncates to `limit` bytes at a character boundary. Truncated text ends with `…`, or is all dots
/// if that does not fit.
pub(super) fn bytes(text: &str, limit: usize) -> String {
    if text.len() <= limit {
        return text.to_owned();
    }
    let Some(max_bytes) = limit.checked_sub(ELLIPSIS.len()) else { return ".".repeat(limit) };
    format!("{}{ELLIPSIS}", &text[..text.floor_char_boundary(max_bytes)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_within_the_limit_is_unchanged() {
        assert_eq!(chars("größer", 6), "größer");
        assert_eq!(bytes("größer", 8), "größer");
        assert_eq!(middle("größer", 6), None);
    }

    #[test]
    fn the_ellipsis_counts_toward_the_limit() {
        assert_eq!(chars("disk full", 8), "disk fu…");
        assert_eq!(bytes("disk full", 8), "disk …");
        assert_eq!(middle("öl 35°C", 6).unwrap(), "öl…5°C");
    }

    #[test]
    fn tiny_limits_have_no_ellipsis() {
        assert_eq!([0, 3, 4].map(|limit| chars("größer", limit)), ["", "grö", "grö…"]);
        assert_eq!([0, 1, 3].map(|limit| bytes("größer", limit)), ["", ".", "…"]);
    }

    #[test]
    fn a_byte_limit_never_splits_a_character() {
        let truncated = [6, 7, 10, 11].map(|limit| bytes("🔥🔥🔥", limit));
        assert_eq!(truncated, ["…", "🔥…", "🔥…", "🔥🔥…"]);
    }
}
