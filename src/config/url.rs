//! URLs of a configuration file.

use std::fmt;

use serde::{Serialize, Serializer};

use super::secret::Secret;
use super::yaml::{Decode, Value};

/// A URL as written in the file, with its parsed form. Wherever it is printed a password in it shows as `xxxxx`
/// (Go's `url.Redacted`).
#[derive(Clone, PartialEq, Eq)]
pub struct Url {
    text: String,
    parsed: url::Url,
}

impl Url {
    /// Parses an absolute URL.
    pub fn parse(text: &str) -> Result<Self, url::ParseError> {
        Ok(Self { parsed: url::Url::parse(text)?, text: text.to_owned() })
    }

    /// The text as the file has it. It may hold a password: print the value itself instead.
    #[must_use]
    pub fn as_written(&self) -> &str {
        &self.text
    }

    /// The parsed URL, for requests. It may hold a password: print the value itself instead.
    #[must_use]
    pub fn parsed(&self) -> &url::Url {
        &self.parsed
    }
}

impl Url {
    /// The URL for messages: without a password, and without the query, in which tokens stand.
    #[must_use]
    pub fn without_query(&self) -> String {
        let shown = self.to_string();
        match shown.split_once('?') {
            Some((before, _)) => format!("{before}?<redacted>"),
            None => shown,
        }
    }
}

/// The URL of a service that is notified, as Go reads one: a placeholder such as `<NAMESPACE>` may stand for the host,
/// and a port may be too large. Alertmanager loads it, so it is none of the file's faults; that nothing can be sent
/// there is found when the receiver is built, and costs that one alone.
#[derive(Clone, PartialEq, Eq)]
pub struct ServiceUrl(String);

impl ServiceUrl {
    /// Checks what Alertmanager checks.
    pub fn new(text: &str) -> Result<Self, UrlError> {
        let Some((scheme, rest)) = text.split_once("://") else {
            let has_scheme =
                url::Url::parse(text).is_ok_and(|url| matches!(url.scheme(), "http" | "https"));
            return Err(if has_scheme { UrlError::Host } else { UrlError::of_no_url(text) });
        };
        if !scheme.eq_ignore_ascii_case("http") && !scheme.eq_ignore_ascii_case("https") {
            return Err(UrlError::Scheme(scheme.to_owned()));
        }
        let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
        let host = authority.rsplit_once('@').map_or(authority, |(_user, host)| host);
        if host.is_empty() {
            return Err(UrlError::Host);
        }
        match url::Url::parse(text) {
            Err(error) if !is_host_of_go(host) => Err(UrlError::Syntax(error)),
            _ => Ok(Self(text.to_owned())),
        }
    }

    /// The URL that requests can be sent to.
    pub fn parse(&self) -> Result<url::Url, url::ParseError> {
        url::Url::parse(&self.0)
    }

    /// The text as the file has it. It may hold a password: print the value itself instead.
    #[must_use]
    pub fn as_written(&self) -> &str {
        &self.0
    }

    /// The URL with a path that ends in a slash.
    #[must_use]
    pub(super) fn with_trailing_slash(self) -> Self {
        let (path, rest) = self.0.split_at(self.0.find(['?', '#']).unwrap_or(self.0.len()));
        if path.ends_with('/') { self } else { Self(format!("{path}/{rest}")) }
    }
}

/// What `url.Parse` lets stand for a host and its port.
fn is_host_of_go(host: &str) -> bool {
    let port = match host.strip_prefix('[') {
        Some(address) => address.split_once(']').map(|(_, port)| port),
        None => Some(host.rfind(':').map_or("", |colon| &host[colon..])),
    };
    let is_port = |port: &str| {
        port.strip_prefix(':').unwrap_or(port).bytes().all(|digit| digit.is_ascii_digit())
    };
    let may_stand = |byte: u8| {
        byte.is_ascii_alphanumeric()
            || !byte.is_ascii()
            || b"-_.~!$&'()*+,;=:[]<>\"".contains(&byte)
    };
    port.is_some_and(is_port) && host.bytes().all(may_stand)
}

/// Why a text is not the URL of an HTTP server, in Alertmanager's words.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    /// It is no URL at all.
    #[error("not a URL: {0}")]
    Syntax(#[from] url::ParseError),
    /// It is meant to be replaced by something else.
    #[error("not a URL: variables are not replaced here, nor by Alertmanager")]
    Variable,
    /// It is a URL of something else.
    #[error("unsupported scheme {0:?} for URL")]
    Scheme(String),
    /// It names no host.
    #[error("missing host for URL")]
    Host,
}

impl UrlError {
    fn of_no_url(text: &str) -> Self {
        match url::Url::parse(text) {
            _ if text.starts_with('$') => Self::Variable,
            Ok(url) => Self::Scheme(url.scheme().to_owned()),
            Err(error) => Self::Syntax(error),
        }
    }
}

/// A URL that is a secret as a whole, such as a chat's webhook.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretUrl(Secret);

impl SecretUrl {
    /// Checks a URL. The text `<secret>` is accepted too, so that a printed configuration can be read again.
    pub fn new(text: &str) -> Result<Self, UrlError> {
        if text != "<secret>" {
            ServiceUrl::new(text)?;
        }
        Ok(Self(Secret::new(text)))
    }

    /// The URL itself, for the request. Never log, store or display it.
    #[must_use]
    pub fn expose(&self) -> &str {
        self.0.expose()
    }
}

impl From<&ServiceUrl> for SecretUrl {
    fn from(url: &ServiceUrl) -> Self {
        Self(Secret::new(url.as_written()))
    }
}

impl fmt::Debug for SecretUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, f)
    }
}

impl Serialize for SecretUrl {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(serializer)
    }
}

impl Decode for SecretUrl {
    fn decode(value: &Value<'_>) -> Option<Self> {
        let url = Self::new(&String::decode(value)?);
        url.map_err(|error| value.secret_fault(error.to_string())).ok()
    }
}

impl Decode for ServiceUrl {
    fn decode(value: &Value<'_>) -> Option<Self> {
        let url = Self::new(&String::decode(value)?);
        url.map_err(|error| value.secret_fault(error.to_string())).ok()
    }
}

impl fmt::Display for ServiceUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match Url::parse(&self.0) {
            Ok(url) => url.fmt(f),
            Err(_) if self.0.contains('@') => f.write_str("<secret>"),
            Err(_) => f.write_str(&self.0),
        }
    }
}

impl fmt::Debug for ServiceUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for ServiceUrl {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.parsed.password().is_none() {
            return f.write_str(&self.text);
        }
        let mut shown = self.parsed.clone();
        if shown.set_password(Some("xxxxx")).is_err() {
            return f.write_str("<secret>");
        }
        // The parser writes a path where none was written.
        let has_path =
            self.text.split_once("://").is_some_and(|(_, rest)| rest.contains(['/', '?', '#']));
        let shown = shown.as_str();
        f.write_str(if has_path { shown } else { shown.trim_end_matches('/') })
    }
}

impl fmt::Debug for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for Url {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // A password counts in a hash although only its place shows.
        if let Some(password) = self.parsed.password() {
            Secret::new(password).count();
        }
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_of_services_are_what_alertmanager_loads() {
        let error = |text: &str| ServiceUrl::new(text).unwrap_err().to_string();
        assert_eq!(error("ftp://x/"), "unsupported scheme \"ftp\" for URL");
        assert_eq!(error("mailto:x"), "unsupported scheme \"mailto\" for URL");
        for text in ["http:x", "http:///x", "https://?x"] {
            assert_eq!(error(text), "missing host for URL", "{text}");
        }
        assert_eq!(
            error("${SLACK_URL}"),
            "not a URL: variables are not replaced here, nor by Alertmanager"
        );
        for text in ["x", "http://a b/", "http://x:y/", "http://[::1/"] {
            assert!(error(text).starts_with("not a URL: "), "{text}");
        }
        assert!(SecretUrl::new("<secret>").is_ok() && SecretUrl::new("x").is_err());
        // Nothing can be sent there, and yet Alertmanager loads them.
        for text in ["http://svc.<NAMESPACE>.svc/webhook", "http://x:99999/", "http://10.0.0.256/"]
        {
            assert!(ServiceUrl::new(text).unwrap().parse().is_err(), "{text}");
        }
    }

    #[test]
    fn a_slash_ends_the_path() {
        let url = |text: &str| ServiceUrl::new(text).unwrap().with_trailing_slash().to_string();
        assert_eq!(url("https://api.example.org/v2?x=1"), "https://api.example.org/v2/?x=1");
        assert_eq!(url("https://api.example.org/"), "https://api.example.org/");
        assert_eq!(url("https://api.example.org"), "https://api.example.org/");
    }

    #[test]
    fn shows_no_password() {
        let url = Url::parse("http://me:hunter2@proxy:3128").unwrap();
        assert_eq!(url.to_string(), "http://me:xxxxx@proxy:3128");
        assert_eq!(format!("{url:?}"), "http://me:xxxxx@proxy:3128");
        assert!(!serde_json::to_string(&url).unwrap().contains("hunter2"));
        assert_eq!(url.as_written(), "http://me:hunter2@proxy:3128");
        assert_eq!(Url::parse("http://proxy:3128").unwrap().to_string(), "http://proxy:3128");
        let url = Url::parse("http://me:hunter2@sd/targets?token=hunter2").unwrap();
        assert_eq!(url.without_query(), "http://me:xxxxx@sd/targets?<redacted>");
        let service = |text: &str| ServiceUrl::new(text).unwrap().to_string();
        assert_eq!(service("http://me:hunter2@api/x"), "http://me:xxxxx@api/x");
        assert_eq!(service("http://me:hunter2@<HOST>/x"), "<secret>");
    }
}
