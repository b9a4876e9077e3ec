//! Identifies the user behind a request (`--web.user-from`).

use std::str::FromStr;

use ::http::header::{AUTHORIZATION, COOKIE, PROXY_AUTHORIZATION};
use ::http::{HeaderMap, HeaderName};

use super::auth::credentials;

/// Where the name of a request's user comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UserSource {
    /// The user name of HTTP basic authentication.
    BasicAuth,
    /// A header that an authenticating proxy sets.
    Header(HeaderName),
}

impl UserSource {
    /// Returns the user's name, or `None` if the request has none.
    #[must_use]
    pub fn user(&self, headers: &HeaderMap) -> Option<String> {
        let name = match self {
            Self::BasicAuth => credentials(headers.get(AUTHORIZATION)?)?.0,
            // A proxy that appends its value puts it after any that the client sent.
            Self::Header(name) => {
                String::from_utf8_lossy(headers.get_all(name).iter().next_back()?.as_bytes())
                    .into_owned()
            }
        };
        Some(name.trim().to_owned()).filter(|name| !name.is_empty())
    }
}

impl FromStr for UserSource {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "basic-auth" {
            return Ok(Self::BasicAuth);
        }
        let name = text.strip_prefix("header:").and_then(|name| name.parse::<HeaderName>().ok());
        match name {
            Some(name) if [AUTHORIZATION, PROXY_AUTHORIZATION, COOKIE].contains(&name) => {
                Err(format!(
                    "the {name} header holds credentials, which every silence would publish; use \
                     basic-auth or a header that holds only the name"
                ))
            }
            Some(name) => Ok(Self::Header(name)),
            None => {
                Err("expected basic-auth or header:NAME, such as header:X-Forwarded-User"
                    .to_owned())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use ::http::HeaderValue;

    use super::*;

    #[test]
    fn the_last_header_value_is_the_user() {
        let source: UserSource = "header:X-User".parse().unwrap();
        let user = |values: &[&str]| {
            let mut headers = HeaderMap::new();
            for value in values {
                headers.append("x-user", HeaderValue::from_bytes(value.as_bytes()).unwrap());
            }
            source.user(&headers)
        };
        assert_eq!(user(&["from-client", "zoë"]).as_deref(), Some("zoë"));
        assert_eq!(user(&[" "]), None);
        assert_eq!(user(&[]), None);
    }

    #[test]
    fn invalid_sources_and_headers_with_credentials_are_rejected() {
        for (text, part) in [
            ("basic", "expected basic-auth"),
            ("header:", "expected basic-auth"),
            ("header:X User", "expected basic-auth"),
            ("header:Authorization", "holds credentials"),
            ("header:cookie", "holds credentials"),
        ] {
            let error = text.parse::<UserSource>().unwrap_err();
            assert!(error.contains(part), "{text}: {error}");
        }
    }
}
