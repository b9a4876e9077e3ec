//! Decides which generator URLs can be forwarded. Alertmanager rejects an alert for its link.
//!
//! A URL parser does not help here. It would repair links that Alertmanager rejects, and reject
//! hosts that Alertmanager accepts, such as a container ID of only digits.

use std::net::Ipv6Addr;

/// Returns true if API v2 of both old and new Alertmanagers accepts `text`. In doubt it returns
/// false, because a dropped link costs less than a rejected alert.
pub(super) fn is_forwardable_url(text: &str) -> bool {
    if matches!(text, "" | "*") {
        return true;
    }
    if text.bytes().any(|byte| byte.is_ascii_control()) {
        return false;
    }

    // Alertmanager does not decode the query.
    let url = text.split('?').next().unwrap_or_default();
    if url.starts_with('/') {
        return has_valid_escapes(url);
    }

    let Some((scheme, rest)) = url.split_once(':') else { return false };
    if let Some(rest) = rest.strip_prefix("//")
        && !is_authority(rest.split('/').next().unwrap_or_default())
    {
        return false;
    }

    // Nor does it decode a URL without a path, such as `mailto:…`.
    is_scheme(scheme) && (!rest.starts_with('/') || has_valid_escapes(rest))
}

fn is_scheme(text: &str) -> bool {
    text.starts_with(|letter: char| letter.is_ascii_alphabetic())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte))
}

fn has_valid_escapes(text: &str) -> bool {
    escapes(text).all(|byte| byte.is_some())
}

/// The value of each `%XX`, or `None` for a `%` without two hex digits.
fn escapes(text: &str) -> impl Iterator<Item = Option<u32>> {
    text.split('%').skip(1).map(|rest| {
        let mut digits = rest.chars();
        Some(digits.next()?.to_digit(16)? * 16 + digits.next()?.to_digit(16)?)
    })
}

/// Checks `user:password@host:port`, of which every part is optional.
fn is_authority(text: &str) -> bool {
    let (login, address) = text.rsplit_once('@').unwrap_or(("", text));
    if !login.is_ascii() || login.contains(|letter: char| " \"#<>[\\]^`{|}".contains(letter)) {
        return false;
    }

    let host = match address.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => host,
        Some(_) if !address.starts_with('[') => return false,
        _ => address,
    };
    let Some(ip) = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) else {
        return is_host_name(host);
    };
    match ip.split_once("%25") {
        Some((ip, zone)) => ip.parse::<Ipv6Addr>().is_ok() && is_zone(zone),
        None => ip.parse::<Ipv6Addr>().is_ok(),
    }
}

/// Only the bytes outside ASCII may be escaped.
fn is_host_name(text: &str) -> bool {
    let is_forbidden = |byte| matches!(byte, b' ' | b'#' | b'['..=b'^' | b'`' | b'{'..=b'}');
    !text.bytes().any(is_forbidden) && escapes(text).all(|byte| matches!(byte, Some(0x80..)))
}

fn is_zone(text: &str) -> bool {
    !text.is_empty() && !text.contains('%') && is_host_name(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Alertmanager 0.25, 0.28 and 0.33 accept the first list. At least one rejects each other link.
    #[test]
    fn only_a_link_that_an_alertmanager_rejects_is_dropped() {
        let kept = "* /x /?% //a^b http: a+.-1:b mailto:100% http://:9090 http://1.2.3.4.5/ \
                    http://a:1:9090 http://a%c3%a9 http://a%41:b@h http://[fe80::1%25eth0]:1";
        for url in kept.split(' ') {
            assert!(is_forwardable_url(url), "{url:?}");
        }

        let dropped = "graph ?a #a : 1a://h a/b:c ** *? //h/% h:/% http://h/?\t http://a%20 \
                       http://h#a http://é@h http://h:port http://${HOST} http://[::1]x \
                       http://[1.2.3.4] http://[fe80::1%eth0] http://[fe80::1%25]";
        for url in dropped.split(' ') {
            assert!(!is_forwardable_url(url), "{url:?}");
        }
    }
}
