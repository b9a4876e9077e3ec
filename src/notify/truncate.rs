//! Truncates text to a service's length limit, with the same results as Alertmanager.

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
    }

    #[test]
    fn the_ellipsis_counts_toward_the_limit() {
        assert_eq!(chars("disk full", 8), "disk fu…");
        assert_eq!(bytes("disk full", 8), "disk …");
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
