//! Validates generator URLs.

/// Returns true if `text` is empty, `*`, an absolute path, or has a scheme.
///
/// Everything that Alertmanager accepts has one of these forms. The rest is not checked, because
/// tocsin never connects to the URL, and a link must not cost a page. A URL parser would reject
/// hosts that Go accepts, such as a container ID of only digits.
pub(super) fn is_valid_url(text: &str) -> bool {
    let has_scheme = || {
        let url = text.trim_start_matches(|letter| letter <= ' ');
        let is_part = |byte: &u8| byte.is_ascii_alphanumeric() || b"+-.".contains(byte);
        url.starts_with(|letter: char| letter.is_ascii_alphabetic())
            && url.bytes().find(|byte| !is_part(byte)) == Some(b':')
    };
    matches!(text.as_bytes(), [] | [b'*'] | [b'/', ..]) || has_scheme()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_relative_url_is_invalid() {
        for valid in
            ["", "*", "/x", "http:", "http://:9090", "http://1.2.3.4.5/", "a+.-1:b", " a:b"]
        {
            assert!(is_valid_url(valid), "{valid:?}");
        }
        for invalid in ["graph", "?a", "#a", ":", "1a://h", "a b:c", "a/b:c", "**"] {
            assert!(!is_valid_url(invalid), "{invalid:?}");
        }
    }
}
