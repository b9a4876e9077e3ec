//! The SigV4 algorithm.

use std::fmt::Write as _;

use ::http::{HeaderMap, HeaderName, HeaderValue, Method, header};
use aws_lc_rs::{digest, hmac};
use url::Url;

use crate::config::Secret;
use crate::model::{Timestamp, hex, percent_encode};

/// AWS credentials.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::net) struct Credentials {
    /// The access key ID, which is not secret.
    pub access_key: String,
    pub secret_key: Secret,
    /// Set for temporary credentials.
    pub session_token: Option<Secret>,
}

impl Credentials {
    pub(super) fn new(access_key: String, secret_key: &str, token: Option<String>) -> Self {
        let session_token = token.as_deref().map(Secret::new);
        Self { access_key, secret_key: Secret::new(secret_key), session_token }
    }
}

/// Who signs, for which service, and when.
#[derive(Clone, Copy)]
pub(in crate::net) struct Scope<'a> {
    pub credentials: &'a Credentials,
    pub region: &'a str,
    pub service: &'a str,
    pub now: Timestamp,
}

/// Headers that are never signed: proxies rewrite them, or they are the signature itself.
const UNSIGNED_HEADERS: [&str; 7] = [
    "authorization",
    "user-agent",
    "x-amzn-trace-id",
    "expect",
    "transfer-encoding",
    "uber-trace-id",
    "connection",
];

/// Adds `Host`, `X-Amz-Date`, the session token and `Authorization` to `headers`.
pub(super) fn sign_headers(
    scope: Scope<'_>,
    method: &Method,
    url: &Url,
    headers: &mut HeaderMap,
    body: &[u8],
) -> Result<(), String> {
    let value = |text: &str| {
        HeaderValue::from_str(text).map_err(|_error| {
            "the credentials contain a character that is invalid in an HTTP header".to_owned()
        })
    };
    headers.insert(header::HOST, value(&crate::net::client::authority(url))?);
    headers.insert(HeaderName::from_static("x-amz-date"), value(&amz_date(scope.now))?);
    if let Some(token) = &scope.credentials.session_token {
        let mut token = value(token.expose())?;
        token.set_sensitive(true);
        headers.insert(HeaderName::from_static("x-amz-security-token"), token);
    }
    let mut signature = value(&authorization(scope, method, url, headers, body))?;
    signature.set_sensitive(true);
    headers.insert(header::AUTHORIZATION, signature);
    Ok(())
}

/// Computes the `Authorization` header. `headers` must hold everything to be signed, including
/// `host` and `x-amz-date`.
pub(in crate::net) fn authorization(
    scope: Scope<'_>,
    method: &Method,
    url: &Url,
    headers: &HeaderMap,
    body: &[u8],
) -> String {
    let Scope { credentials, region, service, now } = scope;
    let (names, canonical_headers) = canonical_headers(headers);
    let canonical = format!(
        "{method}\n{}\n{}\n{canonical_headers}\n{names}\n{}",
        canonical_path(url.path()),
        canonical_query(url),
        hex(digest::digest(&digest::SHA256, body).as_ref()),
    );

    let time = amz_date(now);
    let day = time.get(..8).unwrap_or(&time);
    let scope = format!("{day}/{region}/{service}/aws4_request");
    let hashed = hex(digest::digest(&digest::SHA256, canonical.as_bytes()).as_ref());
    let to_sign = format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{hashed}");

    let secret = format!("AWS4{}", credentials.secret_key.expose());
    let key = [day, region, service, "aws4_request"]
        .iter()
        .fold(secret.into_bytes(), |key, part| mac(&key, part));
    let signature = hex(&mac(&key, &to_sign));

    let access_key = &credentials.access_key;
    format!(
        "AWS4-HMAC-SHA256 Credential={access_key}/{scope}, SignedHeaders={names}, Signature={signature}"
    )
}

/// Formats a time for `x-amz-date`: `20150830T123600Z`.
pub(super) fn amz_date(now: Timestamp) -> String {
    now.to_rfc3339_millis()
        .chars()
        .filter(|c| !matches!(c, '-' | ':'))
        .take(15)
        .chain(['Z'])
        .collect()
}

/// Removes `.`, `..` and repeated slashes. A signed request must be sent to the cleaned path.
pub(crate) fn clean_path(path: &str) -> String {
    let mut kept: Vec<&str> = Vec::new();
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => {
                kept.pop();
            }
            segment => kept.push(segment),
        }
    }
    format!("/{}", kept.join("/"))
}

/// Encodes the path again: every service except S3 signs the double-encoded path.
fn canonical_path(path: &str) -> String {
    percent_encode(path.as_bytes(), b"/")
}

fn canonical_query(url: &Url) -> String {
    let encoded = |text: &str| percent_encode(text.as_bytes(), b"");
    let mut pairs: Vec<_> =
        url.query_pairs().map(|(name, value)| (encoded(&name), encoded(&value))).collect();
    pairs.sort();
    let pairs: Vec<_> = pairs.into_iter().map(|(name, value)| format!("{name}={value}")).collect();
    pairs.join("&")
}

fn canonical_headers(headers: &HeaderMap) -> (String, String) {
    let mut names: Vec<&str> = headers
        .keys()
        .map(|name| name.as_str())
        .filter(|name| !UNSIGNED_HEADERS.contains(name))
        .collect();
    names.sort_unstable();
    let mut lines = String::new();
    for name in &names {
        let values: Vec<String> = headers
            .get_all(*name)
            .iter()
            .map(|value| normalize_whitespace(value.as_bytes()))
            .collect();
        let _ = writeln!(lines, "{name}:{}", values.join(","));
    }
    (names.join(";"), lines)
}

/// Trims a header value and collapses runs of spaces.
fn normalize_whitespace(value: &[u8]) -> String {
    let text = String::from_utf8_lossy(value);
    let words: Vec<&str> = text.split(' ').filter(|word| !word.is_empty()).collect();
    words.join(" ").trim().to_owned()
}

fn mac(key: &[u8], data: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), data.as_bytes()).as_ref().to_vec()
}
