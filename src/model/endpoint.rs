use std::fmt;
use std::path::{Path, PathBuf};

use url::Url;

use super::address::{AddressError, parse_http_url, socket_of};

/// The address of an HTTP server: a URL or a Unix socket.
///
/// The forms are `http://host:port/prefix`, `https://…` and `unix:/run/tocsin/tocsin.sock`. A
/// socket's path prefix follows a second colon: `unix:/run/tocsin/tocsin.sock:/prefix`.
/// `http://` is optional, and so is `unix:` before an absolute path.
#[derive(Clone, PartialEq, Eq)]
pub struct Endpoint {
    socket: Option<PathBuf>,
    base: Url,
}

/// An invalid [`Endpoint`] string.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text:?}: {reason}")]
pub struct EndpointError {
    text: String,
    reason: AddressError,
}

impl Endpoint {
    /// Parses an endpoint.
    ///
    /// # Errors
    ///
    /// `text` is neither an HTTP(S) URL with a host nor a socket's path.
    pub fn parse(text: &str) -> Result<Self, EndpointError> {
        let bad = |reason| EndpointError { text: redact_login(text), reason };
        let Some(socket) = socket_of(text) else {
            return Ok(Self { socket: None, base: parse_http_url(text).map_err(bad)? });
        };

        let (path, prefix) = socket.split_once(':').unwrap_or((socket, ""));
        if path.is_empty() {
            return Err(bad(AddressError::SocketPath));
        }
        let mut base = parse_http_url("localhost").map_err(bad)?;
        // Always treat the prefix as a path, even if it looks like a URL.
        base.set_path(prefix);
        Ok(Self { socket: Some(PathBuf::from(path)), base })
    }

    /// Adds a login, which a `Client` sends with basic authentication, also over a socket.
    #[must_use]
    pub fn with_login(mut self, user: &str, password: &str) -> Self {
        // The setters leave a percent sign as it is, and the client decodes it.
        let [user, password] = [user, password].map(|text| text.replace('%', "%25"));
        // These calls fail only for URLs without a host.
        let _ =
            self.base.set_username(&user).and_then(|()| self.base.set_password(Some(&password)));
        self
    }

    /// The socket path, if this is a Unix socket endpoint.
    #[must_use]
    pub fn unix_socket(&self) -> Option<&Path> {
        self.socket.as_deref()
    }

    /// The URL of `path` (absolute, such as `/api/v2/alerts`) below the endpoint's own prefix.
    #[must_use]
    pub fn url(&self, path: &str) -> Url {
        let mut url = self.base.clone();
        url.set_path(&format!("{}{path}", self.base.path().trim_end_matches('/')));
        url
    }
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Endpoint")
            .field("socket", &self.socket)
            .field("base", &without_credentials(&self.base).as_str())
            .finish()
    }
}

/// Removes the user and the password.
#[must_use]
pub fn without_credentials(url: &Url) -> Url {
    let mut url = url.clone();
    // These calls fail only for URLs without a host, which have no credentials.
    let _ = url.set_username("").and_then(|()| url.set_password(None));
    url
}

/// Redacts an invalid URL, in which anything before the last `@` may be a password.
#[must_use]
pub fn redact_login(text: &str) -> String {
    match text.rsplit_once('@') {
        Some((_login, address)) => format!("<redacted>@{address}"),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_and_sockets() {
        let url = |text: &str| Endpoint::parse(text).unwrap().url("/api/v2/alerts").to_string();
        assert_eq!(url("http://am:9093"), "http://am:9093/api/v2/alerts");
        assert_eq!(url("https://am/prefix/"), "https://am/prefix/api/v2/alerts");
        assert_eq!(url("unix:/run/t.sock"), "http://localhost/api/v2/alerts");
        assert_eq!(url("unix:/run/t.sock:/am"), "http://localhost/am/api/v2/alerts");
        assert_eq!(url("unix:/run/t.sock:http://am/"), "http://localhost/http://am/api/v2/alerts");
        let endpoint = Endpoint::parse("unix:///run/t.sock").unwrap();
        assert_eq!(endpoint.unix_socket(), Some(Path::new("/run/t.sock")));
        assert_eq!(Endpoint::parse("/run/t.sock"), Ok(endpoint));
        assert_eq!(url("am:9093"), "http://am:9093/api/v2/alerts");
        for bad in ["unix:", "ftp://am", "http://"] {
            assert!(Endpoint::parse(bad).is_err(), "{bad}");
        }
    }
}
