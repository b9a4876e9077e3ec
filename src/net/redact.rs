//! Removes secrets from the text that a service returns.
//!
//! A service may echo a secret with URL, JSON or HTML escapes added or removed. Text and secret are
//! therefore compared twice: literally, and with all escapes decoded.

use memchr::memmem;
use url::{Position, Url};

use super::client::credentials::{self, encode_basic};
use crate::config::{
    Authentication, Grant, HeaderValue, HttpClientConfig, ProxyAddress, Secret, parse_url,
};

/// Shorter secrets are ignored, because they would match too much ordinary text.
const MIN_SECRET_BYTES: usize = 4;
/// The minimum length of a URL part that is redacted on its own. Shorter parts may be ordinary
/// words.
const MIN_TOKEN_BYTES: usize = 8;
/// A URL part without digits counts as a token from this length on.
const MIN_LETTERS_ONLY_TOKEN_BYTES: usize = 20;

#[derive(Debug, Default)]
pub struct Redactor {
    secrets: Vec<Secret>,
    urls: Vec<Secret>,
}

impl Redactor {
    pub fn add(&mut self, secret: &Secret) {
        self.secrets.push(secret.clone());
    }

    /// Adds a secret URL. Its path, credentials and tokens are also redacted on their own.
    pub fn add_url(&mut self, url: &Secret) {
        self.urls.push(url.clone());
    }

    /// Adds the secrets that a client with this config sends, reading their files. OAuth 2 access
    /// tokens are not included.
    pub async fn add_config(&mut self, config: &HttpClientConfig) {
        // A file that cannot be read was not sent either, so errors are ignored.
        match &config.authentication {
            Some(Authentication::BasicAuth(basic)) => {
                let user = credentials::username(basic).await.unwrap_or_default();
                if let Ok(password) = credentials::secret("password", &basic.password).await {
                    self.add_login(&user, &password);
                }
            }
            Some(Authentication::Authorization(fixed)) => {
                self.secrets.extend(credentials::secret("credentials", &fixed.credentials).await);
            }
            Some(Authentication::Oauth2(oauth2)) => {
                if let Grant::ClientCredentials { client_secret } = &oauth2.grant
                    && let Ok(secret) = credentials::secret("client secret", client_secret).await
                {
                    self.add_login(&oauth2.client_id, &secret);
                }
            }
            None => {}
        }

        for value in config.http_headers.iter().flat_map(|header| &header.values) {
            match value {
                HeaderValue::Plain(_) => {}
                HeaderValue::Secret(value) | HeaderValue::Loaded { value, .. } => self.add(value),
                HeaderValue::File(path) => {
                    let text = credentials::read_file("header", path).await;
                    self.secrets.extend(text.map(|text| Secret::new(&text)));
                }
            }
        }

        if let Some(ProxyAddress::Url { proxy_url, .. }) =
            config.proxy.as_ref().map(|proxy| &proxy.address)
        {
            self.secrets.extend(login_secrets(proxy_url.parsed()));
        }
    }

    pub fn add_login(&mut self, user: &str, password: &Secret) {
        self.secrets.extend([password.clone(), encode_basic(user, password.expose())]);
    }

    /// Replaces each secret with `<redacted>`. Overlapping secrets become one marker.
    pub fn redact(&self, text: String) -> String {
        if text.len() < MIN_SECRET_BYTES || (self.secrets.is_empty() && self.urls.is_empty()) {
            return text;
        }
        let parts: Vec<Secret> = self.urls.iter().flat_map(url_secrets).collect();
        let (plain, mut is_secret) = (Unescaped::of(&text), vec![false; text.len()]);
        for secret in self.secrets.iter().chain(&self.urls).chain(&parts).map(Secret::expose) {
            for (from, to) in match_ranges(text.as_bytes(), secret.as_bytes()) {
                is_secret[from..to].fill(true);
            }
            for (from, to) in match_ranges(&plain.bytes, &Unescaped::of(secret).bytes) {
                is_secret[plain.starts[from]..plain.starts.get(to).copied().unwrap_or(text.len())]
                    .fill(true);
            }
        }
        let mut redacted = String::with_capacity(text.len());
        for (offset, character) in text.char_indices() {
            if !is_secret[offset] {
                redacted.push(character);
            } else if offset == 0 || !is_secret[offset - 1] {
                redacted.push_str("<redacted>");
            }
        }
        redacted
    }
}

/// The byte ranges where `secret` occurs in `text`.
fn match_ranges<'a>(text: &'a [u8], secret: &'a [u8]) -> impl Iterator<Item = (usize, usize)> + 'a {
    let found = (secret.len() >= MIN_SECRET_BYTES).then(|| memmem::find_iter(text, secret));
    found.into_iter().flatten().map(|offset| (offset, offset + secret.len()))
}

/// The parts of a URL that a service might echo.
fn url_secrets(url: &Secret) -> Vec<Secret> {
    let Ok(url) = parse_url(url.expose()) else { return Vec::new() };
    let target = &url[Position::BeforePath..Position::AfterQuery];
    let mut parts = [url.as_str(), target, url.path()].map(Secret::new).to_vec();
    parts.extend(login_secrets(&url));
    let values = url.query_pairs().filter(|(_, value)| value.len() >= MIN_TOKEN_BYTES);
    parts.extend(values.map(|(_, value)| Secret::new(&value)));
    parts.extend(target.split(['/', '?', '&', '=']).filter(|it| is_token(it)).map(Secret::new));
    parts
}

/// Returns true for a part of a URL that looks like a secret, and not like a word.
pub(super) fn is_token(piece: &str) -> bool {
    piece.len() >= MIN_LETTERS_ONLY_TOKEN_BYTES
        || (piece.len() >= MIN_TOKEN_BYTES
            && piece.contains(|character: char| character.is_ascii_digit()))
}

/// The URL's password (or its user name if it has no password), and the basic auth encoding of
/// both.
fn login_secrets(url: &Url) -> Vec<Secret> {
    // In credentials, `+` does not mean a space.
    let decoded = |text: &str| -> String {
        let text = text.replace('+', "%2B");
        url::form_urlencoded::parse(text.as_bytes()).map(|(text, _)| text.into_owned()).collect()
    };
    let user = url.username();
    let password = url.password();
    if user.is_empty() && password.is_none() {
        return Vec::new();
    }
    vec![
        Secret::new(password.unwrap_or(user)),
        encode_basic(&decoded(user), &decoded(password.unwrap_or_default())),
    ]
}

/// Text with all escapes decoded, including nested ones. `+` becomes a space, as in a query string,
/// and backslashes are dropped.
#[derive(Default)]
struct Unescaped {
    bytes: Vec<u8>,
    /// For each byte, its offset in the original text.
    starts: Vec<usize>,
}

impl Unescaped {
    fn of(text: &str) -> Self {
        let mut plain = Self::default();
        for (offset, byte) in text.bytes().enumerate() {
            plain.push(&[byte], offset);
            while let Some((length, decoded)) = last_escape(&plain.bytes) {
                let before = plain.bytes.len() - length;
                let start = plain.starts[before];
                plain.bytes.truncate(before);
                plain.starts.truncate(before);
                plain.push(&decoded, start);
            }
        }
        plain.without_backslashes()
    }

    /// Drops backslashes. Each counts as part of the following byte, so it is redacted with it.
    fn without_backslashes(self) -> Self {
        let mut plain = Self::default();
        let mut first = None;
        for (byte, start) in self.bytes.into_iter().zip(self.starts) {
            let start = first.take().unwrap_or(start);
            if byte == b'\\' {
                first = Some(start);
            } else {
                plain.push(&[byte], start);
            }
        }
        plain
    }

    fn push(&mut self, bytes: &[u8], start: usize) {
        self.bytes.extend(bytes.iter().map(|byte| if *byte == b'+' { b' ' } else { *byte }));
        self.starts.resize(self.bytes.len(), start);
    }
}

/// If `text` ends with an escape sequence, returns its length and decoded bytes.
fn last_escape(text: &[u8]) -> Option<(usize, Vec<u8>)> {
    let number =
        |digits: &[u8], radix| u32::from_str_radix(str::from_utf8(digits).ok()?, radix).ok();
    let character = |digits: &[u8], radix| {
        Some(char::from_u32(number(digits, radix)?)?.to_string().into_bytes())
    };
    let byte = |digits: [u8; 2]| Some(vec![u8::try_from(number(&digits, 16)?).ok()?]);

    match text {
        [.., b'\\', b't'] => Some((2, vec![b'\t'])),
        [.., b'\\', b'n'] => Some((2, vec![b'\n'])),
        [.., b'%', high, low] => Some((3, byte([*high, *low])?)),
        [.., b'\\', b'x', high, low] => Some((4, byte([*high, *low])?)),
        [.., b'\\', b'u', b'd' | b'D', _, _, _, b'\\', b'u', _, _, _, _] => {
            let unit = |from_end: usize| {
                u16::try_from(number(&text[text.len() - from_end..][..4], 16)?).ok()
            };
            Some((12, String::from_utf16(&[unit(10)?, unit(4)?]).ok()?.into_bytes()))
        }
        [.., b'\\', b'u', a, b, c, d] => Some((6, character(&[*a, *b, *c, *d], 16)?)),
        [.., b';'] => {
            let length =
                1 + text.iter().rev().take("&#x10ffff;".len()).position(|byte| *byte == b'&')?;
            let decoded = match &text[text.len() - length + 1..text.len() - 1] {
                b"amp" => b"&".to_vec(),
                b"lt" => b"<".to_vec(),
                b"gt" => b">".to_vec(),
                b"quot" => b"\"".to_vec(),
                [b'#', b'x' | b'X', digits @ ..] => character(digits, 16)?,
                [b'#', digits @ ..] => character(digits, 10)?,
                _ => return None,
            };
            Some((length, decoded))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn redact_url(url: &str, text: &str) -> String {
        let mut redactor = Redactor::default();
        redactor.add_url(&Secret::new(url));
        redactor.redact(text.to_owned())
    }

    #[test]
    fn urls_are_redacted_in_any_encoding() {
        for written in [
            "/hook/a%20b%C3%A9?k=x&l=y",
            "/hook/a bé?k=x&l=y",
            "/hook/a bé",
            r"\/hook\/a b\u00e9?k=x\u0026l=y",
            "%2Fhook%2Fa%2520b%25C3%25A9%3Fk%3Dx%26l%3Dy",
            "&#x2F;hook&#47;a+b&#233;?k=x&amp;l=y",
        ] {
            let redacted = redact_url(
                "http://chat/hook/a%20b%C3%A9?k=x&l=y",
                &format!("100% ☃ \"{written}\" ☃"),
            );
            assert_eq!(redacted, "100% ☃ \"<redacted>\" ☃", "{written}");
        }
    }

    #[test]
    fn passwords_are_redacted_in_any_encoding() {
        let mut redactor = Redactor::default();
        redactor.add(&Secret::new("a\"\t\\é😀"));
        for written in [r#"a\"\t\\\u00e9\ud83d\ude00"#, r#"a"\t\\\xc3\xa9\xf0\x9f\x98\x80"#] {
            assert_eq!(redactor.redact(format!("not {written}!")), "not <redacted>!");
        }
    }

    #[test]
    fn url_tokens_are_redacted_but_words_are_kept() {
        let url =
            "http://token@chat/webhooks/T0123ABCD/abcdefghijklmnopqrstuvwx?key=password&9f8e7d6c";
        let text = "webhooks: T0123ABCD, abcdefghijklmnopqrstuvwx, key password, 9f8e7d6c, token";
        assert_eq!(
            redact_url(url, text),
            "webhooks: <redacted>, <redacted>, key <redacted>, <redacted>, <redacted>"
        );
    }

    proptest! {
        /// This holds even if adjacent text forms an escape with the start or end of the secret.
        #[test]
        fn a_literal_secret_is_always_redacted(
            before in r"[%&#;\\u4 é]{0,6}",
            secret in r"[%&#;\\u41+/é]{2,4}SECRET[%&#;\\u4é]{0,4}",
            after in r"[%&#;\\u41 é]{0,6}",
        ) {
            let mut redactor = Redactor::default();
            redactor.add(&Secret::new(&secret));
            let redacted = redactor.redact(format!("{before}{secret}{after}"));
            prop_assert!(!redacted.contains("SECRET"), "{redacted}");
        }
    }
}
