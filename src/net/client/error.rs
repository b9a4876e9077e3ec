//! Why a request got no response.

use std::error::Error;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use super::connect_guard::NoOpenConnection;

/// Why there is no answer. The texts name no URL: the caller, who logs it, does.
#[derive(Debug, thiserror::Error)]
pub enum SendError {
    /// Not finished within the request's timeout.
    #[error("no answer within {}", crate::model::format_duration(round_timeout(*.0)))]
    Timeout(Duration),
    /// The peer's machine refused the connection: nobody listens there.
    #[error("connection refused")]
    Refused,
    /// The host's name has no address.
    #[error("cannot resolve the host: {0}")]
    Resolve(String),
    /// The handshake failed, or a certificate changed to one that cannot be used.
    #[error("TLS: {0}")]
    Tls(String),
    /// No connection is open, and the request forbids to open one. Nothing was sent.
    #[error("no connection is open")]
    NoConnection,
    /// The connection could not be made for another reason, among them the proxy's.
    #[error("cannot connect: {0}")]
    Connect(String),
    /// The connection ended before the answer did.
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
    /// The OAuth 2 server gave no token.
    #[error("oauth2: cannot fetch token: {0}")]
    Token(String),
    /// AWS gave no credentials to sign with.
    #[error("sigv4: {0}")]
    Sign(String),
    /// More redirects than a client follows.
    #[error("stopped after 10 redirects")]
    TooManyRedirects,
    /// The answer redirects to something that is no HTTP URL.
    #[error("redirected to {0:?}, which is not an HTTP URL")]
    BadRedirect(String),
    /// The request itself cannot be written: a scheme that is not HTTP, a header value with a line break.
    #[error("{0}")]
    Request(String),
}

impl SendError {
    /// Whether there is nobody to send anything to: no connection came about.
    #[must_use]
    pub fn is_unreachable(&self) -> bool {
        matches!(self, Self::Refused | Self::Resolve(_) | Self::Tls(_) | Self::Connect(_))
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
            if cause.is::<rustls::Error>() {
                return Self::Tls(cause.to_string());
            }
            if let Some(io) = cause.downcast_ref::<io::Error>()
                && io.kind() == io::ErrorKind::ConnectionRefused
            {
                return Self::Refused;
            }
        }
        if resolving {
            // What is around it says the same in other words.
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

/// What is left of ten seconds counts as ten: the same is said of every attempt.
fn round_timeout(timeout: Duration) -> Duration {
    if timeout < Duration::from_secs(1) {
        timeout
    } else {
        Duration::from_secs_f64(timeout.as_secs_f64().round())
    }
}

/// An error with its causes on one line, without the layers that only say that a request was sent.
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

/// An error and its causes. What an I/O error wraps counts as its cause, which std passes over.
fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&error: &&'a (dyn Error + 'static)| {
        match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
            Some(wrapped) => Some(wrapped as &(dyn Error + 'static)),
            None => error.source(),
        }
    })
}
