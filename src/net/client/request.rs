//! Request and response types.

use std::time::Duration;

use ::http::{HeaderMap, Method, StatusCode, header};
use bytes::Bytes;
use url::Url;

use crate::model::Timestamp;

pub(super) const DEFAULT_MAX_BODY_BYTES: usize = 64 * 1024;
/// Tags that mark a web page even without `<html>`. A service's XML may have them too.
const HTML_TAGS: [&str; 6] = ["head", "body", "meta", "title", "script", "form"];
/// Other tags with which such a page may start.
const LEADING_TAGS: [&str; 14] = [
    "a", "br", "center", "div", "h1", "h2", "h3", "img", "link", "main", "p", "span", "style",
    "table",
];
/// How much of a body is searched for [`HTML_TAGS`].
const MAX_SNIFFED_BYTES: usize = 4096;

/// A request to send with an [`HttpClient`](super::HttpClient).
#[derive(Debug, Clone)]
pub struct Request {
    /// 301, 302 and 303 redirects are followed only for GET and HEAD.
    pub method: Method,
    pub url: Url,
    /// Sent in addition to the configured headers. `User-Agent` and `Authorization` override the
    /// client's.
    pub headers: HeaderMap,
    /// Sent again when a 307 or 308 is followed.
    pub body: Bytes,
    /// Covers the whole request: reading files, fetching a token, connecting, redirects and reading
    /// the response.
    pub timeout: Duration,
    /// How many bytes of the response body are kept, 64 KiB by default. See
    /// [`Response::truncated`].
    pub max_response_bytes: usize,
    /// Whether the request may open a connection; true by default. If false and none is open, it
    /// fails with [`SendError::NoConnection`](super::SendError::NoConnection). That needs
    /// [`ClientOptions::guards_connections`](super::ClientOptions::guards_connections).
    pub may_connect: bool,
    /// Set for deliveries, which must not be repeated because of a malformed response. A broken or
    /// stalled body is then returned as [truncated](Response::truncated), and a server whose
    /// response head is malformed gets a tolerant parser from the next request on.
    pub body_is_optional: bool,
    /// True by default. If false, no redirect is followed, whatever the client's configuration.
    pub follows_redirects: bool,
}

impl Request {
    /// A request without headers or body.
    #[must_use]
    pub fn new(method: Method, url: Url, timeout: Duration) -> Self {
        Self {
            method,
            url,
            headers: HeaderMap::new(),
            body: Bytes::new(),
            timeout,
            max_response_bytes: DEFAULT_MAX_BODY_BYTES,
            may_connect: true,
            body_is_optional: false,
            follows_redirects: true,
        }
    }
}

/// A fully read response.
#[derive(Debug, Clone)]
pub struct Response {
    /// The status after following redirects.
    pub status: StatusCode,
    pub headers: HeaderMap,
    /// The body, up to [`Request::max_response_bytes`] bytes.
    pub body: Bytes,
    /// Whether part of the body is missing.
    pub truncated: bool,
}

impl Response {
    /// The delay that `Retry-After` asks for (RFC 9110 10.2.3), given in seconds or as a date.
    /// `None` if the header is missing or invalid.
    #[must_use]
    pub fn retry_after(&self, now: Timestamp) -> Option<Duration> {
        let text = self.headers.get(header::RETRY_AFTER)?.to_str().ok()?.trim();
        if let Ok(seconds) = text.parse() {
            return Some(Duration::from_secs(seconds));
        }
        Some(parse_date(text)?.since(now))
    }

    /// The server's time, from the `Date` header.
    #[must_use]
    pub fn date(&self) -> Option<Timestamp> {
        parse_date(self.headers.get(header::DATE)?.to_str().ok()?)
    }

    /// Whether the body looks like a web page, whatever its `Content-Type`.
    #[must_use]
    pub fn has_html_body(&self) -> bool {
        let body = self.body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&self.body);
        let body = body.trim_ascii_start();
        if !body.starts_with(b"<") {
            return false;
        }
        let start = String::from_utf8_lossy(body.get(..MAX_SNIFFED_BYTES).unwrap_or(body));
        let start = start.to_ascii_lowercase();
        let mut tags = start
            .split('<')
            .filter_map(|tag| tag.split([' ', '\t', '\r', '\n', '/', '>']).next())
            .filter(|name| name.starts_with(char::is_alphabetic))
            .peekable();
        let has_html_root =
            tags.peek().is_some_and(|root| HTML_TAGS.contains(root) || LEADING_TAGS.contains(root));
        start.contains("<!doctype html")
            || tags.any(|tag| tag == "html" || (has_html_root && HTML_TAGS.contains(&tag)))
    }

    /// Whether the `Content-Type` is that of a web page.
    #[must_use]
    pub fn has_html_type(&self) -> bool {
        let value = self.headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
        let media_type = value.and_then(|value| value.split(';').next()).unwrap_or_default().trim();
        ["text/html", "application/xhtml+xml"].iter().any(|it| media_type.eq_ignore_ascii_case(it))
    }

    /// Whether the body or its `Content-Type` is that of a web page. An empty body is none: some
    /// proxies add a default type to every response.
    #[must_use]
    pub fn is_web_page(&self) -> bool {
        let is_empty = !self.truncated && self.body.trim_ascii().is_empty();
        (self.has_html_type() && !is_empty) || self.has_html_body()
    }

    /// The status as Go prints it: `503 Service Unavailable`.
    #[must_use]
    pub fn status_text(&self) -> String {
        status_text(self.status)
    }
}

/// See [`Response::status_text`].
pub(crate) fn status_text(status: StatusCode) -> String {
    match status.canonical_reason() {
        Some(reason) => [status.as_str(), reason].join(" "),
        None => status.as_str().to_owned(),
    }
}

fn parse_date(text: &str) -> Option<Timestamp> {
    let date = jiff::fmt::rfc2822::parse(text).ok()?.timestamp();
    Some(Timestamp::from_unix(date.as_second(), 0))
}
