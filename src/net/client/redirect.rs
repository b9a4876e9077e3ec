//! Which redirects are followed, and which keep their credentials.

use ::http::{HeaderMap, Method, StatusCode, header};
use url::{Host, Url};

use super::error::SendError;

/// The maximum number of requests in a redirect chain, as in Go's net/http.
pub(super) const MAX_HOPS: usize = 10;

/// Returns the redirect target if the redirect should be followed.
///
/// 307 and 308 repeat the request unchanged. 301, 302 and 303 are followed only for GET and HEAD,
/// because they would turn any other request into a GET without a body.
pub(super) fn target(
    method: &Method,
    at: &Url,
    status: StatusCode,
    headers: &HeaderMap,
) -> Result<Option<Url>, SendError> {
    let followed = match status.as_u16() {
        307 | 308 => true,
        301..=303 => matches!(*method, Method::GET | Method::HEAD),
        _ => false,
    };
    let Some(location) = headers.get(header::LOCATION).filter(|_| followed) else {
        return Ok(None);
    };
    let text = String::from_utf8_lossy(location.as_bytes()).into_owned();
    match at.join(&text) {
        Ok(url) if matches!(url.scheme(), "http" | "https") => Ok(Some(url)),
        Ok(_) | Err(_) => Err(SendError::BadRedirect(text)),
    }
}

/// Returns true if `url` may receive the credentials meant for `origin`: it has the same host or a
/// subdomain, on any port.
pub(super) fn is_trusted(url: &Url, origin: &Url) -> bool {
    match (url.host(), origin.host()) {
        (Some(Host::Domain(host)), Some(Host::Domain(origin))) => {
            host == origin || host.strip_suffix(origin).is_some_and(|rest| rest.ends_with('.'))
        }
        (host, origin) => host.is_some() && host == origin,
    }
}

/// Removes the standard credential headers and every header marked as sensitive.
pub(super) fn strip_credentials(headers: &mut HeaderMap) {
    let secret =
        headers.iter().filter(|(_, value)| value.is_sensitive()).map(|(name, _)| name.clone());
    for name in secret.collect::<Vec<_>>() {
        headers.remove(name);
    }
    for name in [
        header::AUTHORIZATION,
        header::COOKIE,
        header::WWW_AUTHENTICATE,
        header::PROXY_AUTHENTICATE,
        header::PROXY_AUTHORIZATION,
    ] {
        headers.remove(name);
    }
    headers.remove("cookie2");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trusted(url: &str, origin: &str) -> bool {
        is_trusted(&Url::parse(url).unwrap(), &Url::parse(origin).unwrap())
    }

    #[test]
    fn only_the_same_host_and_subdomains_are_trusted() {
        assert!(trusted("http://am.example.com:81", "http://AM.example.com"));
        assert!(trusted("http://a.example.com", "http://example.com"));
        assert!(!trusted("http://example.com", "http://a.example.com"));
        assert!(!trusted("http://badexample.com", "http://example.com"));
        assert!(trusted("http://127.0.0.1:1", "http://127.0.0.1:2"));
        assert!(!trusted("http://127.0.0.1", "http://127.0.0.2"));
    }
}
