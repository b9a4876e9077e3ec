//! The parser of every URL that a user types in a flag or a variable.
//!
//! `localhost:9095` is a valid URL with the scheme `localhost`, and `'http://a'` has kept quotes
//! that no shell removed. So a general URL parser rejects what users mean, for the wrong reason.

use url::Url;

/// Why an address is invalid. It quotes nothing, because an address can be a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    #[error("the address is empty")]
    Empty,
    #[error("write the address without quotes around it")]
    Quoted,
    #[error("the scheme must be http:// or https://")]
    Scheme,
    #[error("the host is missing or invalid")]
    Host,
    #[error("the port is not a number from 0 to 65535")]
    Port,
    #[error("a Unix socket is not supported here")]
    Socket,
    #[error("write a socket's absolute path, or unix:PATH")]
    SocketPath,
}

/// The socket's path and what follows it, if `text` is `unix:PATH` or an absolute path.
pub(super) fn socket_of(text: &str) -> Option<&str> {
    let text = text.trim();
    match text.strip_prefix("unix:") {
        Some(path) => Some(path.strip_prefix("//").unwrap_or(path)),
        None => text.starts_with('/').then_some(text),
    }
}

/// Returns an HTTP or HTTPS URL as it was typed, with `http://` before one that has no scheme. Like
/// Alertmanager, it accepts some hosts that [`parse_http_url`] does not.
///
/// # Errors
///
/// `text` is no such URL.
pub fn complete_url(text: &str) -> Result<String, AddressError> {
    let text = text.trim();
    match text.chars().next() {
        None => return Err(AddressError::Empty),
        Some('"' | '\'' | '“' | '‘') => return Err(AddressError::Quoted),
        Some('.' | '~') => return Err(AddressError::SocketPath),
        Some(_) if socket_of(text).is_some() => return Err(AddressError::Socket),
        Some(_) => {}
    }

    let is_http = |word: &str| ["http", "https"].iter().any(|it| word.eq_ignore_ascii_case(it));
    let first = authority_of(text);
    let (scheme, host, rest) = match text.split_once(':') {
        Some((scheme, rest)) if is_http(scheme) => {
            let after_slashes = rest.strip_prefix("//").or_else(|| rest.strip_prefix('/'));
            (scheme, "", after_slashes.unwrap_or(rest))
        }
        _ if is_http(first) || (first.ends_with(':') && first != text) => {
            return Err(AddressError::Scheme);
        }
        _ if first.ends_with(':') => return Err(AddressError::Port),
        Some(("", _)) => ("http", "localhost", text),
        _ => ("http", "", text),
    };
    check_authority(authority_of(rest))?;
    Ok(format!("{scheme}://{host}{rest}"))
}

/// Parses what [`complete_url`] returns.
///
/// # Errors
///
/// `text` is no HTTP or HTTPS URL.
pub fn parse_http_url(text: &str) -> Result<Url, AddressError> {
    Url::parse(&complete_url(text)?).map_err(|_invalid| AddressError::Host)
}

fn authority_of(text: &str) -> &str {
    text.split(['/', '?', '#']).next().unwrap_or_default()
}

fn check_authority(authority: &str) -> Result<(), AddressError> {
    let address = authority.rsplit('@').next().unwrap_or_default();
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port)) if !port.contains(']') => (host, port),
        _ => (address, ""),
    };

    let is_name = host.chars().all(|it| it.is_alphanumeric() || matches!(it, '.' | '-' | '_'));
    let is_ipv6 = host.starts_with('[') && host.ends_with(']');
    // A port alone would be read as an IP address.
    if address.bytes().all(|byte| byte.is_ascii_digit()) || !(is_name || is_ipv6) {
        return Err(AddressError::Host);
    }
    if port.is_empty() || port.parse::<u16>().is_ok() { Ok(()) } else { Err(AddressError::Port) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_and_an_ipv6_address_need_no_scheme() {
        for (text, url) in [
            ("me:p%40ss@am:9093/a?b=c:d", "http://me:p%40ss@am:9093/a?b=c:d"),
            ("[::1]:9093", "http://[::1]:9093/"),
            ("[::1]", "http://[::1]/"),
            ("am/x://y", "http://am/x://y"),
            ("http:/am", "http://am/"),
            ("HTTPS://am", "https://am/"),
        ] {
            assert_eq!(parse_http_url(text).unwrap().as_str(), url);
        }
    }

    #[test]
    fn an_error_names_the_cause() {
        for (text, error) in [
            (" ", AddressError::Empty),
            ("http:///api/v2/alerts", AddressError::Host),
            ("::1", AddressError::Host),
            ("10.0.0.256:80", AddressError::Host),
            ("am:", AddressError::Port),
            ("./t.sock", AddressError::SocketPath),
        ] {
            assert_eq!(parse_http_url(text), Err(error), "{text}");
        }
    }
}
