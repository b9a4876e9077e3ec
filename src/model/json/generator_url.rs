//! Validates generator URLs.

use std::net::Ipv6Addr;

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

/// Returns true if API v2 of every Alertmanager accepts `text`. In doubt it returns false, because
/// a dropped link costs less than a rejected alert.
pub(super) fn is_forwardable_url(text: &str) -> bool {
    let has_control = text.bytes().any(|byte| byte.is_ascii_control());
    if !is_valid_url(text) || text.starts_with(' ') || has_control {
        return false;
    }

    // Alertmanager does not decode the query.
    let before_query = text.split('?').next().unwrap_or_default();
    let fragment = text.split_once('#').unwrap_or_default().1;
    if has_broken_escape(before_query) || has_broken_escape(fragment) {
        return false;
    }

    match before_query.split_once("://") {
        Some((_scheme, rest)) => is_authority(rest.split('/').next().unwrap_or_default()),
        None => true,
    }
}

fn has_broken_escape(text: &str) -> bool {
    let hex_digits = |rest: &str| rest.bytes().take_while(u8::is_ascii_hexdigit).count();
    text.split('%').skip(1).any(|rest| hex_digits(rest) < 2)
}

/// Checks `user:password@host:port`, of which every part is optional.
fn is_authority(text: &str) -> bool {
    let (login, address) = text.rsplit_once('@').unwrap_or(("", text));
    if !login.is_ascii() || login.contains(|letter: char| " \"#<>[\\]^`{|}".contains(letter)) {
        return false;
    }

    let host = match address.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => host,
        _ => address,
    };
    match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        Some(ip) => ip.parse::<Ipv6Addr>().is_ok(),
        None => !host.contains(|letter: char| " #%:[\\]^`{|}".contains(letter)),
    }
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
