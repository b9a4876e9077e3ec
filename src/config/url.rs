//! URL types for config values.

use std::fmt;

use serde::{Serialize, Serializer};

use super::secret::Secret;
use super::yaml::{Decode, Value};

/// Appended to a host name that ends in a number, which the `url` crate would reject as a malformed
/// IPv4 address. The HTTP client removes it.
pub const NUMERIC_HOST_SUFFIX: &str = ".numeric-host.invalid";

/// Parses a URL to connect to. As in Go, `http://:9093` is on localhost, and a host name may end in
/// a number, as a container ID can.
pub fn parse_url(text: &str) -> Result<url::Url, url::ParseError> {
    // The `url` crate would take the start of the path for the host, and alerts would go there.
    if text.starts_with("http:///") || text.starts_with("https:///") {
        return Err(url::ParseError::EmptyHost);
    }
    url::Url::parse(text).or_else(|error| {
        let (scheme, rest) = text.split_once("://").ok_or(error)?;
        let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
        let address = authority.rsplit('@').next().unwrap_or_default();
        let host = address.split(':').next().unwrap_or_default();
        let is_mistyped_ip =
            host.contains('.') && host.bytes().all(|byte| byte == b'.' || byte.is_ascii_digit());
        let added = match error {
            url::ParseError::EmptyHost if address.starts_with(':') => "localhost",
            url::ParseError::InvalidIpv4Address if !is_mistyped_ip => NUMERIC_HOST_SUFFIX,
            _ => return Err(error),
        };
        let (before, after) = rest.split_at(authority.len() - address.len() + host.len());
        url::Url::parse(&format!("{scheme}://{before}{added}{after}"))
    })
}

/// A URL in both its original and its parsed form. When printed, the password is replaced with
/// `xxxxx`, as in Go's `url.Redacted`.
#[derive(Clone, PartialEq, Eq)]
pub struct Url {
    text: String,
    parsed: url::Url,
}

impl Url {
    /// Parses an absolute URL.
    pub fn parse(text: &str) -> Result<Self, url::ParseError> {
        Ok(Self { parsed: parse_url(text)?, text: text.to_owned() })
    }

    /// The original string. It may contain a password, so use `Display` for output.
    #[must_use]
    pub fn as_written(&self) -> &str {
        &self.text
    }

    /// The parsed URL, for requests. It may contain a password, so use `Display` for output.
    #[must_use]
    pub fn parsed(&self) -> &url::Url {
        &self.parsed
    }

    /// Formats the URL for messages. Redacts the password and the query, which may contain tokens.
    #[must_use]
    pub fn without_query(&self) -> String {
        let redacted = self.to_string();
        match redacted.split_once('?') {
            Some((before, _)) => format!("{before}?<redacted>"),
            None => redacted,
        }
    }
}

/// An integration's URL, validated as leniently as Go does: the host may be a placeholder such as
/// `<NAMESPACE>`, and the port may be out of range. Alertmanager loads such files, so tocsin does
/// too. An unusable URL fails only its own integration, when that is built.
#[derive(Clone, PartialEq, Eq)]
pub struct ServiceUrl(String);

impl ServiceUrl {
    /// Applies the same validation as Alertmanager.
    pub fn new(text: &str) -> Result<Self, UrlError> {
        let Some((scheme, rest)) = text.split_once("://") else {
            return Err(match url::Url::parse(text)?.scheme() {
                "http" | "https" => UrlError::Host,
                other => UrlError::Scheme(other.to_owned()),
            });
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
            Err(error) if !is_valid_go_host(host) => Err(UrlError::Syntax(error)),
            _ => Ok(Self(text.to_owned())),
        }
    }

    /// Parses the URL strictly, for sending requests.
    pub fn parse(&self) -> Result<url::Url, url::ParseError> {
        parse_url(&self.0)
    }

    /// The original string. It may contain a password, so use `Display` for output.
    #[must_use]
    pub fn as_written(&self) -> &str {
        &self.0
    }

    /// Appends a slash to the path unless it has one.
    #[must_use]
    pub(super) fn with_trailing_slash(self) -> Self {
        let (path, rest) = self.0.split_at(self.0.find(['?', '#']).unwrap_or(self.0.len()));
        if path.ends_with('/') { self } else { Self(format!("{path}/{rest}")) }
    }
}

/// Returns true if Go's `url.Parse` accepts this host and port.
fn is_valid_go_host(host: &str) -> bool {
    let port = match host.strip_prefix('[') {
        Some(address) => address.split_once(']').map(|(_, port)| port),
        None => Some(host.rfind(':').map_or("", |colon| &host[colon..])),
    };
    let is_port = |port: &str| {
        port.strip_prefix(':').unwrap_or(port).bytes().all(|digit| digit.is_ascii_digit())
    };
    let is_allowed = |byte: u8| {
        byte.is_ascii_alphanumeric()
            || !byte.is_ascii()
            || b"-_.~!$&'()*+,;=:[]<>\"".contains(&byte)
    };
    port.is_some_and(is_port) && host.bytes().all(is_allowed)
}

/// An invalid HTTP URL. The scheme and host messages match Alertmanager's.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    #[error("not a URL: {0}")]
    Syntax(#[from] url::ParseError),
    /// The scheme is not `http` or `https`.
    #[error("unsupported scheme {0:?} for URL")]
    Scheme(String),
    #[error("missing host for URL")]
    Host,
}

/// A URL that is itself a secret, such as a chat webhook.
#[derive(Clone, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct SecretUrl(Secret);

impl SecretUrl {
    /// Validates a URL. `<secret>` is accepted too, so that a printed config can be parsed again.
    pub fn new(text: &str) -> Result<Self, UrlError> {
        if text != "<secret>" {
            ServiceUrl::new(text)?;
        }
        Ok(Self(Secret::new(text)))
    }

    /// Validates the content of a file. The error quotes none of it.
    pub fn from_file_content(text: &str) -> Result<Self, &'static str> {
        let text = text.trim();
        // The URL parser would join them into one.
        let has_second_url = text.split_whitespace().skip(1).any(|word| Self::new(word).is_ok());
        if has_second_url || text.contains(['\n', '\r']) {
            return Err("it must contain only one URL, on one line");
        }

        match Self::new(text) {
            Ok(url) if parse_url(text).is_ok() => Ok(url),
            _ => Err("not an HTTP or HTTPS URL; write only the URL, without quotes or a name"),
        }
    }

    /// Returns the URL for a request. Never log, store or display it.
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

impl Decode for Url {
    fn decode(value: &Value<'_>) -> Option<Self> {
        let text = String::decode(value)?;
        match Self::parse(&text) {
            Ok(url) => Some(url),
            Err(error) => {
                // Do not quote the value: a URL may contain a password.
                value.secret_error(format!("not a URL: {error}"));
                None
            }
        }
    }
}

impl Decode for SecretUrl {
    fn decode(value: &Value<'_>) -> Option<Self> {
        let url = Self::new(&String::decode(value)?);
        url.map_err(|error| value.secret_error(error.to_string())).ok()
    }
}

impl Decode for ServiceUrl {
    fn decode(value: &Value<'_>) -> Option<Self> {
        let url = Self::new(&String::decode(value)?);
        url.map_err(|error| value.secret_error(error.to_string())).ok()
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
        if let Some(password) = self.parse().ok().as_ref().and_then(url::Url::password) {
            Secret::new(password).add_to_hash();
        }
        serializer.collect_str(self)
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.parsed.password().is_none() {
            return f.write_str(&self.text);
        }
        let mut redacted = self.parsed.clone();
        if redacted.set_password(Some("xxxxx")).is_err() {
            return f.write_str("<secret>");
        }
        // The parser adds a `/` to a URL without a path.
        let has_path =
            self.text.split_once("://").is_some_and(|(_, rest)| rest.contains(['/', '?', '#']));
        let redacted = redacted.as_str();
        f.write_str(if has_path { redacted } else { redacted.trim_end_matches('/') })
    }
}

impl fmt::Debug for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for Url {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // The password is redacted in the output but must still affect the config hash.
        if let Some(password) = self.parsed.password() {
            Secret::new(password).add_to_hash();
        }
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_url_validation_matches_alertmanager() {
        let error = |text: &str| ServiceUrl::new(text).unwrap_err().to_string();
        assert_eq!(error("ftp://x/"), "unsupported scheme \"ftp\" for URL");
        assert_eq!(error("mailto:x"), "unsupported scheme \"mailto\" for URL");
        for text in ["http:x", "http:///x", "https://?x"] {
            assert_eq!(error(text), "missing host for URL", "{text}");
        }
        for text in ["x", "${SLACK_URL}", "http://a b/", "http://x:y/", "http://[::1/"] {
            assert!(error(text).starts_with("not a URL: "), "{text}");
        }
        assert!(SecretUrl::new("<secret>").is_ok() && SecretUrl::new("x").is_err());
        // Alertmanager loads these URLs although they are unusable.
        for text in ["http://svc.<NAMESPACE>.svc/webhook", "http://x:99999/", "http://10.0.0.256/"]
        {
            assert!(ServiceUrl::new(text).unwrap().parse().is_err(), "{text}");
        }
    }

    #[test]
    fn hosts_that_only_go_accepts_are_parsed() {
        for (text, expected) in [
            ("http://:9093/a:b", "http://localhost:9093/a:b"),
            ("https://me:p@ss@:9093", "https://me:p%40ss@localhost:9093/"),
            ("http://770011223344:80?a@b", "http://770011223344.numeric-host.invalid/?a@b"),
            ("http://ops_am.1", "http://ops_am.1.numeric-host.invalid/"),
        ] {
            assert_eq!(parse_url(text).unwrap().as_str(), expected);
        }
        assert_eq!(parse_url("http:///api/v2/alerts"), Err(url::ParseError::EmptyHost));
        assert!(parse_url("http://").is_err() && parse_url("http://10.0.0.256").is_err());
    }

    #[test]
    fn trailing_slash_is_added_to_the_path() {
        let url = |text: &str| ServiceUrl::new(text).unwrap().with_trailing_slash().to_string();
        assert_eq!(url("https://api.example.org/v2?x=1"), "https://api.example.org/v2/?x=1");
        assert_eq!(url("https://api.example.org/"), "https://api.example.org/");
        assert_eq!(url("https://api.example.org"), "https://api.example.org/");
    }

    #[test]
    fn password_is_redacted() {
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
