use std::time::Duration;

use ::http::{HeaderMap, Method, StatusCode, header};
use bytes::Bytes;
use url::Url;

use crate::model::Timestamp;

/// How much of an answer is kept where the caller does not say.
pub(super) const DEFAULT_MAX_BODY_BYTES: usize = 64 * 1024;

/// A request to send with an [`HttpClient`](super::HttpClient).
#[derive(Debug, Clone)]
pub struct Request {
    /// The method. Answers 301, 302 and 303 are followed for GET and HEAD only.
    pub method: Method,
    pub url: Url,
    /// Headers beside those of the configuration. `User-Agent` and `Authorization` given here win over the client's.
    pub headers: HeaderMap,
    /// The whole body; it is sent again when a 307 or 308 is followed.
    pub body: Bytes,
    /// The limit from now to the end of the answer: reading files, fetching a token, connecting and redirects
    /// included.
    pub timeout: Duration,
    /// How many bytes of the answer's body are kept; 64 KiB by default. What is longer comes back cut
    /// ([`Response::truncated`]).
    pub max_answer: usize,
    /// Whether it may open a connection to the server; else it fails with [`SendError::NoConnection`] where none is
    /// open. True by default.
    pub opens: bool,
    /// Whether the status says all that counts: a body that breaks off or is late is no error then, and comes back empty.
    pub body_is_optional: bool,
}

impl Request {
    /// A request with no headers of its own and no body.
    #[must_use]
    pub fn new(method: Method, url: Url, timeout: Duration) -> Self {
        Self {
            method,
            url,
            headers: HeaderMap::new(),
            body: Bytes::new(),
            timeout,
            max_answer: DEFAULT_MAX_BODY_BYTES,
            opens: true,
            body_is_optional: false,
        }
    }
}

/// An answer, read to its end.
#[derive(Debug, Clone)]
pub struct Response {
    /// The status of the final answer.
    pub status: StatusCode,
    pub headers: HeaderMap,
    /// The first bytes of its body, at most [`Request::max_answer`].
    pub body: Bytes,
    /// Whether the body was longer than that.
    pub truncated: bool,
}

impl Response {
    /// What `Retry-After` asks for (RFC 9110 10.2.3): seconds, or a date, counted from `now`. `None` without the
    /// header or when it makes no sense.
    #[must_use]
    pub fn retry_after(&self, now: Timestamp) -> Option<Duration> {
        let text = self.headers.get(header::RETRY_AFTER)?.to_str().ok()?.trim();
        if let Ok(seconds) = text.parse() {
            return Some(Duration::from_secs(seconds));
        }
        let date = jiff::fmt::rfc2822::parse(text).ok()?.timestamp();
        Some(Timestamp::from_unix(date.as_second(), 0).since(now))
    }

    /// The status as Go prints it: `503 Service Unavailable`.
    #[must_use]
    pub fn status_text(&self) -> String {
        match self.status.canonical_reason() {
            Some(reason) => format!("{} {reason}", self.status.as_str()),
            None => self.status.as_str().to_owned(),
        }
    }
}
