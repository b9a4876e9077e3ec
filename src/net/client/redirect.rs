//! Which redirects are followed, and which keep their credentials.

use ::http::{HeaderMap, Method, StatusCode, header};
use url::{Host, Url};

use super::error::SendError;
use super::request::Response;
use crate::model::truncate_for_display;
use crate::net::redact::is_token;

/// The maximum number of requests in a redirect chain, as in Go's net/http.
pub(super) const MAX_HOPS: usize = 10;

/// A 301, 302 or 303. A client that follows it turns a POST into a GET without a body.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Redirect {
    pub status: u16,
    /// Without a login, a query, or a new path segment that looks like a secret.
    pub target: String,
    /// Whether the target's path still ends like the API's. That of a login page does not.
    pub keeps_api_path: bool,
}

impl Redirect {
    /// Reads the response to a request for `url`, whose path ends in `api_path`.
    #[must_use]
    pub fn of(response: &Response, url: &Url, api_path: &str) -> Option<Self> {
        let status = response.status.as_u16();
        if !(301..=303).contains(&status) {
            return None;
        }
        let target = target(&Method::GET, url, response.status, &response.headers).ok()??;
        let mut shown = target.origin().ascii_serialization();
        for segment in target.path_segments()? {
            let is_secret = is_token(segment) && url.path().split('/').all(|own| own != segment);
            shown.push('/');
            shown.push_str(if is_secret { "<redacted>" } else { segment });
        }
        Some(Self {
            status,
            target: truncate_for_display(&shown).into_owned(),
            keeps_api_path: target.path().trim_end_matches('/').ends_with(api_path),
        })
    }
}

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
    fn a_redirect_names_its_target_without_secrets() {
        let url = Url::parse("http://am/region-01/api/v2/alerts").unwrap();
        let read = |status: u16, location: &str| {
            let response = Response {
                status: status.try_into().unwrap(),
                headers: HeaderMap::from_iter([(header::LOCATION, location.parse().unwrap())]),
                body: "".into(),
                truncated: false,
            };
            Redirect::of(&response, &url, "/api/v2/alerts").map(|it| (it.target, it.keeps_api_path))
        };
        let moved = "https://am/region-01/api/v2/alerts";
        for (location, target, keeps_api_path) in [
            ("https://a:hunter2@am/region-01/api/v2/alerts?key=hunter2#hunter2", moved, true),
            ("/login?next=/api/v2/alerts", "http://am/login", false),
            ("//sso/session/9f8e7d6c/new", "http://sso/session/<redacted>/new", false),
        ] {
            assert_eq!(read(302, location), Some((target.to_owned(), keeps_api_path)));
        }
        assert_eq!([read(308, moved), read(301, "file:///etc")], [None, None]);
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
