//! Why a request got no response.

use std::error::Error;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use url::Url;

use super::connect_guard::NoOpenConnection;
use super::tls_error::describe_tls_error;
use super::transport::authority;
use crate::model::FailureReason;

/// Why a request got no response. Messages omit the URL; the caller adds it if it is safe to log.
#[derive(Debug, thiserror::Error)]
pub enum SendError {
    /// The request exceeded its timeout.
    #[error("no response within {}", crate::model::format_duration(round_timeout(*.0)))]
    Timeout(Duration),
    /// Nothing is listening at the address.
    #[error("connection refused")]
    Refused,
    /// The DNS lookup failed.
    #[error("cannot resolve the host: {0}")]
    Resolve(String),
    /// The TLS handshake failed, or a certificate file became invalid.
    #[error("TLS: {0}")]
    Tls(String),
    /// No connection is open and the request may not open one. Nothing was sent.
    #[error("no connection is open")]
    NoConnection,
    /// Connecting failed for another reason, such as a proxy error.
    #[error("cannot connect: {0}")]
    Connect(String),
    /// The connection closed before the response was complete.
    #[error("connection lost: {0}")]
    Closed(String),
    /// A file that the request needs (password, token, header, certificate) cannot be read.
    #[error("unable to read {what} {}: {source}", path.display())]
    AuthFile {
        /// What the file is for.
        what: &'static str,
        path: PathBuf,
        /// Why it cannot be read.
        source: io::Error,
    },
    /// The OAuth 2 token could not be fetched.
    #[error("oauth2: cannot fetch token: {0}")]
    Token(String),
    /// AWS credentials could not be obtained.
    #[error("sigv4: {0}")]
    Sign(String),
    /// The redirect chain is too long.
    #[error("stopped after 10 redirects")]
    TooManyRedirects,
    /// The redirect target is not an HTTP URL.
    #[error("redirected to {0:?}, which is not an HTTP URL")]
    BadRedirect(String),
    /// The request is invalid, for example because of a non-HTTP scheme or a newline in a header.
    #[error("{0}")]
    Request(String),
}

impl SendError {
    /// Returns true if no connection could be established.
    #[must_use]
    pub fn is_unreachable(&self) -> bool {
        matches!(self, Self::Refused | Self::Resolve(_) | Self::Tls(_) | Self::Connect(_))
    }

    /// The kind of failure.
    #[must_use]
    pub(crate) fn reason(&self) -> FailureReason {
        match self {
            Self::Timeout(_) => FailureReason::ContextDeadlineExceeded,
            Self::Tls(_) => FailureReason::Tls,
            Self::Refused | Self::Resolve(_) | Self::Connect(_) => FailureReason::Unreachable,
            Self::TooManyRedirects | Self::BadRedirect(_) => FailureReason::Redirected,
            _ => FailureReason::Other,
        }
    }

    /// Blames the proxy for a failure to connect through it. `setting` is the key that selects it.
    pub(super) fn through_proxy(self, proxy: &Url, setting: &str) -> Self {
        // hyper-util does not export its tunnel errors, and reports no status but 407.
        let problem = match &self {
            Self::Connect(text) if text.contains("proxy authorization required") => format!(
                "CONNECT returned 407 Proxy Authentication Required: check the credentials in \
                 {setting} or proxy_connect_header"
            ),
            Self::Connect(text) if text.contains("tunnel error: unsuccessful") => {
                "CONNECT was rejected: allow this host and port in the proxy, or add the host to \
                 no_proxy"
                    .to_owned()
            }
            Self::Connect(text) => format!("{text}: check {setting}"),
            Self::Refused | Self::Resolve(_) => format!("{self}: check {setting}"),
            // reqwest does not report which of the two handshakes failed.
            Self::Tls(text) if proxy.scheme() == "https" => format!(
                "TLS with the proxy or the server failed: {text}. If the proxy itself has no TLS, \
                 write http:// in {setting}"
            ),
            _ => return self,
        };
        Self::Connect(format!("proxy {}: {problem}", authority(proxy)))
    }

    pub(super) fn from_reqwest(error: reqwest::Error) -> Self {
        let error = error.without_url();
        let text = describe(&error);
        let mut resolving = false;
        for cause in causes(&error) {
            resolving = resolving || cause.to_string().contains("dns error");
            if cause.is::<NoOpenConnection>() {
                return Self::NoConnection;
            }
            if let Some(tls) = cause.downcast_ref() {
                return Self::Tls(describe_tls_error(tls, "use the scheme http"));
            }
            if let Some(io) = cause.downcast_ref::<io::Error>()
                && io.kind() == io::ErrorKind::ConnectionRefused
            {
                return Self::Refused;
            }
        }

        if resolving {
            // The outer errors only repeat the innermost one.
            Self::Resolve(causes(&error).last().map_or(text, ToString::to_string))
        } else if error.is_connect() {
            Self::Connect(text)
        } else if error.is_builder() {
            Self::Request(text)
        } else {
            Self::Closed(text)
        }
    }
}

/// Rounds to whole seconds, so that attempts with slightly different time left report the same
/// error.
pub(in crate::net) fn round_timeout(timeout: Duration) -> Duration {
    if timeout < Duration::from_secs(1) {
        timeout
    } else {
        Duration::from_secs_f64(timeout.as_secs_f64().round())
    }
}

/// Joins an error and its causes on one line, omitting reqwest's generic wrappers.
pub(super) fn describe(error: &(dyn Error + 'static)) -> String {
    let mut text = String::new();
    for part in causes(error).map(ToString::to_string) {
        let layer = part.starts_with("error sending request") || part.starts_with("client error");
        if !layer && !text.contains(&part) {
            if !text.is_empty() {
                text.push_str(": ");
            }
            text.push_str(&part);
        }
    }
    if text.is_empty() { error.to_string() } else { text }
}

/// Iterates over an error and its causes, including errors wrapped in `io::Error`, which `source`
/// skips.
pub(super) fn causes<'a>(
    error: &'a (dyn Error + 'static),
) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&error: &&'a (dyn Error + 'static)| {
        match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
            Some(wrapped) => Some(wrapped as &(dyn Error + 'static)),
            None => error.source(),
        }
    })
}
